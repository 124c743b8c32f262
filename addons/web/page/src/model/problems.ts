// Which problems match the filter, and which one explains a pending pod.
import type { Pod, Problem } from "../protocol";
import { podKey } from "./snapshot";

/** Keeps the server's ranking. */
export function filterProblems(problems: Problem[], filter: string): Problem[] {
  const wanted = filter.trim().toLowerCase();
  return problems.filter(({ object, workload, pod, sentence }) => {
    const names = [object, workload].map(({ namespace = "", name }) => podKey({ namespace, name }));
    return [...names, pod ?? "", sentence].some((text) => text.toLowerCase().includes(wanted));
  });
}

/** Splits pods with one reason from the scheduler by their diagnosis. A problem names one replica, and covers the others. */
export function explainPending(pods: Pod[], problems: Problem[]): ReadonlyMap<string, Pod[]> {
  const family = (pod: Pod) => pod.owner || podKey(pod);
  const sentences = new Map(problems.map((problem) => [problem.pod, problem.sentence]));
  const ofFamily = new Map(
    pods.filter((pod) => sentences.has(podKey(pod))).map((pod) => [family(pod), sentences.get(podKey(pod))]),
  );
  const groups = new Map<string, Pod[]>();
  for (const pod of pods) {
    const text = sentences.get(podKey(pod)) ?? ofFamily.get(family(pod)) ?? pod.reason;
    const group = groups.get(text) ?? [];
    group.push(pod);
    groups.set(text, group);
  }
  return groups;
}

// Turns the recorded changes of a Deployment, its pods, its Service and the nodes into captions.
import type { Pod, Scene } from "../protocol";
import { count } from "./format";
import { type Card, hasPod, makeCards } from "./resources";
import { type Inventory, podKey, resourceKey } from "./snapshot";

export type Caption = Pick<Scene, "title" | "sentence" | "process"> & { failed?: boolean; pod?: string };

/** A Deployment at one revision, with the Service of the same name. */
export interface Application {
  inventory: Inventory;
  deployment: Card;
  pods: Pod[];
  endpoints: ReadonlySet<string>;
}

/** `place` is `NAMESPACE/NAME`. */
export function findApplication(inventory: Inventory | null, place: string): Application | undefined {
  if (!inventory) return undefined;
  const cards = makeCards(inventory.resources);
  const deployment = cards.get(`Deployment/${place}`);
  if (!deployment) return undefined;
  const pods = [...inventory.pods.values()].filter((pod) => hasPod(deployment, pod, inventory.resources));
  return { inventory, deployment, pods, endpoints: cards.get(`Service/${place}`)?.endpoints ?? new Set() };
}

/** Whether it has the wanted pods, of one revision, and the Service sends traffic to exactly those. */
export function isSettled({ deployment, pods, endpoints }: Application): boolean {
  const active = pods.filter((pod) => pod.stage !== "terminating");
  const allServe = active.every((pod) => pod.stage === "ready" && endpoints.has(pod.name));
  return (
    deployment.tone === "good" && active.length === deployment.resource.wanted && endpoints.size === active.length && allServe
  );
}

/** A node that runs pods of the application and no other pods. */
export function exclusiveNode({ inventory, deployment, pods }: Application): string | undefined {
  const isLeftOver = (pod: Pod) => pod.stage === "terminating" && podKey(pod).startsWith(podKey(deployment.resource));
  const others = [...inventory.pods.values()].filter((pod) => !pods.includes(pod) && !isLeftOver(pod));
  return pods.find((pod) => others.every((other) => other.node !== pod.node))?.node;
}

const leader = ({ inventory }: Application, role: string) => inventory.leaders.find((name) => name.startsWith(role)) ?? "";

export function describeSettled({ deployment: { resource } }: Application, title: string): Caption {
  const sentence = `Deployment ${resource.name} has the ${count(resource.wanted, "pod")} that it wants. All are ready, and the Service sends traffic to them.`;
  return { title, sentence, process: "" };
}

function describePod(old: Pod | undefined, pod: Pod, after: Application): Caption | undefined {
  const { name, node, stage } = pod;
  const controllers = leader(after, "controllers");
  if (!old) {
    const revision = after.inventory.resources.get(pod.owner)?.detail;
    const sentence = `The ReplicaSet of revision ${revision} has fewer pods than it wants, so its controller creates ${name}.`;
    return { title: "New pod", sentence, process: controllers };
  }
  if (old.node !== node) {
    return { title: "Scheduler", sentence: `The scheduler assigns ${name} to ${node}.`, process: leader(after, "scheduler") };
  }
  if (!node && old.reason !== pod.reason) {
    return {
      title: "No node",
      sentence: `${name} stays Pending: ${pod.reason}.`,
      process: leader(after, "scheduler"),
      failed: true,
    };
  }
  if (old.stage === stage) return undefined;
  if (stage === "ready")
    return { title: "Ready", sentence: `${name} runs on ${node} and passes its readiness probe.`, process: node };
  if (stage === "terminating" && pod.reason === "DeletionByTaintManager") {
    const sentence = `${name} no longer tolerates the taint of ${node}, so a controller deletes it. It is terminating until that node confirms that it has stopped.`;
    return { title: "Eviction", sentence, process: controllers };
  }
  if (stage === "terminating") {
    const sentence = `${name} is deleted. It is terminating until ${node} has stopped it, but no longer counts as a replica.`;
    return { title: "Deletion", sentence, process: "" };
  }
  if (old.stage === "ready")
    return { title: "Not ready", sentence: `${name} is marked as not ready.`, process: "", failed: true };
  if (stage === "starting" || stage === "not-ready") return undefined;
  return { title: "Failing", sentence: `The status of ${name} is ${pod.status}.`, process: node, failed: true };
}

function* describeReplicaSets(before: Application, after: Application): Generator<Caption> {
  for (const set of after.inventory.resources.values()) {
    if (set.owner !== after.deployment.key) continue;
    const old = before.inventory.resources.get(resourceKey(set));
    const process = leader(after, "controllers");
    if (!old) {
      const sentence = `The pod template has changed, so the Deployment's controller creates a ReplicaSet for revision ${set.detail}, which wants ${count(set.wanted, "pod")}.`;
      yield { title: "New ReplicaSet", sentence, process };
    } else if (old.wanted !== set.wanted) {
      const sentence = `The Deployment's controller scales the ReplicaSet of revision ${set.detail} from ${old.wanted} to ${count(set.wanted, "pod")}.`;
      yield { title: set.wanted > old.wanted ? "Scale up" : "Scale down", sentence, process };
    }
  }
}

function* describeNodes(before: Application, after: Application): Generator<Caption> {
  for (const { name, ready } of after.inventory.nodes.values()) {
    if (before.inventory.nodes.get(name)?.ready !== !ready) continue;
    const lost = `${name} is marked NotReady. The demo's pods tolerate an unreachable node for 5 s; the default is 5 min.`;
    if (ready) yield { title: "Node back", sentence: `${name} is Ready again. Pods do not move back to it.`, process: name };
    else yield { title: "Node not ready", sentence: lost, process: name, failed: true };
  }
}

export function* narrate(before: Application, after: Application): Generator<Caption> {
  yield* describeNodes(before, after);
  yield* describeReplicaSets(before, after);
  for (const pod of after.pods) {
    const caption = describePod(before.inventory.pods.get(podKey(pod)), pod, after);
    if (caption) yield { ...caption, pod: podKey(pod) };
  }
  for (const pod of before.pods.filter((pod) => !after.inventory.pods.has(podKey(pod)))) {
    yield { title: "Removal", sentence: `${pod.name} is removed from the store.`, process: pod.node };
  }
  const added = [...after.endpoints].filter((name) => !before.endpoints.has(name)).map((name) => `now goes to ${name} too`);
  const removed = [...before.endpoints].filter((name) => !after.endpoints.has(name)).map((name) => `no longer goes to ${name}`);
  const changes = [...added, ...removed].join(", and ");
  if (changes) {
    const sentence = `A controller updates the Service's endpoints: traffic ${changes}.`;
    yield { title: "Service", sentence, process: leader(after, "controllers") };
  }
  if (isSettled(after) && !isSettled(before)) yield describeSettled(after, "Done");
}

// How workloads, Services, pods and nodes relate to each other.
import type { Pod, Resource } from "../protocol";
import { count, naturalOrder } from "./format";
import { podKey, resourceKey } from "./snapshot";

type Resources = ReadonlyMap<string, Resource>;

/** They have no pods: the API servers and the node agents serve them. */
const BUILT_IN = ["Service/default/kubernetes", "Service/kube-system/kube-dns"];

/** A workload or a Service. */
export interface Card {
  key: string;
  resource: Resource;
  /** `2 of 3 ready`, `3 ready endpoints` */
  state: string;
  tone: "good" | "warn" | "bad" | "idle";
  /** The ReplicaSets of a Deployment that want or have ready pods, the oldest first. */
  replicaSets: Resource[];
  /** The ready pods of a Service, by name. */
  endpoints: ReadonlySet<string>;
}

function describe({ kind, ready, wanted, detail }: Resource, endpoints: number): Pick<Card, "state" | "tone"> {
  if (kind === "Service" && detail) return { state: `Alias of ${detail}`, tone: "idle" };
  if (kind === "Service") return { state: count(endpoints, "ready endpoint"), tone: endpoints > 0 ? "good" : "warn" };
  if (kind === "Job" && detail) return { state: "Failed", tone: "bad" };
  if (kind === "Job") return { state: `${ready} of ${wanted} succeeded`, tone: ready >= wanted ? "good" : "idle" };
  if (ready > wanted) return { state: `${ready} ready, ${wanted} wanted`, tone: "warn" };
  if (wanted === 0) return { state: "No pods wanted", tone: "idle" };
  return { state: `${ready} of ${wanted} ready`, tone: ready === wanted ? "good" : "warn" };
}

/** By key, in the order of namespace and name. */
export function makeCards(resources: Resources): ReadonlyMap<string, Card> {
  const parts = new Map<string, Resource[]>();
  const shown: Resource[] = [];
  for (const [key, resource] of resources) {
    const isPart =
      resource.kind === "EndpointSlice" || (resource.kind === "ReplicaSet" && resource.owner.startsWith("Deployment/"));
    if (isPart) parts.set(resource.owner, [...(parts.get(resource.owner) ?? []), resource]);
    else if (!BUILT_IN.includes(key)) shown.push(resource);
  }
  shown.sort((a, b) => naturalOrder(podKey(a), podKey(b)) || naturalOrder(a.kind, b.kind));
  const cards = new Map<string, Card>();
  for (const resource of shown) {
    const key = resourceKey(resource);
    const own = parts.get(key) ?? [];
    const endpoints = new Set(own.flatMap((slice) => slice.endpoints));
    const replicaSets = own.filter((part) => part.wanted + part.ready > 0).sort((a, b) => naturalOrder(a.detail, b.detail));
    const card = { key, resource, replicaSets, endpoints, ...describe(resource, endpoints.size) };
    // The old pods of a rollout that is stuck are still ready.
    if (replicaSets.length > 1) card.tone = "warn";
    cards.set(key, card);
  }
  return cards;
}

/** Whether a workload controls the pod, or a Service sends traffic to it. */
export function hasPod({ key, resource, endpoints }: Card, pod: Pod, resources: Resources): boolean {
  if (resource.kind === "Service") return pod.namespace === resource.namespace && endpoints.has(pod.name);
  return pod.owner === key || resources.get(pod.owner)?.owner === key;
}

export interface Load {
  pods: number;
  cpu: number;
  memory: number;
}

/** What the pods request, by node. */
export function sumRequests(pods: Iterable<Pod>): ReadonlyMap<string, Load> {
  const loads = new Map<string, Load>();
  for (const pod of pods) {
    const load = loads.get(pod.node) ?? { pods: 0, cpu: 0, memory: 0 };
    load.pods++;
    load.cpu += pod.cpu;
    load.memory += pod.memory;
    loads.set(pod.node, load);
  }
  return loads;
}

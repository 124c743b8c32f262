// Sorts pods into the pending lane and the node boxes.
import type { Node, Pod } from "../protocol";
import { naturalOrder } from "./format";
import { podKey } from "./snapshot";

/** Above these numbers, tiles are drawn without names. */
const MANY_PODS = 120;
export const MANY_NODES = 12;

export interface Layout {
  /** Pods without a node, by reason. */
  pending: ReadonlyMap<string, Pod[]>;
  /** Pods by node, in natural order. */
  boxes: ReadonlyMap<string, Pod[]>;
  podCount: number;
  compact: boolean;
}

const byName = (a: Pod, b: Pod) => naturalOrder(a.namespace, b.namespace) || naturalOrder(a.name, b.name);

/** Sorts the groups. One that has not changed keeps its array, so that it is not drawn again. */
function sorted(groups: Map<string, Pod[]>, previous?: ReadonlyMap<string, Pod[]>): Map<string, Pod[]> {
  const result = new Map<string, Pod[]>();
  for (const [name, pods] of [...groups].sort(([a], [b]) => naturalOrder(a, b))) {
    const before = previous?.get(name);
    const unchanged = before?.length === pods.length && pods.every((pod, index) => pod === before[index] || before.includes(pod));
    result.set(name, unchanged ? before : pods.sort(byName));
  }
  return result;
}

export const matches = (object: { namespace: string; name: string }, filter: string) =>
  podKey(object).includes(filter.trim().toLowerCase());

/** With `filtered`, a large cluster shows only the nodes of `pods`. */
export function arrange(pods: Pod[], nodes: ReadonlyMap<string, Node>, filtered: boolean, previous?: Layout): Layout {
  const pending = new Map<string, Pod[]>();
  const boxes = new Map<string, Pod[]>();
  if (!filtered || nodes.size <= MANY_NODES) for (const name of nodes.keys()) boxes.set(name, []);
  for (const pod of pods) {
    const [groups, name] = pod.node ? [boxes, pod.node] : [pending, pod.reason];
    const group = groups.get(name);
    if (group) group.push(pod);
    else groups.set(name, [pod]);
  }
  return {
    pending: sorted(pending, previous?.pending),
    boxes: sorted(boxes, previous?.boxes),
    podCount: pods.length,
    compact: pods.length > MANY_PODS || boxes.size > MANY_NODES,
  };
}

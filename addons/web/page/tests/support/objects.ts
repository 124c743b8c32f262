// Messages and objects for the unit tests.
import type { Node, Objects, Pod, Resource } from "../../src/protocol";

export function pod(name: string, node = "", reason = ""): Pod {
  const stage = node ? "ready" : "pending";
  return { namespace: "default", name, node, stage, status: "", restarts: 0, reason, owner: "", cpu: 100, memory: 1024 };
}

export const node = (name: string): Node => ({ name, ready: true, status: "Ready", cpu: 2000, memory: 4096 });

export function resource(kind: Resource["kind"], name: string, more: Partial<Resource> = {}): Resource {
  return { kind, namespace: "default", name, owner: "", ready: 0, wanted: 0, detail: "", endpoints: [], ...more };
}

export function objects(changes: Partial<Objects>): Objects {
  const lists = { pods: [], nodes: [], resources: [], deletedPods: [], deletedNodes: [], deletedResources: [], leaders: [] };
  return { type: "objects", reset: false, revision: 1, at: 0, ...lists, ...changes };
}

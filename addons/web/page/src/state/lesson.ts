// The demos with a Deployment: each waits until it is ready, makes one change, and plays the revisions that follow.
import {
  type Application,
  type Caption,
  describeSettled,
  exclusiveNode,
  findApplication,
  isSettled,
  narrate,
} from "../model/narration";
import { podKey, type Snapshot } from "../model/snapshot";
import type { Created } from "../protocol";
import { call, errorText } from "./api";
import { live, onChange, serverTime } from "./live";
import { openPlayer, playedDeployment, playerError, scenes, setScenes } from "./player";

/** Each scene keeps a snapshot of the cluster. */
const MAX_SCENES = 100;

async function loseNode(application: Application) {
  const target = exclusiveNode(application);
  if (target) await call("/api/fault", { kind: "node-lost", target });
  else
    playerError.value =
      "Other pods share these nodes and would be cut off too. To go on, choose “Lose the node” in a node's Faults.";
}

const CHANGES = {
  replaced: async ({ pods }: Application) => {
    const pod = pods.find(({ stage }) => stage === "ready");
    if (pod) await call("/api/fault", { kind: "delete", target: `pod:${podKey(pod)}` });
  },
  rollout: () => call("/api/demo", { kind: "rollout" }),
  "lost-node": loseNode,
};

export type Lesson = keyof typeof CHANGES;
export const isLesson = (kind: string): kind is Lesson => kind in CHANGES;

const lostNodes = ({ control }: Snapshot) =>
  control?.faults.flatMap((fault) => (fault.kind === "node-lost" ? fault.targets : [])) ?? [];

function describeLoss(node: string): Caption {
  const sentence = `A fault stops the agent of ${node} and cuts its network. The API still says Ready, until the node's heartbeat has been missing for about a minute.`;
  return { title: "Node lost", sentence, process: node, failed: true };
}

export function playLesson(lesson: Lesson, created: Created) {
  const place = podKey(created);
  const addScene = (caption: Caption, snapshot: Snapshot, time: number) => {
    const known = scenes.value;
    const at = `+${(Math.max(0, time - (known[0]?.time ?? time)) / 1000).toFixed(2)} s`;
    setScenes([...known, { id: String(known.length), at, time, took: "", failed: false, snapshot, ...caption }]);
  };
  const observe = (previous: Snapshot, snapshot: Snapshot, time: number) => {
    const after = findApplication(snapshot.inventory, place);
    // An earlier revision shows the Deployment of the previous demo.
    if (!after || after.inventory.revision < created.revision || scenes.value.length >= MAX_SCENES) return;
    if (scenes.value.length > 0) {
      const lost = lostNodes(snapshot).filter((node) => !lostNodes(previous).includes(node));
      const before = findApplication(previous.inventory, place) ?? after;
      for (const caption of [...lost.map(describeLoss), ...narrate(before, after)]) addScene(caption, snapshot, time);
    } else if (isSettled(after)) {
      addScene(describeSettled(after, "Before"), snapshot, time);
      CHANGES[lesson](after).catch((error) => (playerError.value = errorText(error)));
    }
  };
  openPlayer(() => {
    playedDeployment.value = place;
    observe(live.value, live.value, serverTime());
    return onChange(observe);
  });
}

// The middle of the page: workloads and Services, the lane of pending pods, and the nodes.
import { count } from "../model/format";
import { explainPending } from "../model/problems";
import { podKey } from "../model/snapshot";
import type { Pod } from "../protocol";
import { createDemo } from "../state/actions";
import { playedDeployment, playedPod } from "../state/player";
import { inPast, inventory, isFiltered, layout, summary } from "../state/view";
import { Cards } from "./Cards";
import { NodeBox } from "./NodeBox";
import { Tile } from "./Tile";

/** So many pods of one reason keep their names. */
const NAMED_PER_REASON = 4;

function PendingGroup({ reason, pods, compact }: { reason: string; pods: Pod[]; compact: boolean }) {
  const named = compact && !reason ? 0 : NAMED_PER_REASON;
  return (
    <div class="lane-group">
      {pods.map((pod, index) => (
        <Tile key={podKey(pod)} pod={pod} compact={index >= named} />
      ))}
      <p class="sentence" title={pods[0]?.reason}>
        {pods.length > named && <strong>{count(pods.length, "pod")}: </strong>}
        {reason || "Waiting for the scheduler"}
      </p>
    </div>
  );
}

function NoPods() {
  if (isFiltered.value) return <p class="empty">No pod matches the filter.</p>;
  if (inPast.value) return <p class="empty">There were no pods at this time.</p>;
  return (
    <div class="empty">
      <p>This cluster has no pods yet.</p>
      <button type="button" class="invitation" onClick={() => createDemo("runs")}>
        Create a pod and watch it start
      </button>
    </div>
  );
}

export function Workloads() {
  const { pending, boxes, compact, podCount } = layout.value;
  const nodes = inventory.value?.nodes;
  if (!nodes) return <div class="workloads" />;
  return (
    <div
      class="workloads"
      data-compact={compact || undefined}
      data-playing={playedPod.value ? true : undefined}
      data-large={playedDeployment.value ? true : undefined}
    >
      <Cards />
      <section class="lane" aria-label="Pending pods" data-lane>
        <h2>Pending</h2>
        <div class="lane-groups">
          {[...pending.values()]
            .flatMap((pods) => [...explainPending(pods, summary.value?.problems ?? [])])
            .map(([reason, pods]) => (
              <PendingGroup key={reason} reason={reason} pods={pods} compact={compact} />
            ))}
          {pending.size === 0 && <p class="muted">{isFiltered.value ? "No matching pod" : "No pod"} is waiting for a node</p>}
        </div>
      </section>
      {compact && <p class="node-count">Each square is a pod; the filled ones are ready.</p>}
      <div class="nodes">
        {[...boxes].map(([name, pods]) => (
          <NodeBox key={name} name={name} node={nodes.get(name)} pods={pods} compact={compact} />
        ))}
      </div>
      {podCount === 0 && !playedPod.value && !playedDeployment.value && <NoPods />}
    </div>
  );
}

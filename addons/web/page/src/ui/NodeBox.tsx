// One node with its pods. It is drawn again only when its own props or signals change.
import { computed, useComputed } from "@preact/signals";
import { count } from "../model/format";
import { MANY_NODES } from "../model/layout";
import { podKey } from "../model/snapshot";
import type { Health, Node, Pod } from "../protocol";
import { highlighted } from "../state/player";
import { control, inventory, loads } from "../state/view";
import { FaultBadges, openFaultMenu } from "./Faults";
import { Icon } from "./Icon";
import { Requests } from "./Requests";
import { STAGE_WORDS, Tile } from "./Tile";

const isFailing = (agent: Health = "unknown") => agent !== "up" && agent !== "unknown";

function describe(node: Node | undefined, agent: Health | undefined): string {
  const status = node?.status.replaceAll(",", ", ") ?? "No such node";
  if (!isFailing(agent)) return status;
  return node?.ready ? `Agent ${agent}` : `${status}, agent ${agent}`;
}

/** `8 ready, 2 starting` */
export function countStages(pods: Pod[]): string {
  const counts = Object.entries(STAGE_WORDS).map(([stage, word]) => {
    const number = pods.filter((pod) => pod.stage === stage).length;
    return number > 0 && `${number} ${word.toLowerCase()}`;
  });
  return counts.filter(Boolean).join(", ");
}

function HiddenPods({ node, shown }: { node: string; shown: number }) {
  const hidden = (loads.value.get(node)?.pods ?? 0) - shown;
  if (hidden > 0) return <p class="node-count">{count(hidden, "other pod")} not shown</p>;
  return shown === 0 ? <p class="node-count">No pods</p> : null;
}

const hasFewNodes = computed(() => (inventory.value?.nodes.size ?? 0) <= MANY_NODES);

export function NodeBox({ name, node, pods, compact }: { name: string; node: Node | undefined; pods: Pod[]; compact: boolean }) {
  const agent = useComputed(() => control.value?.processes.find((p) => p.role === "node" && p.name === name)?.health).value;
  const highlight = useComputed(() => highlighted.value === name).value;
  const lost = !node?.ready || isFailing(agent);
  const status = describe(node, agent);
  return (
    <section
      class="node"
      aria-label={`Node ${name}`}
      data-node={name}
      data-process={name}
      data-lost={lost || undefined}
      data-highlight={highlight || undefined}
    >
      <header>
        <h3 title={name}>{name}</h3>
        {compact && !lost && (
          <span class="node-count" title={countStages(pods)}>
            {pods.filter((pod) => pod.stage === "ready").length}/{pods.length}
          </span>
        )}
        {(!compact || status !== "Ready") && (
          <span class="node-status">
            {lost && <Icon name="failing" />}
            {status}
          </span>
        )}
        {agent && (
          <button
            type="button"
            class="small"
            aria-haspopup="dialog"
            aria-label={`Faults for ${name}`}
            onClick={(event) => openFaultMenu(event, "node", name)}
          >
            <Icon name="fault" />
            {!compact && "Faults"}
          </button>
        )}
      </header>
      {node && (!compact || hasFewNodes.value) && <Requests node={node} />}
      <div class="tiles">
        {pods.map((pod) => (
          <Tile key={podKey(pod)} pod={pod} compact={compact} doubtful={lost} />
        ))}
      </div>
      {!compact && <HiddenPods node={name} shown={pods.length} />}
      <FaultBadges target={name} />
    </section>
  );
}

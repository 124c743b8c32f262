// How much of a node's allocatable CPU and memory its pods request.
import { bytes, cores } from "../model/format";
import type { Node } from "../protocol";
import { loads } from "../state/view";

const NEARLY_FULL = 0.9;
const ROWS = [
  ["cpu", "CPU", cores],
  ["memory", "Memory", bytes],
] as const;

export function Requests({ node }: { node: Node }) {
  const load = loads.value.get(node.name);
  return (
    <div class="requests">
      {ROWS.map(([resource, label, format]) => {
        const requested = load?.[resource] ?? 0;
        const share = requested / Math.max(1, node[resource]);
        return (
          <p key={resource} data-requested={resource} data-full={share >= NEARLY_FULL || undefined}>
            <span class="fill" style={{ width: `${Math.min(100, 100 * share)}%` }} />
            <span>{label} requested</span>
            <span>
              <strong>{format(requested)}</strong> of {format(node[resource])}
            </span>
          </p>
        );
      })}
    </div>
  );
}

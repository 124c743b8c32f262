// The right column: the stores, the other processes, and finished chaos runs.
import { useComputed } from "@preact/signals";
import type { Process } from "../protocol";
import { highlighted } from "../state/player";
import { control, inPast, inventory, replaying } from "../state/view";
import { FaultBadges, openFaultMenu } from "./Faults";
import { Icon, type IconName } from "./Icon";
import { FinishedRuns } from "./Runs";
import { Stores } from "./Stores";

const GROUPS: [Process["role"], string][] = [
  ["apiserver", "API servers"],
  ["scheduler", "Schedulers"],
  ["controllers", "Controllers"],
  ["observer", "Observer"],
];

const ICONS = {
  up: "ready",
  leader: "leader",
  standby: "standby",
  down: "failed",
  unresponsive: "pause",
  unknown: "unknown",
} satisfies Record<string, IconName>;

const FENCING = "It holds the Lease. Once another process does, the store refuses this one's late writes (fencing).";

function ProcessCard({ process: { name, role, health } }: { process: Process }) {
  const leads = useComputed(() => inventory.value?.leaders.includes(name)).value;
  const elected = (role === "scheduler" || role === "controllers") && (health === "up" || health === "unknown");
  const state = elected ? (leads ? "leader" : "standby") : health;
  return (
    <button
      type="button"
      class="process"
      data-process={name}
      data-state={state}
      data-highlight={highlighted.value === name || undefined}
      title={state === "leader" ? FENCING : undefined}
      aria-haspopup="dialog"
      onClick={(event) => openFaultMenu(event, role, name)}
    >
      <strong>{name}</strong>
      <span class="state">
        <Icon name={ICONS[state]} />
        {state === "unknown" && (inPast.value || replaying.value) ? "not recorded" : state}
      </span>
      <FaultBadges target={name} />
    </button>
  );
}

export function ControlPlane() {
  const { stores = [], processes = [] } = control.value ?? {};
  return (
    <aside class="control-plane" aria-label="Control plane">
      {stores.length > 0 && (
        <section>
          <header>
            <h2>Stores (Raft)</h2>
            {!inPast.value && (
              <span class="hint">
                <Icon name="fault" />
                Click to inject a fault
              </span>
            )}
          </header>
          <Stores stores={stores} />
        </section>
      )}
      {GROUPS.map(([role, title]) => {
        const members = processes.filter((process) => process.role === role);
        return (
          members.length > 0 && (
            <section class="process-group" key={role}>
              <h2>{title}</h2>
              <div>
                {members.map((process) => (
                  <ProcessCard key={process.name} process={process} />
                ))}
              </div>
            </section>
          )
        );
      })}
      <FinishedRuns />
    </aside>
  );
}

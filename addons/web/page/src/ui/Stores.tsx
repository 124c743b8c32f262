// The Raft members and the links between them.
import { isLinkBroken, ring } from "../model/stores";
import type { Store } from "../protocol";
import { carriedWrite, playedMajority, playedWrite } from "../raft/playedCommit";
import { openRaft } from "../raft/state";
import { highlighted, position, scene, seek } from "../state/player";
import { faults, pastTime } from "../state/view";
import { FaultBadges, openFaultMenu } from "./Faults";
import { Icon, type IconName } from "./Icon";

interface Member {
  store: Store;
  x: number;
  y: number;
}

const STATES = {
  leader: ["leader", "Leader"],
  follower: ["standby", "Follower"],
  leaderless: ["unknown", "No leader"],
  isolated: ["failing", "Isolated"],
  unknown: ["unknown", "Unknown"],
  down: ["failed", "Down"],
  unresponsive: ["pause", "Unresponsive"],
} satisfies Record<string, [IconName, string]>;

function StoreCard({ store, x, y }: Member) {
  const state = store.health === "down" || store.health === "unresponsive" ? store.health : store.role;
  const [icon, word] = STATES[state];
  const hasCopy = playedMajority.value.includes(store.name);
  const figures = [store.term !== null && `term ${store.term}`, store.lag !== null && `lag ${store.lag}`];
  return (
    <button
      type="button"
      class="store"
      style={{ left: `${x}%`, top: `${y}%` }}
      data-store={store.name}
      data-process={store.name}
      data-state={state}
      data-term={store.term ?? undefined}
      data-highlight={highlighted.value === store.name || undefined}
      data-majority={hasCopy || undefined}
      aria-haspopup="dialog"
      onClick={(event) => openFaultMenu(event, "store", store.name)}
    >
      <strong>{store.name}</strong>
      <span class="state">
        <Icon name={icon} />
        {word}
      </span>
      <span class="figures">{hasCopy ? "✓ on disk" : figures.filter(Boolean).join(" · ")}</span>
      <FaultBadges target={store.name} />
    </button>
  );
}

function Link({ a, b }: { a: Member; b: Member }) {
  const broken = isLinkBroken(a.store, b.store, faults.value);
  return (
    <g
      data-link={`${a.store.name} ${b.store.name}`}
      data-broken={broken || undefined}
      data-used={carriedWrite([a.store.name, b.store.name]) || undefined}
    >
      <line x1={`${a.x}%`} y1={`${a.y}%`} x2={`${b.x}%`} y2={`${b.y}%`} />
      {broken && (
        <svg x={`${(a.x + b.x) / 2}%`} y={`${(a.y + b.y) / 2}%`} aria-hidden="true">
          <circle r="11" />
          <path d="M-5-5 5 5M5-5-5 5" />
        </svg>
      )}
    </g>
  );
}

function RaftButton() {
  const write = playedWrite.value;
  const open = () => {
    // Pauses the player, so that it is at the same step afterwards.
    if (scene.value) seek(position.value);
    openRaft({ write, at: pastTime.value });
  };
  return (
    <>
      {scene.value?.commit && !write && <p class="muted">The majority of this commit is not recorded.</p>}
      <button
        type="button"
        class={`raft-open small ${write ? "primary" : ""}`}
        data-raft-open
        aria-haspopup="dialog"
        onClick={open}
      >
        <Icon name="play" />
        {write ? "Replay this commit" : "Replay an election or a commit"}
      </button>
    </>
  );
}

export function Stores({ stores }: { stores: Store[] }) {
  const points = ring(stores.length);
  const members = stores.map((store, index) => ({ store, x: 0, y: 0, ...points[index] }));
  const pairs = members.flatMap((a, index) => members.slice(index + 1).map((b) => ({ a, b })));
  const broken = pairs.filter(({ a, b }) => isLinkBroken(a.store, b.store, faults.value));
  const label = broken.map(({ a, b }) => `${a.store.name} to ${b.store.name}`).join(", ");
  return (
    <>
      <div class="stores" data-size={stores.length > 3 ? "large" : stores.length === 3 ? "medium" : "small"}>
        <svg class="links" role="img" aria-label={`Broken links: ${label || "none"}`}>
          {pairs.map(({ a, b }) => (
            <Link key={`${a.store.name} ${b.store.name}`} a={a} b={b} />
          ))}
        </svg>
        {members.map((member) => (
          <StoreCard key={member.store.name} {...member} />
        ))}
      </div>
      <RaftButton />
    </>
  );
}

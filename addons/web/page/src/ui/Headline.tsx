// The headline: the verdict, or the state of what is played.
import { findApplication } from "../model/narration";
import { streamError } from "../state/live";
import { past } from "../state/past";
import { playedDeployment, playedPod, position, scene, scenes } from "../state/player";
import { freshnessState, inventory, summary } from "../state/view";
import { Icon } from "./Icon";
import { countStages } from "./NodeBox";
import { STAGE_WORDS } from "./Tile";

const TONE_ICONS = { good: "completed", busy: "starting", bad: "failing", unknown: "unknown", replay: "play" } as const;

/** The played object in the current scene. */
function describePlayed(): string {
  const application = findApplication(inventory.value, playedDeployment.value);
  if (application) return `${application.deployment.resource.name}: ${countStages(application.pods) || "no pods"}`;
  const pod = `Pod ${playedPod.value?.name}`;
  const { stage, stale } = scene.value ?? {};
  if (stale) return `${pod}: its exit is not reported yet`;
  if (stage) return `${pod}: ${STAGE_WORDS[stage].toLowerCase()}`;
  return scenes.value.slice(0, position.value).some((earlier) => earlier.stage) ? `${pod}: deleted` : `${pod}: not stored yet`;
}

function describe(): { tone: keyof typeof TONE_ICONS; text: string; detail?: string } {
  const state = freshnessState.value;
  if (state === "replay") return { tone: "replay", text: describePlayed() };
  const known = summary.value;
  if (past.value?.error) return { tone: "unknown", text: "This time cannot be shown", detail: past.value.error };
  const lastKnown = known ? `Last known: ${known.headline}` : "";
  if (state === "disconnected")
    return { tone: "unknown", text: "No connection to the cluster", detail: streamError.value || lastKnown };
  if (!known) return { tone: "unknown", text: state === "old" ? "The current state is not known" : "Loading…" };
  // Bad news can be current while pods and nodes are old, as when the stores have no leader.
  if (state === "old" && known.tone === "good")
    return { tone: "unknown", text: "The current state is not known", detail: lastKnown };
  return { tone: known.tone, text: known.headline };
}

export function Headline() {
  const { tone, text, detail } = describe();
  return (
    <section class="summary" aria-label="Summary">
      <h1 data-tone={tone} data-long={text.length > 48 || undefined} aria-live="polite">
        <Icon name={TONE_ICONS[tone]} />
        <span>{text}</span>
      </h1>
      {detail && <p class="muted">{detail}</p>}
    </section>
  );
}

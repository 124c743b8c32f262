// The headline and the problems under it.
import { useState } from "preact/hooks";
import { count } from "../model/format";
import type { Problem } from "../protocol";
import { streamError } from "../state/live";
import { past } from "../state/past";
import { freshnessState, selectedPod, summary } from "../state/view";
import { Icon } from "./Icon";
import { Sentence } from "./Sentence";

/** So many problems, and so many remedies of each, are shown until the rest is asked for. */
const UNFOLDED = 2;
const TONE_ICONS = { good: "completed", busy: "starting", bad: "failing", unknown: "unknown" } as const;

function ProblemItem({ problem, unfolded }: { problem: Problem; unfolded: boolean }) {
  const [namespace = "", name = ""] = problem.pod?.split("/") ?? [];
  return (
    <li class="problem">
      <div>
        <p class="sentence">
          <Sentence text={problem.sentence} />
          {problem.object.namespace && <span class="muted"> Namespace {problem.object.namespace}.</span>}
        </p>
        {problem.remedies.slice(0, unfolded ? undefined : UNFOLDED).map((remedy) => (
          <p class="remedy" key={remedy}>
            <Sentence text={remedy} />
          </p>
        ))}
      </div>
      {problem.pod && (
        <button
          type="button"
          class="small"
          aria-label={`Story of ${name}`}
          onClick={() => (selectedPod.value = { namespace, name })}
        >
          Story
        </button>
      )}
    </li>
  );
}

function Problems({ problems }: { problems: Problem[] }) {
  const [unfolded, setUnfolded] = useState(false);
  if (problems.length === 0) return null;
  const more =
    problems.length > UNFOLDED
      ? count(problems.length - UNFOLDED, "more problem")
      : problems.some((problem) => problem.remedies.length > UNFOLDED) && "all remedies";
  return (
    <>
      <ul class="problems">
        {(unfolded ? problems : problems.slice(0, UNFOLDED)).map((problem, index) => (
          <ProblemItem key={index} problem={problem} unfolded={unfolded} />
        ))}
      </ul>
      {more && (
        <button type="button" class="link" aria-expanded={unfolded} onClick={() => setUnfolded(!unfolded)}>
          {unfolded ? "Show less" : `Show ${more}`}
        </button>
      )}
    </>
  );
}

function describe(): { tone: keyof typeof TONE_ICONS; text: string; detail?: string } {
  const state = freshnessState.value;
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
  const notChecked = summary.value?.notChecked ?? [];
  return (
    <section class="summary" aria-label="Summary">
      <h1 data-tone={tone} data-long={text.length > 48 || undefined} aria-live="polite">
        <Icon name={TONE_ICONS[tone]} />
        <span>{text}</span>
      </h1>
      {detail && <p class="muted">{detail}</p>}
      <Problems problems={summary.value?.problems ?? []} />
      {notChecked.length > 0 && <p class="not-checked">Not checked: {notChecked.join("; ")}</p>}
    </section>
  );
}

// The strips above the slider: active faults, running chaos runs, errors and confirmations.
import { useComputed, useSignal } from "@preact/signals";
import { heal, notice } from "../state/actions";
import { live, marks, now } from "../state/live";
import { faults, inPast, replaying } from "../state/view";
import { Command } from "./Command";
import { Countdown } from "./Faults";
import { Icon } from "./Icon";
import { RunningRun } from "./Runs";

/** The error of a fault is shown for this long. */
const ERROR_TIME = 60_000;

function ActiveFaults() {
  // In a replay the strip would move the picture, and the badges show the faults.
  if (faults.value.length === 0 || replaying.value) return null;
  return (
    <section class="strip faults" aria-label="Active faults">
      <ul>
        {faults.value.map((fault) => (
          <li key={`${fault.label} ${fault.from}`}>
            <Icon name="fault" />
            <strong>{fault.label}</strong> <Countdown fault={fault} />
          </li>
        ))}
      </ul>
      {!inPast.value && (
        <>
          <button type="button" class="heal" onClick={heal}>
            Heal now
          </button>
          <Command words={["fault", "heal"]} />
        </>
      )}
    </section>
  );
}

function ErrorStrip({ text, onDismiss }: { text: string; onDismiss: () => void }) {
  return (
    <div class="strip error" role="alert">
      <Icon name="failing" />
      <p>{text}</p>
      <button type="button" class="small" onClick={onDismiss}>
        Dismiss
      </button>
    </div>
  );
}

export function Activity() {
  const dismissed = useSignal(0);
  const errors = useComputed(() => live.value.control?.errors).value ?? [];
  const recent = errors.filter((error) => error.at > Math.max(dismissed.value, now.value - ERROR_TIME));
  const running = marks.value?.runs.filter((run) => run.verdict === "running") ?? [];
  const answer = notice.value;
  return (
    <div class="activity">
      <p class="confirmation" role="status">
        {answer && !answer.failed && answer.text}
      </p>
      {answer?.failed && <ErrorStrip text={answer.text} onDismiss={() => (notice.value = null)} />}
      {recent.map((error) => (
        <ErrorStrip key={error.at} text={error.text} onDismiss={() => (dismissed.value = error.at)} />
      ))}
      {running.map((run) => (
        <RunningRun key={`${run.name} ${run.from}`} run={run} />
      ))}
      <ActiveFaults />
    </div>
  );
}

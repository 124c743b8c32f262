// Chaos runs: the progress of running ones, and the verdicts of finished ones.
import { duration, timeOfDay } from "../model/format";
import type { Run } from "../protocol";
import { marks, now } from "../state/live";
import { Icon } from "./Icon";

const VERDICT_ICONS = { running: "starting", PASS: "completed", FAIL: "failed", UNKNOWN: "unknown" } as const;

export function RunningRun({ run }: { run: Run }) {
  return (
    <div class="strip" data-run={run.name} data-verdict={run.verdict}>
      <Icon name="starting" />
      <p>
        Chaos run <strong>{run.name}</strong>
      </p>
      <progress aria-label={`Progress of ${run.name}`} max={Math.max(1, run.until - run.from)} value={now.value - run.from} />
      <span>{run.until > now.value ? `${duration(run.until - now.value)} left` : "Finishing"}</span>
    </div>
  );
}

export function FinishedRuns() {
  const runs = marks.value?.runs.filter((run) => run.verdict !== "running") ?? [];
  if (runs.length === 0) return null;
  return (
    <section class="runs">
      <h2>Chaos runs</h2>
      <ul>
        {runs.map((run) => (
          <li key={`${run.name} ${run.from}`} data-run={run.name} data-verdict={run.verdict}>
            <strong>
              <Icon name={VERDICT_ICONS[run.verdict]} />
              {run.verdict}
            </strong>
            <span class="run-name" title={run.name}>
              {run.name}
            </span>
            <span class="muted">{timeOfDay(run.from)}</span>
            {run.report && (
              <a href={run.report} target="_blank" rel="noreferrer" aria-label={`Report of ${run.name}`}>
                Report
              </a>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
}

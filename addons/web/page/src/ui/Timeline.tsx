// The time slider, with a row of marks each for faults, warnings and elections.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { timeOfDay } from "../model/format";
import { type MarkGroup, mergeMarks } from "../model/marks";
import type { Mark } from "../protocol";
import { openRaft } from "../raft/state";
import { showPresent } from "../state/actions";
import { marks, now, simulated } from "../state/live";
import { goTo, moveBy, wanted } from "../state/past";
import { sceneTime } from "../state/view";
import { moveFocus } from "./focus";
import { Icon, type IconName } from "./Icon";

const MINUTE = 60_000;
const MARK_PIXELS = 32;
const LISTED_TEXTS = 6;
const ROWS: [Mark["kind"], string, IconName][] = [
  ["fault", "Faults", "fault"],
  ["warning", "Warnings", "failing"],
  ["election", "Elections", "leader"],
];

function describe(group: MarkGroup): string {
  const lines = group.marks.slice(0, LISTED_TEXTS).map((mark) => `${timeOfDay(mark.from)} ${mark.text}`);
  if (group.marks.length > LISTED_TEXTS) lines.push(`and ${group.marks.length - LISTED_TEXTS} more`);
  return lines.join("\n");
}

function MarkRows({ start, end }: { start: number; end: number }) {
  const element = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(800);
  const [focused, setFocused] = useState("");
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => entry?.contentRect.width && setWidth(entry.contentRect.width));
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);

  const percent = (time: number) => (100 * (Math.min(Math.max(time, start), end) - start)) / (end - start);
  const rows = ROWS.map(([kind, , icon]) => {
    const ofKind = marks.value?.marks.filter((mark) => mark.kind === kind) ?? [];
    return { kind, icon, groups: mergeMarks(ofKind, start, (MARK_PIXELS * (end - start)) / width) };
  });
  const ids = rows.flatMap(({ kind, groups }) => groups.map((group) => `${kind} ${group.from}`));
  const tabStop = ids.includes(focused) ? focused : ids[0];
  return (
    <div class="mark-rows" ref={element}>
      {rows.map(({ kind, icon, groups }) => (
        <div class="mark-row" key={kind} data-kind={kind}>
          {groups.map((group) => (
            <span
              class="mark-span"
              key={group.from}
              style={{ left: `${percent(group.from)}%`, width: `${percent(group.until) - percent(group.from)}%` }}
            >
              <button
                type="button"
                data-mark={kind}
                title={describe(group)}
                aria-label={`${kind}: ${describe(group)}`}
                tabIndex={tabStop === `${kind} ${group.from}` ? 0 : -1}
                onFocus={() => setFocused(`${kind} ${group.from}`)}
                onKeyDown={(event) => moveFocus(event, "[data-mark]")}
                onClick={() => {
                  goTo(group.from);
                  if (kind === "election") openRaft({ at: group.from });
                }}
              >
                <Icon name={icon} />
                {group.marks.length > 1 && group.marks.length}
              </button>
            </span>
          ))}
        </div>
      ))}
      {wanted.value !== null && <span class="cursor" style={{ left: `${percent(wanted.value)}%` }} />}
    </div>
  );
}

export function Timeline() {
  const [chosen, setMinutes] = useState<number>();
  const minutes = chosen ?? (simulated.value ? Infinity : 15);
  const at = sceneTime.value ?? wanted.value;
  const present = simulated.value ? "End" : "Live";
  // The slider counts whole seconds.
  const last = Math.floor(now.value / 1000);
  const windowStart = Math.max(marks.value?.first ?? now.value, now.value - minutes * MINUTE);
  const first = Math.min(Math.floor(Math.min(windowStart, at ?? Infinity) / 1000), last - 1);
  return (
    <section class="timeline" aria-label="Time">
      <div class="row-labels" aria-hidden="true">
        {ROWS.map(([kind, label]) => (
          <span key={kind}>{label}</span>
        ))}
      </div>
      <MarkRows start={first * 1000} end={last * 1000} />
      <span class="time-start">from {timeOfDay(first * 1000)}</span>
      <span class="time-end">
        to {simulated.value ? "the end" : "now"}, {timeOfDay(now.value)}
      </span>
      <input
        type="range"
        aria-label="Time shown"
        aria-valuetext={at === null ? present : timeOfDay(at)}
        min={first}
        max={last}
        value={at === null ? last : Math.floor(at / 1000)}
        onInput={({ currentTarget: { valueAsNumber: second } }) => (second >= last ? showPresent() : goTo(second * 1000))}
      />
      <div class="time-controls">
        <select
          aria-label="Range of the slider"
          value={minutes}
          onChange={(event) => setMinutes(Number(event.currentTarget.value))}
        >
          <option value="15">Last 15 min</option>
          <option value="60">Last hour</option>
          <option value="Infinity">Whole record</option>
        </select>
        <button type="button" class="small" title="One minute back" onClick={() => moveBy(-MINUTE)}>
          −1 min
        </button>
        <button type="button" class="small" title="One minute forward" aria-disabled={at === null} onClick={() => moveBy(MINUTE)}>
          +1 min
        </button>
        <button type="button" class="small" aria-pressed={at === null} onClick={showPresent}>
          {present}
        </button>
      </div>
    </section>
  );
}

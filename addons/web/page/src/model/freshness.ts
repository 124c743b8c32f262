// How old the data on the page is.
import type { Clock } from "../protocol";
import { duration, timeOfDay } from "./format";

const OLD_AFTER = 3000;

export interface Freshness {
  state: "connecting" | "live" | "old" | "disconnected" | "past" | "replay";
  text: string;
}

/** `clock.current` is 0 if no pods and nodes have come at all. */
export function describeFreshness(now: number, clock: Clock | null, lostAt: number | null, past: number | null): Freshness {
  if (past !== null) return { state: "past", text: `Showing ${timeOfDay(past)}, ${duration(now - past)} ago` };
  if (lostAt !== null) return { state: "disconnected", text: `Disconnected for ${duration(Math.max(1000, now - lostAt))}` };
  if (!clock) return { state: "connecting", text: "Connecting" };
  const age = clock.now - clock.current;
  if (age < OLD_AFTER && !clock.cause) return { state: "live", text: "Live" };
  const text = clock.current > 0 ? `Pods and nodes are ${duration(Math.max(1000, age))} old` : "Pods and nodes are not known";
  return { state: "old", text: clock.cause ? `${text}: ${clock.cause}` : text };
}

/** A simulated run is never live. */
export function describeSimulated(end: number, past: number | null): Freshness {
  if (past === null) return { state: "past", text: `Showing ${timeOfDay(end)}, the end of the run` };
  return { state: "past", text: `Showing ${timeOfDay(past)}, ${duration(end - past)} before the end` };
}

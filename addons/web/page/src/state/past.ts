// Fetches the cluster as it was at the time of the slider.
import { batch, signal } from "@preact/signals";
import { EMPTY, reduce, type Snapshot } from "../model/snapshot";
import { errorText, stream } from "./api";
import { marks, now } from "./live";

/** While the slider is dragged, it is fetched no more often than this. */
const FETCH_INTERVAL = 120;

/** Where the slider is. Null is the present. */
export const wanted = signal<number | null>(null);
/** What is shown, which follows `wanted` once its objects have arrived. */
export const past = signal<{ at: number; snapshot: Snapshot; error: string } | null>(null);

let fetching: AbortController | undefined;
let timer: ReturnType<typeof setTimeout> | undefined;

async function fetchWanted() {
  timer = undefined;
  fetching?.abort();
  const at = wanted.value;
  if (at === null) return;
  fetching = new AbortController();
  const { signal } = fetching;
  let snapshot = EMPTY;
  let error = "The record has no summary of this time.";
  try {
    await stream({ at }, signal, (message) => {
      snapshot = reduce(snapshot, message);
      // Until its own control message comes, the previous one keeps the column from flickering.
      const control = snapshot.control ?? past.value?.snapshot.control ?? null;
      if (snapshot.inventory) past.value = { at, snapshot: { ...snapshot, control }, error: "" };
    });
  } catch (failure) {
    error = errorText(failure);
  }
  if (!signal.aborted) past.value = { at, snapshot, error: snapshot.summary ? "" : error };
}

export function goLive() {
  fetching?.abort();
  batch(() => {
    wanted.value = null;
    past.value = null;
  });
}

export function goTo(time: number) {
  wanted.value = Math.round(Math.max(time, marks.value?.first ?? 0));
  if (timer === undefined) timer = setTimeout(fetchWanted, FETCH_INTERVAL);
}

export function moveBy(milliseconds: number) {
  const time = (wanted.value ?? now.value) + milliseconds;
  if (time >= now.value) goLive();
  else goTo(time);
}

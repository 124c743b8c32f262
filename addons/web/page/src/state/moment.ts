// The cluster as it was in the played scene.
import { computed, effect, signal } from "@preact/signals";
import { EMPTY, reduce, type Snapshot } from "../model/snapshot";
import { errorText, stream } from "./api";
import { wanted } from "./past";
import { closePlayer, scene } from "./player";

/** That of the previous scene stays until the next one has arrived. */
const fetched = signal<Snapshot | undefined>(undefined);
export const momentError = signal("");
export const moment = computed(() => scene.value && (scene.value.snapshot ?? fetched.value));

function fetchMoment(at: number): () => void {
  const controller = new AbortController();
  let snapshot = EMPTY;
  stream({ at }, controller.signal, (message) => {
    snapshot = reduce(snapshot, message);
    if (!snapshot.inventory || !snapshot.control) return;
    fetched.value = snapshot;
    // A diagnosis would follow, which the player does not show.
    controller.abort();
  }).catch((error) => {
    if (!controller.signal.aborted) momentError.value = `The rest of the picture is from another time: ${errorText(error)}`;
  });
  return () => controller.abort();
}

export function followScenes() {
  const time = computed(() => (scene.value?.snapshot ? undefined : scene.value?.time));
  effect(() => {
    momentError.value = "";
    if (time.value !== undefined) return fetchMoment(time.value);
    fetched.value = undefined;
    return undefined;
  });
  // The slider sets another time.
  wanted.subscribe(closePlayer);
}

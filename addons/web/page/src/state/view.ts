// What the page shows: the present or the past, filtered, with the played pod as it was in the current scene.
import { computed, signal } from "@preact/signals";
import { describeFreshness } from "../model/freshness";
import { arrange, type Layout, matches } from "../model/layout";
import { podKey } from "../model/snapshot";
import type { Pod } from "../protocol";
import { clock, fading, live, lostAt, now } from "./live";
import { past } from "./past";
import { playedPod, scene } from "./player";
import type { PodName } from "./story";

export const filter = signal("");
/** The pod in the story panel. */
export const selectedPod = signal<PodName | null>(null);
/** The key of the tile that had the focus last. */
export const focusedTile = signal("");

const snapshot = computed(() => past.value?.snapshot ?? live.value);
export const inventory = computed(() => snapshot.value.inventory);
export const control = computed(() => snapshot.value.control);
export const summary = computed(() => snapshot.value.summary);
export const pastTime = computed(() => past.value?.at);
export const inPast = computed(() => pastTime.value !== undefined);
export const shownTime = computed(() => pastTime.value ?? now.value);
export const faults = computed(() => control.value?.faults ?? []);

export const freshness = computed(() => describeFreshness(now.value, clock.value, lostAt.value, pastTime.value ?? null));
export const freshnessState = computed(() => freshness.value.state);

export const playedKey = computed(() => (playedPod.value ? podKey(playedPod.value) : ""));
const sceneStage = computed(() => scene.value?.stage);
const sceneNode = computed(() => scene.value?.node ?? "");

/** The pods that have a tile, by key. */
export const shownPods = computed<ReadonlyMap<string, Pod>>(() => {
  const pods = new Map([...(inPast.value ? [] : fading.value), ...(inventory.value?.pods ?? [])]);
  if (filter.value) for (const [key, pod] of pods) if (!matches(pod, filter.value)) pods.delete(key);
  pods.delete(playedKey.value);
  if (playedPod.value && sceneStage.value) {
    const { namespace, name } = playedPod.value;
    const pod = { namespace, name, node: sceneNode.value, stage: sceneStage.value, status: "", restarts: 0, reason: "" };
    pods.set(playedKey.value, pod);
  }
  return pods;
});

let previous: Layout | undefined;
export const layout = computed(() => {
  previous = arrange([...shownPods.value.values()], inventory.value?.nodes ?? new Map(), filter.value !== "", previous);
  return previous;
});

/** The one tile that Tab reaches. */
export const tabStop = computed(() => {
  if (shownPods.value.has(focusedTile.value)) return focusedTile.value;
  const { pending, boxes } = layout.value;
  const first = [...pending.values(), ...boxes.values()].find((pods) => pods.length > 0)?.[0];
  return first ? podKey(first) : "";
});

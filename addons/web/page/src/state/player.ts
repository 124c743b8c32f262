// Plays the scenes of a pod's story, one after another.
import { batch, computed, signal } from "@preact/signals";
import type { Scene } from "../protocol";
import { type PodName, pollStory } from "./story";

const SCENE_TIME = 2500;
const POLL_INTERVAL = 700;

export const playedPod = signal<PodName | null>(null);
export const scenes = signal<Scene[]>([]);
export const position = signal(0);
export const paused = signal(false);
export const playerError = signal("");
export const scene = computed<Scene | undefined>(() => scenes.value[position.value]);
/** The store, process or node of the current scene. */
export const highlighted = computed(() => scene.value?.process ?? "");

let stopPolling: (() => void) | undefined;
let timer: ReturnType<typeof setTimeout> | undefined;
/** The last scene has had its time, so the next is shown as soon as it is recorded. */
let waiting = false;

function startTimer() {
  clearTimeout(timer);
  waiting = false;
  if (!paused.value && scene.value) timer = setTimeout(advance, SCENE_TIME);
}

function advance() {
  waiting = position.value + 1 >= scenes.value.length;
  if (waiting) return;
  position.value++;
  startTimer();
}

function setScenes(next: Scene[]) {
  const current = scene.value;
  const index = next.findIndex((other) => other.id === current?.id);
  batch(() => {
    playerError.value = "";
    scenes.value = next;
    position.value = index >= 0 ? index : Math.max(0, Math.min(position.value, next.length - 1));
  });
  if (!current) startTimer();
  else if (waiting) advance();
}

export function closePlayer() {
  stopPolling?.();
  batch(() => {
    playedPod.value = null;
    scenes.value = [];
    position.value = 0;
    paused.value = false;
    playerError.value = "";
  });
  startTimer();
}

export function play(pod: PodName, at?: number) {
  batch(() => {
    closePlayer();
    playedPod.value = pod;
  });
  stopPolling = pollStory(
    { namespace: pod.namespace, name: pod.name, at },
    POLL_INTERVAL,
    (story) => setScenes(story.scenes),
    (text) => (playerError.value = text),
  );
}

export function togglePause() {
  paused.value = !paused.value;
  startTimer();
}

/** Shows one scene, and pauses there. */
export function seek(index: number) {
  paused.value = true;
  if (scenes.value[index]) position.value = index;
  startTimer();
}

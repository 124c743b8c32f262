// Plays the scenes of a pod's story or of a Deployment's demo, one after another.
import { batch, computed, signal } from "@preact/signals";
import type { Snapshot } from "../model/snapshot";
import type { Scene } from "../protocol";
import { type PodName, pollStory } from "./story";

const SCENE_TIME = 2500;
const POLL_INTERVAL = 700;

/** A scene of a Deployment has the cluster of its time, and may be about one pod. */
export type PlayedScene = Scene & { snapshot?: Snapshot; pod?: string };

/** `NAMESPACE/NAME`, or empty. */
export const playedDeployment = signal("");
export const playedPod = signal<PodName | null>(null);
export const scenes = signal<PlayedScene[]>([]);
export const position = signal(0);
export const paused = signal(false);
export const playerError = signal("");
export const scene = computed<PlayedScene | undefined>(() => scenes.value[position.value]);
/** The store, process or node of the current scene. */
export const highlighted = computed(() => scene.value?.process ?? "");

let stopSource: (() => void) | undefined;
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

export function setScenes(next: PlayedScene[]) {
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
  stopSource?.();
  batch(() => {
    playedPod.value = null;
    playedDeployment.value = "";
    scenes.value = [];
    position.value = 0;
    paused.value = false;
    playerError.value = "";
  });
  startTimer();
}

/** `startSource` delivers scenes until the function that it returns is called. */
export function openPlayer(startSource: () => () => void) {
  batch(() => {
    closePlayer();
    stopSource = startSource();
  });
}

export function play({ namespace, name }: PodName, at?: number) {
  openPlayer(() => {
    playedPod.value = { namespace, name };
    return pollStory(
      { namespace, name, at },
      POLL_INTERVAL,
      (story) => setScenes(story.scenes),
      (text) => (playerError.value = text),
    );
  });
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

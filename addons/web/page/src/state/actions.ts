// What the buttons ask of the server, and the notices that result.
import { signal } from "@preact/signals";
import type { Demo, Done } from "../protocol";
import { call, errorText } from "./api";
import { isLesson, type Lesson, playLesson } from "./lesson";
import { goLive } from "./past";
import { closePlayer, play } from "./player";
import { filter, selectedCard, selectedPod } from "./view";

const CONFIRMATION_TIME = 4000;

/** The answer to the latest action. An error stays until it is dismissed. */
export const notice = signal<{ text: string; failed: boolean } | null>(null);
export const creatingDemo = signal(false);

async function report(action: Promise<Done>) {
  try {
    const shown = { text: (await action).text, failed: false };
    notice.value = shown;
    setTimeout(() => {
      if (notice.value === shown) notice.value = null;
    }, CONFIRMATION_TIME);
  } catch (error) {
    notice.value = { text: errorText(error), failed: true };
  }
}

export const injectFault = (kind: string, target: string, untilHealed = false) =>
  report(call("/api/fault", { kind, target, untilHealed }));

export const heal = () => report(call("/api/heal", {}));

export function showPresent() {
  closePlayer();
  goLive();
}

export function deleteDemo() {
  closePlayer();
  return report(call("/api/demo/delete", {}));
}

export async function createDemo(kind: Demo | Lesson) {
  if (creatingDemo.value) return;
  creatingDemo.value = true;
  notice.value = null;
  selectedPod.value = null;
  selectedCard.value = "";
  filter.value = "";
  showPresent();
  try {
    if (isLesson(kind)) playLesson(kind, await call("/api/demo", { kind: "deployment" }));
    else play(await call("/api/demo", { kind }));
  } catch (error) {
    notice.value = { text: errorText(error), failed: true };
  }
  creatingDemo.value = false;
}

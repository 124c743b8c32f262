// Polls the story of a pod.
import type { Calls, Story } from "../protocol";
import { CallError, call, errorText, sleep } from "./api";

/** A new pod is not in the record at once, so a 404 is not reported for this long. */
const RECORD_DELAY = 5000;

export interface PodName {
  namespace: string;
  name: string;
}

/** Returns the function that stops it. A story of the past is fetched once. */
export function pollStory(
  request: Calls["/api/story"]["request"],
  interval: number,
  onStory: (story: Story) => void,
  onError: (text: string) => void,
): () => void {
  const controller = new AbortController();
  const { signal } = controller;
  const started = performance.now();
  const poll = async () => {
    while (!signal.aborted) {
      try {
        const story = await call("/api/story", request, signal);
        if (!signal.aborted) onStory(story);
        if (request.at !== undefined) return;
      } catch (error) {
        const early = error instanceof CallError && error.status === 404 && performance.now() - started < RECORD_DELAY;
        if (!signal.aborted && !early) onError(errorText(error));
        if (early) {
          await sleep(200);
          continue;
        }
      }
      await sleep(interval);
    }
  };
  void poll();
  return () => controller.abort();
}

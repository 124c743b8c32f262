// The "Raft commit" of a pod that is played: which stores took part in it, as far as that is recorded.
import { computed, effect, signal } from "@preact/signals";
import { call } from "../state/api";
import { scene } from "../state/player";
import { commitStep, replay } from "./replay";

export const playedWrite = computed(() => scene.value?.commit?.write ?? undefined);
/** The stores that the leader had counted when it committed. */
export const playedMajority = signal<string[]>([]);

effect(() => {
  const write = playedWrite.value;
  const stop = new AbortController();
  playedMajority.value = [];
  if (write) {
    call("/api/raft", { write }, stop.signal)
      .then(({ events }) => (playedMajority.value = commitStep(replay(events))?.tally?.members ?? []))
      // The majority then stays unknown, and is not drawn.
      .catch(() => {});
  }
  return () => stop.abort();
});

/** Whether the write went between these two: to the leader, or from it to a member of the majority. */
export function carriedWrite(pair: string[]): boolean {
  const { commit, process: leader = "" } = scene.value ?? {};
  if (!commit || !pair.includes(leader)) return false;
  return pair.every((name) => [leader, commit.receiver, ...playedMajority.value].includes(name));
}

// Moves a tile from where it was to where it is drawn next.
import { effect } from "@preact/signals";
import type { Pod } from "../protocol";
import { animated } from "./live";
import { filter, inPast, playedKey, replaying, selectedCard, shownPods } from "./view";

const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");
const origins = new Map<string, DOMRect>();

export const findTile = (key: string) => document.querySelector<HTMLElement>(`[data-pod="${CSS.escape(key)}"]`);

/** Notes where tiles are before Preact draws a change. A new pod starts in the pending lane. */
export function watchMoves() {
  let before: ReadonlyMap<string, Pod> = new Map();
  let viewBefore = "";
  effect(() => {
    const pods = shownPods.value;
    const view = `${inPast.peek()} ${filter.peek()} ${selectedCard.peek()} ${replaying.peek()}`;
    const all = animated.peek() && !inPast.peek() && !replaying.peek() && view === viewBefore;
    const played = playedKey.peek();
    for (const [key, pod] of reducedMotion.matches ? [] : pods) {
      if (!(all || key === played) || !pod.node || before.get(key)?.node === pod.node) continue;
      const origin = findTile(key) ?? document.querySelector(".lane-groups");
      if (origin) origins.set(key, origin.getBoundingClientRect());
    }
    if (origins.size > 0) setTimeout(() => origins.clear());
    before = pods;
    viewBefore = view;
  });
}

export function animateArrival(key: string, tile: HTMLElement) {
  const from = origins.get(key);
  if (!from) return;
  const to = tile.getBoundingClientRect();
  tile.animate(
    [
      { translate: `${from.left - to.left}px ${from.top - to.top}px`, zIndex: 2 },
      { translate: "0 0", zIndex: 2 },
    ],
    { duration: 600, easing: "ease-in-out" },
  );
}

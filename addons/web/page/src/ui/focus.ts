// Keyboard focus: arrow keys within a group, and the return of the focus when something closes.
import type { RefObject } from "preact";
import { useLayoutEffect } from "preact/hooks";

/** The item in the nearest row above (-1) or below (1) that is closest to `from`. */
function nearest(items: HTMLElement[], from: HTMLElement, direction: number): HTMLElement | undefined {
  const origin = from.getBoundingClientRect();
  let best: HTMLElement | undefined;
  let shortest = Infinity;
  for (const item of items) {
    const rect = item.getBoundingClientRect();
    const down = (rect.top - origin.top) * direction;
    const distance = down + 2 * Math.abs(rect.left - origin.left);
    if (down > origin.height / 2 && distance < shortest) [best, shortest] = [item, distance];
  }
  return best;
}

/** Moves the focus among the elements that match `selector`, for the arrow keys, Home and End. */
export function moveFocus(event: KeyboardEvent, selector: string) {
  if (event.altKey || event.ctrlKey || event.metaKey) return;
  const from = event.currentTarget as HTMLElement;
  const items = [...document.querySelectorAll<HTMLElement>(selector)];
  const moves: Record<string, () => HTMLElement | undefined> = {
    ArrowLeft: () => items[items.indexOf(from) - 1],
    ArrowRight: () => items[items.indexOf(from) + 1],
    ArrowUp: () => nearest(items, from, -1),
    ArrowDown: () => nearest(items, from, 1),
    Home: () => items[0],
    End: () => items.at(-1),
  };
  const move = moves[event.key];
  if (!move) return;
  event.preventDefault();
  move()?.focus();
}

/** Focuses `target` when the component appears. When it goes, the focus returns to where it was, or else to `fallback`. */
export function useFocusWhileOpen(target: RefObject<HTMLElement | null>, fallback: () => HTMLElement | null) {
  useLayoutEffect(() => {
    const opener = document.activeElement;
    target.current?.focus({ preventScroll: true });
    return () => {
      // Once the component is removed, and only if nothing else has taken the focus.
      setTimeout(() => {
        if (document.activeElement !== document.body) return;
        const usable = opener instanceof HTMLElement && opener.isConnected && opener !== document.body;
        (usable ? opener : fallback())?.focus();
      });
    };
  }, []);
}

// The label that travels to where the current scene happened.
import { useEffect, useRef } from "preact/hooks";
import type { Scene } from "../protocol";
import { findTile } from "../state/motion";
import { playedKey } from "../state/view";

/** Its target moves when the page scrolls or the layout changes. */
const FOLLOW_INTERVAL = 150;

export function Marker({ scene, number }: { scene: Scene; number: number }) {
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const target = () => document.querySelector(`[data-process="${CSS.escape(scene.process)}"]`) ?? findTile(playedKey.peek());
    const follow = () => {
      const marker = element.current;
      const rect = target()?.getBoundingClientRect();
      if (!marker) return;
      marker.hidden = !rect;
      if (!rect) return;
      const left = Math.min(rect.left + (rect.width - marker.offsetWidth) / 2, innerWidth - marker.offsetWidth - 4);
      marker.style.translate = `${Math.round(Math.max(4, left))}px ${Math.round(rect.top) - marker.offsetHeight - 6}px`;
    };
    target()?.scrollIntoView({ block: "nearest" });
    follow();
    const timer = setInterval(follow, FOLLOW_INTERVAL);
    return () => clearInterval(timer);
  }, [scene.id, scene.process]);
  return (
    <div class="marker" ref={element} aria-hidden="true">
      <span>{number}</span> {scene.title}
    </div>
  );
}

// The glyphs. Each stage has a shape of its own, so that none depends on colour.
const CIRCLE = "M8 1.8a6.2 6.2 0 1 0 0 12.4A6.2 6.2 0 0 0 8 1.8z";

/** The outline of each, and a part that is filled. */
const ICONS = {
  pending: [`${CIRCLE}M8 4.8V8l2.2 1.6`],
  starting: [CIRCLE, "M8 2a6 6 0 0 1 0 12z"],
  "not-ready": [`${CIRCLE}M5.2 8h5.6`],
  ready: ["", "M8 1.5a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13z"],
  failing: ["", "M8 .8 15.8 15H.2zM7.1 5.8v4.8h1.8V5.8zM7.1 11.7v1.8h1.8v-1.8z"],
  completed: ["M2.5 8.5l3.7 3.7 7.3-8"],
  failed: ["M3 3l10 10M13 3 3 13"],
  evicted: ["M6.5 2.5h-4v11h4M6.5 8H14M11 5l3 3-3 3"],
  terminating: ["M8 2v8M4.5 6.8 8 10.2l3.5-3.4M3 13.8h10"],
  unknown: ["M5 5.5a3 3 0 1 1 4.5 2.6C8.5 8.7 8 9.2 8 10.3M8 13.5v.1"],
  leader: ["", "M8 .6l2.3 4.9 5.3.7-3.9 3.7 1 5.3L8 12.6l-4.7 2.6 1-5.3L.4 6.2l5.3-.7z"],
  standby: [CIRCLE],
  fault: ["", "M10 .5 2.5 9.3h4.4L6 15.5l7.5-8.8H9.1z"],
  play: ["", "M4 2l10 6-10 6z"],
  pause: ["", "M3.5 2.5h3.2v11H3.5zM9.3 2.5h3.2v11H9.3z"],
  previous: ["M10.5 3l-5 5 5 5"],
  next: ["M5.5 3l5 5-5 5"],
  menu: ["M4 6.2l4 4 4-4"],
  close: ["M4 4l8 8M12 4l-8 8"],
} satisfies Record<string, [string, string?]>;

export type IconName = keyof typeof ICONS;

export function Icon({ name }: { name: IconName }) {
  const [outline, filled] = ICONS[name];
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      {outline && <path class="outline" d={outline} />}
      {filled && <path d={filled} />}
    </svg>
  );
}

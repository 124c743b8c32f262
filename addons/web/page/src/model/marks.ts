// Places marks on the time slider.
import type { Mark } from "../protocol";

export interface MarkGroup {
  from: number;
  until: number;
  marks: Mark[];
}

/** The marks that reach past `start`. Those that begin less than `gap` after a group does are merged into it. */
export function mergeMarks(marks: Mark[], start: number, gap: number): MarkGroup[] {
  const groups: MarkGroup[] = [];
  for (const mark of marks) {
    const until = Math.max(mark.from, mark.until);
    if (until < start) continue;
    const last = groups.at(-1);
    if (last && Math.max(mark.from, start) - Math.max(last.from, start) < gap) {
      last.marks.push(mark);
      if (until > mark.from) last.until = Math.max(last.until, until);
    } else {
      groups.push({ from: mark.from, until, marks: [mark] });
    }
  }
  return groups;
}

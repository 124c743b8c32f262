// The other demo pods, each played to its end at the player's own pace.
import { after, test } from "node:test";
import type { Demo, Stage } from "../../src/protocol";
import { withPage } from "../support/browser";
import { startDemo, tile } from "../support/page";
import { deleteDemo } from "../support/server";

const PLAY_TIME = 240_000;

/** Text of the last scene, and the stage of the tile in it. */
const ENDS: [Demo, RegExp, Stage | null][] = [
  ["pending", /cannot place the pod/, "pending"],
  ["completes", /has succeeded/, "completed"],
  ["fails", /has failed/, "failed"],
  ["crashes", /CrashLoopBackOff/, "failing"],
  ["terminates", /removes the pod/, null],
  ["evicted", /is evicted/, "evicted"],
];

after(deleteDemo);

for (const [kind, sentence, stage] of ENDS) {
  test(`the demo "${kind}" is played to its end`, () =>
    withPage(async (page) => {
      const key = await startDemo(page, kind);
      await tile(page, key, "pending").waitFor();
      await page.locator("[data-player]").getByText(sentence).waitFor({ timeout: PLAY_TIME });
      if (stage) await tile(page, key, stage).waitFor();
      else await tile(page, key).waitFor({ state: "detached" });
    }));
}

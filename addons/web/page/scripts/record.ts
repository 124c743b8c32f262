// Records docs/images/page.gif on a cluster with three stores and no pods. Needs BALSA_PAGE, kubectl and KUBECONFIG.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as hold } from "node:timers/promises";
import type { Locator, Page } from "playwright-core";
import { withPage } from "../tests/support/browser";
import { button, nextSecond, settledLeader, showScene, slideTo } from "../tests/support/page";
import { deleteDemo, serverNow } from "../tests/support/server";
import { withDeployments } from "../tests/support/workloads";
import { encodeGif, type Frame } from "./gif";

const OUTPUT = join(import.meta.dirname, "../../../../docs/images/page.gif");
const LIMIT_BYTES = 1_500_000;
const FRAME_TIME = 80;
const MAX_TAKES = 12;

/** A screenshot has no pointer, so what is about to be clicked gets a ring. */
async function press(target: Locator) {
  await target.evaluate((element) => {
    element.animate({ outline: ["4px solid #f59e0b", "4px solid #f59e0b"] }, 700);
  });
  await hold(700);
  await target.click();
  await target.page().mouse.move(0, 0);
}

/** The holds are the time that a viewer gets to read. */
async function perform(page: Page, calmAt: number) {
  await hold(1500);
  await press(page.locator('[data-card="Service/shop/web"]'));
  await hold(1200);
  await press(page.locator("[data-demo]"));
  await page.locator("[data-scene-title]").waitFor();
  for (const title of ["Raft commit", "Scheduler", "Network", "Ready"]) {
    await hold(1800);
    await showScene(page, title);
  }
  await hold(1500);
  await button(page, "Close the player").click();

  const { name, term } = await settledLeader(page);
  await press(page.locator(`[data-store=${name}]`));
  await hold(600);
  await press(page.locator("dialog [data-kind=kill]"));
  await page.locator(`[data-store][data-state=leader]:not([data-term="${term}"])`).waitFor();
  await hold(1500);

  await press(page.locator("[data-raft-open]"));
  await page.locator(".raft-stage").waitFor();
  for (const key of ["ArrowRight", "ArrowRight", "ArrowRight", "ArrowRight", "End"]) {
    await hold(1000);
    await page.keyboard.press(key);
  }
  await hold(2000);
  await page.keyboard.press("Escape");

  await slideTo(page, calmAt);
  await hold(1300);
}

/** Takes screenshots until `action` ends. */
async function film(page: Page, action: Promise<void>): Promise<Frame[]> {
  const frames: Frame[] = [];
  let running = true;
  const camera = async () => {
    while (running) {
      const at = Date.now();
      const png = await page.screenshot({ caret: "initial" });
      if (!frames.at(-1)?.png.equals(png)) frames.push({ png, at });
      await hold(Math.max(0, at + FRAME_TIME - Date.now()));
    }
  };
  await Promise.all([camera(), action.finally(() => (running = false))]);
  return frames;
}

/** Returns nothing if the killed store has won the election again, which shows less. */
async function take(page: Page): Promise<Uint8Array | undefined> {
  await page.reload();
  await page.locator("h1[data-tone=good]").waitFor();
  const before = await settledLeader(page);
  const calmAt = await nextSecond(page, await serverNow());
  const frames = await film(page, perform(page, calmAt));
  const end = Date.now();
  await button(page, "Live").click();
  await deleteDemo();
  await page.locator('[data-pod^="default/demo-"]').waitFor({ state: "detached" });
  return (await settledLeader(page)).name === before.name ? undefined : encodeGif(frames, end);
}

async function record(page: Page) {
  for (let takes = 1; takes <= MAX_TAKES; takes++) {
    const gif = await take(page);
    if (!gif) continue;
    if (gif.length > LIMIT_BYTES) throw new Error(`the recording has ${gif.length} bytes, more than ${LIMIT_BYTES}`);
    writeFileSync(OUTPUT, gif);
    console.log(`${gif.length} bytes, in take ${takes}`);
    return;
  }
  throw new Error(`the killed store won the election again in all ${MAX_TAKES} takes`);
}

await withDeployments(() => withPage(record, { viewport: { width: 1280, height: 720 } }).finally(deleteDemo));

// What a user does on the page.
import type { Page } from "playwright-core";
import type { Demo, Stage } from "../../src/protocol";
import type { Lesson } from "../../src/state/lesson";
import { until } from "./server";

export const tile = (page: Page, key: string, stage?: Stage) =>
  page.locator(`[data-pod="${key}"]:not([data-deleted])${stage ? `[data-stage=${stage}]` : ""}`);

export const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });

/** Waits until all stores are up, and agree on one leader and its term. */
export async function settledLeader(page: Page): Promise<{ name: string; term: number }> {
  const leader = await until("the stores to agree on a leader", async () => {
    const stores = await page.locator("[data-store]").evaluateAll((cards) => cards.map((card) => ({ ...card.dataset })));
    const leader = stores.find((store) => store.state === "leader");
    const agree = stores.every((store) => store === leader || (store.state === "follower" && store.term === leader?.term));
    return agree ? leader : undefined;
  });
  return { name: leader.store ?? "", term: Number(leader.term) };
}

/** `target` is a store, a process or a node. */
export async function injectFault(page: Page, target: string, kind: string) {
  await page.locator(`button[data-process="${target}"], [data-node="${target}"] header button`).click();
  await page.locator(`dialog [data-kind="${kind}"]`).click();
}

export async function healNow(page: Page) {
  await button(page, "Heal now").click();
  await page.getByRole("region", { name: "Active faults" }).waitFor({ state: "detached" });
}

/** Returns the key of the pod or Deployment that the player then plays. */
export async function startDemo(page: Page, kind: Demo | Lesson): Promise<string> {
  if (kind === "runs") {
    await page.locator("[data-demo]").click();
  } else {
    await button(page, "More demos").click();
    await page.locator(`dialog [data-kind=${kind}]`).click();
  }
  return (await page.locator("[data-player]").getAttribute("data-player")) ?? "";
}

/** Waits until a scene with this title is recorded, and pauses at the first one. */
export async function showScene(page: Page, title: string) {
  await page.locator("[data-scene]").getByText(title, { exact: true }).first().click({ timeout: 180_000 });
  await page.locator("[data-scene-title]", { hasText: title }).waitFor();
}

/** Moves the slider to the whole second at or before `time`, and waits until that is shown. */
export async function slideTo(page: Page, time: number) {
  const second = Math.floor(time / 1000);
  const slider = page.getByRole("slider");
  await until("the time to be in the past", async () => Number(await slider.getAttribute("max")) > second);
  await slider.fill(String(second));
  await page.locator("[data-age=past]", { hasText: new Date(time).toTimeString().slice(0, 8) }).waitFor();
}

/** Waits for the next whole second of the slider after `time`, and returns it. */
export async function nextSecond(page: Page, time: number): Promise<number> {
  const second = Math.floor(time / 1000) + 1;
  await until("the next second", async () => Number(await page.getByRole("slider").getAttribute("max")) >= second);
  return second * 1000;
}

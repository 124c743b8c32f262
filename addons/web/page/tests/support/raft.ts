// What a user does in the view of Raft.
import type { Page } from "playwright-core";
import { button, settledLeader } from "./page";

export const raftStep = (page: Page, sentence: string) => page.locator(`.raft [data-step][title*="${sentence}"]`).first();

/** Goes to the first step with these words, once it is recorded. */
export async function showRaftStep(page: Page, sentence: string) {
  await raftStep(page, sentence).click();
  await page.locator(".raft-sentence", { hasText: sentence }).waitFor();
}

export async function commitWrite(page: Page) {
  await button(page, "Commit a write").click();
  await page.getByRole("heading", { name: "Raft: a write" }).waitFor();
}

/** Returns once the view shows the next election. */
export async function killLeader(page: Page) {
  const { term } = await settledLeader(page);
  await button(page, "Kill the leader").click();
  await page.locator(".raft h2", { hasText: "the election", hasNotText: `term ${term} ` }).waitFor();
}

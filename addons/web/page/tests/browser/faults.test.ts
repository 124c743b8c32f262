// Faults of the stores, injected from the page. They need a cluster with three stores or more.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { Locator, Page } from "playwright-core";
import { withPage } from "../support/browser";
import { button, injectFault, settledLeader } from "../support/page";
import { call, firstMessage, serverNow, until } from "../support/server";

after(() => call("/api/heal", {}));

async function pressUntilFocused(page: Page, key: string, target: Locator) {
  for (let presses = 0; presses < 60; presses++) {
    if (await target.evaluate((element) => element === document.activeElement)) return;
    await page.keyboard.press(key);
  }
  assert.fail(`${key} does not reach ${target}`);
}

test("the leading store is killed by a click, and the leader of the new term is marked", (t) =>
  withPage(async (page) => {
    const before = await settledLeader(page);
    const began = await serverNow();
    const watch = await page.evaluateHandle((term) => {
      const seen = { at: 0 };
      new MutationObserver(() => {
        const leader = document.querySelector<HTMLElement>("[data-store][data-state=leader]");
        if (Number(leader?.dataset.term) > term) seen.at ||= Date.now();
      }).observe(document.body, { subtree: true, attributes: true });
      return seen;
    }, before.term);

    await injectFault(page, before.name, "kill");
    // The killed store is restarted at once and can win again, so only the term tells.
    const markedAt = await until("a leader of a new term", () => watch.evaluate((seen) => seen.at));
    const election = await until("the mark of the election", async () =>
      (await firstMessage("marks")).marks.find((mark) => mark.kind === "election" && mark.from >= began),
    );
    t.diagnostic(`the new leader was marked ${markedAt - election.from} ms after its election`);
    assert.ok((await settledLeader(page)).term > before.term);
    assert.match(await page.locator("[data-store][data-state=leader]").innerText(), /Leader/);
    await page.locator("[data-mark=election]").last().click();
    await page.locator("[data-age=past]").waitFor();
  }));

test("a store is partitioned and healed by keyboard alone", () =>
  withPage(async (page) => {
    await settledLeader(page);
    const name = await page.locator("[data-store][data-state=follower]").first().getAttribute("data-store");
    const store = page.locator(`[data-store=${name}]`);
    await pressUntilFocused(page, "Tab", store);
    await page.keyboard.press("Enter");
    await page.getByText(`balsa fault partition ${name} --for`).waitFor();
    await pressUntilFocused(page, "ArrowDown", page.locator("dialog [data-kind=partition]"));
    await page.keyboard.press("Enter");
    await page.locator(`[data-store=${name}]:focus`).waitFor();

    const countdown = store.locator("[data-fault=partition] [data-countdown]");
    const secondsLeft = async () => Number.parseInt(await countdown.innerText(), 10);
    const atFirst = await secondsLeft();
    await until("the countdown to run", async () => (await secondsLeft()) < atFirst);
    const others = (await page.locator("[data-store]").count()) - 1;
    assert.equal(await page.locator(`[data-link~=${name}][data-broken]`).count(), others);
    assert.equal(await page.locator("[data-link][data-broken]").count(), others);

    await pressUntilFocused(page, "Tab", button(page, "Heal now"));
    // The fault also ends by itself, which must not pass for a heal. The countdown is rounded.
    const expires = Date.now() + ((await secondsLeft()) - 1) * 1000;
    const healed = page.waitForResponse("**/api/heal");
    await page.keyboard.press("Enter");
    assert.ok((await healed).ok());
    await countdown.waitFor({ state: "detached" });
    // A store that does not answer has broken links too, until it is asked again.
    await until("the links to be whole", async () => (await page.locator("[data-link][data-broken]").count()) === 0);
    assert.ok(Date.now() < expires, "the links were not whole before the partition expired");
    await settledLeader(page);
  }));

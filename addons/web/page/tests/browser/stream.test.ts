// An open page outlives the observer and its own connection.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { withPage } from "../support/browser";
import { healNow, injectFault, tile } from "../support/page";
import { createDemo, deleteDemo, firstMessage, until } from "../support/server";

after(deleteDemo);

test("the observer is killed under an open page, which then shows a pod created meanwhile", () =>
  withPage(async (page) => {
    // A reload would make this handle fail.
    const handle = await page.evaluateHandle(() => ({ open: true }));
    const began = Date.now();
    await injectFault(page, "observer", "kill");
    // Docker can restart the observer before the page has shown it as down, so the fault's mark tells.
    await until("the mark of the fault", async () =>
      (await firstMessage("marks")).marks.find((mark) => mark.kind === "fault" && mark.from >= began),
    );
    await tile(page, await createDemo()).waitFor();
    await page.locator("[data-age=live]").waitFor();
    await page.locator("[data-process=observer][data-state=up]").waitFor();
    assert.ok(await handle.evaluate(({ open }) => open));
  }));

test("a paused observer is shown as down until it is healed", () =>
  withPage(async (page) => {
    await injectFault(page, "observer", "pause");
    await page.locator("[data-process=observer]:not([data-state=up]), [data-age=old]").first().waitFor();
    await healNow(page);
    await page.locator("[data-process=observer][data-state=up]").waitFor();
  }));

test("a dropped connection is told, resumes after its revision, and misses nothing", () =>
  withPage(async (page) => {
    const deleted = await createDemo();
    await tile(page, deleted).waitFor();
    await page.route("**/api/stream", (route) => route.abort());
    await page.evaluate(() => window.stop());
    await page.locator("[data-age=disconnected]").waitFor();
    assert.doesNotMatch(await page.locator("h1").innerText(), /healthy/);

    const created = await createDemo();
    await until("the server to know both changes", async () => {
      const keys = (await firstMessage("objects")).pods.map((pod) => `${pod.namespace}/${pod.name}`);
      return keys.includes(created) && !keys.includes(deleted);
    });
    assert.equal(await tile(page, created).count(), 0);

    const resumed = page.waitForResponse("**/api/stream");
    await page.unroute("**/api/stream");
    const { since } = (await resumed).request().postDataJSON();
    assert.ok(since > 0);
    assert.equal((await firstMessage("objects", { since })).reset, false);
    await tile(page, created).waitFor();
    await tile(page, deleted).waitFor({ state: "detached" });
    await page.locator("[data-age=live]").waitFor();
  }));

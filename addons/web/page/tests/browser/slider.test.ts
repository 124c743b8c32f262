// The time slider.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { withPage } from "../support/browser";
import { button, slideTo, tile } from "../support/page";
import { createDemo, deleteDemo, serverNow } from "../support/server";

after(deleteDemo);

test("the slider goes back to before a pod existed, and to Live again", () =>
  withPage(async (page) => {
    const before = await serverNow();
    const key = await createDemo();
    await tile(page, key).waitFor();

    await slideTo(page, before);
    await page.locator("h1:not([data-tone=unknown])").waitFor();
    assert.ok((await page.locator("[data-node]").count()) > 0);
    assert.equal(await tile(page, key).count(), 0);

    await page.locator("[data-store]").first().click();
    assert.ok(await page.locator("dialog [data-kind=kill]").isDisabled(), "there are no faults in the past");
    await page.keyboard.press("Escape");

    await button(page, "Live").click();
    await page.locator("[data-age=live]").waitFor();
    await tile(page, key).waitFor();
  }));

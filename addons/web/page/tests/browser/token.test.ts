// The token in the link.
import assert from "node:assert/strict";
import { test } from "node:test";
import { withBrowser } from "../support/browser";
import { link, origin } from "../support/server";

test("without a token or with a wrong one the page asks for the link, and the right one opens it", () =>
  withBrowser(async (page) => {
    await page.goto(origin);
    await page.getByRole("heading", { name: "needs a link" }).waitFor();
    await page.getByText("balsa open", { exact: true }).waitFor();

    await page.goto(`${origin}/#token=wrong&via=cargo`);
    await page.getByRole("heading", { name: "not valid" }).waitFor();
    await page.getByText("cargo balsa open", { exact: true }).waitFor();
    assert.equal(await page.locator("[data-node], [data-store]").count(), 0);

    await page.goto(link);
    await page.locator("[data-node]").first().waitFor();
    assert.equal(page.url(), `${origin}/`);
  }));

test("the token lasts over a reload", (t) =>
  withBrowser(async (page) => {
    await page.goto(link);
    await page.locator("[data-node]").first().waitFor();
    t.diagnostic(`the first picture came within ${Math.round(await page.evaluate(() => performance.now()))} ms`);
    await page.reload();
    await page.locator("[data-node]").first().waitFor();
  }));

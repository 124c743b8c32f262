// The slider reaches a pod that was deleted ten minutes ago.
import { after, test } from "node:test";
import { withPage } from "../support/browser";
import { button, nextSecond, slideTo, tile } from "../support/page";
import { createDemo, deleteDemo, serverNow, until } from "../support/server";

const TEN_MINUTES = 600_000;

after(deleteDemo);

test("the slider goes back ten minutes, to a pod that is gone", () =>
  withPage(async (page) => {
    const key = await createDemo();
    await tile(page, key, "ready").waitFor();
    const existed = await nextSecond(page, await serverNow());
    await deleteDemo();
    await tile(page, key).waitFor({ state: "detached" });

    const sliderEnd = async () => Number(await page.getByRole("slider").getAttribute("max")) * 1000;
    await until("ten minutes to pass", async () => (await sliderEnd()) >= existed + TEN_MINUTES, TEN_MINUTES + 30_000);
    await slideTo(page, existed);
    await page.locator("[data-age]", { hasText: "10 min ago" }).waitFor();
    await tile(page, key, "ready").click();
    await page.locator("[data-story]").getByText("Raft commit").first().waitFor();

    await button(page, "Live").click();
    await tile(page, key).waitFor({ state: "detached" });
  }));

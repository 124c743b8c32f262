// Markup in what users write stays text. This file needs kubectl and KUBECONFIG.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { withPage } from "../support/browser";
import { tile } from "../support/page";
import { kubectl } from "../support/server";
import { createPod, deletePods, podSpec } from "../support/workloads";

const MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script>`id`";
const [FAILED, PENDING] = [`markup-failed-${process.pid}`, `markup-pending-${process.pid}`];

after(() => deletePods([FAILED, PENDING], "default"));

test("markup in a pod's output and in the reason of a pending pod stays text", () =>
  withPage(async (page) => {
    createPod(FAILED, podSpec(`echo '${MARKUP}' | tee /dev/termination-log; exit 1`, { restartPolicy: "Never" }), "default");
    // No scheduler has this name, so the condition stays as it is written here.
    createPod(PENDING, podSpec("true", { schedulerName: "none" }), "default");
    const message = `0/3 nodes match ${MARKUP}${"x".repeat(500)}`;
    const status = { conditions: [{ type: "PodScheduled", status: "False", reason: "Unschedulable", message }] };
    kubectl(["patch", "pod", "-n", "default", PENDING, "--subresource=status", "-p", JSON.stringify({ status })]);

    // The diagnosis takes the place of this text as soon as it is known.
    await page.locator("[data-lane]").getByTitle(MARKUP).waitFor();
    await tile(page, `default/${FAILED}`, "failed").click();
    await page.locator("[data-story]").getByText(MARKUP).first().waitFor();
    assert.equal(await page.locator("main img, footer img, body script").count(), 0);
    const overflow = await page.locator(".workloads").evaluate((element) => element.scrollWidth - element.clientWidth);
    assert.equal(overflow, 0, "a long message does not widen the page");
  }));

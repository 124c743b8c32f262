// The view of Raft, on a real write. It needs a cluster with three stores or more.
import assert from "node:assert/strict";
import { test } from "node:test";
import { withPage } from "../support/browser";
import { settledLeader } from "../support/page";
import { commitWrite, showRaftStep } from "../support/raft";
import { call } from "../support/server";

test("the last election is replayed, and a write goes from a follower to the leader and a majority", () =>
  withPage(async (page) => {
    const leader = await settledLeader(page);
    await page.locator("[data-raft-open]").click();
    await showRaftStep(page, `becomes the leader of term ${leader.term}`);
    await page.locator(`[data-member=${leader.name}][data-role=leader]`).waitFor();
    await page.locator(".raft-count[data-majority]", { hasText: "votes" }).waitFor();

    await commitWrite(page);
    const entry = page.locator(`[data-log=${leader.name}] [data-followed]`);
    await showRaftStep(page, `passes the write to ${leader.name}`);
    await showRaftStep(page, "appends the write");
    assert.equal(await entry.getAttribute("data-entry"), "memory");
    await showRaftStep(page, `${leader.name} commits entry`);
    assert.equal(await entry.getAttribute("data-entry"), "committed");
    await page.locator(".raft-count[data-majority]", { hasText: "copies on disk" }).waitFor();

    await page.keyboard.press("Home");
    await page.keyboard.press("ArrowRight");
    await page.getByText("Step 2 of").waitFor();
    await page.keyboard.press("+");
    await page.keyboard.press("Space");
    await page.getByText("Step 2 of").waitFor({ state: "detached" });
    assert.equal(await page.getByLabel("Speed").inputValue(), "2");
    await page.keyboard.press("Escape");
    await page.locator("[data-raft-open]:focus").waitFor();
    await assert.rejects(call("/api/raft/write", { store: "store0" }), /422 the cluster has no store/);
  }));

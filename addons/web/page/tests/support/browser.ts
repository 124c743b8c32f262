// Opens the page in Chromium, and collects CSP violations, page errors and requests to other origins.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type BrowserContextOptions, chromium, type Page } from "playwright-core";
import { link, origin } from "./server";

const NO_BACKGROUND_NETWORKING = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

function findChromium(): string {
  const onPath = (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder, "chromium"));
  const found = process.env.CHROMIUM || onPath.find(existsSync);
  if (!found) throw new Error("Put `chromium` on PATH, or set CHROMIUM to a browser's executable.");
  return found;
}

/** Runs `use` with a blank page. With BALSA_PAGE_DIST, the bundle comes from that folder and not from the server. */
export async function withBrowser(use: (page: Page) => Promise<void>, options: BrowserContextOptions = {}) {
  const browser = await chromium.launch({ executablePath: findChromium(), args: NO_BACKGROUND_NETWORKING });
  const violations: string[] = [];
  try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 720 }, ...options });
    page.setDefaultTimeout(30_000);
    page.on("pageerror", (error) => violations.push(`page error: ${error.stack}`));
    page.on("request", (request) => {
      if (new URL(request.url()).origin !== origin) violations.push(`request to ${request.url()}`);
    });
    await page.exposeFunction("reportViolation", (text: string) => violations.push(`CSP violation: ${text}`));
    await page.addInitScript(
      `addEventListener("securitypolicyviolation", (event) => reportViolation(event.violatedDirective + " " + event.blockedURI))`,
    );
    const dist = process.env.BALSA_PAGE_DIST;
    for (const name of ["page.js", "page.css"]) {
      if (dist) await page.route(`${origin}/${name}`, (route) => route.fulfill({ path: join(dist, name) }));
    }
    await use(page);
  } finally {
    await browser.close();
    assert.deepEqual(violations, []);
  }
}

/** Runs `use` with the page open at the link and showing current data. */
export function withPage(use: (page: Page) => Promise<void>, options: BrowserContextOptions = {}) {
  return withBrowser(async (page) => {
    await page.goto(link);
    await page.locator("[data-age=live]").waitFor();
    await page.locator("[data-node]").first().waitFor();
    await use(page);
  }, options);
}

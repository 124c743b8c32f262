// Measures the page for `cargo balsa bench page`, which provides the hollow nodes. Prints JSON lines.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import type { Page } from "playwright-core";
import { withBrowser } from "../tests/support/browser";
import { kubectl, link, until } from "../tests/support/server";

const PODS = Number(process.argv[2]);
const WRITES = 100;
const proxy = spawn("kubectl", ["proxy", "--port=0", "--address=127.0.0.1"], { stdio: ["ignore", "pipe", "inherit"] });
const api = `http://${String((await once(proxy.stdout, "data"))[0]).match(/127\.0\.0\.1:\d+/)?.[0]}/api/v1/namespaces/default/pods`;

const print = (line: object) => console.log(JSON.stringify({ bench: "page", ...line }));
const percentile = (sample: number[], share: number) =>
  Math.round([...sample].sort((a, b) => a - b)[Math.ceil(sample.length * share) - 1] ?? Number.NaN);

async function create(name: string) {
  const spec = { nodeSelector: { "topology.kubernetes.io/region": "hollow" }, containers: [{ name: "app", image: "web:1" }] };
  const body = JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name }, spec });
  const response = await fetch(api, { method: "POST", headers: { "Content-Type": "application/json" }, body });
  if (!response.ok) throw new Error(await response.text());
  await response.arrayBuffer();
}

const remove = async (name: string) => (await fetch(`${api}/${name}`, { method: "DELETE" })).arrayBuffer();

/** Notes when the frame after the first node, and after each pod's first tile, has been drawn. */
const NOTE_TIMES = `
  window.drawn = {};
  const note = (key) => key in drawn || ((drawn[key] = 0), requestAnimationFrame(() => setTimeout(() => (drawn[key] = Date.now()))));
  new MutationObserver(() => {
    if (document.querySelector("[data-node]")) note("node");
    for (const tile of document.querySelectorAll("[data-pod^='default/timed-']")) note(tile.dataset.pod);
  }).observe(document, { childList: true, subtree: true });`;

const drawn = (page: Page, key: string) => until(key, () => page.evaluate<number>(`drawn[${JSON.stringify(key)}]`));

/** Each time with no other page open, beside kubectl's list. */
async function firstPicture(page: Page, pods: number) {
  const [own, peer]: [number[], number[]] = [[], []];
  for (let round = 0; round < 5; round++) {
    await page.goto("about:blank");
    await sleep(2000);
    const listed = Date.now();
    kubectl(["get", "nodes,pods"]);
    const began = Date.now();
    peer.push(began - listed);
    await page.goto(link, { waitUntil: "commit" });
    own.push((await drawn(page, "node")) - began);
  }
  const [ms, kubectl_ms] = [percentile(own, 0.5), percentile(peer, 0.5)];
  print({
    what: "first picture",
    pods,
    ms,
    worst_ms: percentile(own, 1),
    kubectl_ms,
    ratio: Number((ms / kubectl_ms).toFixed(2)),
  });
}

/** From sending the request, which is before its commit, beside a watch of the API. */
async function writeToScreen(page: Page, pods: number) {
  const [own, peer, watched, stop] = [[] as number[], [] as number[], new Map<string, number>(), new AbortController()];
  const { metadata } = await (await fetch(`${api}?limit=1`)).json();
  const watch = await fetch(`${api}?watch=1&resourceVersion=${metadata.resourceVersion}`, { signal: stop.signal });
  const lines = createInterface({ input: Readable.from(watch.body as AsyncIterable<Uint8Array>) }).on("error", () => {});
  lines.on("line", (line) => {
    const { type, object } = JSON.parse(line);
    if (type === "ADDED") watched.set(object.metadata.name, Date.now());
  });
  for (let number = 0; number < WRITES; number++) {
    const [name, began] = [`timed-${pods}-${number}`, Date.now()];
    await create(name);
    own.push((await drawn(page, `default/${name}`)) - began);
    peer.push((await until("the watch", () => watched.get(name))) - began);
    await remove(name);
    await sleep(200);
  }
  stop.abort();
  const [p95_ms, watch_p95_ms] = [percentile(own, 0.95), percentile(peer, 0.95)];
  print({
    what: "write to screen",
    pods,
    p50_ms: percentile(own, 0.5),
    p95_ms,
    watch_p95_ms,
    ratio: Number((p95_ms / watch_p95_ms).toFixed(1)),
  });
}

/** For ten seconds of scrolling, while five pods a second are replaced. */
async function frames(page: Page, pods: number) {
  const measured = page.evaluate<number[]>(`new Promise((done) => {
    const [gaps, list] = [[], document.querySelector(".workloads")];
    const frame = (first, last) => (now) => {
      gaps.push(now - last);
      list.scrollTop = (now - first) % (list.scrollHeight - list.clientHeight + 1);
      now - first < 10000 ? requestAnimationFrame(frame(first, now)) : done(gaps);
    };
    requestAnimationFrame((now) => requestAnimationFrame(frame(now, now)));
  })`);
  for (let number = 0; number < 50; number++) {
    await Promise.all([remove(`web-${number}`), create(`web-${pods + number}`), sleep(200)]);
  }
  const [gaps, heap] = [await measured, await page.evaluate<number>("performance.memory.usedJSHeapSize")];
  print({ what: "frames", pods, per_second: Math.round(gaps.length / 10), p95_ms: percentile(gaps, 0.95), heap_mib: heap >> 20 });
}

try {
  kubectl(["delete", "node", "node1"]);
  await withBrowser(async (page) => {
    await page.addInitScript(NOTE_TIMES);
    await firstPicture(page, 0);
    await writeToScreen(page, 0);
    for (let number = 0; number < PODS; number++) await create(`web-${number}`);
    await page.getByText(new RegExp(` ${PODS} pods are healthy`)).waitFor({ timeout: 600_000 });
    if (process.env.BALSA_PAGE_PICTURE) await page.screenshot({ path: process.env.BALSA_PAGE_PICTURE });
    await firstPicture(page, PODS);
    await writeToScreen(page, PODS);
    await frames(page, PODS);
  });
} finally {
  proxy.kill();
}

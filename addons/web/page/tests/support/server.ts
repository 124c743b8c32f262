// The cluster under test: its link from BALSA_PAGE, calls that go past the page, and kubectl.
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import type { Calls, Message } from "../../src/protocol";

if (!process.env.BALSA_PAGE) throw new Error("Set BALSA_PAGE to the link that `balsa open` prints.");
export const link = process.env.BALSA_PAGE.trim();
export const origin = new URL(link).origin;
const token = new URLSearchParams(new URL(link).hash.slice(1)).get("token");

async function post(path: keyof Calls, request: unknown): Promise<Response> {
  const response = await fetch(origin + path, {
    method: "POST",
    headers: { Authorization: `Bearer ${token}`, "Content-Type": "application/json", Origin: origin },
    body: JSON.stringify(request),
    signal: AbortSignal.timeout(60_000),
  });
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  return response;
}

export async function call<Path extends keyof Calls>(
  path: Path,
  request: Calls[Path]["request"],
): Promise<Calls[Path]["response"]> {
  return (await post(path, request)).json();
}

/** The first message of a type on a new stream. */
export async function firstMessage<Type extends Message["type"]>(type: Type, request: Calls["/api/stream"]["request"] = {}) {
  const response = await post("/api/stream", request);
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let chunk = await reader?.read(); chunk?.value !== undefined; chunk = await reader?.read()) {
    const lines = (text + chunk.value).split("\n");
    text = lines.pop() ?? "";
    const found = lines.map((line): Message => JSON.parse(line)).find((message) => message.type === type);
    if (!found) continue;
    await reader?.cancel();
    return found as Extract<Message, { type: Type }>;
  }
  throw new Error(`the stream ended without a message of type ${type}`);
}

/** The server's time. */
export const serverNow = async () => (await firstMessage("clock")).now;

/** Returns the key of the new pod. */
export async function createDemo(kind: Calls["/api/demo"]["request"]["kind"] = "runs"): Promise<string> {
  const { namespace, name } = await call("/api/demo", { kind });
  return `${namespace}/${name}`;
}

export const deleteDemo = () => call("/api/demo/delete", {});

export function kubectl(words: string[], input?: object): string {
  return execFileSync("kubectl", words, { input: input && JSON.stringify(input), encoding: "utf8", timeout: 120_000 });
}

/** Polls until `condition` gives something truthy, and returns that. */
export async function until<T>(what: string, condition: () => T | Promise<T>, deadline = 30_000): Promise<NonNullable<T>> {
  const end = Date.now() + deadline;
  while (Date.now() < end) {
    const value = await condition();
    if (value) return value;
    await sleep(100);
  }
  throw new Error(`waited ${deadline} ms for ${what}`);
}

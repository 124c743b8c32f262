// Calls to the server.
import type { Calls, Message } from "../protocol";
import { refused, token } from "./link";

export class CallError extends Error {
  constructor(
    readonly status: number,
    text: string,
  ) {
    super(text);
  }
}

export const errorText = (error: unknown) => (error instanceof CallError ? error.message : "The page's server does not answer.");

async function post(path: keyof Calls, request: unknown, signal?: AbortSignal): Promise<Response> {
  const sent = token.peek();
  const response = await fetch(path, {
    method: "POST",
    headers: { Authorization: `Bearer ${sent}`, "Content-Type": "application/json" },
    body: JSON.stringify(request),
    // Under the page's `no-referrer`, some browsers send `Origin: null`, which the server refuses.
    referrerPolicy: "same-origin",
    signal,
  });
  if (response.status === 401 && sent === token.peek()) refused.value = true;
  if (!response.ok) throw new CallError(response.status, (await response.text()).trim() || `HTTP status ${response.status}`);
  return response;
}

export async function call<Path extends keyof Calls>(
  path: Path,
  request: Calls[Path]["request"],
  signal?: AbortSignal,
): Promise<Calls[Path]["response"]> {
  return (await post(path, request, signal)).json();
}

/** Resolves when the server ends the stream. */
export async function stream(request: Calls["/api/stream"]["request"], signal: AbortSignal, receive: (message: Message) => void) {
  const response = await post("/api/stream", request, signal);
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  while (reader) {
    const { done, value } = await reader.read();
    if (done || signal.aborted) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) if (line) receive(JSON.parse(line));
  }
}

export const sleep = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));

// Moves the token from the link's fragment into sessionStorage.
import { batch, signal } from "@preact/signals";
import { recall, remember } from "./storage";

export const token = signal(recall("sessionStorage", "token"));
/** How the user runs Balsa: empty, `cargo` or `compose`. */
export const via = signal(recall("sessionStorage", "via"));
/** The server has answered the token with 401. */
export const refused = signal(false);

function readFragment() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  const given = fragment.get("token");
  if (given === null) return;
  history.replaceState(null, "", location.pathname);
  batch(() => {
    token.value = given;
    via.value = fragment.get("via") ?? "";
    // fetch() throws on other characters in a header, which would look like a lost connection.
    refused.value = !/^[!-~]*$/.test(given);
  });
  remember("sessionStorage", "token", refused.value ? "" : given);
  remember("sessionStorage", "via", via.value);
}

export function watchLink() {
  readFragment();
  addEventListener("hashchange", readFragment);
}

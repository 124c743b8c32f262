// Web storage that tolerates a browser in which it is turned off.
type Area = "sessionStorage" | "localStorage";

export function recall(area: Area, key: string): string {
  try {
    return window[area].getItem(key) ?? "";
  } catch {
    return "";
  }
}

export function remember(area: Area, key: string, value: string) {
  try {
    window[area].setItem(key, value);
  } catch {
    // The value then lasts until the next reload.
  }
}

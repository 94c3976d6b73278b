/** Exposes the page's URL as a signal. A login token is removed from the URL at once, so that no copied link contains it. */

import { signal } from "@preact/signals";
import { after } from "../clock.ts";
import { type Params, parseRoute, printRoute, type Route } from "../core/route.ts";
import { openSession } from "./server.ts";

/** URL updates are debounced by this delay. Browsers reject updates that come as fast as a held key repeats. */
const WRITE_DELAY_MS = 150;

export const route = signal<Route>(parseRoute(""));

let cancelWrite = () => {};

/** Updates the view's URL parameters, without adding an entry to the browser's history. */
export function setParams(params: Params): void {
  route.value = { ...route.value, params: { ...route.value.params, ...params } };
  cancelWrite();
  cancelWrite = after(WRITE_DELAY_MS, () => history.replaceState(null, "", printRoute(route.value)));
}

function takeToken(): string | null {
  const token = /^#token=(.*)$/.exec(location.hash)?.[1] ?? null;
  if (token !== null) history.replaceState(null, "", "#/");
  cancelWrite();
  route.value = parseRoute(location.hash);
  return token;
}

export function followLocation(): void {
  void openSession(takeToken());
  addEventListener("hashchange", () => {
    const token = takeToken();
    if (token !== null) void openSession(token);
  });
}

/**
 * Makes a manager raise the feature level after two healthy seconds instead of ten minutes. Load it with `--import`.
 * It patches LevelRaiser's code at load time, which works for the bundle as well as for the sources.
 * A HastyClock would not do, because it would also shorten the manager's wait for leases, which the nodes count in real time.
 */

import { registerHooks } from "node:module";

const HEALTHY_TIME = "nowMs - this.#healthySinceMs";
const FACTOR = 300;

registerHooks({
  load: (url, context, next) => {
    const loaded = next(url, context);
    if (!url.startsWith("file:") || /\/node_modules\/(?!\.cache\/)/.test(url)) return loaded;
    const source = String(loaded.source);
    return source.includes(HEALTHY_TIME)
      ? { ...loaded, source: source.replace(HEALTHY_TIME, `${FACTOR} * (${HEALTHY_TIME})`) }
      : loaded;
  },
});

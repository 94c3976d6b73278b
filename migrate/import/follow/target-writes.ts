/** Watches the target of a following import before it begins, to learn whether other clients write to it. */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import type { Victim } from "../../../node/meta/safety/step-plan.ts";
import { formatKeys, formatNumber } from "../../../operator/redis/writer/progress.ts";
import { isWorkKey } from "../../../operator/redis/writer/work-keys.ts";
import { createServerFeed } from "../feeds/server-feed.ts";
import { fromName, type KeyName, toName } from "./core/key-name.ts";
import { NO_KEY, showsWrite } from "./core/key-shape.ts";
import { describeName } from "./cutover.ts";
import type { ChangeFeed } from "./ports.ts";
import type { ServerKeyspaces } from "./server-keyspaces.ts";

export interface TargetWritesDeps {
  readonly clock: Clock;
  readonly random: () => number;
  readonly signal: AbortSignal;
}

const WATCH_MS = 1000;
const MAX_NAMES = 500;

/** Returns the evidence, false if there is none, and undefined if the target cannot be watched. */
export async function findTargetWrites(keyspaces: ServerKeyspaces, deps: TargetWritesDeps): Promise<Victim["writes"]> {
  const feed = createServerFeed(keyspaces.at(0).ends.target.address, deps);
  const stop = () => feed.stop();
  deps.signal.addEventListener("abort", stop);
  try {
    return await watch(feed, keyspaces, deps);
  } catch (error) {
    if (codeOf(error) === "Unfit" || codeOf(error) === "Refused") return undefined;
    throw error;
  } finally {
    deps.signal.removeEventListener("abort", stop);
    stop();
  }
}

async function watch(feed: ChangeFeed, keyspaces: ServerKeyspaces, deps: TargetWritesDeps): Promise<string | false> {
  const { isAmbiguous, isWhole } = await keyspaces.surveyTarget();
  const names = new Set<KeyName>();
  const onKeys = (keys: readonly Buffer[]) => {
    for (const key of keys.filter((one) => names.size < MAX_NAMES && !isWorkKey(one.toString("latin1")))) {
      for (const database of keyspaces.numbers) if (names.size < MAX_NAMES) names.add(toName(key, database));
    }
  };
  const listen = async () => {
    names.clear();
    await delay(deps.clock, WATCH_MS, deps.signal);
    await feed.barrier();
    const read = async (name: KeyName) => {
      const { key, database } = fromName(name);
      return [name, await keyspaces.at(database).readShape("target", key)] as const;
    };
    return new Map(await Promise.all([...names].map(read)));
  };

  await feed.start({ onKeys, onReset: () => {}, onFailure: () => {} });
  const [changeCount = 0, keyCount] = [feed.changeCount, await keyspaces.countTargetKeys()];
  const first = await listen();
  // An expiry leaves a hash or nothing.
  let written = [...first].find(([, { type }]) => !isAmbiguous && type !== NO_KEY.type && type !== "hash")?.[0];
  if (written === undefined && first.size > 0) {
    await feed.barrier();
    const second = [...(await listen())];
    written = second.find(
      ([name, now]) => first.has(name) && showsWrite(first.get(name) ?? now, now, isAmbiguous),
    )?.[0];
  }
  if (written !== undefined) return `${describeName(written)} has just changed`;
  const changes = (feed.changeCount ?? 0) - changeCount;
  if (isWhole && changes > 0) return `it has just counted ${formatNumber(changes)} changes`;
  const added = (await keyspaces.countTargetKeys()) - keyCount;
  return added > 0 && `it has just gained ${formatKeys(added)}`;
}

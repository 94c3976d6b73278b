/** Starts a change feed for tests, with a listener that records the feed's events. */

import { onTestFinished } from "vitest";
import { createServerFeed } from "../../../migrate/import/feeds/server-feed.ts";
import type { ChangeFeed } from "../../../migrate/import/follow/ports.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import type { OperatingError } from "../../../node/base/errors.ts";
import { readAddress } from "../../../operator/redis/address.ts";

export interface Heard {
  /** The changed keys, sorted and without duplicates. A key is written as `database/key` if the feed reports its database. */
  readonly keys: readonly string[];
  readonly resets: readonly string[];
}

export interface RecordedFeed {
  readonly feed: ChangeFeed;
  readonly failures: readonly OperatingError[];
  /** Waits until the feed has delivered all earlier changes, and returns the events since the last call. */
  take(): Promise<Heard>;
}

export async function startFeed(url: string, clock: Clock = new SystemClock()): Promise<RecordedFeed> {
  const feed = createServerFeed(readAddress("source", { url }), { clock, random: () => 0 });
  onTestFinished(() => feed.stop());
  const keys: string[] = [];
  const resets: string[] = [];
  const failures: OperatingError[] = [];
  await feed.start({
    onKeys(names, database) {
      for (const name of names) keys.push(`${database === undefined ? "" : `${database}/`}${name.toString("latin1")}`);
    },
    onRevertedKeys: () => void resets.push("keys were reverted"),
    onReset: (reason) => void resets.push(reason),
    onFailure: (error) => void failures.push(error),
  });
  const take = async () => {
    await feed.barrier();
    return { keys: [...new Set(keys.splice(0))].sort(), resets: resets.splice(0) };
  };
  return { feed, failures, take };
}

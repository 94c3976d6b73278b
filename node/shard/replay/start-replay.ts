/**
 * Replays the log at start, in one pass over the file: for the slots that need not wait for their role.
 * The dirty limit holds: while too much is dirty, the replay waits for the flusher.
 */

import { type Clock, delay } from "../../base/clock.ts";
import { Pace } from "../../base/time/pace.ts";
import { LogScan } from "../../binlog/log-scan.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Shards } from "../shards.ts";
import type { SlotShard } from "../slot-shard.ts";
import { readLongEntry } from "./entry-replay.ts";

/** Records between two pauses: some milliseconds. */
const SLICE_RECORDS = 2000;

export interface StartReplayOptions {
  /** Whether the slot is replayed now; else once it is known whether it leads. */
  readonly isWanted: (shard: SlotShard) => boolean;
  /** How long to wait for the flusher, in ms. */
  readonly pauseMs: () => number;
  /** Ends the replay between two slices. */
  readonly signal: AbortSignal;
}

/** Resolves with the number of entries executed; rejects with the signal's reason. */
export async function replayAtStart(
  deps: { readonly node: ShardNode; readonly shards: Shards; readonly clock: Clock },
  options: StartReplayOptions,
): Promise<number> {
  const { node, shards, clock } = deps;
  const wanted = new Map([...shards.all()].filter(options.isWanted).map((shard) => [shard.log, shard]));
  const { log } = node;
  const { signal } = options;
  const scan = new LogScan(log.index, log.reader, (slotLog) => wanted.get(slotLog)?.state.index ?? slotLog.index);
  let entryCount = 0;
  const visit: Parameters<LogScan["next"]>[1] = (slotLog, entry) => {
    const shard = wanted.get(slotLog);
    if (shard === undefined || entry.index !== shard.state.index + 1) return;
    // A large write, and all of its slot behind it, is left to `replayRest`, which executes it in steps.
    if (readLongEntry(node, entry) !== undefined) return;
    shard.replay(entry, false);
    entryCount++;
  };
  const pace = new Pace(node.account, "replay");
  while (scan.next(SLICE_RECORDS, visit)) {
    const pauseMs = options.pauseMs();
    if (pauseMs > 0) await delay(clock, pauseMs, signal);
    await pace.nextSlice();
    signal.throwIfAborted();
  }
  for (const shard of wanted.values()) {
    signal.throwIfAborted();
    const { index } = shard.state;
    const close = () => shard.close();
    signal.addEventListener("abort", close);
    await shard.replayRest().finally(() => signal.removeEventListener("abort", close));
    signal.throwIfAborted();
    entryCount += shard.state.index - index;
  }
  return entryCount;
}

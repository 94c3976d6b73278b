/**
 * Replays the log at startup, in one pass over the files, for the slots that need not wait for their role.
 * While too much data is dirty, the replay waits for the flusher.
 */

import { type Clock, delay } from "../../base/clock.ts";
import { Pace } from "../../base/time/pace.ts";
import type { SlotLog } from "../../binlog/log-index.ts";
import { LogScan, type ScanVisitor } from "../../binlog/log-scan.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Shards } from "../shards.ts";
import type { SlotShard } from "../slot-shard.ts";
import { EntryLoads } from "./entry-loads.ts";
import { readLongEntry } from "./entry-replay.ts";
import { type Lookahead, ReplayReadAhead } from "./read-ahead.ts";

/** The startup replay yields to the event loop after this many log records, which take a few milliseconds. */
const SLICE_RECORDS = 2000;

export interface StartReplayOptions {
  /** Whether to replay the slot now. Other slots are replayed once their role is known. */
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
  const wanted = new Map([...deps.shards.all()].filter(options.isWanted).map((shard) => [shard.log, shard]));
  const { signal } = options;
  let entryCount = await replayInFileOrder(deps, wanted, options);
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

async function replayInFileOrder(
  { node, clock }: { readonly node: ShardNode; readonly clock: Clock },
  wanted: ReadonlyMap<SlotLog, SlotShard>,
  { pauseMs, signal }: StartReplayOptions,
): Promise<number> {
  const { log } = node;
  const makeScan = () => new LogScan(log.index, log.reader, (one) => wanted.get(one)?.state.index ?? one.index);
  const scan = makeScan();
  let entryCount = 0;
  const loads = new EntryLoads(node);
  let loading: Promise<void> | undefined;
  const visit: ScanVisitor = (slotLog, entry) => {
    const shard = wanted.get(slotLog);
    if (shard === undefined || entry.index !== shard.state.index + 1) return;
    // Leave a large write, and its slot's later entries, to `replayRest`, which executes the write in steps.
    if (readLongEntry(node, entry) !== undefined) return;
    loading = loads.replay(shard, entry, false);
    if (loading !== undefined) return "again";
    entryCount++;
    return;
  };
  const makeLookahead = (): Lookahead => {
    const ahead = makeScan();
    return (distance, visitAhead) =>
      ahead.lookAhead(scan, distance, (slotLog, entry) => {
        const shard = wanted.get(slotLog);
        return shard && entry.index > shard.state.index && !visitAhead(shard.data, entry) ? "stop" : undefined;
      });
  };
  const pace = new Pace(node.account, "replay");
  let readAhead: ReplayReadAhead | undefined;
  try {
    while (scan.next(SLICE_RECORDS, visit)) {
      if (loading !== undefined) {
        readAhead ??= new ReplayReadAhead(node, makeLookahead);
        readAhead.start();
        await Promise.all([loading, loads.noteMiss()]);
        loading = undefined;
      }
      const waitMs = pauseMs();
      if (waitMs > 0) await delay(clock, waitMs, signal);
      await pace.nextSlice();
      signal.throwIfAborted();
    }
  } finally {
    readAhead?.close();
    loads.endEntry();
  }
  return entryCount;
}

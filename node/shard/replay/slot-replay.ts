/**
 * Executes the unapplied entries of a slot's log, in time slices from the node's budget for background work.
 * Small entries run in batches, and a large write runs in steps.
 * Large writes wait in two node-wide queues, each of which runs one write at a time.
 * One queue is only for slots that this node is about to lead, because clients are waiting for those.
 */

import { REPLAY_CODE } from "../../base/activity.ts";
import { assert } from "../../base/assert.ts";
import { Pace } from "../../base/time/pace.ts";
import type { ReadWait } from "../../binlog/reader.ts";
import { LONG } from "../../commands/steps/reply-part.ts";
import { DraftedWrite } from "../long-runs/drafted-write.ts";
import type { QueuePlace } from "../named-queues.ts";
import type { ReplicaRole } from "../replica/replica-log.ts";
import type { ShardNode } from "../shard-node.ts";
import { EntryLoads, type LoadingSlot } from "./entry-loads.ts";
import {
  commitLongEntry,
  type LongBatch,
  type LongEntry,
  type ReplayedData,
  readLongEntry,
  readSteppedEntry,
  replayLongBatch,
} from "./entry-replay.ts";
import { type Lookahead, ReplayReadAhead } from "./read-ahead.ts";
import { SteppedReplay } from "./stepped-replay.ts";

/** A replay yields to other work after SLICE_ENTRIES entries or SLICE_BYTES bytes, which take about a millisecond. */
const SLICE_ENTRIES = 200;
const SLICE_BYTES = 256 * 1024;
/**
 * After an entry of at least this size, the replay checks whether its time slice is over.
 * The entry may have hundreds of elements.
 */
const TIMED_ENTRY_BYTES = 1024;

/** The replays that pass through old log together. A slot that is about to lead does not wait for the slots that follow. */
const READERS = { leading: {}, following: {} };

export interface ReplayedSlot extends ReplayedData, LoadingSlot {
  readonly role: ReplicaRole;
}

interface SliceOptions extends Pick<ReadWait, "whenAhead"> {
  readonly to: number;
  readonly loads: EntryLoads;
  readonly pace: Pace;
}

/** Why a slice ended early: the next entry is long, is still being loaded, or had a cache miss. */
interface SliceEnd {
  long?: LongEntry | LongBatch | undefined;
  /** The load of a large entry. */
  loading?: Promise<void>;
  /** The load of old log. */
  loadingLog?: Promise<void>;
  /** The load for the entry's cache miss. */
  loadingMissed?: Promise<void> | undefined;
}

/** Ends a replay's wait for the other slots' replays, so that it notices a change of its role. */
export function leaveOtherReplays({ log }: ShardNode, slot: ReplayedSlot): void {
  log.reader.leave(slot.log, readerOf(slot));
}

function readerOf({ role }: ReplayedSlot): object {
  return role === "leader" ? READERS.leading : READERS.following;
}

/** Applies the slot's written log entries up to the index `limit()`. It works in time slices, and rereads the limit for each. */
export async function replayUpTo(node: ShardNode, slot: ReplayedSlot, limit: () => number): Promise<void> {
  const { state, data } = slot;
  const pace = new Pace(node.account, "replay", slot.log.table);
  const findEnd = () => Math.min(limit(), node.log.writer.writtenIndex(slot.log));
  const loads = new EntryLoads(node);
  let place: QueuePlace | undefined;
  let readAhead: ReplayReadAhead | undefined;
  try {
    for (let isJustLoaded = false; !slot.isClosed && state.index < findEnd();) {
      // Do not pause right after an entry's body was loaded. Only a weak reference holds it, so it could be garbage-collected.
      if (pace.isOver() && !isJustLoaded) await pace.nextSlice();
      const to = findEnd();
      if (slot.isClosed || state.index >= to) return;
      // A replay that has its turn in the queue of large writes must not wait for slots that may be queued behind it.
      const end = replaySlice(node, slot, { to, loads, pace, whenAhead: place ? "overtake" : "wait" });
      if (end.long === undefined && !end.loadingMissed) pace.end();
      isJustLoaded = end.loading !== undefined && place !== undefined;
      const loadingKeys = end.long && (place || !loads.mustQueue) ? loads.loadLong(slot, end.long) : undefined;
      if (end.loadingMissed || loadingKeys) {
        const loaded = loadingKeys ?? Promise.all([end.loadingMissed, loads.noteMiss()]);
        if (end.loadingMissed) {
          readAhead ??= new ReplayReadAhead(node, () => lookAhead(node, slot, findEnd));
          readAhead.start();
        }
        pace.end();
        // The load can take minutes, so the large writes of other slots go first if memory allows.
        if (!loads.mustQueue) {
          place?.leave();
          place = undefined;
        }
        await loaded;
      } else if ((end.long || end.loading) && place === undefined) {
        // Drop the entry while the slot waits in the queue, so that waiting slots hold no memory. It is read again afterwards.
        end.long = undefined;
        place = node.draftQueues.enter(slot.role === "leader" ? "replay to lead" : "replay");
        await place.before;
      } else if (end.loading) await end.loading;
      else if (end.loadingLog) await Promise.all([end.loadingLog, data.relief()]);
      else {
        if (end.long) {
          await ("bytes" in end.long
            ? replayBatch(node, slot, { batch: end.long, pace })
            : replayLong(node, slot, { entry: end.long, pace }));
          loads.endEntry();
        }
        end.long = undefined;
        const pause = data.relief();
        if (pause !== undefined) await pause;
        else if (state.index < to || place !== undefined) await pace.nextSlice();
        place?.leave();
        place = undefined;
      }
    }
  } finally {
    leaveOtherReplays(node, slot);
    place?.leave();
    readAhead?.close();
    loads.endEntry();
  }
}

function lookAhead({ log }: ShardNode, slot: ReplayedSlot, findEnd: () => number): Lookahead {
  let visitedIndex = 0;
  return (distance, visit) => {
    const { index } = slot.state;
    const to = Math.min(findEnd(), index + distance);
    log.reader.read(slot.log, { from: Math.max(visitedIndex, index) + 1, to, endsAtMissing: "any" }, (entry) => {
      visitedIndex = entry.index;
      return visit(slot.data, entry);
    });
  };
}

function replaySlice(node: ShardNode, slot: ReplayedSlot, { to, loads, pace, whenAhead }: SliceOptions): SliceEnd {
  const { log } = node.deps;
  const end: SliceEnd = { loadingMissed: undefined };
  let count = 0;
  let sizeBytes = 0;
  const onLoading = (loaded: Promise<void>, isLarge: boolean) => {
    end[isLarge ? "loading" : "loadingLog"] = loaded;
  };
  const wait = { reader: readerOf(slot), whenAhead, onLoading };
  const isHeld = log.reader.read(slot.log, { from: slot.state.index + 1, to, wait }, (entry) => {
    const isTimed = entry.end - entry.start > TIMED_ENTRY_BYTES;
    if (isTimed) {
      end.long = readLongEntry(node, entry);
      if (end.long !== undefined) return false;
    }
    try {
      end.loadingMissed = loads.replay(slot, entry, true);
    } catch (thrown) {
      if (thrown !== LONG) throw thrown;
      // `loads` keeps its state, because the entry is executed again after waiting in the queue for long writes.
      // It may get as far as throwing LONG only with its pins, or with synchronous reads.
      end.long = readSteppedEntry(node, entry);
      return false;
    }
    sizeBytes += entry.end - entry.start;
    if (end.loadingMissed || (isTimed && pace.isOver())) return false;
    return ++count < SLICE_ENTRIES && sizeBytes < SLICE_BYTES;
  });
  assert(isHeld, "the log holds what the database lacks");
  return end;
}

async function replayBatch(
  node: ShardNode,
  slot: ReplayedSlot,
  { batch, pace }: { readonly batch: LongBatch; readonly pace: Pace },
): Promise<void> {
  const commands = replayLongBatch(node, slot, batch);
  const advance = () => showReplay(node, batch, () => commands.next());
  try {
    for (; !slot.isClosed; await pace.nextSlice()) {
      let next = advance();
      while (!next.done && next.value === undefined && !pace.isOver()) next = advance();
      if (next.done) return await next.value;
      await next.value;
    }
  } finally {
    commands.return(undefined);
  }
}

async function replayLong(
  node: ShardNode,
  slot: ReplayedSlot,
  { entry, pace }: { readonly entry: LongEntry; readonly pace: Pace },
): Promise<void> {
  const { data } = slot;
  const { slices } = entry;
  const { clock } = node.deps;
  const drafted = slices
    ? new DraftedWrite({ ...entry, slices, level: entry.header.level, kind: "replay" }, data, node.deps)
    : new SteppedReplay(entry, data, node.deps);
  const pauses = node.account.rests.begin();
  const loads = node.loads.open({ table: slot.log.table, kind: "replay", steps: [], dataOf: () => data });
  const commit = () => commitLongEntry(node, { slot, loads }, { ...entry, drafted });
  try {
    while (!slot.isClosed) {
      const fromMs = clock.monotonicMs();
      const outcome = showReplay(node, entry, () => drafted.step(entry.header.nowMs));
      pauses.noteStep(fromMs);
      if (outcome === "ready") {
        const loading = showReplay(node, entry, () => loads.attempt(commit));
        if (loading === undefined) return;
        await Promise.all([loading, loads.noteMiss()]);
      } else if (outcome === "miss") await drafted.loading;
      else if (slot.role === "follower") await new Promise<void>((resolve) => pauses.after(resolve));
      if (outcome === "more" || pace.isOver()) await pace.nextSlice();
    }
  } finally {
    loads.close();
    drafted.close();
  }
}

/** Runs one step of a large entry's replay. Meanwhile, the liveness probe reports the replay as the thread's current activity. */
function showReplay<Result>({ activity }: ShardNode, entry: LongEntry | LongBatch, step: () => Result): Result {
  activity.enter(entry.header.table, REPLAY_CODE);
  const outerCode = activity.swapInner("command" in entry ? entry.command.activityCode : 0);
  try {
    return step();
  } finally {
    activity.swapInner(outerCode);
    activity.leave();
  }
}

/** Counts the cache misses of the entry that a replay is at, and loads that entry's data if it needs many disk reads. */

import { ENTRY_HEADER_BYTES, KIND_COMMANDS } from "../../binlog/entry.ts";
import type { SlotLog } from "../../binlog/log-index.ts";
import type { EntryBytes } from "../../binlog/reader.ts";
import type { BatchStep } from "../executor.ts";
import type { CallLoads } from "../misses/call-loads.ts";
import type { ShardNode } from "../shard-node.ts";
import { type SlotData, UNPINNED_MISSES } from "../slot-data.ts";
import type { ReplayAttempt } from "./entry-replay.ts";
import { type LongBatch, type LongEntry, readStep, readSteppedEntry } from "./entry-replay.ts";

/** An entry of this size may have more keys than the replay's read-ahead covers, so its first miss loads them all. */
const WIDE_ENTRY_BYTES = 16 * 1024;
/** The size of the entries that may wait for their data outside the queue of large writes. */
const MAX_UNQUEUED_BYTES = 8 * 1024 * 1024;
const MAY_BE_LONG: ReplayAttempt = { loads: undefined, mayBeLong: true };
const IN_ONE_GO: ReplayAttempt = { loads: undefined, mayBeLong: false };

export interface LoadingSlot {
  readonly log: SlotLog;
  readonly data: SlotData;
  readonly isClosed: boolean;
  replay(entry: EntryBytes, attempt: ReplayAttempt): Promise<void> | undefined;
}

export class EntryLoads {
  readonly #node: ShardNode;
  #missCount = 0;
  #entryBytes = 0;
  #loads: CallLoads | undefined;

  constructor(node: ShardNode) {
    this.#node = node;
  }

  /** Whether the node's loading entries take so much memory that further ones must load one at a time. */
  get mustQueue(): boolean {
    return this.#node.loads.entryBytes > MAX_UNQUEUED_BYTES;
  }

  /** Like `slot.replay`. After a miss, wait for the returned load and for `noteMiss`, and pass the same entry again. */
  replay(slot: LoadingSlot, entry: EntryBytes, mayBeLong: boolean): Promise<void> | undefined {
    const loads = this.#loads;
    const loading =
      loads === undefined
        ? slot.replay(entry, mayBeLong ? MAY_BE_LONG : IN_ONE_GO)
        : retry(loads, { slot, entry, mayBeLong });
    if (loading === undefined) {
      if (this.#missCount > 0 || loads !== undefined) this.endEntry();
      return undefined;
    }
    if (++this.#missCount > UNPINNED_MISSES || entry.end - entry.start >= WIDE_ENTRY_BYTES)
      this.#loads ??= this.#open(slot, readSteppedEntry(this.#node, entry));
    return loading;
  }

  /** Returns the further load that the entry needs after a miss, if any. */
  noteMiss(): Promise<void> | undefined {
    return this.#loads?.hasKeysLeft ? this.#loads.loadKeys() : this.#loads?.noteMiss();
  }

  /** On a remote disk, loads the keys of an entry that will be replayed in steps. Returns undefined if that is not needed. */
  loadLong(slot: LoadingSlot, long: LongEntry | LongBatch): Promise<void> | undefined {
    if (this.#loads !== undefined || !this.#node.loads.isDiskRemote) return undefined;
    if ("command" in long && long.command.hasOneKey) return undefined;
    this.#loads = this.#open(slot, long);
    return this.#loads.loadKeys();
  }

  /** Releases the entry's pins. */
  endEntry(): void {
    this.#missCount = 0;
    this.#node.loads.entryBytes -= this.#entryBytes;
    this.#entryBytes = 0;
    this.#loads?.close();
    this.#loads = undefined;
  }

  #open(slot: LoadingSlot, entry: LongEntry | LongBatch): CallLoads {
    this.#entryBytes = "command" in entry ? entry.argv.sizeBytes() : entry.bytes.end;
    this.#node.loads.entryBytes += this.#entryBytes;
    const steps = stepsOf(this.#node, entry);
    const dataOf = () => (slot.isClosed ? undefined : slot.data);
    return this.#node.loads.open({ table: slot.log.table, kind: "replay", steps, dataOf });
  }
}

function retry(
  loads: CallLoads,
  what: { slot: LoadingSlot; entry: EntryBytes; mayBeLong: boolean },
): Promise<void> | undefined {
  return loads.attempt(() => what.slot.replay(what.entry, { loads, mayBeLong: what.mayBeLong }));
}

/** Yields the entry's commands. It stops at a damaged or unknown one, which the replay reports. */
function* stepsOf(node: ShardNode, entry: LongEntry | LongBatch): Generator<BatchStep, void> {
  if ("command" in entry) return yield entry;
  const { header, bytes } = entry;
  for (let left = header.kind === KIND_COMMANDS ? header.count : 0, at = ENTRY_HEADER_BYTES; left > 0; left--) {
    const step = readStep(node, bytes, at);
    if (step === undefined) return;
    at = step.end;
    yield step;
  }
}

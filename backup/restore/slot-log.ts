/** Reads one slot's entries from the sorted log, up to the cut, and determines which keys they affect. */

import type { HashKey } from "../../node/base/bytes/hash.ts";
import { nextTurn } from "../../node/base/clock.ts";
import { readU64, viewOf } from "../../node/binlog/entry.ts";
import { Overwrites } from "./core/overwrites.ts";
import type { TouchedKeys } from "./core/touched-keys.ts";
import type { LogSpool } from "./log-spool.ts";
import { WHOLE_BYTES } from "./stored-value.ts";

const OVERWRITE_LIMITS = { valueBytes: WHOLE_BYTES, memoryBytes: 32 * 1024 * 1024 };
/** The byte offset of the index in a log entry. */
const INDEX_AT = 16;

export interface SlotLog {
  readonly slot: number;
  /** The index of the last log entry to replay. */
  readonly endIndex: number;
  /** Selects the log entries to read. By default all are read, which a replay requires. */
  readonly isRelevant?: ((body: Buffer) => boolean) | undefined;
}

interface LogSource {
  readonly spool: LogSpool;
  readonly signal: AbortSignal;
}

export async function* readSlotLog(
  { slot, endIndex, isRelevant }: SlotLog,
  { spool, signal }: LogSource,
): AsyncGenerator<Buffer[]> {
  const isKept = (body: Buffer): boolean => readU64(viewOf(body), INDEX_AT) <= endIndex;
  for (const bodies of spool.read(slot)) {
    // Yield to the event loop, so that the timer that renews the journal's lease can run.
    await nextTurn();
    signal.throwIfAborted();
    const kept = isKept(bodies.at(-1) as Buffer) ? bodies : bodies.filter(isKept);
    if (kept.length === 0) return;
    yield isRelevant === undefined ? kept : kept.filter(isRelevant);
  }
}

/**
 * Scans the slot's log. Returns Overwrites if its relevant entries only set and delete strings.
 * Otherwise returns the keys that a replay needs.
 */
export async function surveySlotLog(
  log: SlotLog,
  source: LogSource,
  hashKey: HashKey,
): Promise<Overwrites | TouchedKeys> {
  const overwrites = new Overwrites(OVERWRITE_LIMITS, hashKey);
  for await (const bodies of readSlotLog(log, source)) {
    if (!bodies.every((body) => overwrites.noteEntry(body))) return await findTouched(log, source, hashKey);
  }
  return overwrites;
}

async function findTouched({ slot, endIndex }: SlotLog, source: LogSource, hashKey: HashKey): Promise<TouchedKeys> {
  const { TouchedKeys } = await import("./core/touched-keys.ts");
  const touched = new TouchedKeys(hashKey, source.spool.sizeOf(slot));
  for await (const bodies of readSlotLog({ slot, endIndex }, source))
    for (const body of bodies) touched.noteEntry(body);
  return touched;
}

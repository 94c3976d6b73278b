/**
 * Lets any leader of a slot find out whether watched keys have changed. A WATCH records a mark: the log position and the expiries
 * of its keys. A later leader reads its own log from that position on.
 *
 * Invariant: if the log cannot prove that the keys are unchanged, they count as changed. That happens in three cases:
 * - The log has a different entry at the mark's position.
 * - The log does not reach back to that position.
 * - More entries follow that position than one turn may read.
 * The log cannot show writes that a failover has lost, so the caller must rule those out.
 */

import { Argv } from "../../base/argv.ts";
import { codeOf } from "../../base/errors.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  KIND_COMMANDS,
  KIND_NOOP,
  readCommand,
  readHeader,
} from "../../binlog/entry.ts";
import type { SlotLog } from "../../binlog/log-index.ts";
import type { EntryBytes } from "../../binlog/reader.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { hasFieldExpiries, recordEndMs } from "../../engine/format/record-format.ts";
import { ignoreDamage } from "../../engine/store/store.ts";
import { MISS, View } from "../../engine/transaction.ts";
import { type DatabaseKey, nameOf, nameOfKey } from "../../meta/tables/databases.ts";
import type { MarkedKeys, WatchMark } from "../../meta/watch-mark.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Miss, SlotData, SlotState } from "../slot-data.ts";
import type { KeyExpiry } from "./key-watchers.ts";

/**
 * The work limit of one check, in entry bytes plus ARGUMENT_BYTES per argument.
 * It covers about 600 small writes, in a millisecond or two.
 */
export const MAX_SCAN_BYTES = 1024 * 1024;
/** Each command argument, and each no-op entry, counts as this many bytes towards MAX_SCAN_BYTES. */
const ARGUMENT_BYTES = 512;
/**
 * How far a former leader's clock is assumed to have been ahead. A watched key that expires within this time counts as changed,
 * because that leader may already have reported it as expired.
 */
export const CLOCK_SKEW_MS = 1000;

/** The serving replica that holds a watched key. It has applied its whole log, unless its table is a standby. */
interface WatchedSlot {
  readonly log: SlotLog;
  readonly data: SlotData;
  readonly state: SlotState;
  readonly interruptionCount: number;
  nowMs(): number;
}

const hash = new Hash();
const record = new View();
/** The checks that have waited for old log, by their watched keys. */
const pausedScans = new WeakMap<readonly MarkedKeys[], LogScan>();

/**
 * Returns the key's expiry times, or undefined if it has no record. A damaged key is treated as having no expiry.
 * Writes to it are still noticed, and commands that need its value get the error.
 * @throws MISS while the database is closed.
 */
export function readExpiry(slot: WatchedSlot, key: DatabaseKey): KeyExpiry | undefined {
  const found = tryReadExpiry(slot, key, false);
  if (found !== undefined && "loaded" in found) throw MISS;
  return found;
}

function tryReadExpiry(slot: WatchedSlot, key: DatabaseKey, mayMiss: boolean): KeyExpiry | Miss | undefined {
  const { data } = slot;
  data.begin({ nowMs: slot.nowMs(), seed: 0, level: 1, mayMiss });
  try {
    const expiry = findExpiry(data, key);
    data.rollback();
    return expiry;
  } catch (thrown) {
    if (thrown === MISS) return { loaded: data.rollbackMiss() };
    data.rollback();
    return ignoreDamage(thrown) ?? { endMs: 0 };
  }
}

function findExpiry({ tx }: SlotData, { database, key }: DatabaseKey): KeyExpiry | undefined {
  tx.database = database;
  if (!tx.readRecord(key, 0, key.length, record)) return undefined;
  const endMs = recordEndMs(record.buf, record.start);
  if (!hasFieldExpiries(record.buf, record.start)) return { endMs };
  hash.open(tx, Argv.of(key), 0);
  return { endMs, nextFieldMs: hash.nextExpiryMs(), lastFieldMs: hash.lastPassedExpiryMs() };
}

/** Starts to load the next record or page that `readExpiry` needs. Returns undefined if it needs none. */
export function loadExpiry(slot: WatchedSlot, key: DatabaseKey): Promise<void> | undefined {
  const found = tryReadExpiry(slot, key, true);
  return found !== undefined && "loaded" in found ? found.loaded : undefined;
}

/** Whether the key is missing or expired. Returns false if finding that out would mean waiting for the disk. */
export function isAbsent(slot: WatchedSlot, key: DatabaseKey): boolean {
  const found = tryReadExpiry(slot, key, true);
  return found === undefined || (!("loaded" in found) && found.endMs !== 0 && found.endMs <= slot.nowMs());
}

/** Implements `SlotExecutor.markWatch`. Returns undefined while the database is closed. */
export function markKeys(slot: WatchedSlot, keys: readonly DatabaseKey[], earlier?: WatchMark): WatchMark | undefined {
  const { term, index, crc } = earlier?.position ?? slot.state;
  const nowMs = slot.nowMs();
  let { lastExpiredMs = 0, nextExpiryMs = 0 } = earlier ?? {};
  try {
    for (const key of keys) {
      const { endMs = 0, nextFieldMs = 0, lastFieldMs = 0 } = readExpiry(slot, key) ?? {};
      for (const expireAtMs of [endMs, nextFieldMs, lastFieldMs]) {
        if (expireAtMs <= nowMs) lastExpiredMs = Math.max(lastExpiredMs, expireAtMs);
        else nextExpiryMs = Math.min(nextExpiryMs || expireAtMs, expireAtMs, Number.MAX_SAFE_INTEGER);
      }
    }
  } catch (thrown) {
    if (thrown !== MISS) throw thrown;
    return undefined;
  }
  return { position: { term, index, crc }, lastExpiredMs, nextExpiryMs };
}

/** Implements `SlotExecutor.areUnchanged`. `watched` is in the order in which the marks were made. */
export function areUnchanged(
  node: ShardNode,
  slot: WatchedSlot,
  watched: readonly MarkedKeys[],
): boolean | Promise<void> {
  const nowMs = slot.nowMs();
  if (watched.length === 0 || !watched.every(({ mark }) => hasSameExpiries(mark, nowMs))) return false;
  const paused = pausedScans.get(watched);
  const scan = paused?.isAt(slot) ? paused : new LogScan(node, slot, watched);
  try {
    const result = scan.advance();
    if (result === false) pausedScans.delete(watched);
    else if (result !== true) pausedScans.set(watched, scan);
    return result;
  } catch (thrown) {
    if (codeOf(thrown) !== "BinlogCorrupt") throw thrown;
    return false;
  }
}

/** Whether, by this leader's clock, exactly the same keys are expired as when the mark was made. */
function hasSameExpiries({ lastExpiredMs, nextExpiryMs }: WatchMark, nowMs: number): boolean {
  return lastExpiredMs <= nowMs && (nextExpiryMs === 0 || nowMs + CLOCK_SKEW_MS < nextExpiryMs);
}

/** Scans the log entries after the first mark for writes to watched keys. A mark's keys count only from that mark's position on. */
class LogScan {
  readonly #node: ShardNode;
  readonly #slot: WatchedSlot;
  readonly #interruptionCount: number;
  readonly #watched: readonly MarkedKeys[];
  /** The watched keys whose WATCH position the scan has reached, encoded by `nameOf`. `#databases` has their database numbers. */
  readonly #names = new Set<string>();
  readonly #databases = new Set<number>();
  readonly #header = new EntryHeader();
  readonly #argv = new Argv();
  #reachedCount = 0;
  #passedIndex: number;
  #weightBytes = 0;

  constructor(node: ShardNode, slot: WatchedSlot, watched: readonly MarkedKeys[]) {
    this.#node = node;
    this.#slot = slot;
    this.#interruptionCount = slot.interruptionCount;
    this.#watched = watched;
    this.#passedIndex = (watched[0] as MarkedKeys).mark.position.index;
  }

  /** Whether the entries that the scan has passed are still those of `slot`. */
  isAt(slot: WatchedSlot): boolean {
    return slot === this.#slot && slot.interruptionCount === this.#interruptionCount;
  }

  /** Scans on to the end of the log, and returns whether the keys are unchanged. Returns a promise if it must wait for a load. */
  advance(): boolean | Promise<void> {
    const { reader, writer } = this.#node.log;
    const { log } = this.#slot;
    const visit = (entry: EntryBytes) => this.#passes(entry);
    let loaded: Promise<void> | undefined;
    const onLoading = (loading: Promise<void>): void => {
      loaded = loading;
    };
    const wait = { reader: this, whenAhead: "overtake", onLoading } as const;
    const writtenIndex = writer.writtenIndex(log);
    reader.read(log, { from: this.#passedIndex + 1, to: writtenIndex, wait, endsAtMissing: "large" }, visit);
    if (loaded !== undefined) return loaded;
    reader.leave(log, this);
    if (this.#passedIndex < writtenIndex) return false;
    // The entries of the current turn are in no file yet, so they cannot be loaded.
    reader.read(log, { from: this.#passedIndex + 1, to: log.index, endsAtMissing: "any" }, visit);
    return this.#endsAt(log);
  }

  /** Whether the entry is known not to change any watched key. */
  #passes(entry: EntryBytes): boolean {
    const header = this.#header;
    readHeader(entry.view, entry.start, header);
    // Match the watches' marks by index and CRC. Each CRC covers its entry's term and the previous CRC, so a match proves that
    // the whole log up to there is the same.
    this.#reach(header.index - 1, header.previousCrc);
    if (!this.#spend(entry.end - entry.start)) return false;
    const isHarmless =
      header.kind === KIND_COMMANDS
        ? this.#passesCommands(entry)
        : header.kind === KIND_NOOP && this.#spend(ARGUMENT_BYTES);
    if (isHarmless) this.#passedIndex = header.index;
    return isHarmless;
  }

  /** Whether the scan reached the end of the log without a change to a watched key, and found every WATCH's position on the way. */
  #endsAt({ index, crc }: SlotLog): boolean {
    this.#reach(index, crc);
    return this.#passedIndex === index && this.#reachedCount === this.#watched.length;
  }

  #reach(index: number, crc: number): void {
    for (; ; this.#reachedCount++) {
      const next = this.#watched[this.#reachedCount];
      if (next?.mark.position.index !== index || next.mark.position.crc !== crc) return;
      for (const key of next.keys) {
        this.#names.add(nameOf(key));
        this.#databases.add(key.database);
      }
    }
  }

  #passesCommands(entry: EntryBytes): boolean {
    const argv = this.#argv;
    let at = entry.start + ENTRY_HEADER_BYTES;
    for (let i = 0; i < this.#header.count; i++) {
      at = readCommand(entry, { at, end: entry.end }, argv);
      if (at < 0 || !this.#spend(argv.count * ARGUMENT_BYTES)) return false;
      const command = this.#node.deps.resolve(argv);
      if (typeof command === "string") return false;
      const positions = findKeyPositions(command.keys, argv);
      // A write without keys, such as FLUSHDB, may change any key.
      if (positions === undefined || positions.length === 0) return false;
      for (const database of command.traits.includes("acrossDatabases") ? this.#databases : [argv.database]) {
        const isWatched = (at: number) => this.#names.has(nameOfKey(database, argv.buf, argv.start(at), argv.end(at)));
        if (positions.some(isWatched)) return false;
      }
    }
    return true;
  }

  #spend(weightBytes: number): boolean {
    this.#weightBytes += weightBytes;
    return this.#weightBytes <= MAX_SCAN_BYTES;
  }
}

/**
 * A shortcut for a slot's log that only sets and deletes strings unconditionally.
 * Each key's last write is then its final state, so the log needs no replay.
 * The log is read twice, and only its keys are kept in memory. The shortcut does not apply to a log with any other command, a
 * large value, or too many keys.
 */

import { Argv } from "../../../node/base/argv.ts";
import { assert } from "../../../node/base/assert.ts";
import type { BufferRange } from "../../../node/base/bytes/bytes.ts";
import type { HashKey } from "../../../node/base/bytes/hash.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  isWellFormedEntry,
  KIND_COMMANDS,
  readCommand,
} from "../../../node/binlog/entry.ts";
import type { StoredRecord } from "../../../node/commands/keys/stored-key.ts";
import { readExpireAt, SetOptions } from "../../../node/commands/string/set-options.ts";
import { MILLISECONDS, SECONDS, type TimeUnit } from "../../../node/datatypes/expiry.ts";
import { RECORD_STRING, recordHeaderBytes, writeRecordHeader } from "../../../node/engine/format/record-format.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { KeyCounts } from "./key-counts.ts";

export interface OverwriteLimits {
  readonly valueBytes: number;
  /** The memory limit for all keys together. */
  readonly memoryBytes: number;
}

/**
 * One key that a command sets or deletes. `key` and `value` are indexes into the command's arguments.
 * `value` is undefined for a deletion, and `expireAtMs` is 0 for no expiry.
 */
interface Write {
  readonly key: number;
  readonly value: number | undefined;
  readonly expireAtMs: number;
}

const options = new SetOptions();

export class Overwrites {
  readonly #limits: OverwriteLimits;
  readonly #scratch = { header: new EntryHeader(), argv: new Argv() };
  /** For each database and key, the number of writes that `noteEntry` has seen and `takeEntry` has not. */
  readonly #counts: KeyCounts;

  constructor(limits: OverwriteLimits, hashKey: HashKey) {
    this.#limits = limits;
    this.#counts = new KeyCounts(hashKey);
  }

  /**
   * Counts the writes of one log entry, in the first pass over the log.
   * Returns false if the entry does more than set or delete strings, or exceeds a limit.
   * The caller must then discard this object and replay the log.
   */
  noteEntry(body: Buffer): boolean {
    return this.#visit(body, ({ key, value }, argv) => {
      const valueBytes = value === undefined ? 0 : argv.lengthOf(value);
      if (valueBytes > this.#limits.valueBytes) return false;
      this.#counts.add(argv.database, rangeOf(argv, key), 1);
      return this.#counts.sizeBytes <= this.#limits.memoryBytes;
    });
  }

  /** Whether the log sets or deletes the key, which makes its value in the base copy obsolete. */
  has(database: number, key: Buffer): boolean {
    return this.#counts.has(database, { buf: key, start: 0, end: key.length });
  }

  /**
   * Processes one log entry in the second pass, after `noteEntry` has seen the whole log.
   * Calls `take` for each value that is final, because no later entry replaces or deletes it.
   */
  takeEntry(body: Buffer, take: (database: number, record: StoredRecord) => void): void {
    const isKnown = this.#visit(body, ({ key, value, expireAtMs }, argv) => {
      const count = this.#counts.add(argv.database, rangeOf(argv, key), -1);
      if (count === 1 && value !== undefined) {
        take(argv.database, { key: argv.view(key), value: recordOf(argv.view(value), expireAtMs) });
      }
      return count > 0;
    });
    assert(isKnown, "both passes read the same log");
  }

  #visit(buf: Buffer, onWrite: (write: Write, argv: Argv) => boolean): boolean {
    const { header, argv } = this.#scratch;
    if (!isWellFormedEntry(buf, this.#scratch) || header.level > MAX_FEATURE_LEVEL) return false;
    if (header.kind !== KIND_COMMANDS) return true;
    const body = { buf };
    for (let left = header.count, at = ENTRY_HEADER_BYTES; left > 0; left--) {
      at = readCommand(body, { at, end: buf.length }, argv);
      if (!writesOf(argv, header.nowMs)?.every((write) => onWrite(write, argv))) return false;
    }
    return true;
  }
}

function rangeOf(argv: Argv, index: number): BufferRange {
  return { buf: argv.buf, start: argv.start(index), end: argv.end(index) };
}

function recordOf(text: Buffer, expireAtMs: number): Buffer {
  const header = { type: RECORD_STRING, isTree: false, expireAtMs } as const;
  const record = Buffer.allocUnsafe(recordHeaderBytes(header) + text.length);
  record.set(text, writeRecordHeader(record, 0, header));
  return record;
}

/**
 * Returns the keys that the command sets or deletes unconditionally.
 * Returns undefined if the effect may depend on existing data, as with SET NX.
 * Also returns undefined for an invalid command, which the log can contain as part of a transaction.
 */
function writesOf(argv: Argv, nowMs: number): Write[] | undefined {
  const { count } = argv;
  const name = argv.text(0).toLowerCase();
  const setUntil = (value: number, index: number, unit: TimeUnit) => {
    const expireAtMs = readExpireAt(argv, { index, unit, name }, nowMs);
    return typeof expireAtMs === "string" ? undefined : [{ key: 1, value, expireAtMs }];
  };
  switch (name) {
    case "set": {
      if (count === 3) return [{ key: 1, value: 2, expireAtMs: 0 }];
      // Accept only the form `SET key value EX 10`, with any expiry option. Five words leave no room for a condition such as NX.
      const unit = count === 5 && options.readForSet(argv) ? options.unit : undefined;
      return unit === undefined ? undefined : setUntil(2, 4, unit);
    }
    case "setex":
    case "psetex":
      return count === 4 ? setUntil(3, 2, name === "setex" ? SECONDS : MILLISECONDS) : undefined;
    case "mset":
      if (count % 2 === 0) return undefined;
      return Array.from({ length: count >> 1 }, (_, i) => ({ key: 2 * i + 1, value: 2 * i + 2, expireAtMs: 0 }));
    case "del":
    case "unlink":
      return Array.from({ length: count - 1 }, (_, i) => ({ key: i + 1, value: undefined, expireAtMs: 0 }));
    default:
      return undefined;
  }
}

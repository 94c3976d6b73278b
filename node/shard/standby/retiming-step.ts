/**
 * Scans the next batch of expiring keys in a sealed slot of a standby.
 * It changes nothing itself, but builds the commands that shift or drop the expiries.
 * The caller must log the commands and the scan's new position in one entry, so that no expiry is shifted twice.
 */

import { Argv } from "../../base/argv.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { hasAnyExpiry, hasFieldExpiries, recordEndMs, recordExpireAtMs } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { MAX_COMMAND_EXPIRY_MS } from "../../meta/field-expiry.ts";
import type { RetimingRecord, WalkPosition } from "./retiming-record.ts";

/** One step visits up to about this many records, and up to about this many hash fields. */
const STEP_COUNT = 512;
/** A step also ends once the keys and fields in its commands total this many bytes. */
const STEP_BYTES = 128 * 1024;
const NO_KEY = Buffer.alloc(0);

const openHash = new Hash();

/** A record with a key or field expiry that was still live at `momentMs`, the time of the sealed cut. */
interface Expiring {
  readonly key: Buffer;
  readonly hash: number;
  readonly expireAtMs: number;
  readonly endMs: number;
  readonly hasFields: boolean;
}

export function startOf(database: number, hash = 0): WalkPosition {
  return { database, hash, key: NO_KEY, fieldHash: 0 };
}

export class RetimingStep {
  readonly commands: Argv[] = [];
  readonly #tx: Transaction;
  readonly #before: RetimingRecord;
  readonly #momentMs: number;
  #keyCount = 0;
  #fieldCount = 0;
  #visitedFields = 0;
  #sizeBytes = 0;

  constructor(tx: Transaction, before: RetimingRecord, momentMs: number) {
    this.#tx = tx;
    this.#before = before;
    this.#momentMs = momentMs;
  }

  /** Runs the step, fills `commands`, and returns the new progress record. Call it only once. @throws MISS */
  run(): RetimingRecord {
    const position = this.#walk();
    const { keyCount, fieldCount } = this.#before;
    return {
      ...this.#before,
      position,
      keyCount: keyCount + this.#keyCount,
      fieldCount: fieldCount + this.#fieldCount,
    };
  }

  get #isFull(): boolean {
    return this.#visitedFields >= STEP_COUNT || this.#sizeBytes >= STEP_BYTES;
  }

  #walk(): WalkPosition {
    const { mode, opensMs, position: from } = this.#before;
    const { database } = from;
    this.#tx.database = database;
    const { records, nextHash } = this.#scan();
    for (const { key, hash, expireAtMs, endMs, hasFields } of records) {
      const order = hash - from.hash || key.compare(from.key);
      if (order < 0) continue;
      if (this.#isFull) return { database, hash, key, fieldHash: 0 };
      if (mode === "keep" && endMs !== 0 && endMs <= opensMs) {
        this.#keyCount++;
        continue;
      }
      const fieldHash = hasFields ? this.#walkFields(key, order === 0 ? from.fieldHash : 0) : undefined;
      if (fieldHash !== undefined) return { database, hash, key, fieldHash };
      if (expireAtMs !== 0 && mode === "drop") this.#add("PERSIST", key);
      if (expireAtMs !== 0 && mode === "shift") this.#add("PEXPIREAT", key, this.#shift(expireAtMs));
    }
    return nextHash < 0 ? startOf(database + 1) : startOf(database, nextHash);
  }

  #scan(): { readonly records: readonly Expiring[]; readonly nextHash: number } {
    const tx = this.#tx;
    const records: Expiring[] = [];
    let count = 0;
    const nextHash = tx.scanRecords(this.#before.position.hash, (name, { buf, start }) => {
      const endMs = recordEndMs(buf, start);
      if (hasAnyExpiry(buf, start) && (endMs === 0 || endMs > this.#momentMs)) {
        const key = Buffer.from(name.buf.subarray(name.start, name.end));
        const hash = hash32(tx.hashKey, key, 0, key.length);
        const [expireAtMs, hasFields] = [recordExpireAtMs(buf, start), hasFieldExpiries(buf, start)];
        records.push({ key, hash, expireAtMs, endMs, hasFields });
      }
      return ++count < STEP_COUNT;
    });
    return { records, nextHash };
  }

  /**
   * Counts, shifts or drops the expiries of the fields of `key`, in the order of their hash codes and starting at `fromHash`.
   * Returns the hash code at which the next step resumes, or undefined if all fields are done.
   */
  #walkFields(key: Buffer, fromHash: number): number | undefined {
    const { mode, opensMs } = this.#before;
    const hash = openHash;
    if (!hash.open(this.#tx, Argv.join([key]), 0)) return undefined;
    hash.seekHash(fromHash);
    for (let lastHash: number | undefined; hash.nextStored(); this.#visitedFields++) {
      if (hash.isTree) {
        if (this.#isFull && lastHash !== undefined && lastHash !== hash.hash()) return hash.hash();
        lastHash = hash.hash();
      }
      const expireAtMs = hash.readExpiry();
      if (expireAtMs <= this.#momentMs) continue;
      if (mode === "keep") {
        this.#fieldCount += Number(expireAtMs <= opensMs);
        continue;
      }
      const field = Buffer.from(hash.element.buf.subarray(hash.element.start, hash.element.end));
      if (mode === "drop") this.#add("HPERSIST", key, "FIELDS", 1, field);
      else this.#add("HPEXPIREAT", key, Math.min(this.#shift(expireAtMs), MAX_COMMAND_EXPIRY_MS), "FIELDS", 1, field);
    }
    return undefined;
  }

  #shift(expireAtMs: number): number {
    return Math.min(expireAtMs + Math.max(0, this.#before.opensMs - this.#momentMs), Number.MAX_SAFE_INTEGER);
  }

  #add(...parts: readonly (Buffer | string | number)[]): void {
    const argv = Argv.of(...parts);
    argv.database = this.#before.position.database;
    this.commands.push(argv);
    for (const part of parts) this.#sizeBytes += Buffer.isBuffer(part) ? part.length : 0;
  }
}

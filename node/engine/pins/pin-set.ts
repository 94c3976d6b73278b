/** The pins of one command (pins.ts), and the disk reads that fill them. */

import { hash32 } from "../../base/bytes/hash.ts";
import type { WorkKind } from "../../base/time/work-kinds.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { recordKey } from "../format/key-codec.ts";
import { saltOf } from "../format/keyspace-salt.ts";
import type { HitCounts } from "../reads/hit-counts.ts";
import type { MissedEntry, ReadPath, WantedRecord } from "../reads/read-path.ts";
import { missedRecord } from "../transactions/misses.ts";
import type { EntryName, Pin } from "./pins.ts";

function hasLostValue({ needsValue, settleCount, copy, sizeBytes }: Pin): boolean {
  return needsValue && settleCount === undefined && (copy?.length ?? 0) < sizeBytes;
}

export class PinSet {
  /** Whether `load` has found that one of its values fitted neither into the cache nor into a copy. */
  hasLostValues = false;
  readonly #cache: RecordCache;
  readonly #reads: ReadPath;
  readonly #hits: HitCounts;
  readonly #named: Pin[] = [];
  readonly #missed = new Set<Pin>();

  constructor(cache: RecordCache, reads: ReadPath, hits: HitCounts) {
    this.#hits = hits;
    this.#cache = cache;
    this.#reads = reads;
  }

  /** The number of different entries that `pinMissed` has pinned. */
  get missedCount(): number {
    return this.#missed.size;
  }

  /** Runs an attempt of the command. If it pins a missed entry, it will be repeated, so its cache hits are not counted. */
  attempt<Result>(work: () => Result): Result {
    const [missedCount, hitCount] = [this.missedCount, this.#hits.lookupCount];
    try {
      return work();
    } finally {
      if (this.missedCount > missedCount) this.#hits.discardSince(hitCount);
    }
  }

  /** Pins the records, and reads those that are not in memory. A failed read is left to the command, which gets its error. */
  load(
    records: readonly WantedRecord[],
    kind: WorkKind,
  ): { readonly readCount: number; readonly loaded: Promise<void> } {
    const cache = this.#cache;
    this.hasLostValues ||= cache.pins.isFull && this.#named.some(hasLostValue);
    const missing: MissedEntry[] = [];
    for (const { space, database, key, need } of records) {
      const needsValue = need === "value";
      const { generation } = space;
      const keyspace = space.databases?.keyspaces[database] ?? database;
      const plainHash = hash32(space.hashKey, key.buf, key.start, key.end) >>> 0;
      const hash = (plainHash ^ saltOf(keyspace)) >>> 0;
      const isCached = cache.index.find(generation, hash, key.buf, key.start, key.end) !== 0;
      if (!isCached && !cache.mayBeStored(space, hash)) continue;
      if (need === "nothing" && this.#reads.maySkip(space, database, hash)) continue;
      if (!isCached && cache.stubs.find({ space, key, need }, hash) !== undefined) continue;
      const databaseKey = recordKey({ generation, keyspace }, plainHash, key);
      const entry = missedRecord(space, { hash, databaseKey, need });
      const pin = cache.pins.take(entry, needsValue);
      if (pin !== undefined) this.#named.push(pin);
      if (!isCached && cache.pins.findCopy(entry, needsValue) === undefined) missing.push(entry);
    }
    const loaded = missing.length === 0 ? Promise.resolve() : this.#reads.loadAll(missing, kind).catch(() => undefined);
    return { readCount: missing.length, loaded };
  }

  release(): void {
    for (const pin of [...this.#named.splice(0), ...this.#missed]) this.#cache.pins.release(pin);
    this.#missed.clear();
  }

  /** Pins an entry that is about to be loaded. */
  pinMissed(entry: EntryName): void {
    const pin = this.#cache.pins.take(entry, true);
    if (pin === undefined) return;
    if (this.#missed.has(pin)) this.#cache.pins.release(pin);
    else this.#missed.add(pin);
  }
}

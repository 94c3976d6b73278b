/**
 * Caches the records that a slot's leader has sent, without reading the disk (docs/decisions/0021-who-leads.md#warm-hand-overs).
 * A wrong record would be served, and the next write would store it for good. So a record is cached only if, in that very turn:
 *
 * 1. the leader read it at an entry of this replica's log that is neither before the stored index nor after the applied index;
 * 2. its key has no cache entry, not even a tombstone;
 * 3. it is portable, and has not expired at the slot's time, because each replica removes expired records by itself;
 * 4. the slot's databases were not flushed or swapped after the stored index, and no failed batch may still appear.
 *
 * Every key that was written after the stored index is dirty, and so cached. An accepted record therefore equals the stored one.
 * A sample of the accepted records is compared with the database all the same.
 */

import { assert } from "../../base/assert.ts";
import type { ByteReader } from "../../base/bytes/byte-reader.ts";
import type { EntryView } from "../../base/bytes/entry-view.ts";
import type { Clock } from "../../base/clock.ts";
import { readWarmRecord, type WarmRecord } from "../../wire/replication/warming.ts";
import { FLAG_DIRTY, FLAG_REFERENCED, WARM_MARK_SHIFT } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { recordKey } from "../format/key-codec.ts";
import { saltOf } from "../format/keyspace-salt.ts";
import { isRecordExpired } from "../format/record-format.ts";
import type { AppliedPosition } from "../format/slot-record.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { SlotSpace } from "../slot-space.ts";
import { findHash, isPortable } from "./portable-records.ts";
import { WarmMarks } from "./warm-marks.ts";
import { WarmRoom } from "./warm-room.ts";

/** Records that a leader has sent for one slot. `input` is advanced past those that were handled. */
export interface WarmOffer {
  readonly space: SlotSpace;
  readonly position: AppliedPosition;
  readonly input: ByteReader;
  /** Identifies the warming. */
  readonly order: string;
  /** Whether the replica's log is known to have the entry at `position`. It is asked only about an applied entry. */
  readonly isInLog: (position: AppliedPosition) => boolean;
  /** Collects the comparisons with the database. Each resolves to false if the record differs, and never rejects. */
  readonly checks: Promise<boolean>[];
}

/**
 * `taken`: all records were handled. `again`: offer the rest in the next time slice. `early`: the position is not applied yet.
 * The other outcomes are final for this offer.
 */
export type IntakeOutcome = "taken" | "again" | "early" | "late" | "unwanted" | "noRoom";

export interface WarmIntakeDeps {
  readonly cache: RecordCache;
  readonly reads: Pick<ReadPath, "fetchPages">;
  readonly clock: Clock;
  readonly isServed: (space: SlotSpace) => boolean;
}

export class WarmIntake {
  /** The records that were cached, that were cached already, and that could not be taken. */
  readonly counts = { accepted: 0, cached: 0, skipped: 0 };
  /** The accepted records that differed from the database. */
  mismatchCount = 0;
  /** One accepted record in this many is compared with the database. */
  checkEvery = 1000;
  readonly #deps: WarmIntakeDeps;
  readonly #marks: WarmMarks;
  readonly #room: WarmRoom;
  /** The slots in which a record has differed. They take no more records. */
  readonly #distrusted = new WeakSet<SlotSpace>();

  constructor(deps: WarmIntakeDeps) {
    this.#deps = deps;
    this.#marks = new WarmMarks(deps.clock);
    this.#room = new WarmRoom({ ...deps, markOf: (space) => this.#marks.find(space) });
  }

  /** Takes as many of the offered records as it can in one short step. Call it between two commands. */
  take(offer: WarmOffer): IntakeOutcome {
    const { space, input } = offer;
    const refusal = this.#findRefusal(offer);
    if (refusal !== undefined) return refusal;
    const { mark, isNew } = this.#marks.note(space, offer.order);
    if (isNew) this.#room.restart();
    for (let mayEvict = true; input.remaining > 0;) {
      const { at } = input;
      const record = readWarmRecord(input);
      if (this.#accept(offer, record, mark)) continue;
      input.at = at;
      if (!mayEvict) return "again";
      if (!this.#room.step(record.isUsed)) return "noRoom";
      mayEvict = false;
    }
    return "taken";
  }

  #findRefusal({ space, position, isInLog }: WarmOffer): IntakeOutcome | undefined {
    if (space.isDropped || space.isComplete || this.#distrusted.has(space)) return "unwanted";
    if (space.isInDoubt) return "unwanted";
    const storedIndex = space.flushed.applied.index;
    if (position.index > space.appliedIndex) return "early";
    if (position.index < storedIndex) return "late";
    if (space.remappedIndex > storedIndex) return "late";
    if (!isInLog(position)) return "late";
    return undefined;
  }

  /** Handles one record. Returns false, without any effect, if the record needs room first. */
  #accept(offer: WarmOffer, { database, isUsed, entry }: WarmRecord, mark: number): boolean {
    const { cache } = this.#deps;
    const { space, position } = offer;
    const { buf, keyStart, keyEnd, valueStart } = entry;
    const hash = findHash(space, database, entry);
    if (hash === undefined || !isPortable(buf, valueStart) || isRecordExpired(buf, valueStart, space.nowMs)) {
      this.counts.skipped++;
      return true;
    }
    const flags = (mark << WARM_MARK_SHIFT) | (isUsed ? FLAG_REFERENCED : 0);
    const cached = cache.index.find(space.generation, hash, buf, keyStart, keyEnd);
    if (cached !== 0) {
      cache.markWarmed(cached, flags);
      this.counts.cached++;
      return true;
    }
    if (!this.#room.hasRoom) return false;
    const storedIndex = space.flushed.applied.index;
    const isInRange = storedIndex <= position.index && position.index <= space.appliedIndex;
    assert(isInRange, "the record was read between the stored and the applied index");
    assert(space.remappedIndex <= storedIndex, "the stored slot has the same databases");
    assert(!space.isInDoubt, "no failed batch may still appear");
    assert(!space.isComplete, "a complete slot stores no uncached record");
    cache.insertWarmed(entry, { generation: space.generation, hash, flags });
    if (this.counts.accepted++ % this.checkEvery === 0)
      offer.checks.push(this.#check(space, { database, entry, hash }));
    return true;
  }

  /** Compares an accepted record with the database. If they differ, it evicts the slot's clean entries, and resolves to false. */
  async #check(space: SlotSpace, accepted: { database: number; entry: EntryView; hash: number }): Promise<boolean> {
    const { cache, reads } = this.#deps;
    const { database, entry, hash } = accepted;
    const { generation, settleCount } = space;
    const keyspace = space.databases?.keyspaces[database] ?? database;
    const key = { buf: entry.buf, start: entry.keyStart, end: entry.keyEnd };
    const databaseKey = recordKey({ generation, keyspace }, (hash ^ saltOf(keyspace)) >>> 0, key);
    // The store reports a failed read itself.
    const found = await reads.fetchPages(space, [databaseKey], "warming").catch(() => undefined);
    if (found === undefined || found[0]?.equals(entry.value)) return true;
    // A difference proves nothing if a newer value may have reached the database during the read.
    const ref = cache.index.find(generation, hash, key.buf, key.start, key.end);
    const isWritten = ref !== 0 && (cache.flagsOf(ref) & FLAG_DIRTY) !== 0;
    const isFlushed = space.generation !== generation || space.settleCount !== settleCount;
    if (isWritten || isFlushed || space.isInDoubt || space.isDropped) return true;
    this.mismatchCount++;
    this.#distrusted.add(space);
    // The wrong records must not live on as stubs.
    space.dropStubs();
    cache.evictClean(space);
    return false;
  }
}

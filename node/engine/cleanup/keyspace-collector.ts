/**
 * Removes the records of abandoned key spaces in the background.
 * FLUSHDB abandons a database's key space if the slot also holds other databases.
 *
 * Invariants
 * 1. Records are deleted through ordinary transactions, but without log entries. So a record, its trees, its expiry entry and the
 *    slot's counts change in the same flush, and the work can resume after a crash or a revert.
 * 2. A record is deleted only if the slot's current database map does not use its key space.
 *    The deleting transaction checks that.
 * 3. A pass over a slot sees only flushed records. If dirty records remain, another pass starts after the next flush.
 */

import type { Keyspace } from "../../meta/tables/databases.ts";
import { type BackgroundDeps, BackgroundRounds, keyBehind, SlotTurns } from "../background-rounds.ts";
import { DirtyAllowance } from "../flush/dirty-allowance.ts";
import { type DatabaseMap, NO_DATABASE } from "../format/database-map.ts";
import {
  bodyRange,
  type Generation,
  KEYSPACES,
  keyspacesRange,
  recordKeyOffset,
  recordKeyspace,
} from "../format/key-codec.ts";
import { recordTreeIds } from "../format/record-format.ts";
import { wholeRecordBytes } from "../long-records/head.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { StoreEntry, StoreRange } from "../store/store.ts";
import { MISS, View } from "../transaction.ts";
import type { OverlayTransaction } from "../transactions/overlay-transaction.ts";
import { COMPACT_FROM_BYTES, COMPACT_STEP_BYTES } from "./garbage.ts";

const POLL_MS = 500;
/** The most records, and the most bytes of values, that one `turn` reads. */
const TURN_RECORDS = 1024;
const TURN_BYTES = 1024 * 1024;
/** The most records that one transaction deletes. */
const GROUP_RECORDS = 32;
/** About the dirty bytes of a deletion, besides its key. */
const DELETION_BYTES = 64;

export interface KeyspaceCollectorDeps extends BackgroundDeps {
  readonly begin: (space: SlotSpace, nowMs: number, seed: number) => OverlayTransaction;
  /** See `Flusher.relief`. */
  readonly relief: () => Promise<void> | undefined;
  /** Whether the slot's deletions could not be flushed, and would only pile up in memory. */
  readonly isHeldUp: (space: SlotSpace) => boolean;
}

/** One walk over the abandoned key spaces of a slot. It handles one run of consecutive key spaces at a time. */
interface Pass {
  readonly generation: Generation;
  /** The slot's flush counter (`settleCount`) when the pass began. The next pass starts only after a further flush. */
  readonly settleCount: number;
  /** The key space at which the search for the next abandoned key spaces starts. */
  nextKeyspace: Keyspace;
  /** The remaining key range of the abandoned key spaces that are being deleted. */
  run: StoreRange | undefined;
  /** The part of `run` that has been deleted but not compacted yet. */
  uncompacted: { readonly gte: Buffer; sizeBytes: number } | undefined;
  /**
   * A deleted key range that must be compacted once its deletions are flushed.
   * That is certain when the slot's flush counter reaches `settleCount`.
   */
  compaction: { readonly range: StoreRange; readonly settleCount: number } | undefined;
}

export class KeyspaceCollector extends BackgroundRounds<KeyspaceCollectorDeps> {
  readonly #turns: SlotTurns;
  #passes = new WeakMap<SlotSpace, Pass>();
  readonly #value = new View("header");
  readonly #allowance = new DirtyAllowance();

  constructor(deps: KeyspaceCollectorDeps) {
    super(deps, "garbage", POLL_MS);
    this.#turns = new SlotTurns(deps, (space) => this.#hasWork(space) && !deps.isHeldUp(space));
  }

  #hasWork(space: SlotSpace): boolean {
    if (space.databases === undefined || space.isDropped || space.lastingCount > 0) return false;
    const pass = this.#passOf(space);
    if (pass?.compaction !== undefined) {
      return space.settleCount >= pass.compaction.settleCount || (!space.isQueued && space.frozen === undefined);
    }
    if (pass !== undefined && !isOver(pass)) return true;
    return space.abandonedCount > 0 && pass?.settleCount !== space.settleCount;
  }

  #passOf(space: SlotSpace): Pass | undefined {
    const pass = this.#passes.get(space);
    return pass?.generation === space.generation ? pass : undefined;
  }

  protected async turn(): Promise<boolean> {
    await this.#allowance.renew(this.deps);
    const space = this.#turns.next();
    if (space?.databases === undefined) return false;
    this.pace.chargeTo(space.table);
    let pass = this.#passOf(space);
    if (pass?.compaction !== undefined) {
      const { range } = pass.compaction;
      pass.compaction = undefined;
      await this.deps.store.compact(range);
      await this.deps.store.compact(bodyRange(range));
      return true;
    }
    if (pass === undefined || isOver(pass)) {
      const { generation, settleCount } = space;
      pass = {
        generation,
        settleCount,
        nextKeyspace: 0,
        run: undefined,
        uncompacted: undefined,
        compaction: undefined,
      };
      this.#passes.set(space, pass);
    }
    if (pass.run !== undefined) await this.#turns.blame(space, this.#workOff(space, pass, pass.run));
    else if (space.abandonedCount > 0) beginRun(pass, space.databases);
    else pass.nextKeyspace = KEYSPACES;
    return true;
  }

  /** Deletes the next records in `run`, a key range of abandoned key spaces. Schedules a compaction once enough is deleted. */
  async #workOff(space: SlotSpace, pass: Pass, run: StoreRange): Promise<void> {
    const entries = await this.read(run, TURN_RECORDS, TURN_BYTES);
    for (let at = 0; at < entries.length; at += GROUP_RECORDS) {
      await this.#remove(space, pass.generation, entries.slice(at, at + GROUP_RECORDS));
      if (this.pace.isOver()) await this.pace.nextSlice();
    }
    const last = entries.at(-1);
    pass.run = last && { gte: keyBehind(last.key), lt: run.lt };
    pass.uncompacted ??= { gte: run.gte, sizeBytes: 0 };
    for (const { key, value } of entries) {
      pass.uncompacted.sizeBytes += key.length + wholeRecordBytes(value, 0, value.length);
      this.#allowance.spend(key.length + DELETION_BYTES);
    }
    const { gte, sizeBytes } = pass.uncompacted;
    if (pass.run !== undefined && sizeBytes < COMPACT_STEP_BYTES) return;
    pass.uncompacted = undefined;
    if (sizeBytes < COMPACT_FROM_BYTES) return;
    // Wait for two flushes, because a flush that is already running lacks the last deletions.
    pass.compaction = { range: { gte, lt: pass.run?.gte ?? run.lt }, settleCount: space.settleCount + 2 };
  }

  async #remove(space: SlotSpace, generation: Generation, entries: readonly StoreEntry[]): Promise<void> {
    while (space.generation === generation && !space.isDropped && !this.isStopped) {
      if (space.lastingCount > 0) {
        // No record may be removed while a lasting transaction (`Engine.beginLasting`) is open on the slot.
        // Give up this pass. A new pass starts after that transaction has ended.
        this.#passes.delete(space);
        return;
      }
      const tx = this.deps.begin(space, space.nowMs, 0);
      // These records were read a moment ago, so reading them again does not wait for the disk.
      tx.readSynchronously();
      try {
        for (const { key } of entries) this.#removeAbandoned(tx, key);
      } catch (thrown) {
        tx.rollback();
        if (thrown !== MISS) throw thrown;
        await tx.loadMissed();
        continue;
      }
      tx.commit();
      return;
    }
  }

  #removeAbandoned(tx: OverlayTransaction, key: Buffer): void {
    const value = this.#value;
    const start = recordKeyOffset(key);
    tx.enterKeyspace(recordKeyspace(key));
    if (tx.database !== NO_DATABASE || !tx.readRecord(key, start, key.length, value)) return;
    for (const tree of recordTreeIds(value.buf, value.start, value.end)) tx.discardTree(tree);
    tx.deleteRecord(key, start, key.length);
  }

  protected forgetProgress(): void {
    this.#passes = new WeakMap();
  }
}

function isOver({ run, nextKeyspace }: Pass): boolean {
  return run === undefined && nextKeyspace >= KEYSPACES;
}

/**
 * Sets `pass.run` to the next consecutive key spaces that no database uses.
 * Key space 0 is stored apart from the others, so it forms a run by itself.
 */
function beginRun(pass: Pass, map: DatabaseMap): void {
  let first = pass.nextKeyspace;
  while (map.databaseOf(first) !== NO_DATABASE) first++;
  const end = first === 0 ? 1 : Math.min(KEYSPACES, ...map.keyspaces.filter((keyspace) => keyspace > first));
  pass.nextKeyspace = end;
  if (first < end) pass.run = keyspacesRange(pass.generation, first, end);
}

/**
 * Builds and removes ordered indexes in the background.
 *
 * Invariants
 * 1. The work begins only after a flush has stored the index's phase, `building` or `removing`.
 *    From then on, flushes add their changed keys to an index that is being built, but not to an index that is being removed.
 * 2. No flush runs during a call of `turn`. So a stored record cannot change between being read and being indexed.
 * 3. New index entries and the build's progress are written in one synced batch.
 *    So the build can resume after a crash, or on a node that receives the slot's snapshot.
 */

import { assert } from "../../base/assert.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import { BackgroundRounds, keyBehind, SlotTurns } from "../background-rounds.ts";
import { COMPACT_FROM_BYTES, COMPACT_STEP_BYTES } from "../cleanup/garbage.ts";
import { indexStateKey, recordKeyOffset, recordKeyspace, wholeIndexRange } from "../format/key-codec.ts";
import { recordEndMs, recordType } from "../format/record-format.ts";
import type { SlotSpace } from "../slot-space.ts";
import { sliceBytes, sliceKey } from "../store/range-slice.ts";
import type { RangeRead, RangeSlice, StoreBatch, StoreRange } from "../store/store.ts";
import { afterRange, buildRange, positionOf } from "./build-position.ts";
import { writeRun } from "./index-flush.ts";
import { encodeIndexState, type StoredRuns } from "./index-format.ts";
import type { IndexWorkDeps } from "./index-merger.ts";
import { KeyBlock } from "./key-block.ts";
import type { PieceLoader } from "./piece-loader.ts";
import type { SlotIndex } from "./slot-index.ts";

const POLL_MS = 250;
/** The limits on what one `turn` reads. Several small slots are handled together, so that they share one sync. */
export const TURN = { entryCount: 4096, sizeBytes: 4 * 1024 * 1024, slotCount: 64 };

/** The dependencies of IndexBuilder. While the inherited `isDiskLow` returns true, builds pause, but removals continue. */
export interface IndexBuilderDeps extends IndexWorkDeps {
  readonly pieces: PieceLoader;
}

/** The work that one call of `IndexBuilder.turn` does for one slot. */
interface Step {
  readonly space: SlotSpace;
  readonly index: SlotIndex;
  readonly read: RangeRead;
  /** The slot's flush counter when the step was planned. It is used to assert that no flush ran during the step. */
  readonly settleCount: number;
}

interface StepEnd {
  readonly runs: StoredRuns;
  /** The position at which the build or removal continues, or undefined if it has finished. */
  readonly next: Buffer | undefined;
}

export class IndexBuilder extends BackgroundRounds<IndexBuilderDeps> {
  readonly #turns: SlotTurns;

  constructor(deps: IndexBuilderDeps) {
    super(deps, "index", POLL_MS);
    this.#turns = new SlotTurns(deps, (space) => this.#hasWork(space));
  }

  #hasWork({ index }: SlotSpace): boolean {
    if (index === undefined || !index.isStored || index.isComplete) return false;
    return !index.isMaintained || !this.deps.isDiskLow();
  }

  protected async turn(): Promise<boolean> {
    this.deps.pieces.dropOld();
    const spaces = this.#nextSpaces();
    if (spaces.size === 0) return false;
    const emptied: StoreRange[] = [];
    await this.deps.runAlone(async () => {
      const ready = [...spaces].filter((space) => this.#hasWork(space));
      if (ready.length > 0) await this.#work(planSteps(ready), emptied);
    });
    for (const range of emptied) await this.deps.store.compact(range);
    return true;
  }

  #nextSpaces(): ReadonlySet<SlotSpace> {
    const spaces = new Set<SlotSpace>();
    for (let count = 0; count < TURN.entryCount && spaces.size < TURN.slotCount;) {
      const space = this.#turns.next();
      if (space === undefined || spaces.has(space)) break;
      spaces.add(space);
      count += space.keyCount;
    }
    return spaces;
  }

  /**
   * Advances the index build or removal of each slot in `steps`, and writes all results in one batch.
   * If a removal has deleted enough data, its key range is added to `emptied`, for the caller to compact.
   */
  async #work(steps: readonly Step[], emptied: StoreRange[]): Promise<void> {
    const { store, write } = this.deps;
    const slices = await this.#turns.readTogether(steps.map(({ space, read }) => ({ space, reads: [read] })));
    const batch = store.newBatch();
    const { pace } = this;
    const ends: StepEnd[] = [];
    for (const [i, step] of steps.entries()) {
      pace.chargeTo(step.space.table);
      if (pace.isOver()) await pace.nextSlice();
      const { index } = step;
      const slice = slices[i] as RangeSlice;
      const block = new KeyBlock();
      for (let position = 0; position < slice.count; position++) {
        if (index.isMaintained) indexRecord(block, slice, position);
        else batch.delete(sliceKey(slice, position));
        if (pace.isDue(position)) await pace.nextSlice();
      }
      const runs = await writeRun({ index, blocks: [block] }, batch, pace);
      ends.push({ runs, next: endStep(batch, step, { slice, runs }) });
    }
    await write(batch).catch((error: unknown) => {
      for (const { space } of steps) this.deps.indexes.distrust(space);
      throw error;
    });
    for (const [i, step] of steps.entries()) {
      const { runs, next } = ends[i] as StepEnd;
      assert(
        step.space.index !== step.index || step.space.settleCount === step.settleCount,
        "no flush ends during a turn",
      );
      if (step.index.isMaintained) [step.index.runs, step.index.buildFrom] = [runs, next];
      else emptied.push(...this.#noteRemoved(step, slices[i] as RangeSlice, next));
    }
  }

  /**
   * Records the progress of an index's removal, and ends the removal if `next` is undefined.
   * Returns the deleted key range if it is large enough to compact, and otherwise an empty array.
   */
  #noteRemoved({ space, index }: Step, slice: RangeSlice, next: Buffer | undefined): StoreRange[] {
    index.removeFrom = next;
    index.removedBytes += sliceBytes(slice);
    if (next === undefined && space.index === index) this.deps.indexes.endRemoval(space);
    if (index.removedBytes < (next === undefined ? COMPACT_FROM_BYTES : COMPACT_STEP_BYTES)) return [];
    index.removedBytes = 0;
    const { gte, lt } = wholeIndexRange(index.generation);
    return [{ gte, lt: next ?? lt }];
  }

  /** There is nothing to reset, because a position advances only after its batch was written. */
  protected forgetProgress(): void {}
}

function planSteps(spaces: readonly SlotSpace[]): Step[] {
  const maxBytes = TURN.sizeBytes / spaces.length;
  return spaces.map((space) => {
    const index = space.index as SlotIndex;
    const { generation, buildFrom, removeFrom } = index;
    const { gte, lt } = buildFrom ? buildRange(generation, buildFrom) : wholeIndexRange(generation);
    assert(index.isStored, "work on an index begins after a flush has stored its state");
    return {
      space,
      index,
      settleCount: space.settleCount,
      read: { gte: removeFrom ?? gte, lt, limit: TURN.entryCount, maxBytes, isReverse: false },
    };
  });
}

function indexRecord(block: KeyBlock, slice: RangeSlice, position: number): void {
  const keyBuf = sliceKey(slice, position);
  const keyspace = recordKeyspace(keyBuf);
  if (keyspace === INTERNAL_DATABASE) return;
  const valueStart = slice.bounds[2 * position + 1] as number;
  const at = block.add({ hash: 0, keyspace, keyBuf, keyStart: recordKeyOffset(keyBuf), keyEnd: keyBuf.length });
  block.set(at, recordType(slice.buf, valueStart), recordEndMs(slice.buf, valueStart));
}

/**
 * Adds the index's new state to the batch.
 * Returns the position at which the build or removal continues, or undefined if it has finished.
 */
function endStep(
  batch: StoreBatch,
  { space, index }: Step,
  { slice, runs }: { slice: RangeSlice; runs: StoredRuns },
): Buffer | undefined {
  const stateKey = indexStateKey(index.generation);
  const next = slice.isEnd ? undefined : keyBehind(sliceKey(slice, slice.count - 1));
  if (index.buildFrom === undefined) {
    if (next === undefined) batch.delete(stateKey);
    return next;
  }
  const buildFrom = next ? positionOf(next) : afterRange(index.buildFrom, space.flushed.databases !== undefined);
  batch.put(stateKey, encodeIndexState({ isMaintained: true, buildFrom, runs }, space.flushed));
  return buildFrom;
}

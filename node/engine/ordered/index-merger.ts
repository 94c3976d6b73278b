/**
 * Merges the runs of ordered indexes in the background, so that a scan has to seek in only a few runs.
 *
 * Invariants
 * 1. A `turn` reads and writes while no flush is running. It writes its blocks and the new index states in one synced batch.
 * 2. A slot's newest merge has priority. So the runs of later flushes do not pile up during a long merge.
 */

import { assert } from "../../base/assert.ts";
import { type BackgroundDeps, BackgroundRounds, SlotTurns } from "../background-rounds.ts";
import { indexStateKey } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { StoreBatch } from "../store/store.ts";
import { encodeIndexState, type StoredRuns } from "./index-format.ts";
import type { IndexSwitch } from "./index-switch.ts";
import { chooseMerge } from "./merge-choice.ts";
import { type MergeStep, planReads, type RunMerge, type StepResult, takeStep } from "./merge-step.ts";
import { BLOCK } from "./run-format.ts";
import type { SlotIndex } from "./slot-index.ts";

const POLL_MS = 250;
/**
 * The most data that one call of `turn` reads.
 * Merge steps run only between flushes, so the merger gets just a few steps a second while the flusher is busy.
 */
export const MERGE_TURN = { blockCount: 1024, sizeBytes: 2 * 1024 * 1024, slotCount: 128 };
/** While disk space is low, a slot's runs are merged only if there are more than this many. */
const LOW_DISK_RUNS = 32;

export interface IndexWorkDeps extends BackgroundDeps {
  readonly indexes: IndexSwitch;
  /** Runs `work` while no flush is running (`StoreLock.runStep`). */
  readonly runAlone: (work: () => Promise<void>) => Promise<void>;
  readonly write: (batch: StoreBatch) => Promise<void>;
  readonly isDiskLow: () => boolean;
}

interface SlotStep extends MergeStep {
  readonly space: SlotSpace;
  readonly index: SlotIndex;
  /** The total number of entries in the merge's input runs. */
  readonly entryCount: number;
  /** The index's runs when the step was chosen. */
  readonly runs: StoredRuns;
}

export class IndexMerger extends BackgroundRounds<IndexWorkDeps> {
  readonly #turns: SlotTurns;

  constructor(deps: IndexWorkDeps) {
    super(deps, "index", POLL_MS);
    this.#turns = new SlotTurns(deps, (space) => this.#findStep(space) !== undefined);
  }

  protected async turn(): Promise<boolean> {
    const first = this.#turns.next();
    if (first === undefined) return false;
    await this.deps.runAlone(() => this.#work(this.#nextSteps(first)));
    return true;
  }

  /** There is nothing to reset, because a failed `turn` changes nothing. */
  protected forgetProgress(): void {}

  #findStep(space: SlotSpace): SlotStep | undefined {
    const { index } = space;
    if (index === undefined || index.runs.list.length < 2 - index.merges.length) return undefined;
    if (index.runs.list.length <= LOW_DISK_RUNS && this.deps.isDiskLow()) return undefined;
    const merge = nextMerge(index, space);
    if (merge === undefined) return undefined;
    const inputs = index.runs.list.filter(({ id }) => merge.inputs.includes(id));
    return {
      space,
      index,
      merge,
      runs: index.runs,
      entryCount: inputs.reduce((sum, { entryCount }) => sum + entryCount, 0),
    };
  }

  /** Picks the merge steps for one `turn`. Small merges of several slots are combined, so that they share one sync. */
  #nextSteps(first: SlotSpace): SlotStep[] {
    const steps = new Map<SlotSpace, SlotStep>();
    let leftCount = MERGE_TURN.blockCount * BLOCK.entryCount;
    for (let space: SlotSpace | undefined = first; space !== undefined && !steps.has(space);) {
      const step = this.#findStep(space);
      if (step !== undefined) steps.set(space, step);
      leftCount -= step?.entryCount ?? 0;
      space = leftCount > 0 && steps.size < MERGE_TURN.slotCount ? this.#turns.next() : undefined;
    }
    return [...steps.values()];
  }

  async #work(steps: readonly SlotStep[]): Promise<void> {
    if (steps.length === 0) return;
    const { store, write, indexes } = this.deps;
    const allCount = steps.reduce((sum, { entryCount }) => sum + entryCount, 0);
    const parts = steps.map((step) => {
      const share = step.entryCount / allCount;
      const reads = planReads(step, 2 * share * MERGE_TURN.blockCount, share * MERGE_TURN.sizeBytes);
      return { space: step.space, reads };
    });
    const slices = [...(await this.#turns.readTogether(parts))];
    const out = { batch: store.newBatch(), pace: this.pace };
    const results: StepResult[] = [];
    for (const step of steps) {
      this.pace.chargeTo(step.space.table);
      if (this.pace.isOver()) await this.pace.nextSlice();
      const result = await this.#turns.blame(
        step.space,
        takeStep(step, slices.splice(0, step.merge.inputs.length), out),
      );
      const { generation, isMaintained, buildFrom } = step.index;
      const state = encodeIndexState({ isMaintained, buildFrom, runs: result.runs }, step.space.flushed);
      out.batch.put(indexStateKey(generation), state);
      results.push(result);
    }
    const written = write(out.batch).then(
      () => {
        for (const [i, { index, merge, runs }] of steps.entries()) {
          assert(index.runs === runs, "no flush or build adds a run during a turn");
          index.endMove(merge, results[i] as StepResult);
        }
      },
      (error: unknown) => {
        for (const { space } of steps) indexes.distrust(space);
        throw error;
      },
    );
    for (const { index } of steps) index.beginMove(written);
    await written;
  }
}

/**
 * Returns the merge to work on next, or undefined if there is none.
 * If the runs that were added after the latest unfinished merge need merging, it returns a new merge of those runs.
 * Otherwise it returns that unfinished merge.
 */
function nextMerge({ runs, merges, waste }: SlotIndex, space: SlotSpace): RunMerge | undefined {
  const last = merges.at(-1);
  const from = runs.list.findIndex(({ id }) => id === last?.inputs.at(-1)) + 1;
  const isResting = !space.isQueued && space.frozen === undefined;
  const at = chooseMerge({ runs: runs.list, from, keyCount: space.flushed.keyCount, waste, isResting });
  return at === undefined ? last : { inputs: runs.list.slice(at).map(({ id }) => id) };
}

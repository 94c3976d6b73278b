/**
 * One step of a merge. It moves the lowest keys of several adjacent runs to the new run that replaces them.
 * Invariant: a step moves all entries up to some key from every input run.
 * So the runs form a valid index after each step, and an abandoned merge needs no cleanup.
 */

import { assert } from "../../base/assert.ts";
import type { Pace } from "../../base/time/pace.ts";
import { BLOCK_KEY_OFFSET, type Generation, indexRunRange } from "../format/key-codec.ts";
import { sliceKey } from "../store/range-slice.ts";
import type { RangeRead, RangeSlice, StoreBatch } from "../store/store.ts";
import { NO_TYPE, type Run, type StoredRuns } from "./index-format.ts";
import { SourceMerge } from "./key-merge.ts";
import { blocksOf, RunCursor, RunWriter } from "./run-format.ts";

export interface RunMerge {
  /** The ids of the runs that still have entries, the oldest first. */
  readonly inputs: readonly number[];
  /** The new run. Undefined until it has an entry. */
  readonly output?: number | undefined;
  /** The last index key that was moved. Reads start here, so that the storage engine need not scan the deleted blocks before it. */
  readonly movedTo?: Buffer;
}

export interface MergeStep {
  readonly index: { readonly generation: Generation; readonly runs: StoredRuns };
  readonly merge: RunMerge;
}

export interface StepResult {
  readonly runs: StoredRuns;
  /** The merge after this step. Its `inputs` are empty if it has finished. */
  readonly merge: RunMerge;
}

/** Returns the reads for the first blocks of each input run. Each run's share of the limits is proportional to its size. */
export function planReads({ index, merge }: MergeStep, blockCount: number, sizeBytes: number): RangeRead[] {
  const inputs = index.runs.list.filter(({ id }) => merge.inputs.includes(id));
  const allCount = inputs.reduce((sum, { entryCount }) => sum + entryCount, 0);
  return inputs.map(({ id, entryCount }) => ({
    ...indexRunRange({ generation: index.generation, run: id }, merge.movedTo),
    limit: 1 + Math.ceil((blockCount * entryCount) / allCount),
    maxBytes: 1 + Math.ceil((sizeBytes * entryCount) / allCount),
    isReverse: false,
  }));
}

export async function takeStep(
  { index, merge }: MergeStep,
  slices: readonly RangeSlice[],
  { batch, pace }: { readonly batch: StoreBatch; readonly pace: Pace },
): Promise<StepResult> {
  const { generation, runs } = index;
  assert(slices.length === merge.inputs.length, "a step reads from all inputs");
  assert(areNeighbours(runs.list, merge), "a merge takes neighbouring runs, and its output stands right before them");
  const output = merge.output ?? runs.nextId;
  const oldest = runs.list[0]?.id;
  const keepsDeleted = oldest !== output && oldest !== merge.inputs[0];
  const writer = new RunWriter(batch, { generation, run: output });
  const cursors = slices.map((slice) => new RunCursor(blocksOf(slice)));
  const sources = new SourceMerge(cursors);
  const movedTo = findLastCommonKey(slices);
  const unfinished = cursors.filter((_, i) => !slices[i]?.isEnd);
  for (let step = 0, first = sources.first; first !== undefined; first = sources.first) {
    if (first.type !== NO_TYPE || keepsDeleted) writer.add(first);
    const before = sources.sources.length;
    sources.skip();
    if (sources.sources.length < before && unfinished.some((cursor) => !sources.sources.includes(cursor))) break;
    if (pace.isDue(step++)) await pace.nextSlice();
  }
  writer.endBlock();
  const changes = new Map([[output, writer.entryCount]]);
  for (const [i, cursor] of cursors.entries()) {
    const id = merge.inputs[i] as number;
    const rest = sources.sources.includes(cursor) ? new RunWriter(batch, { generation, run: id }) : undefined;
    changes.set(id, -(rest === undefined ? cursor.entryCount : cursor.entryCount - 1));
    dropMoved(cursor, slices[i] as RangeSlice, { batch, rest });
  }
  const list = applyChanges(runs.list, merge, { output, changes });
  const isListed = (id: number) => list.some((run) => run.id === id);
  return {
    runs: { list, nextId: Math.max(runs.nextId, output + 1) },
    merge: {
      inputs: merge.inputs.filter(isListed),
      output: isListed(output) ? output : undefined,
      ...(movedTo && { movedTo: Buffer.from(movedTo) }),
    },
  };
}

function areNeighbours(list: readonly Run[], { output, inputs }: RunMerge): boolean {
  const ids = output === undefined ? inputs : [output, ...inputs];
  const first = list.findIndex(({ id }) => id === ids[0]);
  return ids.every((id, i) => list[first + i]?.id === id);
}

/**
 * Returns the highest index key up to which all runs have been read. Each slice holds the blocks that were read from one run.
 * Returns undefined if every run was read to its end.
 */
export function findLastCommonKey(slices: readonly RangeSlice[]): Buffer | undefined {
  let lowest: Buffer | undefined;
  for (const slice of slices) {
    const last = slice.isEnd ? undefined : sliceKey(slice, slice.count - 1).subarray(BLOCK_KEY_OFFSET);
    if (last !== undefined && (lowest === undefined || last.compare(lowest) < 0)) lowest = last;
  }
  return lowest;
}

/**
 * Removes the merged entries from an input run, by deleting every block that `cursor` has started to read.
 * If the last of those blocks still has unmerged entries, the caller passes the writer `rest`, which stores them again.
 */
function dropMoved(
  cursor: RunCursor,
  slice: RangeSlice,
  { batch, rest }: { readonly batch: StoreBatch; readonly rest: RunWriter | undefined },
): void {
  for (let position = 0; position < cursor.blockCount; position++) batch.delete(sliceKey(slice, position));
  if (rest === undefined) return;
  rest.add(cursor);
  while (!cursor.isAtBlockEnd && cursor.advance()) rest.add(cursor);
  rest.endBlock();
}

/** Returns the runs with their new entry counts. A new output run is inserted before the inputs, and empty runs are removed. */
function applyChanges(
  list: readonly Run[],
  merge: RunMerge,
  { output, changes }: { readonly output: number; readonly changes: ReadonlyMap<number, number> },
): Run[] {
  const at = list.findIndex(({ id }) => id === merge.inputs[0]);
  return (merge.output === undefined ? list.toSpliced(at, 0, { id: output, entryCount: 0 }) : list)
    .map(({ id, entryCount }) => ({ id, entryCount: entryCount + (changes.get(id) ?? 0) }))
    .filter(({ entryCount }) => entryCount > 0);
}

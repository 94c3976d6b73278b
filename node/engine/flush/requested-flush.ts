/**
 * Flushes slots on request, for SAVE, a snapshot or a verification. It waits for commits, but not for `ceilingOf`.
 * Invariant: a slot counts as flushed only by the position that the database has for it, and never because a job has ended.
 * A job can end without a slot's changes, for example if FLUSHALL or a rollback has replaced them.
 */

import { unreachable } from "../../base/assert.ts";
import { type Clock, delay } from "../../base/clock.ts";
import { OperatingError } from "../../base/errors.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import type { FlushQueue } from "./flush-queue.ts";
import type { JobOutcome, JobWriter } from "./job-writer.ts";
import type { StoreLock } from "./store-lock.ts";
import type { StoreRecovery } from "./store-recovery.ts";

/**
 * How long a flush waits for its entries to be committed or replayed, and how often it polls.
 * A leader without a majority steps down within this limit.
 */
const COMMIT_WAIT = { limitMs: 5000, pollMs: 2 };

export interface RequestedFlushDeps {
  readonly clock: Clock;
  readonly lock: StoreLock;
  readonly recovery: StoreRecovery;
  readonly queue: FlushQueue;
  readonly writer: JobWriter;
  readonly isStopped: () => boolean;
}

interface FlushRequest {
  /** The sets that were frozen before the request. They may lack later changes from before the request. */
  readonly earlier: ReadonlySet<FrozenSet | undefined>;
  /** For each slot, the index of the first frozen set that has all of its changes from before the request. */
  readonly goals: Map<SlotSpace, number>;
}

/**
 * Flushes the present changes of the slots. Returns the slots that still waited for a commit or a replay when the time ran out
 * or the flusher stopped.
 * @throws OperatingError StoreFull, StoreFailed, or LogRefused if an append to the log fails meanwhile.
 */
export async function flushOnRequest(spaces: readonly SlotSpace[], deps: RequestedFlushDeps): Promise<SlotSpace[]> {
  const { queue } = deps;
  const request: FlushRequest = { earlier: new Set(spaces.map(({ frozen }) => frozen)), goals: new Map() };
  const isLeft = (space: SlotSpace) =>
    Number.isFinite(queue.unflushedSinceMs(space)) &&
    (queue.isRolledBack(space) || space.flushed.applied.index < (request.goals.get(space) ?? Number.POSITIVE_INFINITY));
  let left = [...new Set(spaces)];
  for (let round = 0; ; round++) {
    const ready = left.filter((space) => !queue.isReplaying(space));
    while (ready.length > 0) requireWritten(await deps.lock.hold(() => writeNextJob(ready, request, deps)));
    left = left.filter(isLeft);
    if (left.length === 0) return left;
    // A slot that was frozen before the request needs two rounds, so the second one follows at once.
    if (round === 0) continue;
    if (deps.isStopped() || round * COMMIT_WAIT.pollMs > COMMIT_WAIT.limitMs) return left;
    await delay(deps.clock, COMMIT_WAIT.pollMs);
  }
}

/** Writes one job of the first of `spaces`, and removes these slots from the array. */
async function writeNextJob(
  spaces: SlotSpace[],
  { earlier, goals }: FlushRequest,
  { recovery, queue, writer }: RequestedFlushDeps,
): Promise<JobOutcome> {
  if (recovery.isFull) await recovery.recover();
  const { condition } = recovery;
  if (condition !== "writable") return condition;
  const { job, count } = queue.take(spaces, writer.limitBytes);
  for (const space of spaces.splice(0, count)) {
    const { frozen } = space;
    if (goals.has(space) || (earlier.has(frozen) && space.isQueued)) continue;
    goals.set(space, (frozen?.record ?? space.flushed).applied.index);
  }
  return await writer.write(job);
}

function requireWritten(outcome: JobOutcome): void {
  switch (outcome) {
    case "written":
      return;
    case "logRefused":
      throw new OperatingError("LogRefused", "the binlog has refused a write: check the disk, and try again");
    case "full":
      throw new OperatingError("StoreFull", "the disk is full: the cached changes could not be written");
    case "damaged":
    case "failed":
      throw new OperatingError("StoreFailed", "the cached changes could not be written");
    default:
      unreachable(outcome);
  }
}

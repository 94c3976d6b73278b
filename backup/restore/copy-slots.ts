/** One pass of a full restore. It sorts the log by slot, and writes the slots that the journal does not record as done. */

import type { ExpiryMode } from "../../node/meta/tables/expiry-modes.ts";
import type { SnapshotEntry } from "../../node/shard/replica/replica-log.ts";
import { type ImportDeps, Patience } from "../../operator/redis/patience.ts";
import type { RoutedServer } from "../../operator/redis/routed-server.ts";
import type { ArchiveReader, RestorePlan } from "./archive-reader.ts";
import { estimateLeftMs } from "./core/expiries.ts";
import type { Journal } from "./journal.ts";
import { addMissing } from "./missing-keys.ts";
import type { RestoreStatus } from "./restore-status.ts";
import { createScratchDirectory, removeScratch } from "./scratch-directory.ts";
import { checkScratchSpace } from "./scratch-space.ts";
import { SlotRestorer } from "./slot-restorer.ts";
import { type SortedLog, sizeOf, sortLog } from "./sort-log.ts";
import { WriteQueue } from "./write-queue.ts";

export interface CopyJob {
  readonly archive: ArchiveReader;
  readonly plan: RestorePlan;
  readonly journal: Journal;
  readonly target: RoutedServer;
  readonly status: RestoreStatus;
  /** Defaults to "keep". */
  readonly expiries?: ExpiryMode | undefined;
  readonly scratchDir: string;
  readonly scratchBytes?: number | undefined;
  /** How long to retry during an outage, in seconds. */
  readonly patience: number;
  /** Called before the first key is written. */
  readonly onSlots: () => void;
  /** Aborts the restore's signal with this error. */
  readonly fail: (error: unknown) => void;
}

export async function copySlots(job: CopyJob, deps: ImportDeps): Promise<void> {
  const { plan, journal, status } = job;
  const { doneSlots, keyCount } = journal.tally;
  const doneBytes = plan.slots.slice(0, doneSlots).reduce((sum, slot) => sum + sizeOf(slot), 0);
  Object.assign(status, { doneSlots, keyCount, doneBytes });
  if (doneSlots === plan.slots.length) return;
  const directory = createScratchDirectory(job.scratchDir, journal.id);
  try {
    const warning = checkScratchSpace(directory, plan.slots.slice(doneSlots), job.scratchBytes);
    if (warning !== undefined) deps.output.line(warning);
    const log = await sortLog({ ...job, directory, isNeeded: (slot) => slot >= doneSlots }, deps);
    job.onSlots();
    await writeSlots(job, log, deps);
  } finally {
    removeScratch(directory);
  }
}

async function writeSlots(job: CopyJob, log: SortedLog, deps: ImportDeps): Promise<void> {
  const { archive, plan, journal, target, status, fail } = job;
  const { cut, directory, spool } = log;
  const writer = new WriteQueue({
    target,
    patience: new Patience(job.patience, deps),
    permit: () => journal.permit(),
  });
  const start = { doneBytes: status.doneBytes, atMs: deps.clock.monotonicMs() };
  const closedForMs = () =>
    estimateLeftMs({
      doneBytes: status.doneBytes - start.doneBytes,
      leftBytes: status.totalBytes - status.doneBytes,
      elapsedMs: deps.clock.monotonicMs() - start.atMs,
    });
  const restorer = new SlotRestorer(journal.tally, {
    expiries: job.expiries ?? "keep",
    closedForMs,
    ...deps,
    directory,
    spool,
    writer,
    status,
    table: plan.moment.table,
    timeMs: plan.moment.timeMs,
    nowMs: () => target.nowMs(),
  });
  const firstSlot = restorer.tally.doneSlots;
  const parts = archive.readParts(plan.slots.slice(firstSlot));
  async function* takeParts(count: number): AsyncGenerator<Iterable<SnapshotEntry>> {
    for (let left = count; left > 0; left--) yield (await parts.next())?.value ?? [];
  }
  let recorded = Promise.resolve();
  status.progress.restart();
  try {
    for (const [slot, planned] of plan.slots.entries()) {
      if (slot < firstSlot) continue;
      const { base } = planned;
      await restorer.restore({
        slot,
        base,
        parts: takeParts(base.partCount),
        endIndex: cut.endOf(slot),
        sizeBytes: sizeOf(planned),
      });
      const tally = { ...restorer.tally };
      recorded = Promise.all([recorded, writer.endSlot()]).then(([, missing]) => {
        journal.tally = { ...tally, missing: addMissing(journal.tally.missing, missing) };
        status.doneSlots = tally.doneSlots;
      });
      recorded.catch(fail);
    }
    await recorded;
  } catch (error) {
    // Abort the downloads in flight.
    fail(error);
    throw error;
  } finally {
    await parts.return();
    await restorer.close();
  }
}

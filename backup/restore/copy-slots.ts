/** One pass of a restore: sorts the log into scratch files, finds the cut, and writes the slots that the journal lacks. */

import { nextTurn } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { SnapshotEntry } from "../../node/shard/replica/replica-log.ts";
import { formatCount } from "../../operator/cli/output.ts";
import { type ImportDeps, Patience } from "../../operator/redis/patience.ts";
import type { RoutedServer } from "../../operator/redis/routed-server.ts";
import { damagedObject } from "../archive/container.ts";
import { latestEntryMs } from "../archive/core/named-place.ts";
import type { ArchiveReader, PlannedSlot, RestorePlan } from "./archive-reader.ts";
import { Cut, linkOf } from "./core/cut.ts";
import { type ExpiryMode, estimateLeftMs } from "./core/expiries.ts";
import type { Journal } from "./journal.ts";
import { LogSpool } from "./log-spool.ts";
import type { RestoreStatus } from "./restore-status.ts";
import { createScratchDirectory, removeScratch } from "./scratch-directory.ts";
import { SlotRestorer } from "./slot-restorer.ts";
import { WriteQueue } from "./write-queue.ts";

export interface CopyJob {
  readonly archive: ArchiveReader;
  readonly plan: RestorePlan;
  readonly journal: Journal;
  readonly target: RoutedServer;
  readonly status: RestoreStatus;
  readonly scratchDir: string;
  /** Seconds. */
  readonly patience: number;
  /** Absent: keep. */
  readonly expiries?: ExpiryMode | undefined;
  /** Called before the first key is written. */
  readonly onSlots: () => void;
  /** Aborts the signal. */
  readonly fail: (error: unknown) => void;
}

interface SortedLog {
  readonly directory: string;
  readonly spool: LogSpool;
  readonly cut: Cut;
}

export async function copySlots(job: CopyJob, deps: ImportDeps): Promise<void> {
  const { plan, journal, status } = job;
  const { doneSlots, keyCount } = journal.tally;
  const doneBytes = plan.slots.slice(0, doneSlots).reduce((sum, slot) => sum + sizeOf(slot), 0);
  Object.assign(status, { doneSlots, keyCount, doneBytes });
  if (doneSlots === plan.slots.length) return;
  const directory = createScratchDirectory(job.scratchDir, journal.id);
  try {
    const spool = new LogSpool(directory);
    const cut = await spoolLog(job, spool);
    await keepTransactionsWhole(cut, spool, deps);
    job.onSlots();
    await writeSlots(job, { directory, spool, cut }, deps);
  } finally {
    removeScratch(directory);
  }
}

function sizeOf({ base, logBytes }: PlannedSlot): number {
  return base.sizeBytes + logBytes;
}

/** The slots that are done are read too, because the cut depends on all slots. */
async function spoolLog({ archive, plan, journal, status }: CopyJob, spool: LogSpool): Promise<Cut> {
  const spans = plan.slots.map(({ base, last }) => ({ base: base.position, last }));
  const cut = new Cut(spans, latestEntryMs(plan.moment));
  const download = { doneBytes: 0, totalBytes: plan.slots.reduce((sum, { logBytes }) => sum + logBytes, 0) };
  status.download = download;
  status.progress.restart();
  for await (const { key, slot, bodies } of archive.readLog(plan)) {
    for (const body of bodies) {
      const verdict = cut.take(slot, body);
      if (verdict === "broken") throw damagedObject(key, `an entry of slot ${slot} does not follow the one before it`);
      download.doneBytes += body.length;
      if (verdict === "skipped") continue;
      const link = linkOf(body);
      if (link !== undefined) spool.add("links", link);
      if (slot >= journal.tally.doneSlots) spool.add(slot, body);
    }
  }
  spool.flush();
  status.download = undefined;
  const slot = cut.findIncomplete();
  if (slot < 0) return cut;
  const problem = `the archived log of slot ${slot} does not lead to the position that ${plan.moment.logKey} names`;
  throw new OperatingError("ArchiveDamaged", `${problem}; run 'pika backup verify' to see what can be restored`);
}

async function keepTransactionsWhole(cut: Cut, spool: LogSpool, { output, signal }: ImportDeps): Promise<void> {
  for (let isLowered = true; isLowered; ) {
    isLowered = false;
    for (const links of spool.read("links")) {
      for (const link of links) isLowered = cut.lower(link) || isLowered;
      await nextTurn();
      signal.throwIfAborted();
    }
  }
  spool.remove("links");
  if (cut.droppedCount > 0) {
    const writes = formatCount(cut.droppedCount, "write");
    output.line(`leaving out ${writes} from just before a failover, so that no transaction is restored in part`);
  }
  if (cut.hasPartialTransaction) output.line("a failover left part of a transaction in the table; it is restored so");
}

async function writeSlots(job: CopyJob, { cut, directory, spool }: SortedLog, deps: ImportDeps): Promise<void> {
  const { archive, plan, journal, target, status, fail } = job;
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
    ...{ expiries: job.expiries ?? "keep", closedForMs },
    ...{ ...deps, directory, spool, writer, status },
    ...{ table: plan.moment.table, timeMs: plan.moment.timeMs, nowMs: () => target.nowMs() },
  });
  const firstSlot = journal.tally.doneSlots;
  const parts = archive.readParts(plan.slots.slice(firstSlot));
  async function* takeParts(count: number): AsyncGenerator<Iterable<SnapshotEntry>> {
    for (let left = count; left > 0; left--) yield (await parts.next()).value ?? [];
  }
  let recorded = Promise.resolve();
  status.progress.restart();
  try {
    for (const [slot, planned] of plan.slots.entries()) {
      if (slot < firstSlot) continue;
      const { base } = planned;
      const sizeBytes = sizeOf(planned);
      await restorer.restore({ slot, base, parts: takeParts(base.partCount), endIndex: cut.endOf(slot), sizeBytes });
      const tally = { ...restorer.tally };
      recorded = Promise.all([recorded, writer.settled()]).then(() => {
        journal.tally = tally;
        status.doneSlots = tally.doneSlots;
      });
      recorded.catch(fail);
    }
    await recorded;
  } catch (error) {
    // This ends the downloads that are under way.
    fail(error);
    throw error;
  } finally {
    await parts.return();
    await restorer.close();
  }
}

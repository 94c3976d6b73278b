/** The first step of every restore: downloads the log, sorts it into scratch files by slot, and finds the cut. */

import { nextTurn } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import type { ImportDeps } from "../../operator/redis/patience.ts";
import { damagedObject } from "../archive/container.ts";
import { latestEntryMs } from "../archive/core/named-place.ts";
import type { ArchiveReader, PlannedSlot, RestorePlan } from "./archive-reader.ts";
import { Cut, linkOf } from "./core/cut.ts";
import { LogSpool } from "./log-spool.ts";
import type { RestoreStatus } from "./restore-status.ts";

export interface SortJob {
  readonly archive: ArchiveReader;
  readonly plan: RestorePlan;
  readonly status: RestoreStatus;
  /** An empty scratch directory. */
  readonly directory: string;
  /** Whether this slot is to be restored, so that its log entries must be saved to a scratch file. */
  readonly isNeeded: (slot: number) => boolean;
}

export interface SortedLog {
  readonly directory: string;
  readonly spool: LogSpool;
  readonly cut: Cut;
}

export async function sortLog(job: SortJob, deps: ImportDeps): Promise<SortedLog> {
  const { directory } = job;
  const spool = new LogSpool(directory);
  const cut = await spoolLog(job, spool);
  await keepTransactionsWhole(cut, spool, deps);
  return { directory, spool, cut };
}

export function sizeOf({ base, logBytes }: PlannedSlot): number {
  return base.sizeBytes + logBytes;
}

/**
 * Downloads the log and spools the entries of the needed slots.
 * The other slots' entries are read too, because the cut depends on all slots.
 */
async function spoolLog({ archive, plan, status, isNeeded }: SortJob, spool: LogSpool): Promise<Cut> {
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
      if (isNeeded(slot)) spool.add(slot, body);
    }
  }
  spool.flush();
  status.download = undefined;
  const slot = cut.findIncomplete();
  if (slot < 0) return cut;
  const problem = `the archived log of slot ${slot} does not lead to the position that ${plan.moment.logKey} names`;
  throw new OperatingError("ArchiveDamaged", `${problem}; run 'pika backup verify' to see what can be restored`);
}

/** Moves the cut back until it splits no transaction. Then removes the transactions' links from the spool. */
export async function lowerCut(cut: Cut, spool: LogSpool, signal: AbortSignal): Promise<void> {
  for (let isLowered = true; isLowered;) {
    isLowered = false;
    for (const links of spool.read("links")) {
      for (const link of links) isLowered = cut.lower(link) || isLowered;
      await nextTurn();
      signal.throwIfAborted();
    }
  }
  spool.remove("links");
}

async function keepTransactionsWhole(cut: Cut, spool: LogSpool, { output, signal }: ImportDeps): Promise<void> {
  await lowerCut(cut, spool, signal);
  if (cut.droppedCount > 0) {
    const writes = countOf(cut.droppedCount, "write");
    output.line(`leaving out ${writes} from just before a failover, so that no transaction is restored in part`);
  }
  if (cut.hasPartialTransaction) output.line("a failover left part of a transaction in the table; it is restored so");
}

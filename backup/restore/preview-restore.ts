/**
 * Checks a restore before its target exists: whether the moment is restorable, whether the scratch space suffices, and how large
 * the table will be.
 * Measuring that size requires replaying the slots, because one log entry can delete or create any amount of data.
 */

import type { StoredRecord } from "../../node/commands/keys/stored-key.ts";
import { pageBytesOf } from "../../node/commands/multi-slot/paged-value.ts";
import { isStage } from "../../node/commands/multi-slot/staged-pages.ts";
import { isRecordExpired } from "../../node/engine/format/record-format.ts";
import type { PreviewQuery, RestorePreview } from "../../operator/cli/backup/archive-queries.ts";
import type { ImportDeps } from "../../operator/redis/patience.ts";
import { describeMissingUsers } from "./core/notices.ts";
import { NOTHING_DONE } from "./journal.ts";
import type { KeySink } from "./key-sink.ts";
import { type OpenSource, RestoreSource } from "./restore-source.ts";
import { RestoreStatus } from "./restore-status.ts";
import { createScratchDirectory, removeScratch } from "./scratch-directory.ts";
import { checkScratchSpace } from "./scratch-space.ts";
import { SlotRestorer } from "./slot-restorer.ts";
import { sizeOf, sortLog } from "./sort-log.ts";

/** A safety factor for the estimated size of a large value's pages. The target may fill its pages less than the source did. */
const PAGE_MARGIN = 1.04;
/** An allowance for the restore's journal, which is a key in the target and counts towards its quota. */
const JOURNAL_BYTES = 1024;

/**
 * Checks that the restore can succeed, without writing to a table. Returns its moment and, if requested, the size of its data.
 * @throws the OperatingError with which the restore would fail, or the signal's reason.
 */
export async function previewRestore(query: PreviewQuery, deps: ImportDeps): Promise<RestorePreview> {
  const source = new RestoreSource(query, deps);
  const directory = createScratchDirectory(query.scratchDir, "preview");
  try {
    const open = await source.open(undefined, undefined);
    const { moment, slots } = open.plan;
    deps.output.line(describeMissingUsers(moment.table));
    const warning = checkScratchSpace(directory, slots);
    if (warning !== undefined) deps.output.line(warning);
    const goneUntilMs = (query.expiries ?? "keep") === "keep" ? deps.clock.wallMs() : moment.timeMs;
    const neededBytes = query.measuresSize ? await measure({ ...open, directory, goneUntilMs }, deps) : undefined;
    return { clusterId: moment.table.clusterId, timeMs: moment.timeMs, neededBytes };
  } finally {
    source.close();
    removeScratch(directory);
  }
}

/** Adds up the sizes of records in the same way as a quota. `takes` always returns false, so that no value is decoded. */
class SizeCounter implements KeySink {
  sizeBytes = JOURNAL_BYTES;
  readonly #goneUntilMs: number;

  constructor(goneUntilMs: number) {
    this.#goneUntilMs = goneUntilMs;
  }

  takes(database: number, { key, value }: StoredRecord): boolean {
    if (!isStage(database, key) && !isRecordExpired(value, 0, this.#goneUntilMs))
      this.sizeBytes += key.length + value.length + Math.ceil(PAGE_MARGIN * pageBytesOf(value));
    return false;
  }

  async write(): Promise<void> {}

  async writeLarge(): Promise<void> {}
}

async function measure(
  job: OpenSource & { readonly directory: string; readonly goneUntilMs: number },
  deps: ImportDeps,
): Promise<number> {
  const { archive, plan, directory } = job;
  const { table, timeMs } = plan.moment;
  const status = new RestoreStatus(deps.clock);
  deps.output.line("reading the moment's data, to compare their size with quota.maxBytes");
  const { spool, cut } = await sortLog({ ...job, status, isNeeded: () => true }, deps);
  const writer = new SizeCounter(job.goneUntilMs);
  const times = { timeMs, expiries: "keep", nowMs: () => timeMs, closedForMs: () => 0 } as const;
  const restorer = new SlotRestorer(NOTHING_DONE, { ...deps, ...times, table, directory, spool, writer, status });
  try {
    for (const [slot, planned] of plan.slots.entries()) {
      deps.output.status(`measuring slot ${slot + 1} of ${plan.slots.length}`);
      const parts = archive.readParts([planned]);
      await restorer.restore({
        slot,
        base: planned.base,
        parts,
        endIndex: cut.endOf(slot),
        sizeBytes: sizeOf(planned),
      });
    }
    return writer.sizeBytes;
  } finally {
    deps.output.status("");
    await restorer.close();
  }
}

/**
 * Checks whether the archive has all writes of a table, by comparing its leaders' log positions with the archived ones.
 * It can wait for the archive to catch up. Each leader's position is read only once, so later writes do not prolong that wait.
 * If a slot's position is unknown, the archive counts as incomplete.
 */

import { delay } from "../../../node/base/clock.ts";
import { pluralize } from "../../../node/base/text/count-of.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { comparePositions } from "../../../node/meta/api/backup-moment.ts";
import type { LogEndsReply } from "../../../node/meta/api/insight-api.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import type { ArchivedEnd } from "./archive-queries.ts";

type LogEnds = LogEndsReply["ends"];

export interface GapSources {
  /** Reads the last log position of each slot's leader. */
  readonly readLogEnds: () => Promise<LogEnds>;
  readonly readArchivedEnd: () => Promise<ArchivedEnd | undefined>;
}

const POLL_MS = 500;

/**
 * Waits up to `waitMs` until the archive has every write that the table had when this function was called.
 * Returns undefined once it has them. On timeout, returns a message that says what is missing.
 */
export async function findArchiveGap(
  sources: GapSources,
  waitMs: number,
  { clock, output, signal }: StepDeps,
): Promise<string | undefined> {
  const deadlineMs = clock.monotonicMs() + waitMs;
  let ends = await sources.readLogEnds();
  let archived = await sources.readArchivedEnd();
  for (let isFirst = true; ; isFirst = false) {
    const gap = compareEnds(ends, archived);
    if (gap === undefined || clock.monotonicMs() >= deadlineMs) return gap;
    if (isFirst) output.line(`waiting up to ${waitMs / 1000} s for the archive: ${gap}`);
    await delay(clock, POLL_MS, signal);
    if (ends.includes(null)) {
      const later = await sources.readLogEnds();
      ends = ends.map((end, slot) => end ?? later[slot] ?? null);
    }
    archived = await sources.readArchivedEnd();
  }
}

function compareEnds(ends: LogEnds, archived: ArchivedEnd | undefined): string | undefined {
  let entryCount = 0;
  for (const [slot, end] of ends.entries()) {
    if (end === null) return `no leader of slot ${slot} reports its log position`;
    const stored = archived?.positions[slot] ?? { term: 0, index: 0 };
    // If the archive is behind, count at least one missing entry, even if the difference of the indexes is not positive.
    // After a failover, the leader's last entry can have a higher term but a lower index than the last archived entry.
    if (end.index > 0 && comparePositions(stored, end) < 0) entryCount += Math.max(1, end.index - stored.index);
  }
  if (entryCount === 0) return undefined;
  const entries = `${entryCount.toLocaleString("en-US")} log ${pluralize(entryCount, "entry")}`;
  return `${describeEnd(archived)}, and lacks ${entries}`;
}

function describeEnd(archived: ArchivedEnd | undefined): string {
  return `the table's archive ${archived ? `ends at ${formatTime(archived.untilMs)}` : "has no restorable moment"}`;
}

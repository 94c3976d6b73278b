/** Prints the standby section of `pika status`. The section is omitted if the cluster has no standbys. */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatMoment } from "../../../node/base/text/format-time.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import type { StandbyStatus } from "../../../node/meta/api/standby-api.ts";
import { formatSeconds } from "../../diagnosis/wording.ts";
import type { Output } from "../output.ts";

const HEADINGS = ["STANDBY", "STATE", "REACHED", "LAG", "DELAY", "SOURCE"];

/** Prints a row for each standby. A promoted table is still listed until its `replicaOf` is removed. */
export function printStandbys(tables: readonly TableReply[], output: Output): void {
  const rows = tables.flatMap(({ name, spec: { replicaOf }, standby }) => {
    if (standby === undefined || (standby.state === "Promoted" && replicaOf === undefined)) return [];
    const { reachedMs, lagSeconds } = standby;
    const reached = reachedMs ? formatMoment(reachedMs) : "-";
    const lag = lagSeconds === undefined ? "-" : formatSeconds(lagSeconds);
    const delay = replicaOf ? formatSeconds(replicaOf.delaySeconds) : "-";
    const source = replicaOf ? `${replicaOf.table} in ${replicaOf.url}` : "-";
    return [[name, describeState(standby), reached, lag, delay, source]];
  });
  if (rows.length === 0) return;
  output.line();
  output.table(HEADINGS, rows);
}

/**
 * Returns "waiting" or "filling" for a standby that has not copied its source yet, and undefined for any other table.
 * Such a standby serves no reads, even if all its slots are reported as ready.
 */
export function findUnfilledState({ standby }: TableReply): string | undefined {
  return standby?.state === "Waiting" || standby?.state === "Filling" ? standby.state.toLowerCase() : undefined;
}

function describeState({ state, promotedMs, copy }: StandbyStatus): string {
  if (promotedMs !== undefined) return `promoted at ${formatMoment(promotedMs)}`;
  const progress = copy ? ` (${copy.doneSlots}/${copy.totalSlots} slots, ${formatBytes(copy.copiedBytes)})` : "";
  return `${state.toLowerCase()}${progress}`;
}

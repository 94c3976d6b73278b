/** The timeline's events about standbys. Pure. */

import { isSameData } from "../../../../node/base/plain-data.ts";
import { formatMoment } from "../../../../node/base/text/format-time.ts";
import type { StandbyStatus } from "../../../../node/meta/api/standby-api.ts";
import { isAwaitingSource, type TableRecord } from "../../core/cluster-state.ts";
import type { EventStep } from "../../insight/core/event-log.ts";

/** A problem or repair that recurs within this time is merged into the earlier event. */
const REPEAT_MS = 10 * 60_000;

const REPAIRS = { Gap: "the archive has a gap", LostWrites: "the source has lost writes that it had applied" } as const;

export function* findStandbyEvents(before: TableRecord, after: TableRecord): Iterable<EventStep> {
  const { name, standby, slots } = after.table;
  if (before.table.standby === undefined) return;
  const step = (text: string, severity: EventStep["severity"] = "info"): EventStep => ({
    kind: "Standby",
    severity,
    tables: [name],
    text,
  });
  if (isAwaitingSource(before) && !isAwaitingSource(after))
    yield step(`standby ${name} found its source, and began to fill ${slots === 1 ? "its slot" : `${slots} slots`}`);
  if (!isSameData(before.spec.replicaOf?.promote, after.spec.replicaOf?.promote))
    yield step(`the promotion of standby ${name} was requested`);
  if (standby === before.table.standby) return;
  if (standby === "following") yield step(`standby ${name} is filled, and serves reads`);
  else if (standby === "filling")
    yield step(`standby ${name} lacks data, and refuses reads until it is filled again`, "warning");
  else {
    const { reachedMs, shortfall } = after.standby?.promoted ?? {};
    const text = `standby ${name} was promoted${reachedMs ? ` at its source's moment ${formatMoment(reachedMs)}` : ""}`;
    yield shortfall ? step(`${text}, and may lack writes: ${shortfall.message}`, "warning") : step(text);
  }
}

/** Yields the time line events for a replicator report that changed a standby's status from `before` to `after`. */
export function* findReportEvents(
  name: string,
  before: StandbyStatus | undefined,
  after: StandbyStatus | undefined,
): Iterable<EventStep> {
  const warn = (what: string, text: string): EventStep => ({
    kind: "Standby",
    severity: "warning",
    tables: [name],
    text,
    joins: { name: `${name} ${what}`, withinMs: REPEAT_MS },
  });
  const { copy, problem } = after ?? {};
  if (copy && copy.cause !== "Fill" && copy.cause !== before?.copy?.cause)
    yield warn(copy.cause, `standby ${name} copies slots again, because ${REPAIRS[copy.cause]}`);
  if (problem && problem.reason !== before?.problem?.reason)
    yield warn(problem.reason, `standby ${name}: ${problem.message}`);
}

/**
 * Warns about ranges that are far larger or hotter than the rest of their table, based on the nodes' heartbeats.
 * A new leading manager reads the active warnings from the time line, and does not repeat them.
 */

import type { ClusterEvent, EventKind } from "../../../node/meta/api/insight-api.ts";
import { UNEVEN_KINDS, type UnevenKind, type UnevenRange } from "../../../node/meta/api/ranges-api.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import type { ClusterState, TableRecord } from "../core/cluster-state.ts";
import { isLed } from "../core/status.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import type { SlotLoads } from "../moves/core/move-layout.ts";
import type { EventStep } from "./core/event-log.ts";
import { advanceUnevenness, describeUneven, EVEN, type Unevenness } from "./core/uneven-range.ts";
import type { Timeline } from "./timeline.ts";

/** The interval at which ranges are compared. It matches how often nodes measure their slots. */
const WATCH_MS = 5000;
/**
 * If more than this many warnings of one kind change at once, they are merged into one event, so that 1,000 tables do not flood
 * the time line.
 */
const MAX_SINGLE_EVENTS = 3;

const KINDS: Readonly<Record<UnevenKind, { figure: keyof SlotLoads; end: EventKind; adjective: string }>> = {
  RangeTooLarge: { figure: "bytes", end: "RangeSizeEven", adjective: "larger" },
  RangeTooHot: { figure: "opsPerSecond", end: "RangeLoadEven", adjective: "hotter" },
};

/** A warning about an uneven range that has begun or ended. */
interface Change {
  readonly kind: UnevenKind;
  readonly isRaised: boolean;
  readonly table: string;
  readonly slot: number;
}

/** Returns the sizes and loads of a table's slots, or undefined while they are unknown. */
export type LoadsOf = (table: TableId) => SlotLoads | undefined;

export class RangeWatch {
  readonly #timeline: Timeline;
  readonly #loadsOf: LoadsOf;
  readonly #tables = new Map<TableId, Record<UnevenKind, Unevenness>>();
  /** The range events that earlier managers recorded, newest first. */
  #inherited: readonly ClusterEvent[] | undefined;
  #watchedMs = Number.NEGATIVE_INFINITY;

  constructor(timeline: Timeline, loadsOf: LoadsOf) {
    this.#timeline = timeline;
    this.#loadsOf = loadsOf;
  }

  /** Returns the table's active warnings about ranges that are too large or too hot. */
  of({ table }: TableRecord): UnevenRange[] {
    return UNEVEN_KINDS.flatMap((kind) => {
      const known = this.#tables.get(table.id)?.[kind];
      if (known?.stage !== "raised") return [];
      return [{ kind, slot: known.slot, message: describeUneven(kind, table.name, known.slot) }];
    });
  }

  watch(state: ClusterState, view: FailoverView): void {
    this.#inherited ??= this.#timeline.list()?.filter(({ kind }) => kind.startsWith("Range"));
    const inherited = this.#inherited;
    if (inherited === undefined || view.nowMs - this.#watchedMs < WATCH_MS) return;
    for (const id of this.#tables.keys()) if (!state.tables.has(id)) this.#tables.delete(id);
    const changes: Change[] = [];
    for (const [id, record] of state.tables) {
      if (record.table.firstKeys === undefined) continue;
      const known = this.#tables.getOrInsertComputed(id, () => ({
        RangeTooLarge: recall(inherited, record, "RangeTooLarge"),
        RangeTooHot: recall(inherited, record, "RangeTooHot"),
      }));
      const loads = this.#loadsOf(id);
      // Delay the next check by WATCH_MS only if there were loads to check. Otherwise try again in the next planning pass.
      if (loads !== undefined) this.#watchedMs = view.nowMs;
      // Skip the comparison of the ranges' loads in two cases, where it would raise false warnings:
      // - A restore or a standby's replicator is filling the ranges one by one.
      // - A range has no leader, which makes the other ranges look hot.
      const isFilling = record.table.isRestoring || record.table.standby === "filling";
      const isComparable = !isFilling && state.assignments.get(id)?.every((slot) => isLed(slot, view));
      changes.push(...advance(known, { table: record.table.name, loads: isComparable ? loads : undefined, view }));
    }
    for (const alike of Map.groupBy(changes, ({ kind, isRaised }) => `${kind} ${isRaised}`).values())
      for (const step of describeChanges(alike)) this.#timeline.note(step);
  }
}

/**
 * Checks one table for ranges that are too large or too hot, and updates its warning states in `known`.
 * Returns the warnings that began or ended.
 * If `loads` is undefined, an active warning stays active, and a range that was only `suspected` is cleared.
 */
function advance(
  known: Record<UnevenKind, Unevenness>,
  {
    table,
    loads,
    view,
  }: { readonly table: string; readonly loads: SlotLoads | undefined; readonly view: FailoverView },
): Change[] {
  return UNEVEN_KINDS.flatMap((kind): Change[] => {
    const before = known[kind];
    const unjudged = before.stage === "suspected" ? EVEN : before;
    const figures = loads?.[KINDS[kind].figure];
    const after = figures ? advanceUnevenness(before, { kind, figures, nowMs: view.nowMs }) : unjudged;
    known[kind] = after;
    if (before.stage === "suspected" && after.stage === "raised")
      return [{ kind, isRaised: true, table, slot: after.slot }];
    return before.stage === "raised" && after.stage === "even"
      ? [{ kind, isRaised: false, table, slot: before.slot }]
      : [];
  });
}

/**
 * Builds the time line events for warnings about uneven ranges. More than MAX_SINGLE_EVENTS are summed up in one event.
 * @param alike warnings of one kind that have either all begun or all ended.
 */
function describeChanges(alike: readonly Change[]): EventStep[] {
  const steps = alike.map(({ kind, isRaised, table, slot }): EventStep => {
    if (isRaised) return { kind, severity: "warning", tables: [table], slot, text: describeUneven(kind, table, slot) };
    const text = `the range in slot ${slot} of table ${table} is no longer far ${KINDS[kind].adjective} than the others`;
    return { kind: KINDS[kind].end, tables: [table], slot, text };
  });
  if (steps.length <= MAX_SINGLE_EVENTS) return steps;
  const { kind, isRaised } = alike[0] as Change;
  const what = `a range that is far ${KINDS[kind].adjective} than the others`;
  const text = isRaised
    ? `${alike.length} tables have ${what}: \`pika status\` names the slots`
    : `${alike.length} tables no longer have ${what}`;
  return [{ ...(steps[0] as EventStep), slot: undefined, tables: alike.map(({ table }) => table), text }];
}

/**
 * Finds out from the time line whether an earlier manager left a warning about an uneven range active for this table.
 * An event about many tables names only some of them. Such an event may include this table, so the result is then `inherited`.
 */
function recall(events: readonly ClusterEvent[], { table, createdMs }: TableRecord, kind: UnevenKind): Unevenness {
  let mayHaveEnded = false;
  for (const event of events) {
    // Stop at the table's creation time. Older events are about a deleted table of the same name.
    if (event.atMs < createdMs) break;
    const isNamed = event.tables.includes(table.name);
    if (!isNamed && event.tableCount === event.tables.length) continue;
    if (event.kind === kind)
      return event.slot === undefined || mayHaveEnded ? { stage: "inherited" } : { stage: "raised", slot: event.slot };
    if (event.kind !== KINDS[kind].end) continue;
    if (isNamed) break;
    mayHaveEnded = true;
  }
  return EVEN;
}

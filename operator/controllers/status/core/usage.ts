/**
 * How much is stored, as a status reports it: rounded to two significant digits and updated at most every 20 seconds.
 * The first data of an empty table are reported at once. At rest nothing is written. Under load a status is written at most
 * three times a minute, or six times for a table that is empty now and then. The status holds the time of the last change,
 * so the operator remembers nothing. Metrics have the exact figures. Pure.
 */

import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import type { NodeReply, TableReply } from "../../../../node/meta/api/manager-api.ts";

/** With the heartbeats and looks that bring them, changes show within half a minute. */
const MIN_INTERVAL_MS = 20_000;
/** A share of one step of the last digit. A count that hovers between two steps is not rewritten each time. */
const MIN_CHANGE = 0.6;

/** What a status says, and since when. */
export interface Usage<T extends Readonly<Record<string, number>>> {
  readonly values: T;
  /** RFC 3339, whole seconds. */
  readonly time: string;
}

/** To two significant digits. @param exact whole, from 0. @param reported what was reported last. */
function roundUsage(exact: number, reported = Number.NaN): number {
  if (exact < 100) return Math.round(exact);
  const step = 10 ** (Math.floor(Math.log10(exact)) - 1);
  return Math.abs(exact - reported) < MIN_CHANGE * step ? reported : Math.round(exact / step) * step;
}

/** What the status says next. @param exact undefined where nobody can say now: what was known stays. */
export function settleUsage<T extends Readonly<Record<string, number>>>(
  before: Usage<T> | undefined,
  exact: T | undefined,
  nowMs: number,
): Usage<T> | undefined {
  if (exact === undefined) return before;
  const round = ([name, value]: [string, number]) => [name, roundUsage(value, before?.values[name])];
  const values = Object.fromEntries(Object.entries(exact).map(round)) as T;
  if (before) {
    const changed = Object.keys(values).filter((name) => values[name] !== before.values[name]);
    const isFirst = changed.some((name) => before.values[name] === 0);
    // A time that lies ahead is of a clock that was wrong.
    const sinceMs = nowMs - Date.parse(before.time);
    if (changed.length === 0 || (!isFirst && sinceMs >= 0 && sinceMs < MIN_INTERVAL_MS)) return before;
  }
  return { values, time: `${new Date(nowMs).toISOString().slice(0, 19)}Z` };
}

/** For a column of `kubectl get`: `1.2GiB`. It has no space, because scripts split the columns there. */
export function sizeText(roundedBytes: number): string {
  return formatBytes(roundedBytes).replace(" ", "");
}

/** Bytes that all members' data take on their disks; undefined until each has measured them. */
export function diskBytesOf(nodes: readonly NodeReply[]): number | undefined {
  const members = nodes.filter(({ state }) => state !== "retired");
  if (members.length === 0 || members.some(({ load }) => (load?.diskBytes ?? 0) === 0)) return undefined;
  return members.reduce((sum, { load }) => sum + (load?.diskBytes ?? 0), 0);
}

/** Keys and bytes of a table; undefined while not all leaders of its slots have reported theirs. */
export function tableUsageOf(
  table: TableReply | undefined,
  nodes: readonly NodeReply[],
): { readonly keys: number; readonly bytes: number } | undefined {
  if (!table || table.slots.withLeader < table.slots.total) return undefined;
  if (nodes.some(({ leads, load }) => leads > 0 && load === null)) return undefined;
  return { keys: table.keys, bytes: table.bytes };
}

/**
 * Reports nodes whose clock is wrong. Also reports slots whose stored time is in the future,
 * because a leader's clock once ran ahead. Pure.
 */

import { pluralize } from "../../../node/base/text/count-of.ts";
import { listSome } from "../../../node/base/text/list-some.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { isOutvoted, MAX_CLOCK_OFFSET_MS } from "../../../node/meta/reports/clock-report.ts";
import { listRunning, namesOf, type RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { joinNames, nameTables } from "../wording.ts";

export function findWrongClocks(input: RuleInput): Finding[] {
  const nodes = listRunning(input).filter(({ load }) => load?.clock?.isWrong);
  if (nodes.length === 0) return [];
  const names = namesOf(nodes);
  const effect = nodes.some(({ load }) => isOutvoted(load?.clock))
    ? "such a node leads only the slots that no other replica can take"
    : "with fewer than three machines the cluster cannot tell which clock is right, so keys can expire early";
  const figures = nodes.map(({ name, load }) => {
    const { offsetMs = 0, machines } = load?.clock ?? {};
    return `${name}: ${toSeconds(offsetMs)} ${offsetMs < 0 ? "behind" : "ahead of"} the median of ${machines} machines`;
  });
  const text = `the clock of ${listSome(names)} is more than ${MAX_CLOCK_OFFSET_MS / 1000} s from the median of the machines: ${effect}`;
  const title = `The clock is wrong on ${joinNames(names)}`;
  return [makeFinding("ClockWrong", { title, text, remedy: "check NTP there", nodes: names, figures })];
}

export function findSlotsAhead(input: RuleInput): Finding[] {
  const reports = listRunning(input).flatMap(({ load }) => load?.slotsAhead ?? []);
  if (reports.length === 0) return [];
  const byTable = [...Map.groupBy(reports, ({ table }) => table)].toSorted(([a], [b]) => (a < b ? -1 : 1));
  const slots = byTable.flatMap(([table, its]) =>
    its
      .flatMap((one) => one.slots)
      .toSorted((a, b) => a - b)
      .map((slot) => `${table}/${slot}`),
  );
  const count = reports.reduce((sum, one) => sum + one.count, 0);
  const text =
    `the time of ${pluralize(count, "slot")} ${listSome(slots, { count })} is ahead of the clock, because a leader's clock was ahead: ` +
    "until the clock has caught up, absolute expiries come early and relative ones take twice as long";
  const figures = byTable.map(([table, its]) => {
    const aheadMs = Math.max(...its.map((one) => one.aheadMs));
    return `${table}: up to ${toSeconds(aheadMs)} ahead, for about ${toSeconds(2 * aheadMs)} more`;
  });
  const tables = byTable.map(([table]) => table);
  const title = `Slots of ${nameTables(tables)} are ahead of the clock`;
  return [makeFinding("SlotTimeAhead", { title, text, tables, slots: count, figures })];
}

function toSeconds(ms: number): string {
  return `${Math.round(Math.abs(ms) / 1000)} s`;
}

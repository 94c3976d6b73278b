/**
 * Reports followers that cannot catch up, because copying a whole slot to them keeps failing.
 * A failing copy to a new replica is reported as a blocked move instead. Pure.
 */

import { countOf } from "../../../node/base/text/count-of.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { listRunning, namesOf, type RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { nameTables } from "../wording.ts";

/**
 * Returns a finding for each node and cause of failing copies.
 * The findings have no `remedy` field, because the node's own message already ends with a remedy.
 */
export function findFailingCopies(input: RuleInput): Finding[] {
  const known = new Set(namesOf(input.tables));
  return listRunning(input).flatMap(({ name, load }) => {
    const reports = load?.failingCopies?.filter(({ table }) => known.has(table)) ?? [];
    return [...Map.groupBy(reports, ({ reason }) => reason)].map(([reason, alike]) => {
      const tables = alike.map(({ table }) => table).toSorted();
      const slots = alike.reduce((sum, { count }) => sum + count, 0);
      return makeFinding("CopyFailing", {
        title: `Copies to ${name} keep failing`,
        text: `${name} keeps failing to copy ${countOf(slots, "slot")} of ${nameTables(tables)}, because ${reason}`,
        nodes: [name],
        tables,
        slots,
      });
    });
  });
}

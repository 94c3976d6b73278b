/**
 * Followers that cannot catch up, because their full copies keep failing.
 * A failing copy to a new replica is reported as a blocked move instead. Pure.
 */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { listRunning, namesOf, type RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { countOf, nameTables } from "../wording.ts";

/** These findings have no `remedy`, because the reason that the node reports already ends with one. */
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

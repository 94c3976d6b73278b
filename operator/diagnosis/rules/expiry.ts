/** Reports tables whose expired keys a node removes too late. The node decides what is late (node/member/expiry-watch.ts). Pure. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { listRunning, type Member, namesOf, type RuleInput, type TableFacts } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { formatSeconds, joinNames } from "../wording.ts";

export const EXPIRY_REMEDY =
  "give the nodes more CPU and their volumes more IOPS and throughput, add nodes, or write fewer keys that expire";

interface LateTable {
  readonly table: TableFacts;
  readonly lags: readonly { readonly name: string; readonly lagMs: number }[];
}

/** Returns the tables whose expiry is behind on any of these nodes, each with its lag on those nodes. */
export function listLateTables(nodes: readonly Member[], tables: readonly TableFacts[]): LateTable[] {
  const reports = nodes.flatMap(({ name, load }) => load?.lateExpiry?.map((late) => ({ name, ...late })) ?? []);
  const byTable = Map.groupBy(reports, ({ table }) => table);
  return tables.flatMap((table) => {
    const lags = byTable.get(table.id);
    return lags === undefined ? [] : [{ table, lags }];
  });
}

export function findLateExpiry(input: RuleInput): Finding[] {
  // A replay moves a slot's time faster than the clock, so ReplayBacklog explains the lag.
  const replaying = input.reported.filter(({ reason }) => reason === "ReplayBacklog").flatMap(({ nodes }) => nodes);
  const nodes = listRunning(input).filter(({ name }) => !replaying.includes(name));
  return listLateTables(nodes, input.tables).map(({ table, lags }) =>
    makeFinding("ExpiryBehind", {
      title: `The expiry of table ${table.name} is behind`,
      text: `expiry is behind on ${joinNames(namesOf(lags))}, so expired keys still take disk space and count in DBSIZE`,
      remedy: EXPIRY_REMEDY,
      nodes: namesOf(lags),
      tables: [table.name],
      figures: lags.map(({ name, lagMs }) => `${name}: ${formatSeconds(Math.round(lagMs / 1000))} behind`),
    }),
  );
}

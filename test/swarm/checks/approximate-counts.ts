/**
 * Checks tables with `keyCount: Approximate`. Their key counts may be too high after blind writes, which replace a key without
 * reading it, but must eventually become exact again.
 */

import { askOnce } from "../clients/ask-once.ts";
import { logIn } from "../clients/connection-kinds.ts";
import { clientPortOf } from "../cluster/ports.ts";
import { DATABASES } from "../plan/fields.ts";
import { allTableSettings, type Setup, type TableSettings } from "../plan/setup.ts";
import type { Ground } from "./final-checks.ts";

const KEY = "b:{blind}";
/**
 * These values exceed the 4 MiB cache that plan.ts gives a cluster with an approximate table. They compress to nearly nothing.
 */
const FILL = { keyCount: 6000, valueBytes: 1000 };
const BATCH_KEYS = 500;

const listApproximate = (setup: Setup) => allTableSettings(setup).filter(({ isApproximate }) => isApproximate);

async function hasExactCounts(table: TableSettings): Promise<boolean> {
  return `${await askOnce(table, ["INFO", "stats"])}`.includes("key_counts_exact:1");
}

/** Lists the tables whose INFO reports inexact key counts, which means that they had blind writes since their last sweep. */
export async function listInexactTables(setup: Setup): Promise<string[]> {
  const names: string[] = [];
  // Ignore a node that does not answer, because this list is only printed and not checked.
  for (const table of listApproximate(setup))
    if (!(await hasExactCounts(table).catch(() => true))) names.push(table.name);
  return names;
}

/**
 * Checks that key counts become exact again after blind writes. The steps may not have caused any, so this check makes its own.
 * Call it while no client writes.
 */
export async function checkApproximateCounts({ cluster, verdict }: Ground): Promise<void> {
  verdict.stage = "counts";
  const keys = Array.from({ length: FILL.keyCount }, (_, index) => `${KEY}:${index}`);
  const batches = Array.from({ length: keys.length / BATCH_KEYS }, (_, i) =>
    keys.slice(i * BATCH_KEYS, (i + 1) * BATCH_KEYS),
  );
  for (const table of listApproximate(cluster.setup)) {
    await verdict.expect("blind write", async () => {
      for (const batch of batches) {
        await askOnce(table, ["MSET", ...batch.flatMap((key) => [key, "x".repeat(FILL.valueBytes)])]);
        if (!(await hasExactCounts(table))) return [];
      }
      return [`the counts of ${table.name} stay exact`];
    });
    await verdict.expect("deletion", async () => {
      for (const batch of batches) await askOnce(table, ["DEL", ...batch]);
      return [];
    });
    await verdict.expect("exact counts", () => listWrongCounts(table));
  }
}

async function listWrongCounts(table: TableSettings): Promise<string[]> {
  if (!(await hasExactCounts(table))) return [`INFO of ${table.name} has key_counts_exact:0`];
  const problems: string[] = [];
  for (const database of table.isRedirecting ? [0] : new Set(DATABASES)) {
    const client = await logIn(clientPortOf(0), { table, database, kinds: [] });
    const [size, keys] = await client.askAll([["DBSIZE"], ["KEYS", "*"]]).finally(() => client.close());
    const { length } = keys as string[];
    if (size !== length) problems.push(`database ${database} of ${table.name} has ${length} keys, and DBSIZE ${size}`);
  }
  return problems;
}

/**
 * Chooses the tables that get their own series in the metrics. Pure.
 *
 * A table's score is its largest share of any one measure, such as commands or bytes. A score rises at once and decays slowly.
 * So a table whose load spikes is chosen in the next round, and the choice does not flap between tables with similar loads.
 */

export const HALF_LIFE_MS = 30 * 60_000;
/**
 * Hysteresis for the choice of the top tables. To replace a chosen table with the score s, another table must score more than
 * REPLACE_FACTOR × s + REPLACE_MARGIN.
 */
const REPLACE_FACTOR = 2;
const REPLACE_MARGIN = 0.001;

export interface RankedTable {
  /** The table's current load figures, such as commands and bytes, in the same order as `RankingRound.leastTotals`. */
  readonly measures: readonly number[];
  /** `rankTables` maintains `score` and `isChosen`. A new table starts with 0 and false. */
  score: number;
  isChosen: boolean;
}

export interface RankingRound {
  readonly limit: number;
  /** The time since the last round. */
  readonly elapsedMs: number;
  /**
   * For each measure, a floor for its total over all tables. A table's share is its value divided by that total.
   * Without the floor, a single command on an idle node would count as 100 % of the load.
   */
  readonly leastTotals: readonly number[];
}

/** Updates each table's load score, and sets `isChosen` on the top `limit` tables. A tie goes to the earlier one in `tables`. */
export function rankTables(tables: readonly RankedTable[], { limit, elapsedMs, leastTotals }: RankingRound): void {
  const decay = 0.5 ** (elapsedMs / HALF_LIFE_MS);
  for (const table of tables) table.score *= decay;
  for (const [i, least] of leastTotals.entries()) {
    const total = tables.reduce((sum, { measures }) => sum + (measures[i] ?? 0), 0);
    for (const table of tables) table.score = Math.max(table.score, (table.measures[i] ?? 0) / Math.max(least, total));
  }
  const priorityOf = ({ score, isChosen }: RankedTable) => (isChosen ? REPLACE_FACTOR * score + REPLACE_MARGIN : score);
  const ranked = tables.length <= limit ? tables : tables.toSorted((one, other) => priorityOf(other) - priorityOf(one));
  for (const [place, table] of ranked.entries()) table.isChosen = place < limit;
}

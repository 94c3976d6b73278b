/**
 * Chooses the tables that get their own series in the metrics. Pure.
 *
 * A table's score is its largest share of any one measure, such as commands or bytes. A score rises at once and falls slowly.
 * So a table that starts to cause trouble is chosen in the next round, and tables with similar loads do not take turns.
 */

export const HALF_LIFE_MS = 30 * 60_000;
/** A table replaces a chosen one if its score exceeds that one's times the factor, plus the margin. */
const REPLACE_FACTOR = 2;
const REPLACE_MARGIN = 0.001;

export interface RankedTable {
  /** The measures of the present round, in the order of `leastTotals`. */
  readonly measures: readonly number[];
  /** Both are kept by `rankTables`. A new table has 0 and false. */
  score: number;
  isChosen: boolean;
}

export interface RankingRound {
  readonly limit: number;
  /** Since the last round. */
  readonly elapsedMs: number;
  /** For each measure, the least total that shares refer to. It keeps a single command on an idle node from counting as all the load. */
  readonly leastTotals: readonly number[];
}

/** Afterwards exactly `limit` tables are chosen, or all. Of tables with equal scores, the earlier one is preferred. */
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

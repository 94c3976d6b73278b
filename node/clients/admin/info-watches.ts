/** Counts the keys under WATCH, for INFO and CLIENT LIST. */

/** The most watched keys that are deduplicated. To keep counting cheap, further keys are counted even if they are duplicates. */
const MAX_COMPARED_KEYS = 5000;

interface Watcher {
  readonly access: { readonly table: { readonly id: number } };
  readonly transaction: { readonly watchedKeys: readonly Buffer[] };
}

/** The number of different keys that these connections watch. */
export function countWatchedKeys(sessions: readonly Watcher[]): number {
  const names = new Set<string>();
  let uncomparedCount = 0;
  for (const { access, transaction } of sessions) {
    const keys = transaction.watchedKeys;
    if (names.size + keys.length > MAX_COMPARED_KEYS) uncomparedCount += keys.length;
    else for (const key of keys) names.add(`${access.table.id} ${key.toString("latin1")}`);
  }
  return names.size + uncomparedCount;
}

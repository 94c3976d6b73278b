/** Binary search. Hot paths inline their own search, to avoid the cost of the callback. */

/**
 * Returns the first index in [low, high) for which `holds` is true, or `high` if there is none.
 * Once true, `holds` must be true for all later indexes.
 */
export function findFirst(low: number, high: number, holds: (index: number) => boolean): number {
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

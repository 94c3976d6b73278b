/** Binary search. Loops that run for every command have their own, which calls no function. */

/** The first index from `low` on for which `holds`, which then holds for all later ones. `high` if there is none before it. */
export function findFirst(low: number, high: number, holds: (index: number) => boolean): number {
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

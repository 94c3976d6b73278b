/** Formats shares from 0 to 1 as percentages, so that the console and the command line agree. Pure. */

/** Formats a share in whole percent. It rounds down, so that a limit that is 99.9% used is not shown as reached. */
export function formatShare(share: number): string {
  return share > 0 && share < 0.01 ? "<1%" : `${Math.floor(share * 100 + 1e-9)}%`;
}

/** Formats a share that is often small, such as a table's share of a thread, with one decimal. */
export function formatFineShare(share: number): string {
  return `${(100 * share).toFixed(1)}%`;
}

/** The one format of points in time that people read. Pure. */

/** ISO 8601 in UTC, `-` for none, and the plain number for a time that no date can hold. */
export function formatTime(timeMs: number | undefined): string {
  return timeMs === undefined ? "-" : (new Date(timeMs).toJSON() ?? `${timeMs} ms`);
}

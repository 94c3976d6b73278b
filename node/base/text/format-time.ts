/** The formats of points in time that people read. Pure. */

/** ISO 8601 in UTC, `-` for none, and the plain number for a time that no date can hold. */
export function formatTime(timeMs: number | undefined): string {
  return timeMs === undefined ? "-" : (new Date(timeMs).toJSON() ?? `${timeMs} ms`);
}

/** RFC 3339 in UTC and whole seconds, as the time fields of Kubernetes take it. */
export function formatMoment(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19)}Z`;
}

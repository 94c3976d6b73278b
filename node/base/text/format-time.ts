/** The formats of points in time that people read. Pure. */

/** Formats a time as ISO 8601 in UTC. Returns `-` for undefined, and `<number> ms` for a time outside the range of Date. */
export function formatTime(timeMs: number | undefined): string {
  return timeMs === undefined ? "-" : (new Date(timeMs).toJSON() ?? `${timeMs} ms`);
}

/** RFC 3339 in UTC and whole seconds, as the time fields of Kubernetes take it. */
export function formatMoment(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19)}Z`;
}

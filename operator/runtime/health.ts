/**
 * Whether this operator is alive and ready, from what its parts report.
 * Alive: no reflector hangs, and the event loop turns: what is asked here is answered by the loop that does all the work, so
 * one that stands still answers no probe. An API server that is down or refuses is no reason for a restart: each attempt counts as progress.
 * Ready: every cache has synced, or has been found to be forbidden, and it isn't stopping. What is forbidden is said
 * where it is needed; but without any of the resources that all begins with there is nothing to be ready for.
 */

export interface WatchedCache {
  readonly name: string;
  readonly isSettled: boolean;
  readonly isForbidden: boolean;
  /** Whether it watches the resource that everything else depends on. */
  readonly isEssential: boolean;
  /** On the monotonic clock. */
  readonly lastStepMs: number;
  readonly lastError: string | undefined;
}

/** Bookmarks come each minute, a silent watch ends after 2.5, waits last one, a request one: beyond all of it. */
export const HANG_MS = 10 * 60_000;

/** What hangs; empty where it is alive. */
export function findHanging(caches: readonly WatchedCache[], nowMs: number): readonly string[] {
  return caches
    .filter(({ lastStepMs }) => nowMs - lastStepMs > HANG_MS)
    .map(
      ({ name, lastStepMs }) =>
        `${name}: the watch has made no progress for ${Math.round((nowMs - lastStepMs) / 1000)} s`,
    );
}

/** What is waited for; empty where it is ready. */
export function findUnready(caches: readonly WatchedCache[]): readonly string[] {
  const unlisted = caches
    .filter(({ isSettled }) => !isSettled)
    .map(({ name, lastError }) => `${name}: not listed yet${lastError === undefined ? "" : ` (${lastError})`}`);
  const essential = caches.filter(({ isEssential }) => isEssential);
  const blind = essential.every(({ isForbidden }) => isForbidden) ? essential : [];
  return [...unlisted, ...blind.map(({ name, lastError }) => `${name}: permission denied (${lastError})`)];
}

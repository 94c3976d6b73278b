/**
 * The operator's liveness and readiness checks.
 *
 * - Live: no reflector hangs. The probe is served by the main event loop, so a blocked loop fails it too.
 *   An API server that is down or refuses requests is no reason for a restart, so each attempt counts as progress.
 * - Ready: every cache has synced or is known to be forbidden, and the operator is not stopping. A forbidden cache is reported by
 *   the controller that needs it. It fails readiness only if all essential caches are forbidden.
 */

export interface WatchedCache {
  readonly name: string;
  readonly isSettled: boolean;
  readonly isForbidden: boolean;
  /** Whether the operator can do nothing without this cache. */
  readonly isEssential: boolean;
  /** When the cache's reflector last made progress, on the monotonic clock. */
  readonly lastStepMs: number;
  readonly lastError: string | undefined;
}

/**
 * A reflector without progress for this long is hung. Normal pauses are far shorter: a minute each for a bookmark, a backoff and
 * a request, and 2.5 minutes for a silent watch.
 */
export const HANG_MS = 10 * 60_000;

/** One message for each hung watch; empty if the operator is live. */
export function findHanging(caches: readonly WatchedCache[], nowMs: number): readonly string[] {
  return caches
    .filter(({ lastStepMs }) => nowMs - lastStepMs > HANG_MS)
    .map(
      ({ name, lastStepMs }) =>
        `${name}: the watch has made no progress for ${Math.round((nowMs - lastStepMs) / 1000)} s`,
    );
}

/** One message for each cache that blocks readiness; empty if the operator is ready. */
export function findUnready(caches: readonly WatchedCache[]): readonly string[] {
  const unlisted = caches
    .filter(({ isSettled }) => !isSettled)
    .map(({ name, lastError }) => `${name}: not listed yet${lastError === undefined ? "" : ` (${lastError})`}`);
  const essential = caches.filter(({ isEssential }) => isEssential);
  const blocking = essential.every(({ isForbidden }) => isForbidden) ? essential : [];
  return [...unlisted, ...blocking.map(({ name, lastError }) => `${name}: permission denied (${lastError})`)];
}

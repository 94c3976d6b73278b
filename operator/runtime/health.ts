/**
 * The operator's liveness and readiness checks.
 *
 * Liveness fails if a reflector hangs, or if the event loop is too blocked to answer the probe.
 * It does not fail while the API server is down or refuses requests, because a restart would not help.
 *
 * Readiness fails until every cache has synced, and while the operator is stopping.
 * It does not wait for a cache that RBAC forbids. The controller that needs such a cache reports the missing permission.
 * But if all essential caches are forbidden, readiness fails.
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
 * A reflector that makes no progress for this long counts as hung. Normal pauses are far shorter.
 * Waiting for a bookmark, a backoff or a response takes up to a minute each. A silent watch is dropped after 2.5 minutes.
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

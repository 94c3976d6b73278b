/**
 * Converts between a client's expiry times and the absolute milliseconds that a record stores. A client gives a 64-bit number of
 * seconds or milliseconds, counted from now or from 1970. Pure. `isPast` decides whether a time has passed.
 *
 * A time that fits 64 bits but not a double's 53 bits is stored as the largest safe integer.
 * Such a time is after the year 287396, so it is never reached either way.
 */

const MAX_INT64 = 2n ** 63n - 1n;
const MIN_INT64 = -(2n ** 63n);
const MAX_MS = BigInt(Number.MAX_SAFE_INTEGER);
/** A time argument smaller than this can be converted to milliseconds exactly with doubles, and so needs no bigint. */
const SMALL = 2 ** 42;

/** The unit and the origin of a command's time argument. */
export interface TimeUnit {
  /** Milliseconds in one unit: 1000 or 1. */
  readonly unitMs: number;
  /** Whether the time counts from now, rather than from 1970. */
  readonly isRelative: boolean;
}

export const SECONDS: TimeUnit = { unitMs: 1000, isRelative: true };
export const MILLISECONDS: TimeUnit = { unitMs: 1, isRelative: true };
export const UNIX_SECONDS: TimeUnit = { unitMs: 1000, isRelative: false };
export const UNIX_MILLISECONDS: TimeUnit = { unitMs: 1, isRelative: false };

/** Converts a client's `amount` to ms since 1970, which may be negative or in the past. Returns undefined if it overflows 64 bits. */
export function toAbsoluteMs(amount: number | bigint, unit: TimeUnit, nowMs: number): number | undefined {
  if (typeof amount === "number" && amount > -SMALL && amount < SMALL) {
    return amount * unit.unitMs + (unit.isRelative ? nowMs : 0);
  }
  const scaled = BigInt(amount) * BigInt(unit.unitMs);
  if (scaled > MAX_INT64 || scaled < MIN_INT64) return undefined;
  const at = scaled + (unit.isRelative ? BigInt(nowMs) : 0n);
  if (at > MAX_INT64) return undefined;
  if (at > MAX_MS) return Number.MAX_SAFE_INTEGER;
  return at < -MAX_MS ? Number.MIN_SAFE_INTEGER : Number(at);
}

/** Whether a key that expires at `expireAtMs` is gone at `nowMs`. */
export function isPast(expireAtMs: number, nowMs: number): boolean {
  return expireAtMs <= nowMs;
}

/** Returns milliseconds left, never negative. */
export function remainingMs(expireAtMs: number, nowMs: number): number {
  return Math.max(0, expireAtMs - nowMs);
}

/** Milliseconds as whole seconds, rounded as TTL and EXPIRETIME do. */
export function toSeconds(ms: number): number {
  return Math.floor((ms + 500) / 1000);
}

/** The conditions NX XX GT LT of EXPIRE. */
export interface ExpireCondition {
  readonly nx: boolean;
  readonly xx: boolean;
  readonly gt: boolean;
  readonly lt: boolean;
}

/**
 * Whether the options NX, XX, GT and LT allow changing a key's expiry from `currentMs` to `wantedMs`.
 * A `currentMs` of 0 means no expiry, which GT and LT treat as infinitely late.
 */
export function mayExpireAt(condition: ExpireCondition, currentMs: number, wantedMs: number): boolean {
  if (condition.nx && currentMs !== 0) return false;
  if (condition.xx && currentMs === 0) return false;
  if (condition.gt && (currentMs === 0 || wantedMs <= currentMs)) return false;
  return !(condition.lt && currentMs !== 0 && wantedMs >= currentMs);
}

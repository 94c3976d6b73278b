/** Distinguishes a client's write from an expiry, which a server announces in the same way. Pure. */

/** A summary of a key that is cheap to read, whatever the key's size. */
export interface KeyShape {
  /** The reply to TYPE. */
  readonly type: string;
  readonly length: number;
  /** Combines the key's expiry time and, for a string, its first bytes. */
  readonly fingerprint: string;
}

export const NO_KEY: KeyShape = { type: "none", length: 0, fingerprint: "" };

/**
 * Returns whether a client wrote a key that was announced between two readings.
 * The alternative is an expiry, which can only remove the key or fields of a hash.
 * @param isAmbiguous the announcement may be for another database. Then only a changed shape counts as a write.
 */
export function showsWrite(before: KeyShape, now: KeyShape, isAmbiguous: boolean): boolean {
  if (now.type === NO_KEY.type) return before.type === NO_KEY.type && !isAmbiguous;
  if (now.type !== before.type || now.fingerprint !== before.fingerprint) return true;
  if (now.length === before.length) return !isAmbiguous;
  return now.type !== "hash" || now.length > before.length;
}

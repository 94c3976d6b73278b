/** Distinguishes a client's write from an expiry. A server's change notification looks the same for both. Pure. */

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
 * Decides why a key was reported as changed between the readings `before` and `now`. Returns true if a client wrote it.
 * Returns false if an expiry explains the report. An expiry can only remove the key, or fields of a hash.
 * @param isAmbiguous the report may be for a key of the same name in another database. Equal readings then count as no write.
 */
export function showsWrite(before: KeyShape, now: KeyShape, isAmbiguous: boolean): boolean {
  if (now.type === NO_KEY.type) return before.type === NO_KEY.type && !isAmbiguous;
  if (now.type !== before.type || now.fingerprint !== before.fingerprint) return true;
  if (now.length === before.length) return !isAmbiguous;
  return now.type !== "hash" || now.length > before.length;
}

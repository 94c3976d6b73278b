/** Distinguishes a client's write from an expiry, which a server announces in the same way. Pure. */

/** What is cheap to read of any key. */
export interface KeyShape {
  /** The reply to TYPE. */
  readonly type: string;
  readonly length: number;
  /** Changes with the key's expiry, and with the start of a string. */
  readonly fingerprint: string;
}

export const NO_KEY: KeyShape = { type: "none", length: 0, fingerprint: "" };

/**
 * Whether a client has written a key that was announced between two readings. An expiry can only remove the key, or fields of a hash.
 * @param isAmbiguous the announcement may have been meant for another database, so only a change counts.
 */
export function showsWrite(before: KeyShape, now: KeyShape, isAmbiguous: boolean): boolean {
  if (now.type === NO_KEY.type) return before.type === NO_KEY.type && !isAmbiguous;
  if (now.type !== before.type || now.fingerprint !== before.fingerprint) return true;
  if (now.length === before.length) return !isAmbiguous;
  return now.type !== "hash" || now.length > before.length;
}

/**
 * A combined password, `pika~<login>~<password>`, carries a whole login for a client that has no setting for a user name. Pure.
 *
 * An open table `default` accepts any password, so only the marker tells a mistyped login from a password for `default`.
 * No login contains `~`, but the password may: `pika~orders_app~a~b` is the user `orders_app` with the password `a~b`.
 */

/** From this feature level on, every node knows combined passwords. An older node would let such a client into an open `default`. */
export const COMBINED_PASSWORD_LEVEL = 6;

const SEPARATOR = "~";
const MARKER = `pika${SEPARATOR}`;

export function combinePassword(login: string, password: string): string {
  return `${MARKER}${login}${SEPARATOR}${password}`;
}

/** Whether the text begins like a combined password. The rest may be malformed. */
export function hasCombinedMarker(text: Buffer | string): boolean {
  return (typeof text === "string" ? text : text.toString("latin1", 0, MARKER.length)).startsWith(MARKER);
}

/** Returns undefined if the marker or the second `~` is missing. */
export function splitPassword(combined: Buffer): { readonly user: string; readonly password: Buffer } | undefined {
  const end = hasCombinedMarker(combined) ? combined.indexOf(SEPARATOR, MARKER.length) : -1;
  if (end < 0) return undefined;
  return { user: combined.toString("utf8", MARKER.length, end), password: combined.subarray(end + 1) };
}

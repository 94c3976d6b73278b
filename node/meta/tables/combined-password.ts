/**
 * A combined password, `pika~<login>~<password>`, lets a client log in although it has no setting for a user name. Pure.
 *
 * The prefix `pika~` (the marker) is needed because a table `default` without a password accepts any password.
 * Without the marker, a mistyped login would look like a plain password, and the client would end up in `default`.
 * No login contains `~`, but the password may: `pika~orders_app~a~b` is the user `orders_app` with the password `a~b`.
 */

const SEPARATOR = "~";
const MARKER = `pika${SEPARATOR}`;

export function combinePassword(login: string, password: string): string {
  return `${MARKER}${login}${SEPARATOR}${password}`;
}

/** Whether the text begins like a combined password. The rest may be malformed. */
export function hasCombinedMarker(text: Buffer | string): boolean {
  return (typeof text === "string" ? text : text.toString("latin1", 0, MARKER.length)).startsWith(MARKER);
}

/** Splits `pika~<login>~<password>` into the login and the password. Returns undefined if the text does not have that form. */
export function splitPassword(combined: Buffer): { readonly user: string; readonly password: Buffer } | undefined {
  const end = hasCombinedMarker(combined) ? combined.indexOf(SEPARATOR, MARKER.length) : -1;
  if (end < 0) return undefined;
  return { user: combined.toString("utf8", MARKER.length, end), password: combined.subarray(end + 1) };
}

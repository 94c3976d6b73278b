/**
 * Detects invisible characters at the ends of a password, which every client would have to send.
 * Files from Windows can begin with a byte-order mark, and copied text often includes spaces.
 * The password is not trimmed, because it may already be in use. Callers warn about it instead.
 */

const BYTE_ORDER_MARK = "\uFEFF";

/** Returns a warning such as "ends with a blank: …", or undefined. The caller prefixes it with the password's source. */
export function findPasswordDoubt(password: string): string | undefined {
  const clients = "clients have to send it, too";
  if (password.startsWith(BYTE_ORDER_MARK)) {
    return `begins with a byte-order mark (U+FEFF), which editors on Windows write: ${clients}`;
  }
  if (/^\s/.test(password)) return `begins with a blank: ${clients}`;
  return /\s$/.test(password) ? `ends with a blank: ${clients}` : undefined;
}

/**
 * Characters of a password that nobody sees and every client has to send. Files from Windows begin with a byte-order mark, and
 * blanks come along when text is copied. Such a password is taken as it is: it may be in use. Whoever reads one says so.
 */

const BYTE_ORDER_MARK = "\uFEFF";

/** What is doubtful about a password, as the end of a sentence that begins with where it was read; undefined: nothing. */
export function findPasswordDoubt(password: string): string | undefined {
  const clients = "clients have to send it, too";
  if (password.startsWith(BYTE_ORDER_MARK)) {
    return `begins with a byte-order mark (U+FEFF), which editors on Windows write: ${clients}`;
  }
  if (/^\s/.test(password)) return `begins with a blank: ${clients}`;
  return /\s$/.test(password) ? `ends with a blank: ${clients}` : undefined;
}

/** The users of a table, and the names that they log in with. Pure. */

/** The feature level that brought users. */
export const USERS_LEVEL = 3;

export const MAX_USERS_OF_TABLE = 256;
export const MAX_RULES_LENGTH = 4096;

export interface TableUser {
  /** Without the table's name. It has no `_`, so a login names one table and one user. */
  readonly name: string;
  /** Redis's ACL rules without passwords, as ACL LIST shows them. They include `on` or `off`, and `nopass` where it is set. */
  readonly rules: string;
  /** SHA-256 (hex) of each accepted password. */
  readonly passwordHashes: readonly string[];
  /** It comes from the table's spec, so ACL SETUSER and DELUSER cannot change it. */
  readonly isDeclared?: true | undefined;
}

/** The user name that AUTH takes. */
export function loginOf(table: string, user: string): string {
  return `${table}_${user}`;
}

/** The users of a table, and their login names. Declared users come from the spec, and dynamic users from ACL SETUSER. Pure. */

/** Declared and dynamic users each have their own limit, so that ACL SETUSER cannot block a change of the spec. */
export const MAX_USERS_OF_KIND = 128;
export const MAX_USERS_OF_TABLE = 2 * MAX_USERS_OF_KIND;
export const MAX_RULES_LENGTH = 4096;
export const MAX_USER_NAME_LENGTH = 63;
export const USER_NAME_PATTERN = /^[0-9A-Za-z]([0-9A-Za-z.-]*[0-9A-Za-z])?$/;

export interface TableUser {
  /** The user's name without the table prefix. It contains no `_`, so a login `<table>_<user>` is unambiguous. */
  readonly name: string;
  /** Redis's ACL rules without passwords, as ACL LIST shows them. They include `on` or `off`, and `nopass` where it is set. */
  readonly rules: string;
  /** SHA-256 (hex) of each accepted password. */
  readonly passwordHashes: readonly string[];
  /**
   * With `Local`, an up-to-date follower on the client's node answers the user's reads. By default, leaders do.
   * Only declared users can set it.
   */
  readonly readFrom?: "Local" | undefined;
  /** The user comes from the table's spec, so ACL SETUSER and DELUSER cannot change it. */
  readonly isDeclared?: true | undefined;
  /** Assigned at creation, to distinguish the user from an earlier one with the same name. Users in a spec have no id. */
  readonly id?: number | undefined;
}

/** The user name that AUTH takes. */
export function loginOf(table: string, user: string): string {
  return `${table}_${user}`;
}

/** Validates a user's name without the table prefix. Returns the error, or undefined. */
export function findUserNameFault(name: string): string | undefined {
  if (name.length <= MAX_USER_NAME_LENGTH && USER_NAME_PATTERN.test(name)) return undefined;
  return `must be 1 to ${MAX_USER_NAME_LENGTH} letters, digits, '.' and '-', with a letter or digit at each end`;
}

export function listDeclared(users: readonly TableUser[] = []): TableUser[] {
  return users.filter(({ isDeclared }) => isDeclared);
}

export function listDynamic(users: readonly TableUser[] = []): TableUser[] {
  return users.filter(({ isDeclared }) => !isDeclared);
}

/** Returns the users in the topology's form: sorted by name, or undefined if there are none. */
export function sortUsers(users: readonly TableUser[]): readonly TableUser[] | undefined {
  return users.length === 0 ? undefined : users.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** Returns the size of the users as JSON, which is the space that they take in a table's record or a topology. */
export function measureUsers(users: readonly TableUser[]): number {
  return users.length === 0 ? 0 : Buffer.byteLength(JSON.stringify(users));
}

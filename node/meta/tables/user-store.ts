/**
 * The port through which ACL SETUSER and DELUSER change the users of a table.
 * A change is atomic. Its promise resolves once this node's topology shows it, and settles within USER_CHANGE_TIMEOUT_MS.
 * It rejects with an OperatingError whose message is meant for the client, after `ERR `.
 */

export const USER_CHANGE_TIMEOUT_MS = 5000;
/** The most user changes of one table that may be pending on one node. */
export const MAX_WAITING_CHANGES = 256;

/** The most words of one ACL SETUSER, and the most names of one ACL DELUSER. */
export const MAX_USER_WORDS = 1024;

export interface UserStore {
  /**
   * Creates or changes a user.
   * @param name without the table's name.
   * @param words the rules of ACL SETUSER, with passwords as `#hash` and `!hash` only.
   */
  setUser(table: string, name: string, words: readonly string[]): Promise<void>;
  /** Deletes the named users, and resolves with how many of them existed. If any is a declared user, it rejects and deletes none. */
  deleteUsers(table: string, names: readonly string[]): Promise<number>;
}

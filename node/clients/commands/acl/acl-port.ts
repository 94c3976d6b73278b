/** The interface through which the ACL commands list and change users, and read ACL LOG. */

import type { Caller } from "../../../commands/table/permit.ts";

/** A login as ACL describes it: the administrator, a table, or a user of a table. */
export interface UserDescription {
  readonly name: string;
  /** Whether any password is accepted. */
  readonly isOpen: boolean;
  /** The SHA-256 hashes of the passwords in hex, as ACL LIST shows them. Empty if the connection may not see them. */
  readonly passwordHashes: readonly string[];
  /** May use the commands that are flagged `admin`. */
  readonly mayAdminister: boolean;
  /** The user's ACL rules. Absent for the administrator and for a table's own login, which have none. */
  readonly caller?: Caller;
}

export type AclContext = "toplevel" | "multi" | "lua";

/** An entry of ACL LOG. Identical refusals within a minute of each other share one entry. */
export interface AclLogEntry {
  /** Unique on this node. */
  readonly id: number;
  readonly count: number;
  readonly reason: "auth" | "command" | "key" | "channel";
  readonly context: AclContext;
  /** The denied command, key or channel, decoded as latin1. */
  readonly object: string;
  readonly userName: string;
  /** The CLIENT LIST line of the most recently refused connection. */
  readonly client: string;
  /** The time since the entry's latest refusal. */
  readonly ageMs: number;
  /** The times of the entry's first and latest refusal, in ms since 1970. */
  readonly createdMs: number;
  readonly updatedMs: number;
}

export interface SessionAcl {
  /** Whether the connection's table uses the reply forms of Redis 7.4. */
  readonly isRedis74: boolean;
  /**
   * Returns the logins that the connection may see: its own,
   * and those of the tables whose clients it may manage (`Access.governs`).
   */
  users(): readonly UserDescription[];
  /**
   * Runs ACL SETUSER. Returns undefined on success, or an error text. `words` may contain plaintext passwords.
   * The promise never rejects.
   */
  setUser(login: string, words: readonly Buffer[]): string | Promise<string | undefined>;
  /** Runs ACL DELUSER. Returns the number of deleted users, or an error text. The promise never rejects. */
  deleteUsers(logins: readonly string[]): number | string | Promise<number | string>;
  /** Returns this node's ACL LOG entries that the connection may see, newest first. */
  listLog(limit: number): readonly AclLogEntry[];
  resetLog(): void;
}

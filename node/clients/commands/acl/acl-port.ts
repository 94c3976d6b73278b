/** The port through which the ACL commands see and change users, and read the log of what was refused. */

import type { Caller } from "../../../commands/table/permit.ts";

/** A login as ACL describes it: the administrator, a table, or a user of a table. */
export interface UserDescription {
  readonly name: string;
  /** Any password is taken. */
  readonly isOpen: boolean;
  /** SHA-256 in hex, as in ACL LIST of Redis. Empty where the connection may not see them. */
  readonly passwordHashes: readonly string[];
  /** May use the commands that are flagged `admin`. */
  readonly mayAdminister: boolean;
  /** Only a user of a table has rules. */
  readonly caller?: Caller;
}

export type AclContext = "toplevel" | "multi" | "lua";

/** Refusals that differ in nothing but their time, within a minute of each other. */
export interface AclLogEntry {
  /** Unique on this node. */
  readonly id: number;
  readonly count: number;
  readonly reason: "auth" | "command" | "key" | "channel";
  readonly context: AclContext;
  /** The command, key or channel, one character a byte. */
  readonly object: string;
  readonly userName: string;
  /** The line of CLIENT LIST of the connection that was refused last. */
  readonly client: string;
  /** Since the last one. */
  readonly ageMs: number;
  /** The times of the first and the last one, ms since 1970. */
  readonly createdMs: number;
  readonly updatedMs: number;
}

export interface SessionAcl {
  /** Whether the connection's table uses the reply forms of Redis 7.4. */
  readonly isRedis74: boolean;
  /** The logins that the connection may see: its own, and those of the tables whose clients it governs. */
  users(): readonly UserDescription[];
  /** ACL SETUSER: undefined, or the error. `words` may have passwords in clear. The promise does not reject. */
  setUser(login: string, words: readonly Buffer[]): string | Promise<string | undefined>;
  /** ACL DELUSER: how many existed, or the error. The promise does not reject. */
  deleteUsers(logins: readonly string[]): number | string | Promise<number | string>;
  /** What this node has refused, as far as the connection may see it. The newest first. */
  listLog(limit: number): readonly AclLogEntry[];
  resetLog(): void;
}

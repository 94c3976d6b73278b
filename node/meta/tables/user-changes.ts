/**
 * ACL SETUSER and DELUSER on the users of one table, as the managers and a standalone node apply them. Pure.
 * Invariants: a change is applied whole or not at all; declared users never change; users stay in the order of their names.
 */

import { OperatingError } from "../../base/errors.ts";
import { isSameData } from "../../base/plain-data.ts";
import { formatBytes } from "../../base/text/format-bytes.ts";
import { applyUserRules, MAX_CHANGE_LENGTH } from "../acl/rules.ts";
import type { UserChange } from "../api/users-api.ts";
import type { TopologyTable } from "../topology/topology.ts";
import {
  findUserNameFault,
  listDynamic,
  loginOf,
  MAX_USERS_OF_KIND,
  measureUsers,
  sortUsers,
  type TableUser,
} from "./table-users.ts";
import { MAX_USER_WORDS, type UserStore } from "./user-store.ts";

/** The limit for the dynamic users of one table, as JSON. */
export const MAX_DYNAMIC_BYTES = 64 * 1024;

export interface ChangedUsers {
  /** The users after the change, or undefined if there are none. If nothing changed, this is the same array as before. */
  readonly users: readonly TableUser[] | undefined;
  readonly deletedCount: number;
}

export interface ChangeContext {
  /** The id of a user that this change creates. */
  readonly newId: number;
  readonly hasTable: (name: string) => boolean;
}

type UsersOfTable = Pick<TopologyTable, "name" | "users">;

/** Applies ACL SETUSER or DELUSER. Returns the table's users afterwards, or the client's error text without the prefix `ERR `. */
export function changeUsers(table: UsersOfTable, change: UserChange, context: ChangeContext): ChangedUsers | string {
  const names = new Set(change.action === "set" ? [change.name] : change.names);
  const named = table.users?.filter(({ name }) => names.has(name)) ?? [];
  const declared = named.find(({ isDeclared }) => isDeclared);
  if (declared !== undefined) {
    return `user '${loginOf(table.name, declared.name)}' is declared in the table's spec.users: change or remove it there`;
  }
  const unchanged = { users: table.users, deletedCount: 0 };
  const others = table.users?.filter(({ name }) => !names.has(name)) ?? [];
  if (change.action === "delete")
    return named.length === 0 ? unchanged : { users: sortUsers(others), deletedCount: named.length };
  const [before] = named;
  const login = loginOf(table.name, change.name);
  if (before === undefined && context.hasTable(login)) return `'${login}' is the name of a table: choose another name`;
  const applied = applyUserRules(before, change.name, change.words);
  if (typeof applied === "string") return applied;
  if (isSameData(applied, before)) return unchanged;
  const users = [...others, before === undefined ? { ...applied, id: context.newId } : applied];
  return findLimitFault(listDynamic(users)) ?? { users: sortUsers(users), deletedCount: 0 };
}

function findLimitFault(dynamic: readonly TableUser[]): string | undefined {
  const remedy = "delete some with ACL DELUSER";
  if (dynamic.length > MAX_USERS_OF_KIND)
    return `ACL SETUSER can create at most ${MAX_USERS_OF_KIND} users in a table: ${remedy}`;
  if (measureUsers(dynamic) > MAX_DYNAMIC_BYTES)
    return `the users of ACL SETUSER may take at most ${formatBytes(MAX_DYNAMIC_BYTES)} in a table: shorten their rules, or ${remedy}`;
  return undefined;
}

/** Creates the error with which a UserStore rejects a change. */
export function userRefusal(message: string): OperatingError {
  return new OperatingError("UserRefused", message);
}

/**
 * Creates a UserStore that checks each change against the limits of the manager's API before it calls `apply`.
 * @param apply resolves with the number of deleted users.
 */
export function createUserStore(apply: (table: string, change: UserChange) => Promise<number>): UserStore {
  return {
    async setUser(table, name, words) {
      const fault = findUserNameFault(name);
      if (fault !== undefined) throw userRefusal(`the user's name, after '${loginOf(table, "")}', ${fault}`);
      if (words.length > MAX_USER_WORDS || words.reduce((sum, word) => sum + word.length, 0) > MAX_CHANGE_LENGTH)
        throw userRefusal(
          `ACL SETUSER takes at most ${MAX_USER_WORDS} rules, of ${MAX_CHANGE_LENGTH} characters in all`,
        );
      await apply(table, { action: "set", name, words });
    },
    async deleteUsers(table, names) {
      if (names.length > MAX_USER_WORDS) throw userRefusal(`ACL DELUSER takes at most ${MAX_USER_WORDS} users`);
      const possible = names.filter((name) => findUserNameFault(name) === undefined);
      return possible.length === 0 ? 0 : await apply(table, { action: "delete", names: possible });
    },
  };
}

/**
 * Manages the users of tables in the metadata. Pure. Declared users come from the spec, and dynamic users from ACL SETUSER.
 *
 * Invariants
 * 1. Updating the spec keeps the dynamic users, unless the spec declares a user of the same name.
 * 2. No login (`<table>_<user>`) equals the name of a table.
 * 3. Users are limited per table, so that its record fits in one store transaction.
 *    They are also limited per cluster, so that the topology fits in one HTTP request.
 * 4. An ACL change that a node relays is applied once, even if its retry reaches another manager.
 */

import { isSameData } from "../../../../node/base/plain-data.ts";
import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import { declaredRules, findRulesFault } from "../../../../node/meta/acl/rules.ts";
import type { ChangeUsersRequest } from "../../../../node/meta/api/users-api.ts";
import {
  listDeclared,
  listDynamic,
  loginOf,
  MAX_USERS_OF_KIND,
  measureUsers,
  sortUsers,
  type TableUser,
} from "../../../../node/meta/tables/table-users.ts";
import { changeUsers } from "../../../../node/meta/tables/user-changes.ts";
import { type ClusterState, comingEpoch, findTable, type TableRecord, withEntry } from "../../core/cluster-state.ts";

/** The size limit for one table's declared users. The table's record stores them twice, in `spec` and in `table`. */
export const MAX_DECLARED_BYTES = 256 * 1024;
/**
 * The cluster-wide size limit for users, applied separately to declared users and to users from ACL SETUSER.
 * Every node writes all users to its disk in each epoch.
 */
export const MAX_CLUSTER_BYTES = 1024 * 1024;
/**
 * How many ACL SETUSER and DELUSER requests a table remembers, so that a retry is not applied twice.
 * A short list is enough: each node has one request in flight for a table, and retries it for only a few seconds.
 */
export const REMEMBERED_CHANGES = 64;

export interface UsersFault {
  readonly code: "BadRequest" | "NameInUse" | "NotSupported";
  readonly message: string;
  readonly path: string;
}

/** Returns the reason why a table cannot declare these users, or undefined if it can. */
export function findDeclaredFault(
  state: ClusterState,
  table: string,
  users: readonly TableUser[] = [],
): UsersFault | undefined {
  if (users.length === 0) return undefined;
  const limit = `${MAX_USERS_OF_KIND} users, of ${formatBytes(MAX_DECLARED_BYTES)} in all`;
  const tooMany: UsersFault = { code: "NotSupported", message: `spec.users may have ${limit}`, path: "spec.users" };
  if (users.length > MAX_USERS_OF_KIND || measureUsers(users) > MAX_DECLARED_BYTES) return tooMany;
  const tableNames = new Set(state.tables.values().map((record) => record.table.name));
  const before = findTable(state, table)?.table.users;
  const checked = new Set(listDeclared(before).map(({ rules }) => rules));
  for (const [index, { name, rules }] of users.entries()) {
    const refuse = (code: UsersFault["code"], field: string, text: string): UsersFault => {
      return { code, message: `spec.users: user ${name}: ${text}`, path: `spec.users.${index}.${field}` };
    };
    const login = loginOf(table, name);
    if (tableNames.has(login)) return refuse("NameInUse", "name", `its login ${login} is the name of a table`);
    if (users.findIndex((other) => other.name === name) < index)
      return refuse("BadRequest", "name", "another user has this name");
    const fault = checked.has(rules) ? undefined : findRulesFault(rules);
    if (fault !== undefined) return refuse("BadRequest", "rules", fault);
  }
  const declared = listDeclared(declareUsers(state, before, users));
  if (measureUsers(declared) > MAX_DECLARED_BYTES) return tooMany;
  if (hasRoom(state, listDeclared, measureUsers(declared) - measureUsers(listDeclared(before)))) return undefined;
  const message = `spec.users: the declared users of all tables may take ${formatBytes(MAX_CLUSTER_BYTES)}: remove users, or shorten their rules`;
  return { code: "NotSupported", message, path: "spec.users" };
}

/** Returns a refusal if a new table's name equals an existing user's login (`<table>_<user>`). */
export function findLoginClash(state: ClusterState, name: string): UsersFault | undefined {
  const [, table, user] = /^(.+)_([^_]+)$/.exec(name) ?? [];
  if (table === undefined || !findTable(state, table)?.table.users?.some((one) => one.name === user)) return undefined;
  const message = `${name} is the login of the user ${user} of table ${table}: choose another name for the table`;
  return { code: "NameInUse", message, path: "name" };
}

/**
 * Replaces the declared users in `before` with `wanted`.
 * A user from ACL SETUSER is kept unless `wanted` has a user of the same name.
 */
export function declareUsers(
  state: ClusterState,
  before: readonly TableUser[] | undefined,
  wanted: readonly TableUser[] = [],
): readonly TableUser[] | undefined {
  const known = new Map(listDeclared(before).map((user) => [user.name, user]));
  const declared = wanted.map(({ name, rules, passwordHashes, readFrom }): TableUser => {
    const { id = comingEpoch(state), rules: stored } = known.get(name) ?? {};
    return {
      name,
      rules: rules === stored ? rules : declaredRules(rules),
      passwordHashes,
      ...(readFrom && { readFrom }),
      isDeclared: true,
      id,
    };
  });
  const users = joinUsers(declared, listDynamic(before));
  return isSameData(users, before) ? before : users;
}

/**
 * Merges the declared users with the dynamic users, which ACL SETUSER created.
 * If a name is in both lists, the declared user wins.
 */
export function joinUsers(
  declared: readonly TableUser[],
  dynamic: readonly TableUser[],
): readonly TableUser[] | undefined {
  const names = new Set(declared.map(({ name }) => name));
  return sortUsers([...declared, ...dynamic.filter(({ name }) => !names.has(name))]);
}

/** Whether the users of all tables stay within the size limit after growing by `growthBytes`. Shrinking is always allowed. */
function hasRoom(state: ClusterState, list: typeof listDeclared, growthBytes: number): boolean {
  if (growthBytes <= 0) return true;
  const sizes = state.tables.values().map(({ table }) => measureUsers(list(table.users)));
  return sizes.reduce((sum, bytes) => sum + bytes, growthBytes) <= MAX_CLUSTER_BYTES;
}

export type RelayResult =
  | { readonly ok: true; readonly state: ClusterState; readonly record: TableRecord; readonly deletedCount: number }
  | { readonly ok: false; readonly code: "NotFound" | "UserRefused"; readonly message: string };

/** Applies an ACL SETUSER or DELUSER that a node has relayed. The message of a refusal is shown to the Redis client. */
export function relayChange(state: ClusterState, { id, table: tableId, change }: ChangeUsersRequest): RelayResult {
  const before = state.tables.get(tableId);
  if (before === undefined) return { ok: false, code: "NotFound", message: "the table was deleted" };
  const applied = before.userChanges?.find(([known]) => known === id);
  if (applied !== undefined) return { ok: true, state, record: before, deletedCount: applied[1] };
  const hasTable = (name: string) => findTable(state, name) !== undefined;
  const changed = changeUsers(before.table, change, { newId: comingEpoch(state), hasTable });
  if (typeof changed === "string") return { ok: false, code: "UserRefused", message: changed };
  const { users, deletedCount } = changed;
  if (users === before.table.users) return { ok: true, state, record: before, deletedCount };
  if (!hasRoom(state, listDynamic, measureUsers(listDynamic(users)) - measureUsers(listDynamic(before.table.users)))) {
    const message = `the users of ACL SETUSER may take at most ${formatBytes(MAX_CLUSTER_BYTES)} in all tables: delete some, or declare this one in spec.users`;
    return { ok: false, code: "UserRefused", message };
  }
  const record: TableRecord = {
    ...before,
    table: { ...before.table, users },
    usersEpoch: comingEpoch(state),
    userChanges: [...(before.userChanges ?? []).slice(1 - REMEMBERED_CHANGES), [id, deletedCount]],
  };
  return { ok: true, state: { ...state, tables: withEntry(state.tables, tableId, record) }, record, deletedCount };
}

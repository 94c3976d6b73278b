/**
 * Implements SessionAcl, which decides which logins a connection may list and which users it may change.
 * - A table's users can be changed only by the administrator, or by a connection that gave the table's password.
 * - A password is hashed here, so only its hash leaves the node.
 * - Only the administrator sees the hashes of passwords that come from Kubernetes Secrets.
 */

import { isUtf8 } from "node:buffer";
import { sha256 } from "../../base/auth/mac.ts";
import { messageOf } from "../../base/errors.ts";
import { ADMIN_USER, DEFAULT_TABLE, type Tables, type TableView } from "../../calls/tables.ts";
import { applyUserRules, MAX_CHANGE_LENGTH } from "../../meta/acl/rules.ts";
import { SEPARATORS } from "../../meta/acl/selector.ts";
import { loginOf } from "../../meta/tables/table-users.ts";
import { MAX_USER_WORDS, type UserStore } from "../../meta/tables/user-store.ts";
import type { AclLogEntry, SessionAcl, UserDescription } from "../commands/acl/acl-port.ts";
import type { Access } from "./access.ts";
import type { AclLog, AclLogFilter } from "./acl-log.ts";

const NO_CHANGE = "ERR users cannot be created or changed with ACL";
const NOT_A_USER = `${NO_CHANGE} under the name of a table or of the administrator: a table's password is set by its spec.passwordSecretRef`;
const NO_PASSWORD = `${NO_CHANGE} on this connection: log in with the password of their table, which must have one, or as admin`;
const NO_STORE = `${NO_CHANGE} yet: this node is still starting`;
const SEVERAL_TABLES = "ERR one ACL DELUSER deletes users of one table only";
const TOO_MANY_WORDS = `ERR too many arguments: at most ${MAX_USER_WORDS}, of ${MAX_CHANGE_LENGTH} bytes together`;
const NOT_UTF8 = "ERR ACL rules must be valid UTF-8: match other bytes with ? or *";
const MAX_LOGIN_BYTES = 256;

export interface UserDirectoryDeps {
  readonly tables: Tables;
  readonly log: AclLog;
  readonly store: () => UserStore | undefined;
}

export class UserDirectory implements SessionAcl {
  readonly #access: Access;
  readonly #deps: UserDirectoryDeps;

  constructor(access: Access, deps: UserDirectoryDeps) {
    this.#access = access;
    this.#deps = deps;
  }

  get isRedis74(): boolean {
    return this.#access.table.isRedis74;
  }

  users(): readonly UserDescription[] {
    const access = this.#access;
    const { tables } = this.#deps;
    const { user } = access;
    if (user !== undefined) {
      const isOpen = user.permissions.rules.isNoPass;
      return [{ name: user.login, isOpen, passwordHashes: [], mayAdminister: false, caller: user }];
    }
    const seen = tables.all().filter((table) => table.name === access.userName || access.governs(table));
    const described = seen.flatMap((table) => this.#describe(table));
    if (!access.isAdmin) return described;
    const { adminPasswordHashes: passwordHashes } = tables;
    return [{ name: ADMIN_USER, isOpen: false, passwordHashes, mayAdminister: true }, ...described];
  }

  setUser(login: string, given: readonly Buffer[]): string | Promise<string | undefined> {
    if (SEPARATORS.test(login)) return "ERR Usernames can't contain spaces or null characters";
    const place = this.#findManaged(login);
    if (typeof place === "string") return place;
    const words = hashPasswords(given);
    if (typeof words === "string") return words;
    // Validate the rules on this node first. An invalid rule may be a mistyped password, which must not be sent to the managers.
    const tried = applyUserRules(place.table.findUser(place.name), place.name, words);
    if (typeof tried === "string") return `ERR ${tried}`;
    const store = this.#deps.store();
    return store?.setUser(place.table.name, place.name, words).then(() => undefined, errorOf) ?? NO_STORE;
  }

  deleteUsers(logins: readonly string[]): number | string | Promise<number | string> {
    if (logins.includes(DEFAULT_TABLE)) return "ERR The 'default' user cannot be removed";
    if (logins.length > MAX_USER_WORDS) return TOO_MANY_WORDS;
    const names: string[] = [];
    let table: TableView | undefined;
    for (const login of logins) {
      const place = this.#findManaged(login);
      // Treat a user that this connection may not see as nonexistent.
      if (typeof place === "string" && !this.#access.knowsUser(login)) continue;
      if (typeof place === "string") return place;
      if (table !== undefined && table !== place.table) return SEVERAL_TABLES;
      table = place.table;
      names.push(place.name);
    }
    if (table === undefined) return 0;
    return this.#deps.store()?.deleteUsers(table.name, names).catch(errorOf) ?? NO_STORE;
  }

  listLog(limit: number): readonly AclLogEntry[] {
    return this.#deps.log.list(this.#isLogSeen, limit);
  }

  resetLog(): void {
    this.#deps.log.forget(this.#isLogSeen);
  }

  readonly #isLogSeen: AclLogFilter = (target, userName) => {
    const access = this.#access;
    if (typeof target === "string") return access.mayAdminister;
    return (
      access.isAdmin || (target === access.table.id && (access.user === undefined || userName === access.userName))
    );
  };

  /** Describes the table's own login, followed by the table's users. */
  #describe(table: TableView): UserDescription[] {
    const access = this.#access;
    const { tables } = this.#deps;
    const own = {
      name: table.name,
      isOpen: table.isOpen,
      passwordHashes: access.isAdmin ? table.passwordHashes : [],
      mayAdminister: table.name === DEFAULT_TABLE && !tables.hasAdmin,
    };
    const users = table.users.map(({ name, rules, passwordHashes, isDeclared }) => {
      const login = loginOf(table.name, name);
      const permissions = tables.permissions.of(rules);
      const isShown = access.isAdmin || (!isDeclared && access.managesUsersOf(table));
      return {
        name: login,
        isOpen: permissions.rules.isNoPass,
        passwordHashes: isShown ? passwordHashes : [],
        mayAdminister: false,
        caller: { login, permissions },
      };
    });
    return [own, ...users.toSorted((a, b) => (a.name < b.name ? -1 : 1))];
  }

  /**
   * Splits a login into table and user name. The user need not exist.
   * Returns an error text if the connection may not change that user.
   */
  #findManaged(login: string): { readonly table: TableView; readonly name: string } | string {
    const access = this.#access;
    const { tables } = this.#deps;
    if (login === ADMIN_USER || (tables.named(login) !== undefined && access.knowsUser(login))) return NOT_A_USER;
    const home = tables.named(access.homeName);
    if (!access.isAdmin && (home === undefined || !access.managesUsersOf(home))) return NO_PASSWORD;
    const place = login.length > MAX_LOGIN_BYTES ? undefined : tables.splitLogin(login);
    if (place === undefined || !access.managesUsersOf(place.table)) {
      const example = loginOf(access.isAdmin ? "<table>" : access.homeName, "<name>");
      return `ERR the name of a user must be its full login, ${example}, with no '_' in <name>`;
    }
    return place;
  }
}

/**
 * Returns the arguments of ACL SETUSER with passwords hashed, or an error text.
 * `>password` becomes `#hash`, and `<password` becomes `!hash`.
 */
function hashPasswords(given: readonly Buffer[]): string[] | string {
  const sizeBytes = given.reduce((sum, word) => sum + word.length, 0);
  if (given.length > MAX_USER_WORDS || sizeBytes > MAX_CHANGE_LENGTH) return TOO_MANY_WORDS;
  const words: string[] = [];
  for (const word of given) {
    const sign = { ">": "#", "<": "!" }[word.toString("latin1", 0, 1)];
    if (sign !== undefined) words.push(sign + sha256(word.subarray(1)));
    else if (isUtf8(word)) words.push(word.toString());
    else return NOT_UTF8;
  }
  return words;
}

function errorOf(error: unknown): string {
  return `ERR ${messageOf(error).replace(/[\r\n]/g, " ")}`;
}

/**
 * A connection's identity, current table and rights.
 * - A connection starts as a user of the table `default`. It becomes the administrator by giving the administrator's password.
 * - Entering a table that has a password takes that password or administrator rights, whatever else is configured.
 * - Access lasts only while the login that gave it would still succeed (`recheck`). Only the hash of its password is kept.
 * - A login is tied to the table, not to its name. It does not hold for a later table with the same name.
 * - If no administrator password is set, users of `default` may change the node's options, as in a Redis without a password.
 *   They gain no rights over tables that have a password.
 * - From another machine, a table that `refusesRemoteClients` admits only the administrator and its users that have a password.
 * - A user of a table cannot enter any other table, not even an open one. user-gate.ts enforces its rules in its own table.
 * - A wrong combined password (`pika~<login>~<password>`) locks out an anonymous connection until it logs in.
 *   Some clients ignore the error of AUTH, and would otherwise write to an open `default`.
 */

import { Argv, type ScriptCaller } from "../../base/argv.ts";
import { isSameSecret, sha256 } from "../../base/auth/mac.ts";
import { ADMIN_USER, DEFAULT_TABLE, type Tables, type TableView } from "../../calls/tables.ts";
import { readDatabase } from "../../commands/keys/databases.ts";
import type { Command } from "../../commands/table/command.ts";
import { hasCombinedMarker, splitPassword } from "../../meta/tables/combined-password.ts";
import type { TableUser } from "../../meta/tables/table-users.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { Login } from "../commands/connection/connection.ts";
import type { LoginCommand, Session, SessionAccess } from "../commands/session.ts";
import { remoteRefusalText } from "../connection/protected-mode.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";
import type { RefusedLogin } from "./acl-log.ts";
import { UserLogin } from "./user-login.ts";

/** Whether `error` is AUTH's reply to a wrong user name or password. */
export function isRefusal(error: string): boolean {
  return error === ERRORS.wrongPassword;
}

/** Whether `hashes` has this SHA-256. The time taken does not depend on the result. */
function hasHash(hashes: readonly string[], hash: string): boolean {
  return hashes.filter((one) => isSameSecret(one, hash)).length > 0;
}

/** Logged instead of the user name if the client seems to have swapped name and password. */
const SWAPPED = "(the password in place of the name)";

/**
 * Logged as the user name when a combined password (`pika~<login>~<password>`) names no existing login.
 * Nothing of the actual text is logged, because any part of it may be the password.
 */
const UNKNOWN_COMBINED = "(a combined password without a valid login)";

/**
 * Whether to parse the password as a combined password, `pika~<login>~<password>`.
 * False if the whole text is itself a valid password of the table `default`.
 */
function isCombined(tables: Tables, { user, password }: Login): boolean {
  // For a URL without a user, go-redis sends the name `default`, and redis-cli 7.0 sends an empty name.
  const isUnnamed = user === undefined || user === "" || user === DEFAULT_TABLE;
  return isUnnamed && hasCombinedMarker(password) && !hasHash(tables.default.passwordHashes, sha256(password));
}

/** Returns the details of a failed login that are safe to log. */
export function describeRefusedLogin(tables: Tables, command: LoginCommand, { user, password }: Login): RefusedLogin {
  if (isCombined(tables, { user, password })) {
    const userName = splitPassword(password)?.user ?? "";
    const target = userName === ADMIN_USER ? "unknown" : tables.findUser(userName);
    return { target, userName: target === "unknown" ? UNKNOWN_COMBINED : userName, command };
  }
  const name = user ?? DEFAULT_TABLE;
  const target = tables.findUser(name);
  // If the client swapped name and password, the name is the secret and must not be logged.
  const isSwapped =
    target === "unknown" && (hasCombinedMarker(name) || tables.findUser(password.toString()) !== "unknown");
  return { target, userName: isSwapped ? SWAPPED : name, command };
}

/** Counts one connection towards a table's connection limit (connection/table-connections.ts). */
export interface TableSeat {
  /** The table towards whose connection limit this connection counts. */
  readonly table: TableView | undefined;
  /**
   * Counts the connection towards `table` from now on. If that table is at its connection limit, returns an error text, and the
   * connection runs no more commands.
   */
  moveTo(table: TableView | undefined): string | undefined;
}

const UNCOUNTED: TableSeat = { table: undefined, moveTo: () => undefined };

export class Access implements SessionAccess {
  /**
   * Counts the connection towards its table's connection limit.
   * A script's session is not a connection, so it keeps the no-op default.
   */
  seat = UNCOUNTED;
  table: TableView;
  database = 0;
  userName = DEFAULT_TABLE;
  /** Set while the connection is logged in as a user of a table. */
  user: UserLogin | undefined = undefined;
  readonly #tables: Tables;
  readonly #isRemote: boolean;
  /** The tables that the connection entered with a password, or while they required none. */
  readonly #entered = new Set<TableView>();
  /** Whether the current `table` is in `#entered`. */
  #isInside = false;
  /** Whether the connection has logged in, or has run a command other than a handshake command (trait `introduction`). */
  #hasBegun = false;
  /** The SHA-256 of the password that the connection gave for `userName`, even if none was needed. Empty without a login. */
  #passwordHash = "";
  /** The table whose own password the connection gave. */
  #proven: TableView | undefined;
  /**
   * "lockedOut" follows a failed login with a combined password, and denies access even to tables without a password.
   * RESET turns "loggedIn" into "anonymous", but leaves "lockedOut" unchanged.
   */
  #standing: "anonymous" | "loggedIn" | "lockedOut" = "anonymous";

  /** @param isRemote whether the connection comes from an address other than loopback. */
  constructor(tables: Tables, isRemote = false) {
    this.#isRemote = isRemote;
    this.#tables = tables;
    this.table = tables.default;
    this.#enterOpen();
  }

  get isAuthenticated(): boolean {
    // A table that does not exist grants no access, even if it has no password.
    return this.#isInside || (this.table.exists && this.#isOpenToMe(this.table)) || this.isAdmin;
  }

  /**
   * Whether the connection is denied access even to tables without a password. This starts when an anonymous connection sends a
   * wrong combined password (`pika~<login>~<password>`), and ends with a successful login.
   */
  get isLockedOut(): boolean {
    return this.#standing === "lockedOut";
  }

  /** Returns an error text if the table has no password, and refuses this connection because it is remote. */
  refusalAsRemote(table: TableView): string | undefined {
    return this.#isRemote && table.refusesRemoteClients ? remoteRefusalText(table.name) : undefined;
  }

  get isAdmin(): boolean {
    return this.userName === ADMIN_USER;
  }

  get hasSeveralTables(): boolean {
    return this.#tables.hasSeveral;
  }

  get homeName(): string {
    return this.isAdmin ? DEFAULT_TABLE : (this.user?.table.name ?? this.userName);
  }

  get mayAdminister(): boolean {
    if (this.isAdmin) return true;
    if (this.#tables.hasAdmin || this.userName !== DEFAULT_TABLE) return false;
    const { default: table } = this.#tables;
    return table.exists && this.#mayEnter(table);
  }

  /**
   * The table that the connection belongs to. Undefined for the administrator, and for a connection that has neither logged in
   * nor started to use a table.
   */
  get owner(): TableView | undefined {
    return this.#hasBegun && !this.isAdmin && this.isAuthenticated ? this.table : undefined;
  }

  /**
   * Counts the connection towards its current table once it starts to use that table. Call it for each permitted command.
   * Returns an error text if the table is at its connection limit.
   */
  noteCommand(command: Command<Session>): string | undefined {
    if (this.#hasBegun && (this.seat.table === this.table || this.isAdmin)) return undefined;
    if (command.traits.includes("introduction")) return undefined;
    this.#hasBegun = true;
    // Do not count SELECT towards the current table's connection limit.
    // Every connection starts in `default`, and must be able to leave it even if `default` is full.
    if (command.name === "select" || this.isAdmin || !this.isAuthenticated) return undefined;
    return this.seat.moveTo(this.table);
  }

  /**
   * Whether the connection may see, pause and close the clients of the table `owner`.
   * Undefined stands for the clients that belong to no table yet.
   */
  governs(owner: TableView | undefined): boolean {
    if (this.isAdmin || (owner !== undefined && owner === this.owner)) return true;
    if (!this.mayAdminister) return false;
    // A client that has not logged in yet might belong to any table. So this connection may manage it only if neither the
    // administrator nor any table besides `default` has a password.
    return owner === undefined ? !this.#tables.hasLoginBeside(this.#tables.default) : this.#isOpenToMe(owner);
  }

  /**
   * Whether the connection may create, change and delete the table's users. It must be the administrator, or have given the
   * table's password. Having entered the table while it had no password is not enough.
   */
  managesUsersOf(table: TableView): boolean {
    return this.isAdmin || (table === this.#proven && !table.isOpen);
  }

  /** The tables that the connection entered with a password, or while they required none. */
  get entered(): readonly TableView[] {
    return [...this.#entered];
  }

  /**
   * The subset of `entered` that the connection must keep access to: its current table, and the table whose password it gave.
   * replaced-tables.ts closes the connection if it loses access to one.
   */
  get needed(): readonly TableView[] {
    return this.entered.filter((table) => table === this.table || table === this.#proven);
  }

  /** Whether SELECT would let the connection enter the table. */
  couldEnter(table: TableView | undefined): boolean {
    return this.isAdmin || (table !== undefined && this.#mayEnter(table));
  }

  /**
   * Returns the table whose clients may see this command in MONITOR and SLOWLOG. Undefined means that only the administrator may.
   * A session command may come from a connection that belongs to no table (`owner` is undefined).
   * It is then shown to `default` only if neither the administrator nor another table has a password.
   */
  audienceOf({ command }: CommandPlan): TableView | undefined {
    if (command.scope === "data" || command.isTransactionControl) return this.table;
    const { default: table } = this.#tables;
    return this.owner ?? (this.#tables.hasLoginBeside(table) ? undefined : table);
  }

  /** Returns the tables whose clients this connection may see and manage (see `governs`). */
  governed(): readonly TableView[] {
    return this.#tables.all().filter((table) => this.governs(table));
  }

  /** Looks up the current table by name again. If the table was recreated, access to the old table does not carry over. */
  refresh(): void {
    const table = this.#tables.named(this.table.name);
    if (table === undefined || table === this.table || this.user !== undefined) return;
    this.table = table;
    this.#isInside = this.#entered.has(table);
    this.#enterOpen();
  }

  /**
   * Checks the connection's login against the current passwords and users, and leaves the tables that it could no longer enter.
   * Returns the reason why the connection must be closed, or undefined if it may stay.
   * Deleted users and tables are left to user-gate.ts and replaced-tables.ts.
   */
  recheck(): string | undefined {
    const hash = this.#passwordHash;
    if (this.isAdmin) {
      return hasHash(this.#tables.adminPasswordHashes, hash) ? undefined : "the administrator's password has changed";
    }
    if (this.user !== undefined) {
      const found = this.#tables.findLogin(this.userName);
      const isRefused = found !== undefined && !this.#isLoginOf(found, hash);
      return isRefused ? "its user was turned off, or its user's password has changed" : undefined;
    }
    let isRefused = false;
    for (const table of this.entered.filter(({ exists }) => exists)) {
      const isHome = table.name === this.userName;
      if (isHome && hasHash(table.passwordHashes, hash)) this.#proven = table;
      else if (!this.#isOpenToMe(table)) {
        this.#entered.delete(table);
        if (table === this.table) this.#isInside = false;
        isRefused ||= isHome || table === this.table;
      }
    }
    this.#enterOpen();
    // A connection that has not begun may be about to log in. It is now in the same state as a new one.
    return isRefused && this.#hasBegun ? "its table needs a password that it has not given" : undefined;
  }

  /**
   * Logs in. Returns undefined on success, or an error text. Without `user`, the login is `default`, unless `password` is a
   * combined password, which includes a user name.
   */
  authenticate(user: string | undefined, password: Buffer): string | undefined {
    const hasCombined = isCombined(this.#tables, { user, password });
    const error = hasCombined ? this.#authenticateCombined(password) : this.#authenticateAs(user, password);
    if (error === undefined) this.#standing = "loggedIn";
    // After a failed login with a combined password, lock the connection out.
    // Check the user name too: if a URL lacks the colon before the password, some clients send the password as the user name.
    else if (this.#standing === "anonymous" && (hasCombined || hasCombinedMarker(user ?? ""))) {
      this.#standing = "lockedOut";
      this.#leaveAll();
    }
    return error;
  }

  #authenticateCombined(combined: Buffer): string | undefined {
    const login = splitPassword(combined);
    if (login === undefined || login.user === ADMIN_USER) return ERRORS.wrongPassword;
    return this.#authenticateAs(login.user, login.password);
  }

  #authenticateAs(user: string | undefined, password: Buffer): string | undefined {
    const hash = sha256(password);
    if (user === ADMIN_USER) {
      if (!hasHash(this.#tables.adminPasswordHashes, hash)) return ERRORS.wrongPassword;
      // If the connection was logged in as an ACL user, drop that user's table access.
      // It must not outlast the rules that restricted it.
      if (this.user !== undefined) this.#leaveAll();
      this.userName = ADMIN_USER;
      this.#passwordHash = hash;
      return this.seat.moveTo(undefined);
    }
    const found = user === undefined ? undefined : this.#tables.findLogin(user);
    if (found !== undefined) {
      if (!this.#isLoginOf(found, hash)) return ERRORS.wrongPassword;
      return this.#logIn(found.table, new UserLogin(this.#tables, found.table, found.user), hash);
    }
    const table = this.#tables.named(user ?? DEFAULT_TABLE);
    if (user === undefined && table?.isOpen === true) {
      // Some clients ignore this error and go on. They stay connected if the table later gets this password.
      if (this.#standing === "anonymous") this.#passwordHash = hash;
      return ERRORS.noPasswordSet;
    }
    // Compare even if the table does not exist, so that the response time does not reveal which tables exist.
    const isRight = hasHash(table?.passwordHashes ?? [], hash);
    if (table === undefined || !(table.isOpen || isRight)) return ERRORS.wrongPassword;
    const refusal = this.refusalAsRemote(table) ?? this.#logIn(table, undefined, hash);
    if (isRight && refusal === undefined) this.#proven = table;
    return refusal;
  }

  /** Whether `user` accepts a login with the password that has this hash. */
  #isLoginOf({ table, user }: { readonly table: TableView; readonly user: TableUser }, hash: string): boolean {
    const { isOn, isNoPass } = this.#tables.permissions.of(user.rules).rules;
    const isRight = hasHash(user.passwordHashes, hash);
    return isOn && (isRight || (isNoPass && this.refusalAsRemote(table) === undefined));
  }

  select(word: string): string | undefined {
    const place = this.findSelected(word, this.database);
    if (typeof place === "string") return place;
    const error = this.#selectTable(place.tableName);
    if (error === undefined) this.database = place.database;
    return error;
  }

  /**
   * Returns the table and database that `SELECT word` leads to from database `from`, or an error text. A number selects a
   * database of the current table. As an exception for backward compatibility, SELECT 0 in database 0 returns to the table that
   * the connection logged in to.
   */
  findSelected(word: string, from: number): { readonly tableName: string; readonly database: number } | string {
    if (!/^-?\d+$/.test(word)) return { tableName: word, database: 0 };
    const database = readDatabase(Argv.of(word), 0);
    if (typeof database === "string") return database;
    return { tableName: database === 0 && from === 0 ? this.homeName : this.table.name, database };
  }

  knowsUser(name: string): boolean {
    if (name === ADMIN_USER || name === this.userName || name === this.table.name) return true;
    const table = this.#tables.named(name) ?? this.#tables.findLogin(name)?.table;
    return table !== undefined && (this.governs(table) || table.name === this.homeName);
  }

  /**
   * Logs a script's session in to `table` without a password, since the script's client already has access.
   * The session gets the rights of `caller`, or the table's own rights if there is no caller.
   */
  actFor(table: TableView, caller: ScriptCaller | undefined): void {
    const user = caller && { name: caller.login.slice(table.name.length + 1), rules: caller.rules };
    this.#logIn(table, user && new UserLogin(this.#tables, table, user), "");
  }

  /** Resets the login, table and database to those of a new connection. A connection that `isLockedOut` stays locked out. */
  reset(): void {
    const wasAdmin = this.isAdmin;
    this.#leaveAll();
    if (!this.isLockedOut) this.#standing = "anonymous";
    this.#hasBegun = false;
    this.database = 0;
    this.userName = DEFAULT_TABLE;
    this.table = this.#tables.default;
    this.#enterOpen();
    if (wasAdmin) this.seat.moveTo(undefined);
  }

  /** Logs the connection in to `table`. Returns an error text instead if the table is at its connection limit. */
  #logIn(table: TableView, user: UserLogin | undefined, passwordHash: string): string | undefined {
    const refusal = this.seat.moveTo(table);
    if (refusal !== undefined) return refusal;
    this.#leaveAll();
    this.user = user;
    this.#passwordHash = passwordHash;
    this.userName = user?.login ?? table.name;
    this.#hasBegun = true;
    this.#enter(table);
    return undefined;
  }

  #leaveAll(): void {
    this.#entered.clear();
    this.#isInside = false;
    this.#passwordHash = "";
    this.#proven = undefined;
    this.user = undefined;
  }

  #selectTable(name: string): string | undefined {
    const table = this.#tables.named(name);
    if (table === undefined) return `ERR no such table '${name.slice(0, 64)}'`;
    if (this.#mayEnter(table)) {
      const refusal = this.isAdmin ? undefined : this.seat.moveTo(table);
      if (refusal !== undefined) return refusal;
      this.#enter(table);
    } else if (this.isAdmin) {
      // Do not record the table as entered: the administrator's access must end when the connection logs in as someone else.
      this.table = table;
      this.#isInside = false;
    } else {
      const lacksPassword = `NOPERM this connection may not enter table '${table.name}': AUTH ${table.name} <password>`;
      return this.refusalAsRemote(table) ?? lacksPassword;
    }
    return undefined;
  }

  #mayEnter(table: TableView): boolean {
    return this.#entered.has(table) || this.#isOpenToMe(table);
  }

  /** Whether the connection may enter the table without its password. */
  #isOpenToMe(table: TableView): boolean {
    return table.isOpen && this.user === undefined && !this.isLockedOut && this.refusalAsRemote(table) === undefined;
  }

  #enter(table: TableView): void {
    this.#entered.add(table);
    this.#isInside = true;
    this.table = table;
  }

  #enterOpen(): void {
    if (this.table.exists && this.#isOpenToMe(this.table)) this.#enter(this.table);
  }
}

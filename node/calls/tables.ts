/**
 * The tables of the newest topology as connections see them. Each table has one object, which lives as long as the process
 * and is updated in place, so that a connection finds its table's settings without a lookup.
 */

import { hasTransition } from "../base/transitions.ts";
import { PermissionsCache } from "../meta/acl/permissions.ts";
import type { TableId } from "../meta/ids.ts";
import { hashLayout, layoutOf, type SlotLayout } from "../meta/slot.ts";
import type { KeyRanges } from "../meta/tables/key-ranges.ts";
import { refusesWrites } from "../meta/tables/read-only.ts";
import type { StandbyState } from "../meta/tables/standby.ts";
import type { TableModule } from "../meta/tables/table-modules.ts";
import { DEFAULT_WEIGHT, weightOf } from "../meta/tables/table-priority.ts";
import type { TableQuota } from "../meta/tables/table-quota.ts";
import type { TableUser } from "../meta/tables/table-users.ts";
import { isTogether } from "../meta/topology/together.ts";
import type { Topology } from "../meta/topology/topology.ts";
import { isConsistent } from "../meta/topology/voters.ts";
import { CommandCounts } from "./command-counts.ts";
import type { TableLimits } from "./table-limits.ts";

/** The table that a new connection uses until it chooses another. */
export const DEFAULT_TABLE = "default";
/** The name that AUTH takes for the administrator; no table may have it. */
export const ADMIN_USER = "admin";

const NO_USERS: readonly TableUser[] = [];

export class TableView {
  readonly id: TableId;
  readonly name: string;
  readonly slots: number;
  /** The key ranges of the slots in a Range table. Undefined if the table assigns keys to slots by hash. */
  readonly ranges: KeyRanges | undefined;
  /** Whether the table's replicas keep an ordered index of their keys. A replica may still be building it. */
  hasOrderedKeys = false;
  /** Whether the table has `keyCount: Approximate`. */
  isApproximate = false;
  /** Statistics of the commands that the table's clients have sent to this node. */
  readonly counts = new CommandCounts();
  passwordHashes: readonly string[] = [];
  /** Whether a client from another machine needs a password to enter, although the table itself has none. */
  refusesRemoteClients = false;
  /**
   * Whether the table answers MOVED instead of forwarding commands. Always false for a Range table, because cluster clients
   * cannot compute its slots from a key's hash.
   */
  isRedirecting = false;
  /** Whether the table describes itself as one Redis without cluster support. */
  isStandalone = false;
  /**
   * Whether Sentinel clients may subscribe in this table.
   * True for a `Standalone` table, and for `default` if any table is `Standalone`.
   */
  hasSentinelClients = false;
  /** Whether the table reports Redis version 7.4, and uses that version's reply formats. */
  isRedis74 = false;
  /** The Redis modules that the table reports to its clients. */
  modules: readonly TableModule[] = [];
  users: readonly TableUser[] = NO_USERS;
  quota: TableQuota | undefined = undefined;
  /** Set by node/quota while the table has a limit on its size or commands. */
  limits: TableLimits | undefined = undefined;
  /** Its limit on client connections at this node. */
  maxConnections: number | undefined = undefined;
  /** Tables that compete for the thread share it in proportion to their weights. */
  weight: number = DEFAULT_WEIGHT;
  /** Whether one node leads all slots of the table, so that a transaction may use keys of any slot. */
  isTogether = false;
  /**
   * Whether the table's spec has `leaders: Together`. Unlike `isTogether`, this is already true while the slots are still moving
   * to one leader.
   */
  wantsTogether = false;
  /** Whether the table is consistent: its replicas elect their leaders, and replies wait for the commit. */
  isConsistent = false;
  /** Whether the table promises that each acknowledged write is confirmed by its slot's in-sync set. */
  isSynchronous = false;
  /** Whether this node gives tickets to the writes that it forwards, so that it can ask for their receipts. */
  hasReceipts = false;
  /** Whether the table is being restored. Only the restore's connections may then use its data. */
  isRestoring = false;
  /** Whether the table refuses the writes of clients. */
  isReadOnly = false;
  /** The table's standby state, or undefined if the table is not a standby. A standby also has `isReadOnly` set. */
  standby: StandbyState | undefined = undefined;
  /** False once the table was deleted. */
  exists = true;
  #index: { readonly of: readonly TableUser[]; readonly byName: ReadonlyMap<string, TableUser> } | undefined;

  constructor(id: TableId, name: string, { slots, ranges }: SlotLayout) {
    this.id = id;
    this.name = name;
    this.slots = slots;
    this.ranges = ranges;
  }

  /** Whether the table has no password. */
  get isOpen(): boolean {
    return this.passwordHashes.length === 0;
  }

  /** @param name the user's name without the `<table>_` prefix. */
  findUser(name: string): TableUser | undefined {
    const { users } = this;
    if (this.#index?.of !== users) this.#index = { of: users, byName: new Map(users.map((one) => [one.name, one])) };
    return this.#index.byName.get(name);
  }
}

/** No table has this id. */
export const NO_TABLE = 0 as TableId;

export class Tables {
  readonly permissions = new PermissionsCache();
  readonly #byId = new Map<TableId, TableView>();
  readonly #byName = new Map<string, TableView>();
  readonly #listeners: (() => void)[] = [];
  /** What a connection sees before any topology is known, or where there is no table `default`. */
  readonly #none = Object.assign(new TableView(NO_TABLE, DEFAULT_TABLE, hashLayout(1)), { exists: false });
  #adminHashes: readonly string[] = [];
  /** The number of tables that have a password. */
  #lockedCount = 0;
  #isProtected = false;
  /** The tables to which protected mode applies. */
  #protectedViews: readonly TableView[] = [];

  /** Whether the node is in protected mode. */
  get isProtected(): boolean {
    return this.#isProtected;
  }

  /** Turns protected mode on or off. If that affects a table, the listeners are called as for a new topology. */
  setProtected(isOn: boolean): void {
    if (isOn === this.#isProtected) return;
    this.#isProtected = isOn;
    for (const view of this.#protectedViews) view.refusesRemoteClients = isOn;
    if (this.#protectedViews.length > 0) for (const listener of this.#listeners) listener();
  }

  /** Whether an administrator's password is set. */
  get hasAdmin(): boolean {
    return this.#adminHashes.length > 0;
  }

  /** Whether the cluster has more than one table. If not, the limits that protect tables from each other are switched off. */
  get hasSeveral(): boolean {
    return this.#byName.size > 1;
  }

  update(topology: Topology): void {
    this.#adminHashes = topology.adminPasswordHashes;
    this.#byName.clear();
    this.#lockedCount = 0;
    for (const view of [this.#none, ...this.#byId.values()]) {
      view.exists = topology.tables.has(view.id);
      view.isRestoring = false;
      view.isReadOnly = false;
      view.standby = undefined;
    }
    const isAnyStandalone = topology.tables.values().some(({ clientRouting }) => clientRouting === "Standalone");
    const protectedViews: TableView[] = [];
    for (const table of topology.tables.values()) {
      const view = this.#byId.get(table.id) ?? new TableView(table.id, table.name, layoutOf(table));
      view.passwordHashes = table.passwordHashes;
      const isProtected = table.isProtected === true && view.isOpen;
      if (isProtected) protectedViews.push(view);
      view.refusesRemoteClients = isProtected && this.#isProtected;
      view.isRedirecting = table.clientRouting === "Redirect" && view.ranges === undefined;
      view.isStandalone = table.clientRouting === "Standalone";
      view.hasSentinelClients = view.isStandalone || (table.name === DEFAULT_TABLE && isAnyStandalone);
      view.hasOrderedKeys = table.orderedKeys === true;
      view.isApproximate = table.keyCount === "Approximate";
      view.isRedis74 = table.redisVersion === "7.4";
      view.modules = table.modules ?? [];
      view.users = table.users ?? NO_USERS;
      view.quota = table.quota;
      view.maxConnections = table.quota?.maxConnections;
      view.weight = weightOf(table.priority);
      view.isRestoring = table.isRestoring === true;
      view.isReadOnly = refusesWrites(table);
      view.standby = table.standby;
      view.wantsTogether = table.leaders === "Together";
      view.isTogether = isTogether(topology, table.id);
      view.isConsistent = isConsistent(topology, table.id);
      view.isSynchronous = table.synchrony === "on";
      view.hasReceipts =
        (view.isSynchronous || view.isConsistent) && !view.isReadOnly && hasTransition(topology, "receipts");
      this.#byId.set(table.id, view);
      this.#byName.set(table.name, view);
      if (!view.isOpen) this.#lockedCount++;
    }
    this.#protectedViews = protectedViews;
    for (const listener of this.#listeners) listener();
  }

  /** Calls `listener` after each new topology, for as long as the node runs. */
  onUpdate(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Calls `listener` after each topology update that creates or deletes a table, or changes whether a table requires a password. */
  onEntryChange(listener: () => void): void {
    let known = "";
    this.onUpdate(() => {
      const before = known;
      known = this.all()
        .map(({ id, isOpen, refusesRemoteClients }) => `${id} ${isOpen} ${refusesRemoteClients}`)
        .join();
      if (known !== before) listener();
    });
  }

  /** Calls `listener` after each topology update that changes the password that a table or the administrator needs. */
  onPasswordsChange(listener: () => void): void {
    let known: readonly unknown[] = [];
    this.onUpdate(() => {
      const before = known;
      const ofTables = this.all().flatMap((table) => [table.id, table.refusesRemoteClients, ...table.passwordHashes]);
      known = [...this.#adminHashes, ...ofTables];
      if (known.length !== before.length || known.some((part, i) => part !== before[i])) listener();
    });
  }

  /** Calls `listener` after each topology update that may have added, removed or changed an ACL user. */
  onUsersChange(listener: () => void): void {
    let known: readonly (readonly TableUser[])[] = [];
    this.onUpdate(() => {
      const before = known;
      known = this.all().flatMap(({ users }) => (users.length > 0 ? [users] : []));
      if (known.length !== before.length || known.some((users, i) => users !== before[i])) listener();
    });
  }

  /** Returns all existing tables, in no particular order. */
  all(): readonly TableView[] {
    return [...this.#byName.values()];
  }

  /** Whether any password exists besides those of `table`: the administrator's, or another table's. */
  hasLoginBeside(table: TableView): boolean {
    return this.hasAdmin || this.#lockedCount > (table.isOpen ? 0 : 1);
  }

  get(id: TableId): TableView | undefined {
    return this.#byId.get(id);
  }

  named(name: string): TableView | undefined {
    return this.#byName.get(name);
  }

  /** The table `default`. If there is no such table, this is a placeholder whose `exists` is false. */
  get default(): TableView {
    return this.#byName.get(DEFAULT_TABLE) ?? this.#none;
  }

  /**
   * Resolves the user name of an AUTH to the id of its table.
   * Returns `admin` for the administrator, and `unknown` if the name matches nothing.
   */
  findUser(name: string): TableId | "admin" | "unknown" {
    return name === ADMIN_USER ? "admin" : ((this.#byName.get(name) ?? this.findLogin(name)?.table)?.id ?? "unknown");
  }

  /** Splits a login `<table>_<user>` into its table and user name. The user need not exist. */
  splitLogin(login: string): { readonly table: TableView; readonly name: string } | undefined {
    const at = login.lastIndexOf("_");
    const table = at < 0 ? undefined : this.#byName.get(login.slice(0, at));
    return table && { table, name: login.slice(at + 1) };
  }

  /**
   * Returns the user with this login, and its table.
   * Returns undefined if the login is also a table's name, which takes precedence.
   */
  findLogin(login: string): { readonly table: TableView; readonly user: TableUser } | undefined {
    const place = this.#byName.has(login) ? undefined : this.splitLogin(login);
    const user = place?.table.findUser(place.name);
    return place && user && { table: place.table, user };
  }

  get adminPasswordHashes(): readonly string[] {
    return this.#adminHashes;
  }
}

/**
 * Tracks a transaction's selected database, and its uncommitted FLUSHDBs and SWAPDBs.
 * Invariant: those commands change a private copy of the slot's DatabaseMap, which replaces the slot's map at the commit.
 * The key counts in the copy do not include the transaction's own writes. `countsOf` adds them.
 */

import { assert } from "../../base/assert.ts";
import {
  ALL_DATABASES,
  DATABASE_COUNT,
  INTERNAL_DATABASE,
  type Keyspace,
  type ReplacedDatabases,
} from "../../meta/tables/databases.ts";
import { DatabaseMap, NO_DATABASE } from "../format/database-map.ts";
import { saltOf } from "../format/keyspace-salt.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { Overlay } from "./overlay.ts";

const NO_COUNTS = { keyCount: 0, expiringCount: 0 };

export class DatabaseOverlay implements ReplacedDatabases {
  /** The selected database, its key space, and that key space's salt. */
  database = 0;
  keyspace: Keyspace = 0;
  salt = 0;
  flushed = 0;
  swapped = 0;
  /** Whether the transaction has emptied the whole slot. The commit then gives the slot a new generation. */
  isEmptied = false;
  map: DatabaseMap | undefined;
  #isCopy = false;

  /** Resets the state for a new transaction on the slot, and selects database 0. */
  begin(space: SlotSpace): void {
    // Fast path for slots that use only database 0. If the previous transaction had no database map, selected no other database
    // and flushed none, the fields still have their initial values.
    if (space.databases === undefined && this.map === undefined && (this.database | this.flushed) === 0) return;
    this.map = space.databases;
    this.#isCopy = false;
    this.isEmptied = false;
    this.flushed = 0;
    this.swapped = 0;
    this.select(0);
  }

  select(database: number): void {
    assert(database >= 0 && database <= INTERNAL_DATABASE, "a database has a number from 0 to 16");
    this.database = database;
    this.keyspace = this.map?.keyspaces[database] ?? database;
    this.salt = saltOf(this.keyspace);
  }

  /** Selects a key space by its own number, instead of through a database. If no database uses it, `database` becomes NO_DATABASE. */
  enter(keyspace: Keyspace): void {
    if (this.map !== undefined) this.database = this.map.databaseOf(keyspace);
    else this.database = keyspace === 0 ? 0 : NO_DATABASE;
    this.keyspace = keyspace;
    this.salt = saltOf(keyspace);
  }

  /** Creates the database map if the slot has none. Called when a record is written to a database other than 0. */
  requireMap(space: SlotSpace): void {
    if (this.map === undefined) this.#mapToChange(space);
  }

  /** Empties a database by giving it a new key space. If the slot has no database map, does nothing and returns false. */
  flush(space: SlotSpace, database: number): boolean {
    assert(database < DATABASE_COUNT, "the internal database is never flushed");
    if (this.map === undefined) return false;
    this.#mapToChange(space).flush(database);
    this.flushed |= 1 << database;
    this.select(this.database);
    return true;
  }

  /**
   * Implements FLUSHALL for a slot whose internal database has records that must survive: empties each other database.
   * Without such records, it does nothing and returns false. The caller then replaces the whole generation, which is cheaper.
   * Internal records never expire, so a replay of the log makes the same choice.
   */
  flushBesideInternal(space: SlotSpace, overlay: Overlay): boolean {
    if (this.countsOf(space, overlay, INTERNAL_DATABASE).keyCount === 0) return false;
    for (let database = 0; database < DATABASE_COUNT; database++) this.flush(space, database);
    return true;
  }

  /**
   * Swaps two databases. Returns false and does nothing if both numbers are equal.
   * It also does so if the slot has only ever used database 0, and the swap does not involve that database.
   */
  swap(space: SlotSpace, one: number, other: number): boolean {
    assert(Math.max(one, other) < DATABASE_COUNT, "the internal database is never swapped");
    if (one === other || (this.map === undefined && one !== 0 && other !== 0)) return false;
    this.#mapToChange(space).swap(one, other);
    this.swapped |= (1 << one) | (1 << other);
    this.select(this.database);
    return true;
  }

  empty(): void {
    this.isEmptied = true;
    this.flushed = ALL_DATABASES;
    this.map = undefined;
    this.select(this.database);
  }

  /** Returns a database's counts, including the overlay's changes. */
  countsOf(space: SlotSpace, overlay: Overlay, database: number): { keyCount: number; expiringCount: number } {
    const { map } = this;
    const whole = this.isEmptied || database !== 0 ? NO_COUNTS : space;
    let keyCount = map?.keyCounts[database] ?? whole.keyCount;
    let expiringCount = map?.expiringCounts[database] ?? whole.expiringCount;
    const keyspace = map?.keyspaces[database] ?? database;
    for (let i = 0; i < overlay.count; i++) {
      const entry = overlay.at(i);
      if (entry.keyspace !== keyspace) continue;
      keyCount += entry.countDelta;
      expiringCount += entry.expiringDelta;
    }
    return { keyCount, expiringCount };
  }

  /** Returns the transaction's private copy of the database map. Creates the initial map if the slot has none. */
  #mapToChange(space: SlotSpace): DatabaseMap {
    if (this.map === undefined) this.map = DatabaseMap.first(this.isEmptied ? NO_COUNTS : space);
    else if (!this.#isCopy) this.map = new DatabaseMap(this.map.toRecord());
    this.#isCopy = true;
    return this.map;
  }
}

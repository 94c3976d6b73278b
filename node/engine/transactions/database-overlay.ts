/**
 * The databases of a slot as an open transaction sees them: which one is selected, and the map with its flushes and swaps.
 * Invariant: the slot's own map changes at the commit only. Until then changes go to a copy, whose counts lack the overlay's records.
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
  /** The selected database, its key space, and the salt of that. */
  database = 0;
  keyspace: Keyspace = 0;
  salt = 0;
  flushed = 0;
  swapped = 0;
  /** The slot goes on under a new generation, and so without any of its records. */
  isEmptied = false;
  map: DatabaseMap | undefined;
  #isCopy = false;

  /** Selects database 0 of the slot as it is. */
  begin(space: SlotSpace): void {
    // Without a map and in database 0 the last transaction has left all as it was, unless it emptied its slot.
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

  /** Selects a key space, be it abandoned. */
  enter(keyspace: Keyspace): void {
    if (this.map !== undefined) this.database = this.map.databaseOf(keyspace);
    else this.database = keyspace === 0 ? 0 : NO_DATABASE;
    this.keyspace = keyspace;
    this.salt = saltOf(keyspace);
  }

  /** A record is written in another database than 0. */
  requireMap(space: SlotSpace): void {
    if (this.map === undefined) this.#mapToChange(space);
  }

  /** Gives the database a new key space. False, with nothing done, in a slot without a map. */
  flush(space: SlotSpace, database: number): boolean {
    assert(database < DATABASE_COUNT, "the internal database is never flushed");
    if (this.map === undefined) return false;
    this.#mapToChange(space).flush(database);
    this.flushed |= 1 << database;
    this.select(this.database);
    return true;
  }

  /**
   * Flushes all other databases where the internal one has records. Else it answers false: a new generation is cheaper.
   * Those records never expire, so their count is the same in every replay.
   */
  flushBesideInternal(space: SlotSpace, overlay: Overlay): boolean {
    if (this.countsOf(space, overlay, INTERNAL_DATABASE).keyCount === 0) return false;
    for (let database = 0; database < DATABASE_COUNT; database++) this.flush(space, database);
    return true;
  }

  /** False where that changes nothing, whatever the slot holds. */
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

  /** The counts of a database with the overlay's records. */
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

  /** A slot that has no map gets its first. */
  #mapToChange(space: SlotSpace): DatabaseMap {
    if (this.map === undefined) this.map = DatabaseMap.first(this.isEmptied ? NO_COUNTS : space);
    else if (!this.#isCopy) this.map = new DatabaseMap(this.map.toRecord());
    this.#isCopy = true;
    return this.map;
  }
}

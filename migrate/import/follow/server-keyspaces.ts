/**
 * Decides which databases `pika import --follow` copies, and holds their connections.
 * If neither URL names a database, every database that has keys on either side is imported under the same number.
 * A source database that gets its first key later is added too, unless other clients use that database in the target.
 * The import would delete those clients' keys, and the startup checks have not approved that.
 */

import { present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Check } from "../../../node/meta/safety/verdict.ts";
import type { Address, Side } from "../../../operator/redis/address.ts";
import type { TableCounts } from "../../../operator/redis/approximate-counts.ts";
import { Server, unlessRefused } from "../../../operator/redis/server.ts";
import { countKeys, readApproximateCounts, surveyDatabases } from "../../../operator/redis/survey.ts";
import { type LogReading, readLogs } from "../../../operator/redis/table-logs.ts";
import { checkMemberExpiries, hasDatabase, inDatabase } from "../import-steps.ts";
import { KeyPages, readFirstKeys } from "../key-pages.ts";
import { type Plan, preflight } from "../preflight.ts";
import type { ScanPace } from "../scan-pace.ts";
import { readWriteCounters, type WriteCounters } from "../write-counters.ts";
import type { Keyspaces } from "./keyspaces.ts";
import { type KeyspaceDeps, ServerKeyspace } from "./server-keyspace.ts";
import type { WriteTally } from "./write-tally.ts";

interface KeyspacesDeps {
  readonly clock: Clock;
  readonly pace: ScanPace;
  /** The observer of the target's address. */
  readonly tally: WriteTally;
  readonly onStream: (key: Buffer, database: number) => void;
}

export interface TargetSurvey {
  /** True if several of the target's databases have keys. A change notification then does not show which database it is for. */
  readonly isAmbiguous: boolean;
  /** True if every non-empty database of the target is part of the import. */
  readonly isWhole: boolean;
  /** The target's databases that have keys, and are not part of the import. */
  readonly others: readonly number[];
  /** The keys in all databases, including expired keys that the server has not removed yet. */
  readonly keyCount: number;
  /** Whether `keyCount` may be too high, because the target is an approximate table. */
  readonly isInexact: boolean;
}

const PROBED_KEYS = 100;

export class ServerKeyspaces implements Keyspaces {
  readonly numbers: number[] = [];
  losses: readonly string[] = [];
  unchecked: readonly number[] = [];
  sourceKeyCount = 0;
  outsideKeyCount = 0;
  hasInexactCounts = false;
  /**
   * Reserves one more target database for this import (target-claim.ts), and returns false if another import is using it.
   * The callback is undefined until the import has started.
   */
  claim: ((target: Server) => Promise<boolean>) | undefined;
  readonly #addresses: Readonly<Record<Side, Address>>;
  readonly #deps: KeyspacesDeps;
  readonly #keyspaces = new Map<number, ServerKeyspace>();
  readonly #servers = new Set<Server>();
  readonly #missingInTarget = new Set<number>();
  /** The source's databases that are not imported, and have keys or may have some. */
  #outside: readonly number[] = [];
  /** The most databases that the source has used at once. */
  #sourceDatabaseCount = 0;
  #unobserved: Server | undefined;
  #closedBy: unknown;

  constructor(addresses: Readonly<Record<Side, Address>>, deps: KeyspacesDeps) {
    this.#addresses = addresses;
    this.#deps = deps;
  }

  /**
   * Connects to the databases that the two URLs select, and checks that an import between them can work.
   * @throws OperatingError `Unfit` if it cannot.
   */
  async start(): Promise<void> {
    const ends = { source: this.#connect("source", 0), target: this.#connect("target", 0) };
    this.#add(0, new ServerKeyspace(ends, await preflight(ends), this.#depsOf(0)));
  }

  /**
   * Adds the target's non-empty databases to the import, even if they are empty in the source.
   * The import must delete the keys there that the source lacks.
   */
  async addTargetDatabases(): Promise<void> {
    for (const database of await this.findForeignDatabases()) this.#open(database, this.at(0).plan);
  }

  async findForeignDatabases(): Promise<readonly number[]> {
    if (!this.#isForAll) return [];
    const { plan } = this.at(0);
    const foreign: number[] = [];
    const { counts } = await this.#withOwn("target", (own) => surveyDatabases(own, plan.target));
    for (const database of counts.keys()) {
      if (this.#keyspaces.has(database)) continue;
      if (await this.#withOwn("source", (own) => hasDatabase(own, plan.source, database))) foreign.push(database);
    }
    return foreign;
  }

  /** The connections to the imported databases of the target. */
  get targets(): readonly Server[] {
    return [...this.#keyspaces.values()].map(({ ends }) => ends.target);
  }

  get isWholeSource(): boolean {
    return this.#outside.length === 0;
  }

  get memberExpiries(): Check {
    return checkMemberExpiries(this.at(0).plan.source);
  }

  watchWriters(): Promise<void> {
    return this.#deps.tally.begin(() => this.#readTargetCounters());
  }

  findOtherWriters(): Promise<string | undefined> {
    return this.#deps.tally.findDoubt(() => this.#readTargetCounters());
  }

  async surveyTarget(): Promise<TargetSurvey> {
    const { counts, isInexact, unchecked } = await this.#withOwn("target", (own) =>
      surveyDatabases(own, this.at(0).plan.target),
    );
    const imported = this.targets.map(({ address }) => address.database ?? 0);
    return {
      isAmbiguous: counts.size + unchecked.length > 1,
      isWhole: [...counts.keys(), ...unchecked].every((database) => imported.includes(database)),
      others: [...counts.keys()].filter((database) => !imported.includes(database)),
      keyCount: counts.values().reduce((sum, count) => sum + count, 0),
      isInexact,
    };
  }

  /** Returns those of the keys that none of these databases of the target is known to have. */
  async listAbsent(keys: readonly Buffer[], databases: readonly number[]): Promise<readonly Buffer[]> {
    let absent = keys;
    for (const database of databases) {
      if (absent.length === 0) break;
      const counts = await this.#withOwn("target", async (own) => {
        if ((await unlessRefused(own.call(["SELECT", database]))) === undefined) return [];
        return await Promise.all(absent.map((key) => unlessRefused(own.call(["EXISTS", key]))));
      });
      absent = absent.filter((_, index) => !Number(counts[index]));
    }
    return absent;
  }

  readLogs(side: Side): Promise<LogReading | undefined> {
    const { ends, plan } = this.at(0);
    return readLogs(ends[side], plan[side]);
  }

  readApproximateCounts(side: Side): Promise<TableCounts | undefined> {
    const { ends, plan } = this.at(0);
    return readApproximateCounts(ends[side], plan[side]);
  }

  /** Counts the target's keys in the imported databases. */
  async countTargetKeys(): Promise<number> {
    const keyspaces = [...this.#keyspaces.values()];
    const counts = await Promise.all(keyspaces.map(({ ends, plan }) => countKeys(ends.target, plan.target)));
    return counts.reduce((sum, count) => sum + count, 0);
  }

  at(database: number): ServerKeyspace {
    return present(this.#keyspaces.get(database), "an imported database");
  }

  affectedBy(sourceDatabase: number | undefined): readonly number[] {
    if (sourceDatabase === undefined) return this.numbers;
    if (sourceDatabase === (this.#addresses.source.database ?? 0)) return [0];
    return this.#isForAll && this.#keyspaces.has(sourceDatabase) ? [sourceDatabase] : [];
  }

  async discover(): Promise<readonly number[]> {
    const { ends, plan } = this.at(0);
    const { counts, isInexact, unchecked } = await surveyDatabases(ends.source, plan.source);
    this.#sourceDatabaseCount = Math.max(this.#sourceDatabaseCount, counts.size);
    const isNew = (database: number) => this.affectedBy(database).length === 0;
    const found: number[] = [];
    const occupied: number[] = [];
    for (const database of this.#isForAll ? [...counts.keys()].filter(isNew) : []) {
      if (this.#missingInTarget.has(database)) continue;
      const exists = await this.#withOwn("target", (own) => hasDatabase(own, plan.target, database));
      if (!exists) this.#missingInTarget.add(database);
      else if (await this.#tryClaim(database, plan)) found.push(database);
      else occupied.push(database);
    }
    // Add the databases only after the last call that can fail. Otherwise a retry would not see them as new, and the caller would
    // never copy them.
    for (const database of found) this.#open(database, plan);
    this.sourceKeyCount = [...counts].reduce((sum, [database, count]) => sum + (isNew(database) ? 0 : count), 0);
    this.hasInexactCounts = isInexact;
    const leftOut = [...counts.keys()].filter(isNew);
    this.losses = [
      ...this.#describeLeftOut(leftOut.filter((database) => !occupied.includes(database))),
      ...occupied.map(describeOccupied),
    ];
    this.unchecked = this.#addresses.source.database === undefined ? unchecked.filter(isNew) : [];
    this.#outside = [...leftOut, ...unchecked.filter(isNew)];
    this.outsideKeyCount = leftOut.reduce((sum, database) => sum + (counts.get(database) ?? 0), 0);
    return found;
  }

  /** Rejects all commands with `reason`, including later ones. */
  close(reason: unknown): void {
    this.#closedBy ??= reason;
    for (const server of this.#servers) server.close(reason);
  }

  get #isForAll(): boolean {
    return this.#addresses.source.database === undefined && this.#addresses.target.database === undefined;
  }

  /** Reads through a connection that the tally does not hold back. */
  #readTargetCounters(): Promise<WriteCounters> {
    const { ends, plan } = this.at(0);
    if (this.#unobserved === undefined) {
      this.#unobserved = this.#connectTo({ ...this.#addresses.target, observer: undefined });
      this.#unobserved.enterAs(ends.target);
    }
    return readWriteCounters(this.#unobserved, plan.target);
  }

  async #tryClaim(database: number, plan: Plan): Promise<boolean> {
    const { claim } = this;
    if (claim === undefined) return true;
    const claimIfEmpty = async (own: Server) => {
      const pages = new KeyPages(own, plan.target, { pageKeys: PROBED_KEYS });
      return (await readFirstKeys((position) => pages.read(position))).length === 0 && (await claim(own));
    };
    return await this.#withOwn("target", claimIfEmpty, database);
  }

  #describeLeftOut(databases: readonly number[]): string[] {
    if (databases.length === 0 || this.#addresses.source.database !== undefined) return [];
    const why = this.#isForAll ? ", which the target does not have" : "";
    const remedy = "end the source's URL with /N to copy database N, or with /0 if only that one is wanted";
    return [`the source's database ${databases.join(", ")}${why}; ${remedy}`];
  }

  #open(database: number, plan: Plan): void {
    const ends = { source: this.#connect("source", database), target: this.#connect("target", database) };
    this.#add(database, new ServerKeyspace(ends, plan, this.#depsOf(database)));
  }

  #add(database: number, keyspace: ServerKeyspace): void {
    this.#keyspaces.set(database, keyspace);
    this.numbers.push(database);
  }

  #depsOf(database: number): KeyspaceDeps {
    const { clock, pace, onStream } = this.#deps;
    return {
      clock,
      pace,
      onStream: (key: Buffer) => onStream(key, database),
      // Count all of the source's databases, imported or not, because CLIENT TRACKING reports the keys of all of them alike.
      isAmbiguous: () => this.#sourceDatabaseCount > 1 || this.numbers.length > 1 || !this.isWholeSource,
    };
  }

  #connect(side: Side, database: number): Server {
    return this.#connectTo(inDatabase(this.#addresses[side], database));
  }

  #connectTo(address: Address): Server {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    const server = new Server(address, this.#deps.clock);
    this.#servers.add(server);
    return server;
  }

  /** Runs `work` on a temporary connection. Use it for work that sends SELECT, or for a database that is not open. */
  async #withOwn<Result>(side: Side, work: (server: Server) => Promise<Result>, database = 0): Promise<Result> {
    const server = this.#connect(side, database);
    try {
      return await work(server);
    } finally {
      server.close(new OperatingError("Stopped", "the connection is no longer needed"));
      this.#servers.delete(server);
    }
  }
}

function describeOccupied(database: number): string {
  const remedy = `stop them and empty it, or import the source's /${database} into another database`;
  return `the source's database ${database}, because other clients or imports use that database of the target; ${remedy}`;
}

/**
 * Owns a node's database and its maintenance: choosing the engine, checking for damage, and managing index memory and disk space.
 *
 *   await storage.prepare()                        converts the database, if the options name another engine
 *   const plane = new DataPlane(…, storage.store)  opens the database
 *   for (const part of storage.services(plane)) await part.start()
 */

import { present } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import { measureFileSystem } from "../base/files/file-system-space.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import type { DataPlane } from "../data-plane.ts";
import type { DataDirectory } from "../engine/data-directory.ts";
import { openTablesWithin } from "../engine/engine-options.ts";
import { HeldFiles } from "../engine/leveldb/held-files.ts";
import { LevelStore } from "../engine/leveldb/leveldb-store.ts";
import { RocksStore } from "../engine/rocksdb/rocksdb-store.ts";
import { fitMemtable } from "../engine/rocksdb/tuning.ts";
import type { DiskStore } from "../engine/store/disk-store.ts";
import type { BufferSweeper } from "../limits/buffer-sweeper.ts";
import { DiskUse } from "../limits/disk-use.ts";
import { indexLimitBytes } from "../limits/index-limit.ts";
import type { NodeLimits } from "../limits/node-limits.ts";
import { DATABASE_FILES } from "../limits/open-files.ts";
import { WATERMARK_SHARE } from "../meta/reports/disk-report.ts";
import type { StorageEngine, StorageReport } from "../meta/storage-engine.ts";
import type { NodeOptions } from "../options/node-options.ts";
import { DamageWatch, type DamageWatchDeps } from "./damage-watch.ts";
import { DataCheck } from "./data-check.ts";
import { EngineChoice } from "./engine-choice.ts";
import { IndexMemory } from "./index-memory.ts";
import { NodeStore } from "./node-store.ts";
import { DiskSpace } from "./space/disk-space.ts";
import { createCounterReader } from "./speed/device-counters.ts";
import { DiskMeter, type DiskMeterDeps } from "./speed/disk-meter.ts";

export interface NodeStorageOptions
  extends Pick<NodeOptions, "engine" | "compression" | "cacheBytes" | "dataCheckSeconds"> {
  readonly limits: NodeLimits;
  readonly isMember: boolean;
}

export interface NodeStorageDeps extends Omit<DamageWatchDeps, "log">, Pick<DiskMeterDeps, "peers" | "showCall"> {
  readonly directory: DataDirectory;
  readonly clock: Clock;
  readonly log: Logger;
  readonly sweeper: Pick<BufferSweeper, "noteEntries" | "noteAbandoned">;
  readonly level: () => number;
  readonly signal: AbortSignal | undefined;
}

export class NodeStorage {
  readonly damage: DamageWatch;
  readonly check: DataCheck;
  readonly meter: DiskMeter;
  readonly #options: NodeStorageOptions;
  readonly #deps: NodeStorageDeps;
  readonly #choice: EngineChoice;
  #store: NodeStore | undefined;
  #plane: DataPlane | undefined;
  readonly #disk: DiskUse;
  #indexes: IndexMemory | undefined;
  #space: DiskSpace | undefined;

  constructor(options: NodeStorageOptions, deps: NodeStorageDeps) {
    const { directory, clock, log } = deps;
    this.#options = options;
    this.#deps = deps;
    this.#choice = new EngineChoice(options.engine, { ...deps, createStore: this.#createStore });
    const openTables = openTablesWithin(options.limits.memory.indexBytes);
    this.#disk = new DiskUse(directory.path, clock, { openTables, log });
    this.meter = new DiskMeter({ ...deps, readCounters: createCounterReader(directory.path), signals: process });
    directory.calls = this.meter;
    this.damage = new DamageWatch(deps);
    this.check = new DataCheck(1000 * options.dataCheckSeconds, {
      directory: directory.path,
      clock,
      log,
      store: { check: (from) => this.store.check(from) },
      engine: () => directory.identity.engine,
      segments: () => this.#plane?.log.index.segments ?? [],
      account: () => present(this.#plane, "the data plane that has the segments").engine.account,
      onDamage: this.damage.report,
    });
  }

  /** The status text that says what `prepare` is waiting for. */
  get progress(): string {
    return this.#choice.progress ?? "its database";
  }

  get isConverting(): boolean {
    return this.#choice.progress !== undefined;
  }

  /** The node's store. Use it only after `prepare`. */
  get store(): NodeStore {
    const { directory } = this.#deps;
    const mayChange = this.#options.isMember && this.#choice.mayChange;
    this.#store ??= new NodeStore({
      location: directory.databasePath,
      create: () => this.#createStore(directory.identity.engine, directory.databasePath),
      beforeFirstWrite: mayChange ? () => this.#choice.beforeFirstWrite() : undefined,
      onDamage: this.damage.report,
      calls: this.meter,
      mayCompact: () => this.#space?.hasRoomForBlobs ?? true,
    });
    return this.#store;
  }

  /** The status of the node's storage, or undefined until the engine is chosen. */
  get report(): StorageReport | undefined {
    const { engine } = this.#deps.directory.identity;
    const indexes = this.#indexes?.report;
    return this.#store?.disk && { engine, blocker: this.#choice.blocker, damage: this.damage.damage, indexes };
  }

  /** The size of the data directory at the last measurement. */
  get diskBytes(): number {
    return this.#disk.sizeBytes;
  }

  get isCompacting(): boolean {
    return this.#space?.reclaimer.isCompacting ?? false;
  }

  /** Handles the COMPACT command. Returns an error reply, or undefined if the compaction will run. Call it only after `services`. */
  compact(): string | undefined {
    return present(this.#space, "a started node's disk space").compact();
  }

  async prepare(): Promise<void> {
    await this.#choice.atStart();
    // Measuring the data directory visits every file, so the startup waits for it only if the disk is nearly full.
    // In that case, the size is needed to decide whether the first write can be accepted.
    const { availableBytes, sizeBytes } = measureFileSystem(this.#deps.directory.path);
    if (availableBytes < 2 * WATERMARK_SHARE * sizeBytes) await this.#disk.measure();
  }

  /** Creates the storage's background services, and returns them in starting order. The data plane must be started before them. */
  services(plane: DataPlane): readonly Service[] {
    const { directory, clock, log } = this.#deps;
    const { store } = this;
    const { memory, openFiles, ioThreads } = this.#options.limits;
    this.#plane = plane;
    const budget = { memory, ioThreads, chosenCacheBytes: this.#options.cacheBytes };
    this.#indexes = new IndexMemory(budget, {
      clock,
      log,
      indexUse: () => (store.disk instanceof RocksStore ? store.disk.indexUse() : undefined),
      limitCache: (sizeBytes) => plane.engine.elasticCache.setCeiling(sizeBytes),
      limitReads: (count) => plane.engine.limitReads(count),
      reopen: () => plane.engine.flusher.reopenStore(),
    });
    const held = new HeldFiles(
      {
        directory: directory.databasePath,
        tableDescriptors: openFiles.database - DATABASE_FILES,
        isNeeded: () => store.disk instanceof LevelStore,
      },
      clock,
    );
    this.#space = new DiskSpace(plane, { directory: directory.path, store, clock, log });
    const { compression } = this.#options;
    if (compression !== "lz4" && store.disk instanceof LevelStore)
      log.warn({ compression }, "LevelDB ignores the option compression and uses Snappy: convert this node to RocksDB");
    if (store.damageAtOpen !== undefined) this.damage.report(store.damageAtOpen);
    return [this.#disk, this.meter, this.#space, held, this.#indexes, this.check];
  }

  readonly #createStore = (engine: StorageEngine, location: string): DiskStore => {
    const { memory, openFiles } = this.#options.limits;
    const { memtableBytes, blockCacheBytes } = memory;
    const { noteEntries: onIterated, noteAbandoned: onAbandoned } = this.#deps.sweeper;
    if (engine === "LevelDB") {
      const maxOpenFiles = openTablesWithin(memory.indexBytes);
      return new LevelStore({ location, memtableBytes, blockCacheBytes, maxOpenFiles, onIterated, onAbandoned });
    }
    const { sizeBytes } = measureFileSystem(this.#deps.directory.path);
    const tuning = {
      memtableBytes: fitMemtable(memory.rocks.memtableBytes, sizeBytes),
      blockCacheBytes,
      indexBytes: indexLimitBytes(memory),
      descriptors: openFiles.database - DATABASE_FILES,
      compression: this.#options.compression,
    };
    return new RocksStore({ location, tuning, onIterated });
  };
}

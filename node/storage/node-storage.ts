/**
 * Owns a node's database and its maintenance: converting it, checking for damage, and managing index memory and disk space.
 *
 *   await storage.prepare()                        converts a LevelDB database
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
import { RocksStore } from "../engine/rocksdb/rocksdb-store.ts";
import { fitMemtable } from "../engine/rocksdb/tuning.ts";
import { spareBytesForStubs } from "../engine/stubs/stub-limit.ts";
import type { BufferSweeper } from "../limits/buffer-sweeper.ts";
import { DiskUse } from "../limits/disk-use.ts";
import { indexLimitBytes } from "../limits/index-limit.ts";
import type { NodeLimits } from "../limits/node-limits.ts";
import { DATABASE_FILES } from "../limits/open-files.ts";
import { WATERMARK_SHARE } from "../meta/reports/disk-report.ts";
import type { StorageReport } from "../meta/storage-engine.ts";
import type { NodeOptions } from "../options/node-options.ts";
import { Conversion } from "./conversion.ts";
import { DamageWatch, type DamageWatchDeps } from "./damage-watch.ts";
import { DataCheck } from "./data-check.ts";
import { IdentityWatch } from "./identity-watch.ts";
import { IndexMemory } from "./index-memory.ts";
import { NodeStore } from "./node-store.ts";
import { DiskSpace } from "./space/disk-space.ts";
import { createCounterReader } from "./speed/device-counters.ts";
import { createReadAheadCheck } from "./speed/device-read-ahead.ts";
import { DiskMeter, type DiskMeterDeps } from "./speed/disk-meter.ts";

export interface NodeStorageOptions extends Pick<NodeOptions, "compression" | "cacheBytes" | "dataCheckSeconds"> {
  readonly limits: NodeLimits;
}

export interface NodeStorageDeps extends Omit<DamageWatchDeps, "log">, Pick<DiskMeterDeps, "peers" | "showCall"> {
  readonly directory: DataDirectory;
  readonly clock: Clock;
  readonly log: Logger;
  readonly sweeper: Pick<BufferSweeper, "noteEntries">;
  readonly signal: AbortSignal | undefined;
}

export class NodeStorage {
  readonly damage: DamageWatch;
  readonly check: DataCheck;
  readonly meter: DiskMeter;
  /** The node's store. Open it only after `prepare`. */
  readonly store: NodeStore;
  readonly #options: NodeStorageOptions;
  readonly #deps: NodeStorageDeps;
  readonly #conversion: Conversion;
  readonly #rocks: RocksStore;
  #plane: DataPlane | undefined;
  readonly #disk: DiskUse;
  readonly #checkReadAhead: (blobBytes: number) => number | undefined;
  #indexes: IndexMemory | undefined;
  #space: DiskSpace | undefined;

  constructor(options: NodeStorageOptions, deps: NodeStorageDeps) {
    const { directory, clock, log } = deps;
    this.#options = options;
    this.#deps = deps;
    this.#conversion = new Conversion({
      ...deps,
      createStore: this.#createStore,
      onIterated: deps.sweeper.noteEntries,
    });
    this.#disk = new DiskUse(directory.path, clock);
    this.meter = new DiskMeter({ ...deps, readCounters: createCounterReader(directory.path), signals: process });
    this.#checkReadAhead = createReadAheadCheck(directory.path);
    this.damage = new DamageWatch(deps);
    this.#rocks = this.#createStore(directory.databasePath);
    this.store = new NodeStore(this.#rocks, {
      location: directory.databasePath,
      onDamage: this.damage.report,
      calls: this.meter,
      mayCompact: () => this.#space?.hasRoomForBlobs ?? true,
    });
    this.check = new DataCheck(1000 * options.dataCheckSeconds, {
      directory: directory.path,
      clock,
      log,
      store: this.store,
      segments: () => this.#plane?.log.index.segments ?? [],
      account: () => present(this.#plane, "the data plane that has the segments").engine.account,
      onDamage: this.damage.report,
    });
  }

  /** The status text that says what `prepare` is waiting for. */
  get progress(): string {
    const { percent } = this.#conversion;
    return percent === undefined ? "its database" : `its database to be converted to RocksDB: ${percent} % done`;
  }

  get isConverting(): boolean {
    return this.#conversion.percent !== undefined;
  }

  get report(): StorageReport {
    const largeReadAheadKib = this.#checkReadAhead(this.#space?.blobBytes ?? 0);
    return { damage: this.damage.damage, indexes: this.#indexes?.report, largeReadAheadKib };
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
    const { directory } = this.#deps;
    if (directory.identity.engine === "LevelDB") await this.#conversion.run();
    // Measuring the data directory visits every file, so the startup waits for it only if the disk is nearly full.
    // In that case, the size is needed to decide whether the first write can be accepted.
    const { availableBytes, sizeBytes } = measureFileSystem(directory.path);
    if (availableBytes < 2 * WATERMARK_SHARE * sizeBytes) await this.#disk.measure();
  }

  /** Creates the storage's background services, and returns them in starting order. The data plane must be started before them. */
  services(plane: DataPlane): readonly Service[] {
    const { directory, clock, log } = this.#deps;
    const { store } = this;
    const { memory, memoryLimit, ioThreads } = this.#options.limits;
    this.#plane = plane;
    plane.engine.elasticCache.setSpare(spareBytesForStubs(memoryLimit, memory.cacheBytes));
    const budget = { memory, ioThreads, chosenCacheBytes: this.#options.cacheBytes };
    this.#indexes = new IndexMemory(budget, {
      clock,
      log,
      indexUse: () => this.#rocks.indexUse(),
      limitCache: (sizeBytes) => plane.engine.elasticCache.setCeiling(sizeBytes),
      limitReads: (count) => plane.engine.limitReads(count),
      reopen: () => plane.engine.flusher.reopenStore(),
    });
    this.#space = new DiskSpace(plane, { directory: directory.path, store, clock, log });
    if (store.damageAtOpen !== undefined) this.damage.report(store.damageAtOpen);
    const identity = new IdentityWatch(directory.identityPath, this.#deps);
    return [identity, this.#disk, this.meter, this.#space, this.#indexes, this.check];
  }

  readonly #createStore = (location: string): RocksStore => {
    const { memory, openFiles } = this.#options.limits;
    const { sizeBytes } = measureFileSystem(this.#deps.directory.path);
    const tuning = {
      memtableBytes: fitMemtable(memory.memtableBytes, sizeBytes),
      blockCacheBytes: memory.blockCacheBytes,
      indexBytes: indexLimitBytes(memory),
      descriptors: openFiles.database - DATABASE_FILES,
      compression: this.#options.compression,
    };
    return new RocksStore({ location, tuning, onIterated: this.#deps.sweeper.noteEntries });
  };
}

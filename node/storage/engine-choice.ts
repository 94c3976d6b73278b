/** Chooses the storage engine for a node's database, and converts the database if necessary. */

import { codeOf, messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { loadBinding } from "../engine/rocksdb/binding.ts";
import { isStoreDamage } from "../engine/store/store.ts";
import type { StorageEngine } from "../meta/storage-engine.ts";
import type { NodeOptions } from "../options/node-options.ts";
import { type ConversionDeps, convertDatabase, refuseForRoom } from "./conversion.ts";

/** The feature level that RocksDB requires. Below it, a node might still be rolled back to a release that cannot read RocksDB. */
const ROCKSDB_LEVEL = 3;
const NAMED: Readonly<Record<NodeOptions["engine"], StorageEngine | undefined>> = {
  auto: undefined,
  rocksdb: "RocksDB",
  leveldb: "LevelDB",
};

export interface EngineChoiceDeps extends Omit<ConversionDeps, "onProgress"> {
  readonly log: Logger;
  /** The cluster's feature level, as far as the node knows it. */
  readonly level: () => number;
  /** Replaces the function that loads the RocksDB addon. @throws OperatingError `EngineUnavailable` if the addon cannot be loaded. */
  readonly loadRocksDb?: () => unknown;
}

export class EngineChoice {
  /** Why the node does not use the wanted engine (see StorageReport). */
  blocker: string | undefined;
  /** During a conversion, the status text that says what the node is waiting for. */
  progress: string | undefined;
  readonly #named: StorageEngine | undefined;
  readonly #deps: EngineChoiceDeps;

  constructor(option: NodeOptions["engine"], deps: EngineChoiceDeps) {
    this.#named = NAMED[option];
    this.#deps = deps;
  }

  /** Whether the engine is LevelDB although the options do not demand it. Such a database may switch to RocksDB while it is empty. */
  get mayChange(): boolean {
    return this.#named !== "LevelDB" && this.#deps.directory.identity.engine === "LevelDB";
  }

  /**
   * Chooses the engine for a new data directory, or converts an existing database to the engine that the options name.
   * If the conversion is not possible, the database stays as it is, and `blocker` holds the reason.
   * @throws OperatingError `EngineUnavailable` if the options name RocksDB and it cannot be loaded.
   * @throws OperatingError `Stopping` if the node is stopped during the conversion.
   */
  async atStart(): Promise<void> {
    const { directory } = this.#deps;
    if (this.#named === "RocksDB") this.#loadRocksDb();
    if (!directory.hasDatabase) return directory.setEngine(this.#chooseForNew());
    if (this.#named === undefined || this.#named === directory.identity.engine) return;
    const refusal = this.#named === "RocksDB" && !this.#hasLevel ? undefined : await refuseForRoom(directory);
    if (refusal !== undefined) this.#block(refusal);
    else if (this.#named === "LevelDB" || this.#hasLevel) await this.#convert(this.#named);
    else this.#blockForLevel();
  }

  /** Replaces the empty LevelDB database with RocksDB, if the cluster has reached ROCKSDB_LEVEL since the node started. */
  async beforeFirstWrite(): Promise<void> {
    const { directory, log } = this.#deps;
    this.blocker = undefined;
    if (this.#chooseForNew() !== directory.identity.engine) await convertDatabase("RocksDB", this.#deps);
    else if (this.#named === "RocksDB" && !this.#hasLevel) this.#blockForLevel();
    log.info({ engine: directory.identity.engine }, "created the database");
  }

  get #hasLevel(): boolean {
    return this.#deps.level() >= ROCKSDB_LEVEL;
  }

  #loadRocksDb(): void {
    (this.#deps.loadRocksDb ?? loadBinding)();
  }

  #chooseForNew(): StorageEngine {
    if (this.#named === "LevelDB") return "LevelDB";
    try {
      // Load the RocksDB addon even while the feature level is too low for it.
      // The empty database may still switch to RocksDB, and its first write should not have to wait for the addon to load.
      this.#loadRocksDb();
    } catch (error) {
      if (this.#hasLevel) this.#block(messageOf(error));
      return "LevelDB";
    }
    return this.#hasLevel ? "RocksDB" : "LevelDB";
  }

  async #convert(engine: StorageEngine): Promise<void> {
    const { directory, log } = this.#deps;
    const from = directory.identity.engine;
    let loggedPercent = 0;
    const onProgress = (share: number): void => {
      const percent = Math.floor(100 * share);
      this.progress = `its database to be converted to ${engine}: ${percent} % done`;
      if (percent < loggedPercent + 10) return;
      loggedPercent = percent;
      log.info({ engine, percent }, "converting the database");
    };
    log.info({ from, engine }, "converting the database");
    onProgress(0);
    try {
      await convertDatabase(engine, { ...this.#deps, onProgress });
      log.info({ from, engine }, "converted the database");
    } catch (error) {
      if (codeOf(error) !== "StoreFull" && !isStoreDamage(error)) throw error;
      const remedy =
        codeOf(error) === "StoreFull"
          ? "the disk filled up: enlarge the volume, then restart the node"
          : messageOf(error);
      this.#block(`the conversion failed, because ${remedy}`);
    } finally {
      this.progress = undefined;
    }
  }

  #blockForLevel(): void {
    this.#block(`RocksDB needs feature level ${ROCKSDB_LEVEL}: restart the node once the cluster has reached it`);
  }

  #block(blocker: string): void {
    this.blocker = blocker;
    const wanted = this.#named ?? "RocksDB";
    this.#deps.log.warn({ blocker }, `this node does not use ${wanted}`);
  }
}

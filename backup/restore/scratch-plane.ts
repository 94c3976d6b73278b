/**
 * A node's data plane in a scratch directory.
 * It rebuilds slots of an archived table from a snapshot and the log, as a follower would.
 * The slots never lead, so only log entries advance their time, and no key expires early.
 * Nothing is synced, because the slot is rebuilt after a crash. A disk error fails every call at once.
 */

import { join } from "node:path";
import { assert, present } from "../../node/base/assert.ts";
import type { HashKey } from "../../node/base/bytes/hash.ts";
import { type Clock, delay } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { silentLogger } from "../../node/base/log.ts";
import { Prng } from "../../node/base/prng.ts";
import { type FileSystem, type LogFile, NodeFileSystem } from "../../node/binlog/file-system.ts";
import { DataPlane } from "../../node/data-plane.ts";
import { RocksStore } from "../../node/engine/rocksdb/rocksdb-store.ts";
import type { Store } from "../../node/engine/store/store.ts";
import { type ClusterId, type NodeId, replicaId, type TableId } from "../../node/meta/ids.ts";
import { MIN_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import { UNMEASURED_MEMORY } from "../../node/resp/working-memory.ts";
import type { StoredSlot } from "../../node/shard/hash/stored-slot.ts";
import type { SnapshotEntry, SnapshotSource, SnapshotState } from "../../node/shard/replica/replica-log.ts";
import { commandRegistry } from "./core/touched-keys.ts";
import { isDiskFull, removeScratch, scratchError } from "./scratch-directory.ts";

const MIB = 1024 * 1024;
const CACHE_BYTES = 64 * MIB;
const SEGMENT_BYTES = 16 * MIB;
const TUNING = { memtableBytes: 16 * MIB, blockCacheBytes: 8 * MIB, indexBytes: 64 * MIB, descriptors: 256 };
/** How long `close` waits for a failed data plane to stop. The plane may otherwise wait for its disk forever. */
const FAILED_STOP_MS = 2000;
const ANY_ID = "0".repeat(32);

export interface ScratchPlaneOptions {
  /** The plane creates this directory, and `close` deletes it. */
  readonly directory: string;
  readonly table: TableId;
  readonly hashKey: HashKey;
  /** Whether the archived table has approximate counts. An exact slot would trust those of the base copy. */
  readonly isApproximate: boolean;
}

/** The steps that rebuild one slot, in their order. */
export interface ScratchSlot {
  install(entries: readonly SnapshotEntry[]): Promise<void>;
  commit(): Promise<void>;
  replay(bodies: readonly Buffer[]): Promise<void>;
  /** Opens the slot's records for reading. The caller must close the result. */
  open(): Promise<StoredSlot>;
  /** Opens a snapshot of the slot, in the form of a base copy. The caller must close it. */
  openSnapshot(): Promise<SnapshotSource>;
}

export class ScratchPlane {
  readonly store: Store;
  readonly #options: ScratchPlaneOptions;
  readonly #clock: Clock;
  readonly #plane: DataPlane;
  readonly #failure = new AbortController();

  constructor(options: ScratchPlaneOptions, clock: Clock) {
    const { directory, hashKey, isApproximate } = options;
    const fatal = (error: unknown) => this.#fail(error);
    this.#options = options;
    this.#clock = clock;
    this.store = createStore(join(directory, "database"), fatal);
    this.#plane = new DataPlane(
      {
        paths: { root: directory, binlog: join(directory, "binlog"), lostWrites: join(directory, "lost-writes") },
        identity: { cluster: ANY_ID as ClusterId, node: ANY_ID as NodeId },
        fsync: "no",
        cacheBytes: CACHE_BYTES,
        segmentBytes: SEGMENT_BYTES,
        followerLogBytes: 0,
        pinnedLogBytes: 4 * SEGMENT_BYTES,
        watermarkBytes: 0,
        hashKeyOf: () => hashKey,
        isApproximate: () => isApproximate,
        hasPeers: () => false,
        // Entries replay at their own level. A copy of the slot may go to a cluster that can still be rolled back.
        level: () => MIN_FEATURE_LEVEL,
      },
      {
        clock,
        store: this.store,
        files: createFiles(fatal),
        memory: UNMEASURED_MEMORY,
        seeds: new Prng(0),
        resolve: (argv) => commandRegistry.resolve(argv),
        logger: silentLogger,
        fatal,
      },
    );
  }

  async start(): Promise<void> {
    await this.#guard(() => this.#plane.start());
    this.#plane.setActiveExpiry(false);
  }

  /**
   * Begins to rebuild a slot from a base copy. The caller may leave out the records that the log does not touch.
   * @param base the base copy's metadata. Its key counts need no adjustment for the records that are left out.
   */
  async begin(slot: number, base: SnapshotState): Promise<ScratchSlot> {
    const { table } = this.#options;
    const { replicas } = this.#plane;
    await this.#guard(() => replicas.create([{ table, slot, replica: replicaId(slot + 1) }]));
    const replica = present(replicas.find(table, slot), "a replica that was just created");
    const sink = await this.#guard(() => replica.installSnapshot(base));
    const replay = async (bodies: readonly Buffer[]) => {
      const result = replica.appendFromLeader(bodies);
      if (result.kind !== "appended") {
        const problem = `the archived log of slot ${slot} has an invalid entry after index ${replica.last.index}`;
        throw new OperatingError("ArchiveDamaged", `${problem}; restore an earlier moment`);
      }
      await replica.applyAll();
      assert(replica.applied.index === result.last.index, "a follower executes all that it has appended");
    };
    return {
      install: (entries) => this.#guard(() => sink.write(entries)),
      commit: () => this.#guard(() => sink.commit()),
      replay: (bodies) => this.#guard(() => replay(bodies)),
      open: () => this.#guard(() => replica.openStored()),
      openSnapshot: () => this.#guard(() => replica.openSnapshot(Number.POSITIVE_INFINITY, true)),
    };
  }

  async close(): Promise<void> {
    await this.#guard(() => this.#plane.stop()).catch(async () => {
      const stopped = new AbortController();
      await Promise.race([this.#plane.stop(), delay(this.#clock, FAILED_STOP_MS, stopped.signal)]).catch(() => {});
      stopped.abort();
      await this.store.close().catch(() => {});
    });
    removeScratch(this.#options.directory);
  }

  #fail(error: unknown): void {
    const isOfDisk = /^(E[A-Z]+$|Store)/.test(codeOf(error) ?? "");
    this.#failure.abort(isOfDisk ? scratchError(error, this.#options.directory) : error);
  }

  /**
   * Runs `work`, but rejects as soon as the data plane reports a failure.
   * On a full disk, `work` itself would hang, because a node's code waits for free space.
   */
  async #guard<Result>(work: () => Promise<Result>): Promise<Result> {
    const { signal } = this.#failure;
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    const abort = () => reject(signal.reason);
    signal.addEventListener("abort", abort);
    work().then(resolve, (error: unknown) => this.#fail(error));
    return await promise.finally(() => signal.removeEventListener("abort", abort));
  }
}

function createStore(location: string, onFailure: (error: unknown) => void): Store {
  const store = new RocksStore({ location, tuning: TUNING });
  const write = store.write.bind(store);
  store.write = (batch, options) =>
    write(batch, { ...options, sync: false }).catch((error: unknown) => {
      onFailure(error);
      throw error;
    });
  return store;
}

function createFiles(onFailure: (error: unknown) => void): FileSystem {
  const files = new NodeFileSystem();
  const reporting = <Result>(work: () => Result): Result => {
    try {
      return work();
    } catch (error) {
      if (isDiskFull(error)) onFailure(error);
      throw error;
    }
  };
  const openFile = files.open.bind(files);
  const open: FileSystem["open"] = (path, mode) => {
    const file = reporting(() => openFile(path, mode));
    const writeFile = file.write.bind(file);
    const write: LogFile["write"] = (buf, range, position) => reporting(() => writeFile(buf, range, position));
    return Object.assign(file, { write, syncNow: () => {}, sync: async () => {} });
  };
  return Object.assign(files, { open, syncDirectory: () => {}, syncDirectoryInBackground: async () => {} });
}

/**
 * The data plane of a node: the database, the binlog, the slots and their maintenance. It knows nothing of clients or peers.
 *
 *   const plane = new DataPlane(options, deps)
 *   await plane.start()            recovered: every replica's role is still unknown
 *   plane.executors / plane.replicas
 *   await plane.stop()             flushed, synced, closed
 *
 * `start` throws an OperatingError if recovery.ts or the store refuses the data on disk.
 */

import type { Activity } from "./base/activity.ts";
import type { Argv } from "./base/argv.ts";
import { present } from "./base/assert.ts";
import type { HashKey } from "./base/bytes/hash.ts";
import type { Clock } from "./base/clock.ts";
import { OperatingError } from "./base/errors.ts";
import type { Service } from "./base/lifecycle.ts";
import type { Logger } from "./base/log.ts";
import type { Prng } from "./base/prng.ts";
import { SerialQueue } from "./base/serial-queue.ts";
import { TimeAccount } from "./base/time/time-account.ts";
import { Binlog } from "./binlog/binlog.ts";
import type { FileSystem } from "./binlog/file-system.ts";
import { isBehind } from "./binlog/local-record.ts";
import { prepareLogDirectory } from "./binlog/staging.ts";
import { SyncMark } from "./binlog/sync-mark.ts";
import type { FsyncPolicy } from "./binlog/syncer.ts";
import type { Command } from "./commands/table/command.ts";
import { Engine } from "./engine/engine.ts";
import { engineOptions } from "./engine/engine-options.ts";
import type { MeasureSystem } from "./engine/reads/device-times.ts";
import type { Store } from "./engine/store/store.ts";
import type { ClusterId, NodeId, TableId } from "./meta/ids.ts";
import { nodeOptions } from "./options/node-options.ts";
import type { WorkingMemory } from "./resp/working-memory.ts";
import { EngineSlotCopies } from "./shard/copies/slot-copies.ts";
import { DiskRoom } from "./shard/disk/room.ts";
import { FieldReaper } from "./shard/field-reaper.ts";
import { LogTrimmer } from "./shard/log-trimmer.ts";
import { replayAtStart } from "./shard/replay/start-replay.ts";
import { LogHistory } from "./shard/replica/log-history.ts";
import { SlotHost } from "./shard/replica/slot-host.ts";
import type { SlotCopies } from "./shard/replica/slot-replica.ts";
import { ShardNode } from "./shard/shard-node.ts";
import { Shards } from "./shard/shards.ts";
import { ExpiryClock } from "./shard/time/expiry-clock.ts";
import { NodeTime } from "./shard/time/node-time.ts";
import { type SlotAhead, SlotsAheadFinder } from "./shard/time/slots-ahead.ts";
import { TurnLogGate } from "./shard/turn-log-gate.ts";

const UNWRITABLE = "MISCONF this node's database is damaged and accepts no writes: see its log";
const GIB = 1024 * 1024 * 1024;
/** Recovery reads at most about this much log. */
const DEFAULT_PINNED_LOG_BYTES = GIB / 2;
/** The index of the log that waits for the archiver may take this much memory, as a fraction of the cache's size. */
const ARCHIVE_INDEX_SHARE = 1 / 4;
const STUB_MISMATCH =
  "a stub differed from the database, so the slot reads before every write until a restart: run `pika verify`, and report this bug";

export interface DataPlaneOptions {
  /** The data directory and its parts, see engine/data-directory.ts. */
  readonly paths: { readonly root: string; readonly binlog: string; readonly lostWrites: string };
  readonly identity: { readonly cluster: ClusterId; readonly node: NodeId };
  readonly fsync: FsyncPolicy;
  /** Whether the node keeps a `syncMark`. A node without peers needs none. */
  readonly hasSyncMark?: boolean;
  readonly cacheBytes: number;
  /** The size of libuv's thread pool. */
  readonly poolThreads?: number | undefined;
  readonly segmentBytes?: number;
  readonly followerLogBytes?: number;
  readonly copyLogBytes?: number;
  readonly pinnedLogBytes?: number;
  /** The free disk space below which writes are refused. `DiskRoomOptions` gives the default. */
  readonly watermarkBytes?: number;
  /** The maximum size of the reserve file, which is deleted to free space on a full disk. The default is 0, for no reserve. */
  readonly reserveLimitBytes?: number;
  /** Returns a table's hash key. It must cover the tables known at startup and those created later. */
  readonly hashKeyOf: (table: TableId) => HashKey | undefined;
  /**
   * Whether a recovered slot has other replicas or belongs to a consistent table.
   * If so, its log is replayed only once its role is known.
   */
  readonly hasPeers: (table: TableId, slot: number) => boolean;
  /** Whether an archiver reads the table's log. */
  readonly isArchived?: (table: TableId) => boolean;
  /** Whether a table has an ordered index, as known at startup. `replicas.switchIndexes` overrides this later. */
  readonly hasOrderedKeys?: (table: TableId) => boolean;
  /** Whether a table has `keyCount: Approximate`. */
  readonly isApproximate?: (table: TableId) => boolean;
  /** Whether a table has a `volatile-*` eviction policy, which finds its keys through the expiry index. */
  readonly evictsByExpiry?: (table: TableId) => boolean;
  /** The feature level of new entries. */
  readonly level: () => number;
}

export interface DataPlaneDeps {
  readonly memory: WorkingMemory;
  readonly clock: Clock;
  readonly store: Store;
  readonly files: FileSystem;
  /** Returns the total time that this thread has waited for a CPU core. If absent, long commands take no throttling pauses. */
  readonly coreWaitMs?: () => number;
  readonly measureSystem?: MeasureSystem;
  /** Publishes which command is running, so that the liveness probe's thread can report it. */
  readonly activity?: Activity | undefined;
  /** See `RecoveryOptions.onProgress`. */
  readonly onRecoveryProgress?: () => void;
  /** Generates the seeds of random commands, such as SPOP. */
  readonly seeds: Prng;
  /** Looks up the command for an argument list. Returns an error text for an unknown name or a wrong number of arguments. */
  readonly resolve: (argv: Argv) => Command<never> | string;
  readonly logger: Logger;
  /**
   * Called when damage is found in the binlog or in a record.
   * With this callback, the node keeps running, and only the command that hits the damage fails.
   * If the damage makes the database unwritable, the node refuses writes from then on.
   */
  readonly onDamage?: (error: unknown) => void;
  /** Ends the process at once, so that it acknowledges nothing that may not be durable. */
  readonly fatal: (error: unknown) => void;
}

/** The results of recovery, which are logged at startup. */
export interface StartReport {
  readonly replicaCount: number;
  readonly replayedCount: number;
  readonly cutBytes: number;
}

export class DataPlane implements Service {
  readonly engine: Engine;
  readonly time = new NodeTime();
  /** The number of lost writes since startup: log entries that this node had accepted but a new leader never received. */
  lostEntryCount = 0;
  /**
   * The file from which the next startup learns whether the log may have lost unsynced entries.
   * Undefined before log recovery, and without the option `hasSyncMark`.
   */
  syncMark: SyncMark | undefined;
  onFsyncChanged: ((policy: FsyncPolicy) => void) | undefined;
  readonly #options: DataPlaneOptions;
  readonly #deps: DataPlaneDeps;
  readonly #gate = new TurnLogGate();
  readonly #room: DiskRoom;
  readonly #slotsAhead: SlotsAheadFinder;
  #log: Binlog | undefined;
  #shards: Shards | undefined;
  #host: SlotHost | undefined;
  #logTrimmer: LogTrimmer | undefined;
  #expiryClock: ExpiryClock | undefined;
  #starting: Promise<void> = Promise.resolve();
  #stopping: Promise<void> | undefined;
  readonly #stopSignal = new AbortController();
  /** `#saving` is the most recently started save, which may have finished. `#nextSave` is the save queued after it. */
  #saving: Promise<void> = Promise.resolve();
  #nextSave: Promise<void> | undefined;
  #report: StartReport = { replicaCount: 0, replayedCount: 0, cutBytes: 0 };

  constructor(options: DataPlaneOptions, deps: DataPlaneDeps) {
    this.#options = options;
    this.#deps = deps;
    const { clock, store, files, fatal } = deps;
    this.time.logSlotTimes = () => {
      for (const shard of this.executors.all()) shard.advanceTime();
      this.executors.requestEnd();
    };
    this.#slotsAhead = new SlotsAheadFinder(clock, this.time);
    this.#room = new DiskRoom(
      {
        directory: options.paths.root,
        watermarkBytes: options.watermarkBytes,
        reserveLimitBytes: options.reserveLimitBytes ?? 0,
      },
      { files, clock, logger: deps.logger },
    );
    this.engine = new Engine(engineOptions(options.cacheBytes, options.poolThreads), {
      store,
      clock,
      account: new TimeAccount(clock, deps.coreWaitMs),
      measureSystem: deps.measureSystem,
      memory: deps.memory,
      log: this.#gate,
      onDamage: deps.onDamage,
      fatal,
      ...(deps.onDamage && { onUnwritable: () => this.#room.refuseAll(UNWRITABLE) }),
      ceilingOf: (space) => this.executors.find(space.table as TableId, space.slot)?.followersAcknowledged ?? Infinity,
      commitIndexOf: (space) => this.executors.find(space.table as TableId, space.slot)?.flushableIndex ?? Infinity,
      makeDiskRoom: () => this.#room.makeRoom(),
      isDiskLow: () => !this.#room.hasRoom,
      isServed: (space) => this.executors.isServed(space.table as TableId, space.slot),
      isHeldUp: (space) => this.executors.find(space.table as TableId, space.slot)?.isHeldUp === true,
      needsOldValues: (space) => this.executors.needsOldValues(space.table as TableId, space.slot),
      mayKeepExpiryEntries: ({ table }) => options.evictsByExpiry?.(table as TableId) !== true,
      onStubMismatch: ({ table, slot }) => deps.logger.error({ table, slot }, STUB_MISMATCH),
    });
  }

  /** The local replicas, as the code that executes commands sees them. */
  get executors(): Shards {
    return present(this.#shards, "a started data plane's slots");
  }

  /** The local replicas, as replication sees them. */
  get replicas(): SlotHost {
    return present(this.#host, "a started data plane's replicas");
  }

  get log(): Binlog {
    return present(this.#log, "a started data plane's log");
  }

  get room(): DiskRoom {
    return this.#room;
  }

  /** The component that deletes old binlog segments. */
  get logTrimmer(): LogTrimmer {
    return present(this.#logTrimmer, "a started data plane's log trimmer");
  }

  get report(): StartReport {
    return this.#report;
  }

  /** The slots led here whose time is ahead of the clock. It visits every replica. */
  findSlotsAhead(): SlotAhead[] {
    return this.#slotsAhead.find(this.executors.all());
  }

  /** Returns how long to delay a client's next write because flushing has fallen behind, in ms. */
  writeDelayMs(): number {
    return this.engine.flusher.writeDelayMs();
  }

  /**
   * The wall-clock time up to which all executed writes are durable in the database itself, without the log.
   * It advances at most 250 ms after a flush ends, and never goes back. It stands still on an idle node, and lags by a few
   * seconds under steady writes. Before the first flush it is the start time, as in Redis. Reading it is cheap.
   */
  get lastSaveMs(): number {
    return this.engine.flusher.saveTime.lastMs;
  }

  /**
   * Flushes everything that was executed before the call, without blocking commands. Afterwards `lastSaveMs` is at least the time
   * of the call, even if there was nothing to flush. Calls during a save share the next save.
   * Rejects with the errors of `Flusher.flush`, as on a full disk or if an append to the log fails meanwhile.
   */
  save(): Promise<void> {
    this.#nextSave ??= this.#saving.then(() => {
      this.#nextSave = undefined;
      const saved = this.engine.flusher.flushAll();
      this.#saving = saved.catch(() => undefined);
      return saved;
    });
    return this.#nextSave;
  }

  /** Changes the fsync policy. Entries that were written under a weaker policy are synced soon. */
  useFsync(policy: FsyncPolicy): void {
    const { syncer } = this.log;
    if (policy !== "always") this.syncMark?.setSynced(false);
    syncer.policy = policy;
    this.onFsyncChanged?.(policy);
    const mark = () => {
      if (syncer.policy === "always" && !isBehind(syncer.written, syncer.durable)) this.syncMark?.setSynced(true);
    };
    // The syncer has already reported any failure to `fatal`, so it is ignored here.
    if (policy !== "no") syncer.sync().then(mark, () => undefined);
  }

  /** DEBUG SET-ACTIVE-EXPIRE: whether expired records are removed before someone asks for them. */
  setActiveExpiry(isOn: boolean): void {
    this.engine.expirer.isEnabled = isOn;
    if (this.#expiryClock) this.#expiryClock.isEnabled = isOn;
  }

  /** Opens the database and recovers the replicas. @throws OperatingError `Stopping` if `stop` is called meanwhile. */
  start(): Promise<void> {
    this.#starting = this.#start();
    return this.#starting;
  }

  async #start(): Promise<void> {
    const { clock } = this.#deps;
    this.#deps.files.makeDirectory(this.#options.paths.root);
    // Remove half-written log entries first. On a full disk, the database may need their space to open.
    prepareLogDirectory(this.#deps.files, this.#options.paths.binlog);
    this.#room.prepareStart();
    await this.engine.open();
    const log = this.#recoverLog();
    const { node, shards, host } = this.#assemble(log);
    host.openRecovered();
    const { hasPeers } = this.#options;
    // Retain the whole log for now. Until a replica has a role, it is unknown which of its entries the other replicas lack.
    for (const shard of shards.all()) if (hasPeers(shard.table, shard.slot)) shard.followersNeedFrom = 1;
    log.start();
    this.#openSyncMark();
    await host.dropLeftovers();
    this.logTrimmer.start();
    this.#room.measureArchiveLog = () => this.logTrimmer.archiveLogBytes;
    this.#room.start();
    this.engine.start();
    const replayedCount = await replayAtStart(
      { node, shards, clock },
      {
        isWanted: ({ table, slot }) => !hasPeers(table, slot),
        pauseMs: () => this.writeDelayMs(),
        signal: this.#stopSignal.signal,
      },
    );
    const replicaCount = [...shards.all()].length;
    this.#expiryClock?.start();
    this.#report = { replicaCount, replayedCount, cutBytes: log.recovered.cutBytes };
    this.#deps.logger.info({ ...this.#report, closedCount: host.closedCount }, "data recovered");
  }

  /** How many entries of the log the replicas have not executed yet. */
  countUnreplayed(): number {
    let count = 0;
    for (const { log, state } of this.#shards?.all() ?? []) count += Math.max(0, log.index - state.index);
    return count;
  }

  /** Flushes everything, syncs and closes. A start in progress is aborted. The caller must have stopped executing commands. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#stopSignal.abort(new OperatingError("Stopping", "the node was stopped while it recovered its data"));
    await this.#starting.catch(() => undefined);
    this.#room.stop();
    this.#expiryClock?.stop();
    await this.#logTrimmer?.stop();
    this.#shards?.endTurn();
    await this.#shards?.close();
    try {
      await this.engine.close();
      // Everything is flushed, so trim the log now. The next start then has little to read.
      await this.#logTrimmer?.trim();
    } finally {
      await this.#stopLog();
      await this.#room.idle();
    }
  }

  #openSyncMark(): void {
    const { hasSyncMark, paths, fsync } = this.#options;
    if (!hasSyncMark) return;
    this.syncMark = new SyncMark(paths.root, this.#deps);
    // Recovery has synced the previous process's entries, so the log now counts as synced if every new write is synced too.
    this.syncMark.setSynced(fsync === "always");
  }

  async #stopLog(): Promise<void> {
    if (this.#log === undefined) return;
    const { syncer } = this.#log;
    const { written } = syncer;
    await this.#log.stop();
    if (!isBehind(written, syncer.durable)) this.syncMark?.setSynced(true);
  }

  #recoverLog(): Binlog {
    const { paths, identity, fsync, segmentBytes } = this.#options;
    const { clock, files, fatal } = this.#deps;
    const storedSlots = this.engine.storedSlots().map(
      ({ table, slot, record }) =>
        [
          { table: table as TableId, slot },
          { replica: record.replica as never, ...record.applied },
        ] as const,
    );
    const log = new Binlog(
      {
        directory: paths.binlog,
        identity,
        fsync,
        storedSlots,
        onProgress: this.#deps.onRecoveryProgress,
        ...(segmentBytes === undefined ? {} : { segmentBytes }),
      },
      {
        files,
        clock,
        fatal,
        account: this.engine.account,
        memory: this.#deps.memory,
        onDamage: this.#deps.onDamage,
        unstoredPositions: () => this.replicas.unstoredPositions(),
      },
    );
    this.#log = log;
    return log;
  }

  #assemble(log: Binlog): { readonly node: ShardNode; readonly shards: Shards; readonly host: SlotHost } {
    const { clock, seeds, resolve, files, logger, fatal, store } = this.#deps;
    const { paths, hashKeyOf, level } = this.#options;
    const room = this.#room;
    const node = new ShardNode({
      engine: this.engine,
      log,
      clock,
      time: this.time,
      seeds,
      account: this.engine.account,
      memory: this.#deps.memory,
      activity: this.#deps.activity,
      resolve,
      level,
      fatal,
      refuseForRoom: () => room.refuse(),
      diskReadCount: () => this.engine.diskReadCount,
      onCommandFailed: (error) =>
        logger.error({ error, isOfCommand: true }, "a command failed, and its client got an error"),
    });
    const shards = new Shards(node);
    const { engine } = this;
    engine.expirer.listeners.push(({ table, slot }, _database, key) => {
      const shard = shards.find(table as TableId, slot);
      if (shard?.role !== "leader") return;
      shard.keyspace.expiredKeys++;
      if (node.changes.listener) node.changes.noteExpired(shard.table, key);
    });
    const copies: SlotCopies = new EngineSlotCopies(
      { engine, store, node, shards, room },
      () => this.logTrimmer.limits.copyBytes,
    );
    const host = new SlotHost({
      engine,
      node,
      shards,
      copies,
      files,
      hashKeyOf,
      hasOrderedKeys: this.#options.hasOrderedKeys,
      isApproximate: this.#options.isApproximate,
      history: new LogHistory(log, files, paths.root),
      lostWritesDirectory: paths.lostWrites,
      lostWritesQueue: new SerialQueue(),
      onLostWrites: (lost) => {
        this.lostEntryCount += lost.count;
        logger.warn(lost, "entries that the new leader never had were set aside");
      },
    });
    shards.onLogFailed = (errorCode) => room.noteFailedWrite(errorCode);
    engine.expirer.listeners.push(({ table, slot }, database, key) => {
      const shard = node.events.isOn ? shards.find(table as TableId, slot) : undefined;
      if (shard?.role === "leader") node.events.noteExpired(shard.table, database, key);
    });
    engine.expirer.fields = new FieldReaper(node, shards);
    this.#expiryClock = new ExpiryClock({ clock, shards });
    this.#gate.log = log;
    this.#gate.shards = shards;
    this.#shards = shards;
    this.#host = host;
    this.#logTrimmer = this.#createLogTrimmer(log, { shards, host });
    return { node, shards, host };
  }

  #createLogTrimmer(log: Binlog, { shards, host }: { shards: Shards; host: SlotHost }): LogTrimmer {
    const { clock, fatal } = this.#deps;
    const { engine } = this;
    return new LogTrimmer(
      {
        followerBytes: this.#options.followerLogBytes ?? nodeOptions.followerLogBytes.default,
        copyBytes: this.#options.copyLogBytes ?? nodeOptions.copyLogBytes.default,
        archiveBytes: Number.POSITIVE_INFINITY,
        archiveIndexBytes: ARCHIVE_INDEX_SHARE * this.#options.cacheBytes,
        pinnedBytes: this.#options.pinnedLogBytes ?? DEFAULT_PINNED_LOG_BYTES,
      },
      {
        log,
        clock,
        fatal,
        slots: () => host.retention(this.#options.isArchived),
        roomBytes: () => this.#room.roomBytes,
        flush: async ({ table, slot }) => {
          // A follower's unapplied entries also keep old segments from being deleted, so start replaying them.
          // Do not await the replay, which may never end while new entries keep arriving.
          const shard = shards.find(table, slot);
          if (shard?.role === "follower") shard.replayRest().catch(fatal);
          const space = engine.slot(table, slot);
          if (space) await engine.flusher.flush(space);
        },
      },
    );
  }
}

/**
 * `pika node`: assembles the data plane, the peer links and the client port, and starts and stops them in order.
 * Start: data directory → HTTP → recovery → managers → calls → peers → replicas → clients.
 * A node that belongs to no cluster yet asks the managers first.
 * Stop: in reverse order. The node hands its slots over and answers pending commands.
 * Then it syncs the log and closes the database.
 */

import { randomBytes } from "node:crypto";
import { present } from "./base/assert.ts";
import { type Clock, SystemClock } from "./base/clock.ts";
import { type Service, stopAll } from "./base/lifecycle.ts";
import { createLogger, type Logger, type LogSettings } from "./base/log.ts";
import { Metrics } from "./base/metrics.ts";
import { Prng } from "./base/prng.ts";
import { measureCoreWaitMs } from "./base/process/core-wait.ts";
import { heapCollector } from "./base/process/heap-collector.ts";
import { measurePlace, type Place } from "./base/process/place.ts";
import { NodeFileSystem } from "./binlog/file-system.ts";
import { Calls } from "./calls/calls.ts";
import { drawFirstClientId } from "./clients/admin/client-list.ts";
import { listPlaneParameters } from "./clients/admin/parameters.ts";
import { ClientServer } from "./clients/client-server.ts";
import { CommandRegistry, loggedCommands } from "./commands/registry.ts";
import { DataPlane } from "./data-plane.ts";
import { DataDirectory } from "./engine/data-directory.ts";
import { loadBinding } from "./engine/rocksdb/binding.ts";
import { BufferSweeper } from "./limits/buffer-sweeper.ts";
import { CollectionLog } from "./limits/collection-log.ts";
import { MemoryGuard } from "./limits/memory-guard.ts";
import { findLimits, type NodeLimits } from "./limits/node-limits.ts";
import { SocketMemory } from "./limits/socket-memory.ts";
import { awaitsRole, hashKeyOf, holdsOnlyReplica, levelOf } from "./member/known-topology.ts";
import { Member } from "./member/member.ts";
import { describeSelf, nameOf } from "./member/node-description.ts";
import { readTopologyFile } from "./member/topology-file.ts";
import { waitAtLeader } from "./member/wait-at-leader.ts";
import type { ClusterId, NodeId } from "./meta/ids.ts";
import type { TopologySource } from "./meta/topology/source.ts";
import type { Topology, TopologyNode } from "./meta/topology/topology.ts";
import type { NodeOptions } from "./options/node-options.ts";
import { Quotas } from "./quota/quotas.ts";
import { openWithReserve } from "./shard/disk/reserve.ts";
import { bindKeyCount, checkKeyCountOptions } from "./standalone/key-count-option.ts";
import {
  leadAll,
  makeClusterId,
  refuseMember,
  refuseSetAside,
  SetAsideTopology,
  StandaloneTopology,
  wholeSetAside,
} from "./standalone/standalone.ts";
import { logExposure, PasswordedTopology } from "./standalone/standalone-access.ts";
import { StoredUsers } from "./standalone/stored-users.ts";
import { SyncedReplies } from "./standalone/synced-replies.ts";
import { HttpThread } from "./status/http-thread.ts";
import { NodeFigures } from "./status/node-figures.ts";
import { describeNode } from "./status/node-info.ts";
import { type ObservedNode, observeNode } from "./status/node-metrics.ts";
import { observeQuotas } from "./status/quota-metrics.ts";
import { StartWait } from "./status/start-wait.ts";
import { TableSeries } from "./status/table-series.ts";
import { isDamage } from "./storage/damage-watch.ts";
import { NodeStorage } from "./storage/node-storage.ts";

/** The minimum disk space that is reserved, so that a node with a full disk can still open its database, flush and compact. */
const LEAST_RESERVE_BYTES = 64 * 1024 * 1024;
/** The disk reserve, in memtables. It must cover the two memtables that opening the database writes. */
const RESERVE_MEMTABLES = 3;
/**
 * The memory for the usage sketches of tables with an eviction policy, as a fraction of the cache size.
 * It comes on top of the cache.
 */
const SKETCH_SHARE = 1 / 16;

export interface NodeDeps {
  /** Reported to the managers; default "0.0.0". */
  readonly programVersion?: string;
  /** Asks the node's owner to stop it. `error` is the fatal error, or undefined after SHUTDOWN. */
  readonly onStop: (error: unknown) => void;
  /** Aborts a start in progress. `start` then rejects with `Stopping`, once everything has stopped. */
  readonly signal?: AbortSignal;
  /** Keeps the node running when it finds damaged data. Set after the managers have refused to replace the node. */
  readonly keepsDamaged?: boolean;
  /** The size of libuv's thread pool; default: libuv's. */
  readonly poolThreads?: number | undefined;
  readonly clock?: Clock;
  readonly log?: Logger;
  /** The system's limits on memory, CPU and open files. By default they are measured. */
  readonly place?: Place;
}

export interface RunningNode extends Service {
  /** Ports in use, once started. */
  readonly clientPort: number;
  readonly peerPort: number;
  readonly httpPort: number;
}

/** Makes a node; nothing happens before `start`. */
export function createNode(options: NodeOptions, deps: NodeDeps): RunningNode {
  return new PikaNode(options, deps);
}

class PikaNode implements RunningNode {
  readonly #options: NodeOptions;
  readonly #deps: NodeDeps;
  readonly #clock: Clock;
  readonly #logSettings: LogSettings;
  readonly #log: Logger;
  readonly #metrics = new Metrics();
  readonly #series: TableSeries;
  readonly #limits: NodeLimits;
  /** The started services, in start order. */
  #parts: Service[] = [];
  #plane: DataPlane | undefined;
  #member: Member | undefined;
  #server: ClientServer | undefined;
  #quotas: Quotas | undefined;
  #http: HttpThread | undefined;
  #storage: NodeStorage | undefined;
  #hasFailed = false;
  readonly #wait: StartWait;

  constructor(options: NodeOptions, deps: NodeDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#series = new TableSeries(options.metricsTables);
    this.#wait = new StartWait(deps.signal);
    this.#clock = deps.clock ?? new SystemClock();
    this.#logSettings = { level: options.logLevel, fields: { process: "node", name: nameOf(options) } };
    this.#log = deps.log ?? createLogger(this.#logSettings);
    this.#limits = findLimits(options, deps.place ?? measurePlace(), this.#log);
  }

  get clientPort(): number {
    return this.#server?.port ?? this.#options.port;
  }

  get peerPort(): number {
    return this.#member?.peering?.port ?? this.#options.peerPort;
  }

  get httpPort(): number {
    return this.#http?.port ?? this.#options.httpPort;
  }

  async start(): Promise<void> {
    try {
      checkKeyCountOptions(this.#options);
      // Without RocksDB, fail before the node touches its directory or registers with a manager.
      loadBinding();
      const { dataDir } = this.#options;
      const directory = openWithReserve(new NodeFileSystem(), dataDir, () =>
        DataDirectory.open({ path: dataDir, cluster: undefined }),
      );
      this.#parts.push({ start: async () => {}, stop: async () => directory.release() });
      await this.#startHttp(directory.identity.node);
      if (this.#options.managers.length === 0) await this.#startAlone(directory);
      else await this.#startMember(directory);
      this.#wait.finish();
      this.#http?.set("isReady", true);
      const { cluster, node } = directory.identity;
      this.#log.info({ node, cluster, port: this.clientPort, httpPort: this.httpPort }, "node ready");
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  async stop(): Promise<void> {
    this.#wait.reopen();
    this.#http?.set("isStopping", true);
    this.#http?.set("isReady", false);
    const parts = this.#parts;
    this.#parts = [];
    await stopAll(parts);
  }

  async #startAlone(directory: DataDirectory): Promise<void> {
    const known = await readTopologyFile(directory.path, directory.identity.cluster);
    if (directory.isSetAside) return await this.#startSetAside(directory, wholeSetAside(directory, known));
    refuseMember(directory, known);
    bindKeyCount(directory, this.#options.keyCount);
    const cluster = directory.identity.cluster ?? makeClusterId();
    directory.join(cluster);
    const topology = new StandaloneTopology(cluster, this.#describe(directory.identity.node), this.#options);
    const plane = await this.#startPlane(directory, cluster, () => topology.current());
    plane.replicas.switchIndexes(topology.current().tables);
    await this.#wait.until("its slots to be led", leadAll(plane.replicas, topology.current()));
    await this.#serveAlone(directory, plane, topology);
  }

  async #serveAlone(directory: DataDirectory, plane: DataPlane, topology: TopologySource): Promise<void> {
    const { passwordFile, tlsDir, tlsMode } = this.#options;
    if (tlsDir !== "" && tlsMode === "disabled") this.#log.warn({}, "--tls-dir is not used until --tls-mode is set");
    logExposure(this.#options, this.#log);
    let source = topology;
    if (passwordFile !== "") {
      const passworded = new PasswordedTopology(topology, passwordFile, { clock: this.#clock, log: this.#log });
      await this.#run(passworded);
      source = passworded;
    }
    // Do not use `users.json` for quarantined data. Its users come from the topology of its former cluster.
    const users = directory.isSetAside ? undefined : new StoredUsers(source, directory.path);
    if (users) await this.#run(users);
    source = users ?? source;
    const self = directory.identity.node;
    const own = present(topology.current(), "the topology of a node without managers");
    await this.#run(new SyncedReplies({ clock: this.#clock, self, plane, topology: own }));
    const calls = this.#createCalls(plane, source, self);
    await this.#run(calls);
    const server = this.#createServer({ plane, source, calls });
    if (users) server.useUserStore(users.store);
    await this.#run(server);
  }

  /** Serves a quarantined data directory without managers, so that a retired node's data can be read. */
  async #startSetAside(directory: DataDirectory, known: Topology): Promise<void> {
    const source = new SetAsideTopology(known, this.#describe(directory.identity.node));
    const plane = await this.#startPlane(directory, known.clusterId, () => source.current());
    await this.#wait.until("its slots to be led", source.lead(plane.replicas));
    await this.#serveAlone(directory, plane, source);
  }

  async #startMember(directory: DataDirectory): Promise<void> {
    refuseSetAside(directory);
    this.#member = new Member(this.#options, {
      clock: this.#clock,
      log: this.#log,
      metrics: this.#metrics,
      programVersion: this.#deps.programVersion ?? "0.0.0",
      signal: this.#deps.signal,
      wait: this.#wait,
      run: this.#run.bind(this),
      startPlane: this.#startPlane.bind(this),
      createCalls: this.#createCalls.bind(this),
      createServer: this.#createServer.bind(this),
      describe: this.#describe.bind(this),
      showPeering: (isPeering) => this.#http?.set("isPeering", isPeering),
      plane: () => this.#plane,
      server: () => this.#server,
      quotas: () => this.#quotas,
      diskBytes: () => this.#storage?.diskBytes ?? 0,
      meter: () => this.#storage?.meter,
      memoryLimitBytes: this.#limits.memoryLimit,
      storage: () => this.#storage?.report,
      hasFailed: () => this.#hasFailed,
      fatal: this.#fatal,
    });
    await this.#member.start(directory);
  }

  #createCalls(plane: DataPlane, topology: TopologySource, self: NodeId): Calls {
    const calls = new Calls({
      self,
      clock: this.#clock,
      log: this.#log,
      executors: plane.executors,
      topology,
      waitFollowers: (question) =>
        waitAtLeader(question, { plane, clock: this.#clock, source: this.#member?.peering?.followerProgress }),
      writeDelayMs: () => plane.writeDelayMs(),
      seed: randomBytes(4).readUInt32LE(),
      fatal: this.#fatal,
    });
    const random = new Prng(randomBytes(4).readUInt32LE());
    this.#quotas = new Quotas(
      { sketchBytes: SKETCH_SHARE * this.#limits.memory.cacheBytes },
      { clock: this.#clock, calls, shards: plane.executors, engine: plane.engine, random, fatal: this.#fatal },
    );
    this.#parts.push(this.#quotas);
    this.#quotas.start().catch(this.#fatal);
    observeQuotas(this.#metrics, this.#quotas);
    return calls;
  }

  async #startPlane(
    directory: DataDirectory,
    cluster: ClusterId,
    topology: () => Topology | undefined,
  ): Promise<DataPlane> {
    const { cacheBytes } = this.#limits.memory;
    const { fsync, segmentBytes, followerLogBytes, copyLogBytes, diskWatermarkBytes } = this.#options;
    const registry = new CommandRegistry<never>(loggedCommands);
    const { node } = directory.identity;
    const sweeper = new BufferSweeper({
      log: new CollectionLog(),
      collectYoung: heapCollector("young"),
    });
    await this.#run(sweeper);
    const storage = this.#createStorage(directory, topology, sweeper);
    // A conversion uses the data directory until it ends, so `stop` must wait for it.
    const prepared = storage.prepare();
    this.#parts.push({ start: async () => {}, stop: () => prepared.catch(() => undefined) });
    await this.#wait.until(() => storage.progress, prepared);
    // A member can get an approximate table at any time.
    const format = { allowsApproximateSlots: this.#member !== undefined };
    openWithReserve(new NodeFileSystem(), directory.path, () => directory.raiseFormat(format));
    const sockets = new SocketMemory(this.#limits.memoryLimit, this.#clock);
    const cache = () => plane.engine.elasticCache;
    const memory = new MemoryGuard(this.#limits.memory, { clock: this.#clock, cache, sockets, sweeper });
    const plane: DataPlane = new DataPlane(
      {
        paths: { root: directory.path, binlog: directory.binlogPath, lostWrites: directory.lostWritesPath },
        identity: { cluster, node },
        fsync,
        hasSyncMark: this.#member !== undefined,
        cacheBytes,
        poolThreads: this.#deps.poolThreads,
        segmentBytes,
        followerLogBytes,
        copyLogBytes,
        reserveLimitBytes: Math.max(LEAST_RESERVE_BYTES, RESERVE_MEMTABLES * this.#limits.memory.memtableBytes),
        ...(diskWatermarkBytes === 0 ? {} : { watermarkBytes: diskWatermarkBytes }),
        hashKeyOf: (table) => hashKeyOf(topology(), table),
        hasPeers: (table, slot) => awaitsRole(topology(), table, slot),
        isArchived: (table) =>
          topology()?.tables.get(table)?.isArchived === true ||
          this.#member?.peering?.replication.archiveEnds.findFormerSeed(table) !== undefined,
        hasOrderedKeys: (table) => topology()?.tables.get(table)?.orderedKeys === true,
        isApproximate: (table) => topology()?.tables.get(table)?.keyCount === "Approximate",
        evictsByExpiry: (table) =>
          topology()?.tables.get(table)?.quota?.evictionPolicy?.startsWith("volatile") === true,
        level: () => levelOf(topology()),
      },
      {
        clock: this.#clock,
        store: storage.store,
        memory,
        onDamage: storage.damage.report,
        files: new NodeFileSystem(storage.meter),
        coreWaitMs: measureCoreWaitMs,
        measureSystem: () => {
          const counters = storage.meter.readCounters();
          return counters && { ...counters, coreWaitMs: measureCoreWaitMs() };
        },
        activity: this.#http?.activity,
        onRecoveryProgress: () => this.#http?.noteProgress(),
        seeds: new Prng(randomBytes(4).readUInt32LE()),
        resolve: (argv) => registry.resolve(argv),
        logger: this.#log,
        fatal: this.#fatal,
      },
    );
    plane.room.dataBytes = () => storage.diskBytes;
    // Start the memory guard before recovery, because replaying large entries may also need the cache to shrink.
    await this.#run(memory);
    this.#wait.showReplay(() => plane.countUnreplayed());
    await this.#wait.until("its data to be recovered", this.#run(plane));
    directory.noteData();
    this.#plane = plane;
    for (const service of storage.services(plane)) await this.#run(service);
    return plane;
  }

  #createStorage(directory: DataDirectory, topology: () => Topology | undefined, sweeper: BufferSweeper): NodeStorage {
    const isMember = this.#member !== undefined;
    const { signal, keepsDamaged = false, onStop } = this.#deps;
    this.#storage = new NodeStorage(
      { ...this.#options, limits: this.#limits },
      {
        directory,
        clock: this.#clock,
        log: this.#log,
        sweeper,
        signal,
        canBeReplaced: () => isMember && !keepsDamaged && !holdsOnlyReplica(topology(), directory.identity.node),
        stop: onStop,
        peers: () => this.#member?.peerDisks,
        showCall: (call, nowMs) => this.#http?.showDiskCall(call, nowMs),
      },
    );
    return this.#storage;
  }

  #createServer(what: { plane: DataPlane; source: TopologySource; calls: Calls }): ClientServer {
    const { plane, source, calls } = what;
    const storage = present(this.#storage, "the storage of a node that has a data plane");
    const { host, port, maxClients, idleSeconds, tcpKeepalive, slowlogMicros } = this.#options;
    const { openFileLimit, openFiles: files, memory } = this.#limits;
    const openFiles = { limit: openFileLimit, clients: files.clients };
    const sources = {
      plane,
      storage,
      peering: this.#member?.peering,
      programVersion: this.#deps.programVersion ?? "0.0.0",
      topology: () => source.current(),
    };
    const server = new ClientServer(
      {
        host,
        port,
        maxClients,
        idsFrom: this.#member === undefined ? 0 : drawFirstClientId(),
        isProtected: this.#options.protectedMode,
        isStandalone: this.#member === undefined,
        tls: this.#options,
        ioThreads: this.#limits.ioThreads,
        openFiles,
        idleSeconds,
        tcpKeepalive,
        slowLogMicros: slowlogMicros,
        scripts: this.#options,
        dataDirectory: this.#options.dataDir,
        cacheBytes: memory.cacheBytes,
        memory: { clientBytes: memory.clientBytes, limitBytes: this.#limits.memoryLimit },
      },
      {
        clock: this.#clock,
        log: this.#log,
        calls,
        node: {
          infoLines: (section) => describeNode(section, sources),
          zone: () => this.#options.zone || (this.#member?.machineZone ?? ""),
          setActiveExpiry: (isOn) => plane.setActiveExpiry(isOn),
          time: plane.time,
          resetStatistics: () => {
            plane.executors.resetKeyspace();
            for (const table of this.#quotas?.tables ?? []) table.resetStatistics();
          },
          saveTarget: plane,
          compact: () => storage.compact(),
          onShutdown: () => this.#deps.onStop(undefined),
          fatal: this.#fatal,
          parameters: listPlaneParameters(plane, this.#options, {
            log: this.#logSettings,
            check: storage.check,
            series: this.#series,
          }),
        },
      },
    );
    this.#server = server;
    this.#observe({ server, plane, storage }, sources.topology);
    return server;
  }

  #observe(parts: Pick<ObservedNode, "server" | "plane" | "storage">, topology: () => Topology | undefined): void {
    const peering = this.#member?.peering;
    const figures = new NodeFigures({
      ...parts,
      clock: this.#clock,
      store: parts.storage.store,
      replication: peering?.replication,
      topology,
      series: this.#series,
    });
    observeNode(this.#metrics, {
      ...parts,
      peering,
      figures,
      memoryLimitBytes: this.#limits.memoryLimit,
      cacheLimitBytes: this.#limits.memory.cacheBytes,
      eventLoopDelays: present(this.#http, "the HTTP port of a node that serves").delays,
      isReady: () => this.#wait.isDone,
    });
  }

  async #startHttp(node: NodeId): Promise<void> {
    const { host, httpPort, dataDir } = this.#options;
    const http = new HttpThread(
      { host, port: httpPort, maxConnections: this.#limits.openFiles.http },
      {
        log: this.#log,
        metrics: this.#metrics,
        node,
        waitingFor: () => this.#wait.waitingFor,
        isIsolated: () => this.#member?.peering?.cuts.isIsolated === true,
        isConverting: () => this.#storage?.isConverting === true,
        disk: { directory: dataDir, best: () => this.#storage?.meter.best },
        fatal: this.#fatal,
      },
    );
    this.#http = http;
    this.#metrics.observeProcess("pika_node_");
    await this.#run(http);
  }

  async #run(part: Service): Promise<void> {
    this.#parts.push(part);
    await part.start();
  }

  readonly #fatal = (error: unknown): void => {
    // Damage does not mark the node as failed, because its undamaged slots can still be handed over.
    this.#hasFailed ||= !isDamage(error);
    this.#log.error({ error }, "the node cannot go on");
    this.#deps.onStop(error);
  };

  #describe(id: NodeId): TopologyNode {
    return describeSelf(this.#options, id, this.httpPort);
  }
}

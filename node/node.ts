/**
 * `pika node`: puts the data plane, the links to peers and the client port together, and starts and stops them in
 * order.
 * Start: data directory → HTTP → recovery → managers → calls → peers → replicas → clients. A node that belongs to no cluster
 * yet asks the managers first. Stop: the other way round; slots are handed over, clients are answered what they have asked, then the log is
 * synced and the database closed.
 */

import { randomBytes } from "node:crypto";
import { AdminHttp } from "./base/admin-http.ts";
import { type Clock, delay, SystemClock } from "./base/clock.ts";
import { SecretFile, type SecretSource } from "./base/cluster-secret.ts";
import { measureCoreWaitMs } from "./base/core-wait.ts";
import { OperatingError } from "./base/errors.ts";
import { InnerTls } from "./base/inner-tls.ts";
import { type Service, stopAll } from "./base/lifecycle.ts";
import { createLogger, type Logger, type LogSettings } from "./base/log.ts";
import { Metrics } from "./base/metrics.ts";
import { measurePlace, type Place } from "./base/place.ts";
import { Prng } from "./base/prng.ts";
import { NodeFileSystem } from "./binlog/file-system.ts";
import { Calls } from "./calls/calls.ts";
import type { WaitQuestion } from "./calls/replica-waits.ts";
import { ClientServer } from "./clients/client-server.ts";
import { listPlaneParameters } from "./clients/parameters.ts";
import { CommandRegistry, dataCommands } from "./commands/registry.ts";
import { DataPlane } from "./data-plane.ts";
import { DataDirectory } from "./engine/data-directory.ts";
import { openTablesWithin } from "./engine/engine-options.ts";
import { LevelStore } from "./engine/leveldb-store.ts";
import { DiskUse } from "./limits/disk-use.ts";
import { MemoryGuard } from "./limits/memory-guard.ts";
import { findLimits, type NodeLimits } from "./limits/node-limits.ts";
import { HeldReplicas } from "./member/held-replicas.ts";
import { hashKeyOf, topologyOf } from "./member/known-topology.ts";
import { LeadershipCalls } from "./member/leadership-calls.ts";
import { LiveOptions } from "./member/live-options.ts";
import { ManagerAgent } from "./member/manager-agent.ts";
import { describeSelf, nameOf } from "./member/node-description.ts";
import { NodeReporter } from "./member/node-report.ts";
import { Peering } from "./member/peering.ts";
import { readTopologyFile } from "./member/topology-file.ts";
import type { ClusterId, NodeId } from "./meta/ids.ts";
import type { Topology, TopologyNode } from "./meta/topology.ts";
import type { TopologySource } from "./meta/topology-source.ts";
import type { NodeOptions } from "./options/node-options.ts";
import { type FollowerProgressSource, type WaitTarget, waitForFollowers } from "./replication/follower-waits.ts";
import { openWithReserve } from "./shard/disk-reserve.ts";
import {
  leadAll,
  makeClusterId,
  refuseMember,
  refuseSetAside,
  SetAsideTopology,
  StandaloneTopology,
  wholeSetAside,
} from "./standalone/standalone.ts";
import { PasswordedTopology, startsProtected } from "./standalone/standalone-access.ts";
import { describeNode } from "./status/node-info.ts";
import { observeNode } from "./status/node-metrics.ts";
import { StartWait } from "./status/start-wait.ts";

/** Of a node on its own. */
const NO_FOLLOWERS: FollowerProgressSource = { countFollowersAt: () => 0, onProgress: () => () => {} };
/** Kept on the disk for when it is full: room to open the database, to flush and to compact. */
const RESERVE_BYTES = 64 * 1024 * 1024;
/** How long clients wait at a start for the replicas that the node held to get their roles. */
const ROLES_WAIT_MS = 10_000;
/** How long a node is not ready for replicas that are not back: a leader that is gone must not hold up a restart. */
const REPLICAS_WAIT_MS = 20_000;

export interface NodeDeps {
  /** Told to the managers; default "0.0.0". */
  readonly programVersion?: string;
  /** SHUTDOWN was asked for (undefined), or the node cannot go on: whoever runs it stops it. */
  readonly onStop: (error: unknown) => void;
  /** Ends a start that is under way: it rejects with `Stopping` once all is stopped. */
  readonly signal?: AbortSignal;
  readonly clock?: Clock;
  readonly log?: Logger;
  /** Where it runs; default: what is measured. */
  readonly place?: Place;
}

export interface RunningNode extends Service {
  /** Ports in use, once started. */
  readonly clientPort: number;
  readonly peerPort: number;
  readonly httpPort: number;
}

/** What shows that this process belongs to the cluster. */
interface MemberProof {
  readonly secret: SecretSource;
  readonly tls: InnerTls | undefined;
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
  readonly #limits: NodeLimits;
  /** In the order of their start. */
  #parts: Service[] = [];
  #plane: DataPlane | undefined;
  #peering: Peering | undefined;
  #server: ClientServer | undefined;
  #http: AdminHttp | undefined;
  #disk: DiskUse | undefined;
  #hasFailed = false;
  readonly #wait: StartWait;

  constructor(options: NodeOptions, deps: NodeDeps) {
    this.#options = options;
    this.#deps = deps;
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
    return this.#peering?.port ?? this.#options.peerPort;
  }

  get httpPort(): number {
    return this.#http?.port ?? this.#options.httpPort;
  }

  async start(): Promise<void> {
    try {
      const { dataDir } = this.#options;
      const directory = openWithReserve(new NodeFileSystem(), dataDir, () =>
        DataDirectory.open({ path: dataDir, cluster: undefined }),
      );
      this.#parts.push({ start: async () => {}, stop: async () => directory.release() });
      await this.#startHttp();
      if (this.#options.managers.length === 0) await this.#startAlone(directory);
      else await this.#startMember(directory);
      this.#wait.finish();
      const { cluster, node } = directory.identity;
      this.#log.info({ node, cluster, port: this.clientPort, httpPort: this.httpPort }, "node ready");
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  async stop(): Promise<void> {
    this.#wait.reopen();
    const parts = this.#parts;
    this.#parts = [];
    await stopAll(parts);
  }

  async #startAlone(directory: DataDirectory): Promise<void> {
    const known = await readTopologyFile(directory.path, directory.identity.cluster);
    if (directory.isSetAside) return await this.#startSetAside(directory, wholeSetAside(directory, known));
    refuseMember(directory, known);
    const cluster = directory.identity.cluster ?? makeClusterId();
    directory.join(cluster);
    const topology = new StandaloneTopology(
      cluster,
      this.#describe(directory.identity.node),
      this.#options.standaloneSlots,
    );
    const plane = await this.#startPlane(directory, cluster, () => topology.current());
    await this.#wait.until("its slots to be led", leadAll(plane.replicas, topology.current()));
    await this.#serveAlone(directory, plane, topology);
  }

  async #serveAlone(directory: DataDirectory, plane: DataPlane, topology: TopologySource): Promise<void> {
    const { passwordFile, protectedMode } = this.#options;
    const hasPassword = passwordFile !== "";
    const isProtected = startsProtected(directory, { hasPassword }, this.#log) && protectedMode;
    let source = topology;
    if (hasPassword) {
      const passworded = new PasswordedTopology(topology, passwordFile, { clock: this.#clock, log: this.#log });
      await this.#run(passworded);
      source = passworded;
    }
    const calls = this.#createCalls(plane, source, directory.identity.node);
    await this.#run(calls);
    await this.#run(this.#createServer({ plane, source, calls, isProtected }));
  }

  /** To read what a retired node left. */
  async #startSetAside(directory: DataDirectory, known: Topology): Promise<void> {
    const source = new SetAsideTopology(known, this.#describe(directory.identity.node));
    const plane = await this.#startPlane(directory, known.clusterId, () => source.current());
    await this.#wait.until("its slots to be led", source.lead(plane.replicas));
    await this.#serveAlone(directory, plane, source);
  }

  async #startMember(directory: DataDirectory): Promise<void> {
    refuseSetAside(directory);
    if (this.#options.passwordFile !== "") {
      throw new OperatingError(
        "InvalidOption",
        "--password-file goes without --managers: tables have their passwords from these",
      );
    }
    const secret = new SecretFile(this.#options.secretFile, { clock: this.#clock, logger: this.#log });
    await this.#run(secret);
    const tls = await this.#startTls();
    const { path } = directory;
    let cluster = directory.identity.cluster;
    const joined = Promise.withResolvers<ClusterId>();
    const agent = this.#createAgent(directory, { secret, tls }, joined.resolve);
    let plane: DataPlane;
    if (cluster === undefined) {
      await this.#run(agent);
      cluster = await this.#wait.until("a manager that this new node can join", joined.promise);
      plane = await this.#startPlane(directory, cluster, () => agent.current());
    } else {
      const known = await readTopologyFile(path, cluster).catch(() => undefined);
      plane = await this.#startPlane(directory, cluster, () => agent.current() ?? known);
      await this.#run(agent);
    }
    await this.#startPeering({ plane, agent, proof: { secret, tls }, cluster, self: directory.identity.node });
  }

  /** What other processes of the cluster are shown and known by; undefined: they are spoken to in the open. */
  async #startTls(): Promise<InnerTls | undefined> {
    const { innerTlsDir, managers } = this.#options;
    const [scheme, when] = innerTlsDir === "" ? ["http://", "without"] : ["https://", "with"];
    const wrong = managers.find((url) => !url.startsWith(scheme));
    if (wrong !== undefined) {
      const text = `--managers ${wrong}: ${when} --inner-tls-dir managers are called by ${scheme}`;
      throw new OperatingError("InvalidOption", text);
    }
    if (innerTlsDir === "") return undefined;
    const tls = new InnerTls(innerTlsDir, { clock: this.#clock, logger: this.#log });
    tls.observe(this.#metrics);
    await this.#run(tls);
    return tls;
  }

  async #startPeering(what: {
    plane: DataPlane;
    agent: ManagerAgent;
    proof: MemberProof;
    cluster: ClusterId;
    self: NodeId;
  }): Promise<void> {
    const { plane, agent, proof, cluster, self } = what;
    const { secret, tls } = proof;
    const { host, peerPort } = this.#options;
    const calls = this.#createCalls(plane, agent, self);
    const manager = new LeadershipCalls(agent, this.#clock, this.#log);
    const peering = new Peering(
      { identity: { cluster, node: self }, host, port: peerPort, secret },
      {
        clock: this.#clock,
        logger: this.#log,
        random: Math.random,
        source: agent,
        host: plane.replicas,
        manager,
        calls,
        onLostWrites: ({ table, slot }, count, path) =>
          this.#log.warn({ table, slot, count, path }, "writes that the new leader does not have were set aside"),
        tls,
      },
    );
    this.#peering = peering;
    const server = this.#createServer({ plane, source: agent, calls });
    const set = server.config.set.bind(server.config);
    await this.#run(new LiveOptions(this.#options, { source: agent, set, log: this.#log }));
    // Not before: a copy of a living node's data would take that node's links from it.
    await this.#wait.until("a manager to register it", agent.admitted);
    await this.#wait.until("a topology from the managers", topologyOf(agent));
    // What a lost or older topology.json did not name is here all the same.
    plane.replicas.openKnown();
    const held = new HeldReplicas({ clock: this.#clock, host: plane.replicas, peering });
    await this.#run(calls);
    await this.#run(peering);
    const roles = Promise.race([peering.settled(), delay(this.#clock, ROLES_WAIT_MS)]);
    await this.#wait.until("the replicas to get their roles", roles);
    await this.#run(server);
    await this.#run({ start: async () => {}, stop: async () => (this.#hasFailed ? undefined : manager.relieve()) });
    const { signal } = this.#deps;
    await this.#wait.until(() => held.missing() ?? "no more", held.back(REPLICAS_WAIT_MS, signal));
  }

  #createCalls(plane: DataPlane, topology: TopologySource, self: NodeId): Calls {
    return new Calls({
      self,
      clock: this.#clock,
      log: this.#log,
      executors: plane.executors,
      topology,
      waitFollowers: (question) => this.#waitFollowers(plane, question),
      writeDelayMs: () => plane.writeDelayMs(),
      coreWaitMs: measureCoreWaitMs,
      seed: randomBytes(4).readUInt32LE(),
      fatal: this.#fatal,
    });
  }

  #createAgent(
    directory: DataDirectory,
    { secret, tls }: MemberProof,
    onJoined: (cluster: ClusterId) => void,
  ): ManagerAgent {
    const { managers } = this.#options;
    const { name, host, peerPort, httpPort, announceHost, announcePort, zone } = this.#describe(
      directory.identity.node,
    );
    const agent: ManagerAgent = new ManagerAgent(
      {
        managers,
        secret,
        tls,
        dataDirectory: directory.path,
        nodeId: directory.identity.node,
        clusterId: directory.identity.cluster,
        name,
        host,
        peerPort,
        httpPort,
        announceHost,
        announcePort,
        zone,
        programVersion: this.#deps.programVersion ?? "0.0.0",
      },
      {
        clock: this.#clock,
        logger: this.#log,
        report: new NodeReporter({
          clock: this.#clock,
          plane: () => this.#plane,
          peering: () => this.#peering,
          server: () => this.#server,
          featureLevel: () => agent.current()?.featureLevel ?? 1,
          isReady: () => this.#wait.isDone,
          diskBytes: () => this.#disk?.sizeBytes ?? 0,
        }),
        onJoined: async (cluster) => {
          directory.join(cluster);
          onJoined(cluster);
        },
        onFatal: this.#fatal,
      },
    );
    return agent;
  }

  async #startPlane(
    directory: DataDirectory,
    cluster: ClusterId,
    topology: () => Topology | undefined,
  ): Promise<DataPlane> {
    const { cacheBytes, writeBufferBytes, blockCacheBytes, indexBytes } = this.#limits.memory;
    const { fsync, segmentBytes, followerLogBytes, copyLogBytes, diskWatermarkBytes } = this.#options;
    const registry = new CommandRegistry<never>(dataCommands);
    const { node } = directory.identity;
    const plane = new DataPlane(
      {
        paths: { root: directory.path, binlog: directory.binlogPath, lostWrites: directory.lostWritesPath },
        identity: { cluster, node },
        fsync,
        cacheBytes,
        segmentBytes,
        followerLogBytes,
        copyLogBytes,
        reserveLimitBytes: RESERVE_BYTES,
        ...(diskWatermarkBytes === 0 ? {} : { watermarkBytes: diskWatermarkBytes }),
        hashKeyOf: (table) => hashKeyOf(topology(), table),
        hasPeers: (table, slot) => (topology()?.assignments.get(table)?.[slot]?.replicas.length ?? 0) > 1,
        level: () => topology()?.featureLevel ?? 1,
      },
      {
        clock: this.#clock,
        store: new LevelStore({
          location: directory.databasePath,
          writeBufferBytes,
          blockCacheBytes,
          maxOpenFiles: openTablesWithin(indexBytes),
        }),
        files: new NodeFileSystem(),
        coreWaitMs: measureCoreWaitMs,
        seeds: new Prng(randomBytes(4).readUInt32LE()),
        resolve: (argv) => registry.resolve(argv),
        logger: this.#log,
        fatal: this.#fatal,
      },
    );
    await this.#wait.until("its data to be recovered", this.#run(plane));
    directory.noteData();
    this.#plane = plane;
    this.#disk = new DiskUse(directory.path, this.#clock, { openTables: openTablesWithin(indexBytes), log: this.#log });
    await this.#run(this.#disk);
    await this.#run(new MemoryGuard(this.#limits.memory, { clock: this.#clock, plane }));
    return plane;
  }

  #createServer(what: { plane: DataPlane; source: TopologySource; calls: Calls; isProtected?: boolean }): ClientServer {
    const { plane, source, calls } = what;
    const { host, port, maxClients, idleSeconds, slowlogMicros } = this.#options;
    const { openFileLimit, openFiles: files, memory } = this.#limits;
    const openFiles = { limit: openFileLimit, clients: files.clients };
    const told = {
      plane,
      peering: this.#peering,
      programVersion: this.#deps.programVersion ?? "0.0.0",
      topology: () => source.current(),
    };
    const server = new ClientServer(
      {
        host,
        port,
        maxClients,
        isProtected: what.isProtected ?? false,
        openFiles,
        idleSeconds,
        slowLogMicros: slowlogMicros,
        cacheBytes: memory.cacheBytes,
        memory: { clientBytes: memory.clientBytes, limitBytes: this.#limits.memoryLimit },
      },
      {
        clock: this.#clock,
        log: this.#log,
        calls,
        node: {
          infoLines: (section) => describeNode(section, told),
          setActiveExpiry: (isOn) => plane.setActiveExpiry(isOn),
          resetStatistics: () => plane.executors.resetKeyspace(),
          saveTarget: plane,
          onShutdown: () => this.#deps.onStop(undefined),
          parameters: listPlaneParameters(plane, this.#options, this.#logSettings),
        },
      },
    );
    this.#server = server;
    observeNode(this.#metrics, { server, plane, peering: this.#peering, isReady: () => this.#wait.isDone });
    return server;
  }

  #waitFollowers(plane: DataPlane, question: WaitQuestion): Promise<number> {
    const { table, slots } = question;
    const targets: WaitTarget[] = [];
    for (const slot of slots ?? [...plane.executors.leading(table)].map((shard) => shard.slot)) {
      targets.push({ table, slot, index: plane.replicas.find(table, slot)?.last.index ?? 0 });
    }
    const source = this.#peering?.followerProgress ?? NO_FOLLOWERS;
    return waitForFollowers(targets, question, { source, clock: this.#clock });
  }

  async #startHttp(): Promise<void> {
    const { host, httpPort } = this.#options;
    const http = new AdminHttp(
      { host, port: httpPort, maxConnections: this.#limits.openFiles.http },
      { log: this.#log, metrics: this.#metrics, hanging: () => [], unready: () => this.#unready() },
    );
    this.#http = http;
    this.#metrics.observeProcess("pika_node_");
    await this.#run(http);
  }

  #unready(): readonly string[] {
    const { waitingFor } = this.#wait;
    return waitingFor === undefined ? [] : [`waiting for ${waitingFor}`];
  }

  async #run(part: Service): Promise<void> {
    this.#parts.push(part);
    await part.start();
  }

  readonly #fatal = (error: unknown): void => {
    this.#hasFailed = true;
    this.#log.error({ error }, "the node cannot go on");
    this.#deps.onStop(error);
  };

  #describe(id: NodeId): TopologyNode {
    return describeSelf(this.#options, id, this.httpPort);
  }
}

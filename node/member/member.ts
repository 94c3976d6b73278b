/**
 * Puts together what a node needs as a member of a cluster, and starts it in order: secret and certificates → recovery →
 * managers → calls → peers → clients. A node that belongs to no cluster yet asks the managers before its recovery.
 */

import { SecretFile, type SecretSource } from "../base/auth/cluster-secret.ts";
import { type Clock, delay } from "../base/clock.ts";
import { OperatingError } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import type { Metrics } from "../base/metrics.ts";
import { isConfinedToMachine, refuseClearText } from "../base/network/clear-text.ts";
import { HttpClient } from "../base/network/http-client.ts";
import { measureCoreWaitMs } from "../base/process/core-wait.ts";
import { InnerTls } from "../base/tls/inner-tls.ts";
import { THIS_RELEASE } from "../base/transitions.ts";
import { NodeFileSystem } from "../binlog/file-system.ts";
import type { Calls } from "../calls/calls.ts";
import type { ClientServer } from "../clients/client-server.ts";
import type { DataPlane } from "../data-plane.ts";
import type { DataDirectory } from "../engine/data-directory.ts";
import { restoreStepReplySchema } from "../meta/api/backup-api.ts";
import type { ClusterId, NodeId } from "../meta/ids.ts";
import { MIN_FEATURE_LEVEL } from "../meta/protocol-version.ts";
import type { PeerDisks } from "../meta/reports/disk-speed.ts";
import { makeEngineReport } from "../meta/reports/engine-report.ts";
import type { StorageReport } from "../meta/storage-engine.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology, TopologyNode } from "../meta/topology/topology.ts";
import type { NodeOptions } from "../options/node-options.ts";
import { createStallProbe } from "../peers/busy-peers.ts";
import type { Quotas } from "../quota/quotas.ts";
import { ElectedTopology } from "../replication/consensus/elected-topology.ts";
import { HeldReplicas } from "./held-replicas.ts";
import { InsightAgent } from "./insight/insight-agent.ts";
import { NodeAnswers } from "./insight/node-answers.ts";
import { isServable, topologyOf } from "./known-topology.ts";
import { LeadershipCalls } from "./leadership-calls.ts";
import { LiveOptions } from "./live-options.ts";
import { ManagerAgent } from "./manager-agent.ts";
import { type MeteredDisk, NodeReporter } from "./node-report.ts";
import { Peering } from "./peering.ts";
import { RelayedUsers } from "./relayed-users.ts";
import { SlotLoads } from "./slot-loads.ts";
import { readTopologyFile } from "./topology-file.ts";
import { VerifyAgent } from "./verify/verify-agent.ts";

/** How long a starting node waits for its recovered replicas to become leaders or followers, before it serves clients. */
const ROLES_WAIT_MS = 10_000;
/** How long readiness waits for the node's replicas to recover. The wait is limited so that a dead leader cannot block a restart. */
const REPLICAS_WAIT_MS = 20_000;

/** The timeout for a restore's request to the manager. It exceeds the 3 s for which the manager may wait for heartbeats. */
const RESTORE_STEP_TIMEOUT_MS = 5000;

/** The credentials with which this process proves that it belongs to the cluster. */
interface MemberProof {
  readonly secret: SecretSource;
  readonly tls: InnerTls | undefined;
}

/** The services that a Member gets from its node. They exist on standalone nodes too. */
export interface MemberHost {
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: Metrics;
  readonly programVersion: string;
  /** Aborts the node's startup. */
  readonly signal: AbortSignal | undefined;
  readonly wait: { readonly isDone: boolean; until<T>(what: string | (() => string), work: Promise<T>): Promise<T> };
  /** Starts a part. The node stops its parts in the opposite order. */
  readonly run: (part: Service) => Promise<void>;
  readonly startPlane: (
    directory: DataDirectory,
    cluster: ClusterId,
    topology: () => Topology | undefined,
  ) => Promise<DataPlane>;
  readonly createCalls: (plane: DataPlane, topology: TopologySource, self: NodeId) => Calls;
  readonly createServer: (what: { plane: DataPlane; source: TopologySource; calls: Calls }) => ClientServer;
  readonly describe: (id: NodeId) => TopologyNode;
  /** Sets whether the reply to the liveness probe (`GET /pulse`) names this node. */
  readonly showPeering: (isPeering: boolean) => void;
  readonly plane: () => DataPlane | undefined;
  readonly server: () => ClientServer | undefined;
  readonly quotas: () => Quotas | undefined;
  readonly diskBytes: () => number;
  readonly meter: () => MeteredDisk | undefined;
  readonly memoryLimitBytes: number;
  /** Returns the node's storage report, or undefined until the storage exists. */
  readonly storage: () => StorageReport | undefined;
  readonly hasFailed: () => boolean;
  readonly fatal: (error: unknown) => void;
}

export class Member {
  readonly #options: NodeOptions;
  readonly #node: MemberHost;
  readonly #loads = new SlotLoads();
  #peering: Peering | undefined;
  #agent: ManagerAgent | undefined;
  #calls: Calls | undefined;

  constructor(options: NodeOptions, node: MemberHost) {
    this.#options = options;
    this.#node = node;
  }

  get peering(): Peering | undefined {
    return this.#peering;
  }

  /** The zone label of this node's machine. Undefined until a manager has reported one. */
  get machineZone(): string | undefined {
    return this.#agent?.machineZone;
  }

  /** The figures of the other nodes' disks. The manager sends them only while this node's disk has a high latency. */
  get peerDisks(): PeerDisks | undefined {
    return this.#agent?.lastReply?.peerDisks;
  }

  async start(directory: DataDirectory): Promise<void> {
    if (this.#options.passwordFile !== "") {
      throw new OperatingError(
        "InvalidOption",
        "--password-file works only without --managers: in a cluster, the managers supply the tables' passwords",
      );
    }
    const secret = new SecretFile(this.#options.secretFile, { clock: this.#node.clock, logger: this.#node.log });
    await this.#node.run(secret);
    const tls = await this.#startTls();
    const { path } = directory;
    let cluster = directory.identity.cluster;
    const joined = Promise.withResolvers<ClusterId>();
    const agent = this.#createAgent(directory, { secret, tls }, joined.resolve);
    this.#agent = agent;
    let plane: DataPlane;
    if (cluster === undefined) {
      await this.#register(agent);
      cluster = await this.#node.wait.until("a manager that this new node can join", joined.promise);
      plane = await this.#node.startPlane(directory, cluster, () => agent.current());
    } else {
      const known = await readTopologyFile(path, cluster).catch(() => undefined);
      plane = await this.#node.startPlane(directory, cluster, () => agent.current() ?? known);
      await this.#register(agent);
    }
    await this.#startPeering({ plane, agent, proof: { secret, tls }, cluster, self: directory.identity.node });
  }

  /** Loads the certificates for internal TLS. Returns undefined if internal TLS is off and may be. */
  async #startTls(): Promise<InnerTls | undefined> {
    const { innerTlsDir, managers, host, announceHost } = this.#options;
    const [scheme, when] = innerTlsDir === "" ? ["http://", "without"] : ["https://", "with"];
    const wrong = managers.find((url) => !url.startsWith(scheme));
    if (wrong !== undefined) {
      const text = `--managers ${wrong}: ${when} --inner-tls-dir, manager URLs must start with ${scheme}`;
      throw new OperatingError("InvalidOption", text);
    }
    refuseClearText(this.#options, { "--managers": managers, "--host": [host], "--announce-host": [announceHost] });
    if (innerTlsDir === "") return undefined;
    const tls = new InnerTls(innerTlsDir, { clock: this.#node.clock, logger: this.#node.log });
    tls.observe(this.#node.metrics);
    await this.#node.run(tls);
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
    const routes = new ElectedTopology(agent);
    const calls = this.#node.createCalls(plane, routes, self);
    this.#calls = calls;
    plane.replicas.warming.isEnabled = this.#options.handOverCache === "warm";
    const manager = new LeadershipCalls(agent, this.#node.clock, this.#node.log);
    const peering = new Peering(
      {
        identity: { cluster, node: self },
        host,
        port: peerPort,
        secret,
        isConfined: isConfinedToMachine(this.#options),
      },
      {
        clock: this.#node.clock,
        logger: this.#node.log,
        random: Math.random,
        source: agent,
        routes,
        host: plane.replicas,
        syncMark: plane.syncMark,
        stopRecords: { files: new NodeFileSystem(), directory: this.#options.dataDir, startId: agent.caller.startId },
        time: plane.time,
        diskReports: () => ({ disk: plane.room.health.report, diskSpeed: this.#node.meter()?.speed }),
        machine: this.#options.machine,
        manager,
        calls,
        onLostWrites: ({ table, slot }, count, path) =>
          this.#node.log.warn({ table, slot, count, path }, "saved lost writes that the new leader does not have"),
        tls,
        probeStall: createStallProbe(new HttpClient(this.#node.clock)),
      },
    );
    this.#peering = peering;
    const server = this.#node.createServer({ plane, source: routes, calls });
    this.#connectRestores(server, agent);
    const users = new RelayedUsers({ agent, clock: this.#node.clock, log: this.#node.log });
    await this.#node.run(users);
    server.useUserStore(users.store);
    const set = server.config.set.bind(server.config);
    await this.#node.run(new LiveOptions(this.#options, { source: agent, set, log: this.#node.log }));
    // Wait for admission before opening peer links.
    // Otherwise a node started on a copy of a live node's data would take over that node's links.
    await this.#node.wait.until("a manager to register it", agent.admitted);
    await this.#awaitTopology(agent);
    // Open the stored replicas that recovery skipped because topology.json was missing or outdated.
    plane.replicas.openKnown();
    const held = new HeldReplicas({ clock: this.#node.clock, host: plane.replicas, peering });
    await this.#node.run(calls);
    await this.#node.run({ start: async () => {}, stop: async () => this.#node.showPeering(false) });
    await this.#node.run(peering);
    await this.#node.run(new VerifyAgent(agent, plane.replicas, this.#node.clock));
    const roles = Promise.race([peering.settled(), delay(this.#node.clock, ROLES_WAIT_MS)]);
    const greeted = peering.greeted();
    await this.#node.wait.until("the replicas to get their roles", roles);
    await this.#node.wait.until("its peers to report their clients' subscriptions", greeted);
    await this.#node.run(server);
    await this.#node.run(this.#createInsight(agent, { plane, calls, server }));
    await this.#node.run({
      start: async () => {},
      stop: async () => {
        if (this.#node.hasFailed()) return;
        peering.replication.cleanStop.announce();
        peering.replication.archiveEnds.announceStop();
        await manager.relieve(this.#options.stopWarmingSeconds * 1000);
      },
    });
    const { signal } = this.#node;
    await this.#node.wait.until(() => held.missing() ?? "its replicas", held.back(REPLICAS_WAIT_MS, signal));
  }

  #connectRestores({ restoreGate }: ClientServer, agent: ManagerAgent): void {
    restoreGate.useManagers((body) =>
      agent.ask("POST", "/v1/restore", { schema: restoreStepReplySchema, body, timeoutMs: RESTORE_STEP_TIMEOUT_MS }),
    );
  }

  /**
   * Waits for a topology that the node can serve.
   * Meanwhile the agent keeps a stored topology of a lower level, and reports it to managers that rebuild their metadata.
   */
  async #awaitTopology(agent: ManagerAgent): Promise<void> {
    const { wait, log } = this.#node;
    const topology = await wait.until("a topology from the managers", topologyOf(agent));
    if (isServable(topology)) return;
    const { featureLevel } = topology;
    const raise = `a manager of ${THIS_RELEASE.version} to raise the feature level from ${featureLevel} to ${MIN_FEATURE_LEVEL}`;
    log.warn({ featureLevel }, `the topology is too old to serve: waiting for ${raise}`);
    await wait.until(raise, topologyOf(agent, isServable));
  }

  #createInsight(agent: ManagerAgent, parts: { plane: DataPlane; calls: Calls; server: ClientServer }): InsightAgent {
    const { clock, log } = this.#node;
    const { answer } = new NodeAnswers({ ...parts, clock, rateOf: (replica) => this.#loads.rateOf(replica) });
    return new InsightAgent({ agent, log, answer });
  }

  #createAgent(
    directory: DataDirectory,
    { secret, tls }: MemberProof,
    onJoined: (cluster: ClusterId) => void,
  ): ManagerAgent {
    const { managers } = this.#options;
    const { name, host, peerPort, httpPort, announceHost, announcePort, zone } = this.#node.describe(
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
        machine: this.#options.machine || undefined,
        programVersion: this.#node.programVersion,
      },
      {
        clock: this.#node.clock,
        logger: this.#node.log,
        report: new NodeReporter({
          clock: this.#node.clock,
          plane: this.#node.plane,
          peering: () => this.#peering,
          server: this.#node.server,
          quotas: this.#node.quotas,
          loads: this.#loads,
          topology: () => agent.current(),
          isReady: () => this.#node.wait.isDone,
          diskBytes: this.#node.diskBytes,
          meter: this.#node.meter,
          memoryLimitBytes: this.#node.memoryLimitBytes,
          storage: () => makeEngineReport(this.#node.storage()),
          clientCommandsOf: (table) => this.#calls?.tables.get(table)?.counts.commands() ?? 0,
          busyMs: () => performance.eventLoopUtilization().active,
          coreWaitMs: measureCoreWaitMs,
        }),
        onJoined: async (cluster) => {
          directory.join(cluster);
          onJoined(cluster);
        },
        onFatal: this.#node.fatal,
      },
    );
    return agent;
  }

  /**
   * Enables the liveness probe, and then starts the agent. In the other order, a manager could register this process and then
   * find it dead.
   */
  #register(agent: ManagerAgent): Promise<void> {
    this.#node.showPeering(true);
    return this.#node.run(agent);
  }
}

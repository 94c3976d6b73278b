/**
 * The simulated machine of a node. Assembles, starts and stops the node's process as node/node.ts does, without the HTTP port.
 */

import { present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { FsyncPolicy } from "../../../node/binlog/syncer.ts";
import type { Calls } from "../../../node/calls/calls.ts";
import type { DataPlane, DataPlaneOptions } from "../../../node/data-plane.ts";
import { awaitsRole, hashKeyOf, levelOf, topologyOf } from "../../../node/member/known-topology.ts";
import { LeadershipCalls } from "../../../node/member/leadership-calls.ts";
import { ManagerAgent } from "../../../node/member/manager-agent.ts";
import { NodeReporter } from "../../../node/member/node-report.ts";
import { Peering } from "../../../node/member/peering.ts";
import type { ClusterId, NodeId } from "../../../node/meta/ids.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { isDataFault } from "../../../node/program/replace-data.ts";
import { ElectedTopology } from "../../../node/replication/consensus/elected-topology.ts";
import type { ReadCounters } from "../../../node/storage/speed/device-counters.ts";
import { DiskMeter } from "../../../node/storage/speed/disk-meter.ts";
import { randomHexOf } from "../../support/managers/simulated-managers.ts";
import { createCalls } from "../../support/nodes/test-calls.ts";
import { type Crash, ReplicaMachine } from "../../support/replication/replica-machine.ts";
import { MANAGER_HOSTS, type Managers } from "./managers.ts";
import type { Network } from "./network.ts";
import { ReplaySpeed } from "./replay-speed.ts";
import { noteReplicaChange } from "./replica-walks.ts";
import { watchUsedStubs } from "./used-stubs.ts";
import { watchAcceptedRecords } from "./warming/accepted-records.ts";
import { Process, type SimulatedWorld } from "./world.ts";

const SECRET = "simulated";
const ROLES_WAIT_MS = 10_000;
/** How long a stopping node waits for its clients' open commands to finish, as in node/clients/connection/listener.ts. */
const DRAIN_MS = 2000;

interface Surroundings {
  readonly world: SimulatedWorld;
  readonly network: Network;
  readonly managers: Managers;
  readonly machines: readonly Machine[];
  readonly shape: {
    readonly fsync: FsyncPolicy;
    readonly clocks?: number;
    readonly zones?: number;
    readonly planeOptions?: Partial<DataPlaneOptions>;
  };
  readonly planeOptions?: Partial<DataPlaneOptions>;
  /** Opens the client port of a node's process. If absent, the simulated clients call `NodeProcess.calls` directly. */
  serveClients?(node: NodeProcess): Promise<void>;
  /** Called when a node's process has recovered its data, before the process connects to its peers. */
  watch(node: NodeProcess): void;
}

/** A machine has one disk and one node id. If the disk is lost, a new `Machine` takes over the host name. */
export class Machine {
  readonly host: string;
  readonly id: NodeId;
  readonly data: ReplicaMachine;
  readonly around: Surroundings;
  readonly replay = new ReplaySpeed();
  clusterId: ClusterId | undefined;
  kept: Topology | undefined;
  node: NodeProcess | undefined;
  maxDiskMs = 5;
  /** Returns the kernel's I/O counters for the machine's disk. Returns undefined unless a story replaces this function. */
  readCounters: ReadCounters = () => undefined;
  /** The times at which the machine's process ended while most peers could still reach it. */
  readonly suddenEndsMs: number[] = [];
  /**
   * Whether to create the file `restored` in the data directory before the next start, as an administrator does after a restore.
   */
  isRestored = false;
  /** Whether a story has damaged the machine's files. Only then may its node refuse to start. */
  isDamaged = false;
  /** Whether a process has ended at its start because of that damage. */
  hasRefusedData = false;

  constructor(around: Surroundings, host: string) {
    this.around = around;
    this.host = host;
    this.id = randomHexOf(around.world.random, 16) as NodeId;
    this.data = new ReplicaMachine(around.world.clock, this.awaitDisk);
  }

  readonly awaitDisk = (): Promise<void> => {
    const { current, random } = this.around.world;
    const done = delay(present(current, "a process that uses its disk"), random.nextBelow(this.maxDiskMs));
    noteReplicaChange();
    void done.then(noteReplicaChange);
    return done;
  };

  get zone(): string {
    const { zones } = this.around.shape;
    return zones === undefined ? "" : `zone-${Number(this.host.slice(1)) % zones}`;
  }

  get clockName(): string | undefined {
    const { clocks } = this.around.shape;
    return clocks === undefined ? undefined : `clock-${Number(this.host.slice(1)) % clocks}`;
  }

  start(): void {
    this.around.network.dark.delete(this.host);
    this.node ??= new NodeProcess(this);
  }

  crash(crash: Crash): void {
    const { network, world } = this.around;
    world.note(`${this.host} ends`, { crash });
    const { session } = this.around.managers;
    if (session?.state && !session.leadership.viewOf(session.state).absences.has(this.id))
      this.suddenEndsMs.push(world.nowMs);
    if (this.node) this.node.process.isAlive = false;
    this.node = undefined;
    if (crash !== "kill") network.dark.add(this.host);
    for (const socket of network.sockets) {
      if (socket.owner.host !== this.host) continue;
      if (crash === "kill") socket.destroy();
      else socket.reset();
    }
    void this.data.crash(crash);
  }
}

export class NodeProcess {
  readonly machine: Machine;
  readonly process: Process;
  readonly agent: ManagerAgent;
  /** The disk speed meter. Only the stories about stalled and slow disks start it and report disk calls to it. */
  readonly meter: DiskMeter;
  plane: DataPlane | undefined;
  calls: Calls | undefined;
  peering: Peering | undefined;
  takesClients = false;
  isStopping = false;
  /** The number of client commands on this node that have no reply yet. */
  openCount = 0;
  readonly #leadership: LeadershipCalls;
  readonly #joined = Promise.withResolvers<ClusterId>();

  constructor(machine: Machine) {
    const { world } = machine.around;
    this.machine = machine;
    this.process = new Process(world, machine.host);
    this.agent = this.#createAgent();
    this.meter = new DiskMeter({
      clock: this.process,
      readCounters: () => machine.readCounters(),
      peers: () => this.agent.lastReply?.peerDisks,
    });
    this.#leadership = new LeadershipCalls(this.agent, this.process, world.loggerOf(machine.host));
    this.process.soon(() => void this.#start().catch(this.#refuseData));
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    this.peering?.replication.cleanStop.announce();
    await this.#leadership.relieve();
    this.takesClients = false;
    for (let ms = 0; this.openCount > 0 && ms < DRAIN_MS; ms += 20) await delay(this.process, 20);
    for (const part of [this.peering, this.calls, this.agent, this.plane]) await part?.stop();
    this.machine.crash("kill");
  }

  readonly #fatal = (error: unknown): void =>
    this.machine.around.world.fail(`fatal: ${this.machine.host} ${messageOf(error)}`);

  readonly #refuseData = (error: unknown): void => {
    const { machine } = this;
    if (!machine.isDamaged || !isDataFault(error)) throw error;
    machine.around.world.note(`${machine.host} refuses its data`, { error });
    machine.hasRefusedData = true;
    machine.crash("kill");
  };

  #createAgent(): ManagerAgent {
    const { machine, process: clock } = this;
    const { host, id: nodeId, clusterId, around, zone } = machine;
    const address = { name: host, host, announceHost: host, announcePort: 1, peerPort: 2, httpPort: 3, zone };
    const managers = MANAGER_HOSTS.map((one) => `http://${one}`);
    return new ManagerAgent(
      { ...address, managers, secret: SECRET, dataDirectory: "", nodeId, clusterId, programVersion: "0.0.0" },
      {
        clock,
        logger: around.world.loggerOf(host),
        caller: { call: (call) => around.managers.call(clock, call), close() {} },
        file: {
          read: async () => machine.kept,
          write: async (topology) => {
            await machine.awaitDisk();
            machine.kept = topology;
          },
        },
        report: new NodeReporter({
          clock,
          plane: () => this.plane,
          peering: () => this.peering,
          server: () => undefined,
          topology: () => this.agent.current(),
          isReady: () => this.takesClients && !this.isStopping,
          diskBytes: () => 0,
          meter: () => this.meter,
        }),
        onJoined: async (cluster) => this.#joined.resolve(cluster),
        onFatal: this.#fatal,
      },
    );
  }

  async #start(): Promise<void> {
    const { machine, agent, process: clock } = this;
    const { around, host, id: self } = machine;
    const logger = around.world.loggerOf(host);
    const isNew = machine.clusterId === undefined;
    if (isNew) await agent.start();
    machine.clusterId ??= await this.#joined.promise;
    const identity = { cluster: machine.clusterId, node: self };
    const topology = () => agent.current() ?? machine.kept;
    if (machine.isRestored) machine.data.disk.files.open("/data/restored", "create").close();
    machine.isRestored = false;
    await machine.data.start(
      {
        identity,
        fsync: around.shape.fsync,
        hasSyncMark: true,
        hashKeyOf: (table) => hashKeyOf(topology(), table),
        hasPeers: (table, slot) => awaitsRole(topology(), table, slot),
        hasOrderedKeys: (table) => topology()?.tables.get(table)?.orderedKeys === true,
        isApproximate: (table) => topology()?.tables.get(table)?.keyCount === "Approximate",
        level: () => levelOf(topology()),
        ...around.shape.planeOptions,
        ...around.planeOptions,
      },
      clock,
    );
    const { plane } = machine.data;
    this.plane = plane;
    machine.replay.watch(plane.replicas, clock);
    watchAcceptedRecords(machine);
    watchUsedStubs(machine.data, around.world);
    around.watch(this);
    if (!isNew) await agent.start();
    const routes = new ElectedTopology(agent);
    const calls = createCalls({
      self,
      clock,
      log: logger,
      executors: plane.executors,
      topology: routes,
      fatal: this.#fatal,
      // A new seed makes the SCAN cursors of this process differ from those of the node's previous process.
      ...(around.serveClients && { seed: around.world.random.nextUint32() }),
    });
    const onLostWrites = () => around.world.count("tails set aside");
    this.calls = calls;
    this.peering = new Peering(
      { identity, host, port: 2, secret: SECRET },
      {
        clock,
        logger,
        random: Math.random,
        source: agent,
        routes,
        host: plane.replicas,
        syncMark: plane.syncMark,
        stopRecords: { files: machine.data.disk.files, directory: "/data", startId: agent.caller.startId },
        time: plane.time,
        diskReports: () => ({ disk: plane.room.health.report, diskSpeed: this.meter.speed }),
        machine: machine.clockName,
        fullRateNodes: around.world.fullRateNodes,
        manager: this.#leadership,
        calls,
        onLostWrites,
        probeStall: (peer) => around.network.probeStall(clock, peer.host),
      },
    );
    await agent.admitted;
    await topologyOf(agent);
    plane.replicas.openKnown();
    await calls.start();
    if (around.serveClients) await around.serveClients(this);
    await this.peering.start();
    await Promise.race([this.peering.settled(), delay(clock, ROLES_WAIT_MS)]);
    this.takesClients = true;
  }
}

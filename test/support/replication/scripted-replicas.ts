/**
 * Runs the real replication code on three machines in virtual time, for scripted scenarios. The test assigns the terms, places
 * the replicas, and breaks links and machines. For random faults and real managers, see the simulation in test/sim/cluster.
 *
 * Invariants that are checked throughout
 * 1. A slot never has two different entries with the same term and index.
 * 2. A streaming follower's log is a prefix of its leader's log, and the leader never counts on entries that the follower lacks.
 * 3. A new leader's log is at least as up to date as the log of every replica that it could reach.
 * 4. Replication uses the replicas correctly (replica-watch.ts), and no data plane has a fatal error.
 */

import { expect } from "vitest";
import { assert, present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Prng } from "../../../node/base/prng.ts";
import { type NodeId, replicaId, tableId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { CopyLimits, SlotAssignment, Topology, TopologyTable } from "../../../node/meta/topology/topology.ts";
import type { Channel } from "../../../node/replication/channel.ts";
import { Replication } from "../../../node/replication/replication.ts";
import type { SlotHost } from "../../../node/shard/replica/slot-host.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { ProcessClock, settle, VirtualClock } from "../clocks/virtual-clock.ts";
import { ABSENT_MANAGER } from "../nodes/absent-manager.ts";
import { ScriptedTopology, topologyWith } from "../nodes/scripted-topology.ts";
import { TestDisk } from "../storage/test-data-plane.ts";
import { nodeIdOf, topologyNode } from "../topology-arbitrary.ts";
import { MemoryLink, type NetworkSide } from "./memory-network.ts";
import { type Crash, ReplicaMachine } from "./replica-machine.ts";

export const TABLE = tableId(1);
export const NODE_COUNT = 3;
export const SLOT_COUNT = 3;
/** A peer counts as reachable once its link has been open for this long, which is enough for a request and its response. */
const REACHED_AFTER_MS = 100;
/** The maximum latency of one sync or write on a simulated disk. */
const MAX_DISK_MS = 40;

export interface ScriptOptions {
  /** The seed for the random delays of disks and messages. */
  readonly seed?: number;
  /** If set, disk operations take no time, and each message takes one millisecond. */
  readonly isPrompt?: boolean;
  /**
   * If set, node 0 leads every slot, node 1 follows, and node 2 holds nothing. By default, each node has all slots and leads one.
   */
  readonly isPair?: boolean;
  readonly slotCount?: number;
  readonly segmentBytes?: number;
  /** The limits for copying replicas. */
  readonly copyLimits?: CopyLimits;
  readonly table?: TopologyTable;
}

/** The running process of a node. A crash discards this object, but keeps the node's machine and disk. */
interface Process extends Pick<Replication, "leader" | "follower" | "roles" | "candidacies"> {
  readonly id: NodeId;
  readonly clock: ProcessClock;
  readonly host: SlotHost;
  readonly source: ScriptedTopology;
  readonly dialing: NetworkSide;
  readonly accepting: NetworkSide;
}

function sideOf(node: NodeId, { handlers, listeners }: Replication["dialled" | "accepted"]): NetworkSide {
  const notify = (event: "onOpen" | "onClose" | "onDrain") => (channel: Channel) => {
    for (const listener of listeners as readonly Pick<NetworkSide, typeof event>[]) listener[event]?.(channel);
  };
  return { node, handlers, onOpen: notify("onOpen"), onClose: notify("onClose"), onDrain: notify("onDrain") };
}

export class ScriptedReplicas {
  readonly clock = new VirtualClock();
  readonly prng: Prng;
  readonly processes: (Process | undefined)[] = new Array(NODE_COUNT).fill(undefined);
  readonly links = new Map<string, { readonly link: MemoryLink; readonly sinceMs: number }>();
  /** The stub through which all nodes call the managers. */
  readonly manager = { ...ABSENT_MANAGER };
  epoch = 1;
  assignments: SlotAssignment[];
  areManagersUp = true;
  copyLimits: CopyLimits | undefined;
  /** Called when a process has recovered its data. */
  onStart = (_machine: ReplicaMachine): void => {};
  readonly #options: ScriptOptions;
  readonly #machines: readonly ReplicaMachine[];
  /** The topology that each node has on disk. */
  readonly #persisted: (Topology | undefined)[] = new Array(NODE_COUNT).fill(undefined);
  /** The CRC of every log entry that any leader has written, keyed by slot, term and index. */
  readonly #made = new Map<string, number>();
  /** Invariant violations that were found in callbacks. The next call of `pass` throws them. */
  readonly #faults: string[] = [];

  constructor(options: ScriptOptions = {}) {
    const { seed = 1, slotCount = SLOT_COUNT, isPair, isPrompt } = options;
    this.#options = options;
    this.prng = new Prng(seed);
    this.copyLimits = options.copyLimits;
    const pause = isPrompt ? undefined : () => delay(this.clock, this.prng.nextBelow(MAX_DISK_MS));
    this.#machines = Array.from({ length: NODE_COUNT }, () => new ReplicaMachine(this.clock, pause));
    this.assignments = Array.from({ length: slotCount }, (_, slot) => ({
      term: 1,
      leader: isPair ? 0 : slot % NODE_COUNT,
      replicas: Array.from({ length: isPair ? 2 : NODE_COUNT }, (_, node) => ({
        id: replicaId(1 + slot * NODE_COUNT + node),
        node: nodeIdOf(node + 1),
      })),
    }));
  }

  /** Starts all nodes, and resolves when all replicas are in sync. */
  static async start(options: ScriptOptions = {}): Promise<ScriptedReplicas> {
    const cluster = new ScriptedReplicas(options);
    await cluster.heal();
    return cluster;
  }

  get topology(): Topology {
    const { table } = this.#options;
    return topologyWith({
      epoch: this.epoch,
      nodes: new Map([1, 2, 3].map((number) => [nodeIdOf(number), topologyNode(number)])),
      tables: new Map(table && [[TABLE, table]]),
      assignments: new Map([[TABLE, this.assignments]]),
      featureLevel: MAX_FEATURE_LEVEL,
      copyLimits: this.copyLimits,
    });
  }

  /** Changes a slot's assignment, and publishes the new topology. */
  change(slot: number, change: Partial<SlotAssignment>): void {
    this.assignments = this.assignments.with(slot, { ...present(this.assignments[slot], "the slot"), ...change });
    this.publish();
  }

  /**
   * Makes the node the slot's leader, in a term above that of every running replica. Does nothing while the managers are down.
   */
  elect(slot: number, leader: number): void {
    if (!this.areManagersUp) return;
    this.#raise(slot, leader);
    this.publish();
  }

  async startNode(node: number): Promise<void> {
    const known = this.#persisted[node];
    if (!this.areManagersUp && known === undefined) return;
    const { segmentBytes } = this.#options;
    await this.machine(node).start({ ...(segmentBytes && { segmentBytes }) });
    this.#watch(node);
    this.onStart(this.machine(node));
    const isRestart = known !== undefined;
    const source = new ScriptedTopology(this.areManagersUp ? this.topology : known);
    source.isConfirmed = this.areManagersUp && !isRestart;
    const [id, clock, { host }] = [nodeIdOf(node + 1), new ProcessClock(this.clock), this.machine(node)];
    const replication = new Replication({
      self: id,
      clock,
      source,
      host,
      manager: this.manager,
      logger: silentLogger,
      random: () => this.prng.nextFloat(),
      onLostWrites: () => {},
      onRoles: () => {},
    });
    const { leader, follower, roles, candidacies } = replication;
    const sides = { dialing: sideOf(id, replication.dialled), accepting: sideOf(id, replication.accepted) };
    this.processes[node] = { id, clock, host, source, leader, follower, roles, candidacies, ...sides };
    this.#persisted[node] = source.value;
    replication.start();
    if (isRestart && this.areManagersUp) this.register(node);
  }

  /** Registers a started node with the managers, which gives each slot that the node leads a new term. */
  register(node: number): void {
    const process = this.processes[node];
    if (process === undefined) return;
    for (const slot of this.assignments.keys()) if (this.assignments[slot]?.leader === node) this.#raise(slot, node);
    process.source.isConfirmed = true;
    this.publish();
  }

  /** Brings the managers back up, and registers the nodes that have started while the managers were down. */
  returnManagers(): void {
    if (this.areManagersUp) return;
    this.areManagersUp = true;
    for (const [node, process] of this.processes.entries())
      if (process?.source.isConfirmed === false) this.register(node);
    this.publish();
  }

  /** Gives a stopped node an empty disk, as if its replicas had never been created. The slots that it leads get new terms. */
  loseDisk(node: number): void {
    this.#persisted[node] = undefined;
    for (const slot of this.assignments.keys()) if (this.assignments[slot]?.leader === node) this.#raise(slot, node);
    this.publish();
    this.machine(node).disk = new TestDisk();
  }

  async crashNode(node: number, crash: Crash): Promise<void> {
    const process = this.processes[node];
    if (process === undefined) return;
    this.processes[node] = undefined;
    process.clock.kill();
    for (const [name, { link }] of this.links) {
      if (!name.split("-").includes(String(node))) continue;
      link.break(process.id);
      this.links.delete(name);
    }
    this.#faults.push(...this.machine(node).watch.violations);
    await this.machine(node).crash(crash);
  }

  /** Opens every missing link between running nodes. */
  connect(): void {
    const delays = this.#options.isPrompt ? { nextBelow: () => 1 } : this.prng;
    for (const [d, dialer] of this.processes.entries()) {
      for (const [a, acceptor] of this.processes.entries()) {
        const isThere = this.links.get(`${d}-${a}`)?.link.isOpen;
        if (d === a || dialer === undefined || acceptor === undefined || isThere) continue;
        const link = new MemoryLink({ dialer: dialer.dialing, acceptor: acceptor.accepting }, this.clock, delays);
        this.links.set(`${d}-${a}`, { link, sinceMs: this.clock.monotonicMs() });
        link.open();
      }
    }
  }

  breakLinks(): void {
    for (const { link } of this.links.values()) link.break();
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 5) {
      await this.clock.advanceAsync(Math.min(5, ms - passed));
      await settle();
      this.#check();
    }
  }

  /** Advances virtual time until `work` has settled, and returns its result. Use this for anything that waits for a disk. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    await this.passUntil(() => isDone);
    return await work;
  }

  async passUntil(isReached: () => boolean): Promise<void> {
    for (let passedMs = 0; !isReached(); passedMs += 5) {
      assert(passedMs < 20_000, "what the simulation waits for comes within 20 virtual seconds");
      await this.pass(5);
    }
  }

  machine(node: number): ReplicaMachine {
    return present(this.#machines[node], `the machine of node ${node}`);
  }

  /** The machines whose process is running. */
  get running(): readonly ReplicaMachine[] {
    return this.#machines.filter((_, node) => this.processes[node] !== undefined);
  }

  replica(slot: number, node: number): SlotReplica {
    return this.machine(node).replica(slot);
  }

  leaderReplica(slot: number): SlotReplica | undefined {
    const node = this.assignments[slot]?.leader ?? -1;
    const replica = this.processes[node]?.host.find(TABLE, slot);
    return replica?.role === "leader" ? replica : undefined;
  }

  /** Executes `count` writes at the slot's leader, which must already be serving. */
  write(slot: number, count: number): void {
    this.machine(this.assignments[slot]?.leader ?? -1).write(slot, count, this.prng.nextUint32());
  }

  /** Waits until the slot's leader is serving, and then executes a command there. */
  async run(slot: number, ...parts: string[]): Promise<void> {
    await this.passUntil(() => this.leaderReplica(slot)?.shard.isServing === true);
    const machine = this.machine(this.assignments[slot]?.leader ?? -1);
    await machine.run(slot, ...parts);
    machine.plane.executors.requestEnd();
  }

  /**
   * Starts the stopped nodes, opens the missing links, and waits until all followers have caught up.
   * Managers that are down stay down.
   */
  async heal(): Promise<void> {
    for (let node = 0; node < NODE_COUNT; node++) if (this.processes[node] === undefined) await this.startNode(node);
    for (let round = 0; round < 60; round++) {
      this.connect();
      await this.pass(200);
      const lags = this.processes.flatMap((process) => process?.leader.lags() ?? []);
      const followerCount = this.assignments.flatMap(({ replicas }) => replicas.slice(1)).length;
      const isQuiet = lags.length === followerCount && lags.every((lag) => lag.isInSync && lag.lagEntries === 0);
      // Also check the followers' side, because a leader counts a stream as in sync before its first message has arrived.
      const followers = this.processes.flatMap((process) => process?.follower.statuses() ?? []);
      if (isQuiet && followers.every(({ state }) => state !== "opening")) return;
    }
    const states = this.processes.flatMap((process) => process?.follower.statuses() ?? []);
    throw new Error(`the replicas do not come to agree: ${JSON.stringify(states)}`);
  }

  digests(slot: number): Promise<string[]> {
    return this.finish(Promise.all(this.#machines.map((machine) => machine.replica(slot).digest())));
  }

  async expectAgreement(): Promise<void> {
    for (const slot of this.assignments.keys()) {
      const digests = await this.digests(slot);
      expect(new Set(digests).size).toBe(1);
      expect(this.leaderReplica(slot)?.shard.followersNeedFrom).toBe((this.leaderReplica(slot)?.last.index ?? -1) + 1);
    }
  }

  #raise(slot: number, leader: number): void {
    const old = this.assignments[slot] as SlotAssignment;
    const seen = this.processes.map((process) => process?.host.find(TABLE, slot)?.term ?? 0);
    this.assignments = this.assignments.with(slot, { ...old, leader, term: Math.max(old.term, ...seen) + 1 });
  }

  publish(): void {
    this.epoch++;
    for (const [node, process] of this.processes.entries()) {
      if (process === undefined) continue;
      this.#persisted[node] = this.topology;
      process.source.publish(this.topology);
    }
  }

  #watch(node: number): void {
    const { watch, host } = this.machine(node);
    // Ignore a crashed process. It may still finish work that it had begun, but no other node sees the results.
    const isAlive = () => this.processes[node]?.host === host;
    watch.onMade = ({ slot, shard: { log } }) => {
      if (!isAlive()) return;
      const key = `${slot}/${log.term}/${log.index}`;
      if ((this.#made.get(key) ?? log.crc) !== log.crc) this.#faults.push(`${key} is used for two entries`);
      this.#made.set(key, log.crc);
    };
    watch.onLead = (replica) => {
      if (isAlive()) this.#checkNewLeader(node, replica);
    };
  }

  #checkNewLeader(node: number, leader: SlotReplica): void {
    for (const [other, process] of this.processes.entries()) {
      const reached = this.links.get(`${node}-${other}`);
      const theirs = process?.host.find(TABLE, leader.slot);
      if (theirs === undefined || process === undefined || reached?.link.isOpen !== true) continue;
      if (this.clock.monotonicMs() - reached.sinceMs < REACHED_AFTER_MS) continue;
      if (theirs.role === "leader" || process.follower.isCopying(TABLE, leader.slot)) continue;
      const [a, b] = [theirs.last, leader.last];
      if (a.term > b.term || (a.term === b.term && a.index > b.index)) {
        const has = `${JSON.stringify(theirs.last)}, and leads with ${JSON.stringify(leader.last)}`;
        this.#faults.push(`node ${node} could reach ${other} of slot ${leader.slot}, which has ${has}`);
      }
    }
  }

  #check(): void {
    const faults = [...this.#faults, ...this.running.flatMap(({ watch }) => watch.violations)];
    if (faults.length > 0) throw new Error(faults.join("; "));
    for (const process of this.processes) {
      for (const { slot, state, leader } of process?.follower.statuses() ?? []) {
        const mine = process?.host.find(TABLE, slot);
        const led = this.leaderReplica(slot);
        const isPresent = led !== undefined && nodeIdOf((this.assignments[slot]?.leader ?? 0) + 1) === leader;
        if (state !== "streaming" || !isPresent || mine === undefined || mine.term !== led.term) continue;
        assert(mine.last.index <= led.last.index, "a streaming follower is not ahead of its leader");
        const theirs = led.positionAt(mine.last.index);
        assert(
          theirs === undefined || theirs.crc === mine.last.crc,
          "a streaming follower ends in an entry of its leader",
        );
      }
      for (const { slot, replica, appendedIndex, mode } of process?.leader.lags() ?? []) {
        if (mode !== "streaming") continue;
        const followers = this.running
          .map(({ host }) => host.find(TABLE, slot))
          .filter((one) => one?.replica === replica);
        for (const follower of followers) {
          assert(appendedIndex <= (follower?.last.index ?? 0), "a follower has what its leader counts on");
        }
      }
    }
  }
}

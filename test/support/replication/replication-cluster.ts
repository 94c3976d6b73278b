/**
 * A cluster of three nodes for the simulation of replication: the product's replicas over disks in memory, links,
 * managers that give terms or are away, all under a virtual clock and from one seed.
 *
 * Checked all the time
 * 1. A {term, index} of a slot is never used for two entries.
 * 2. A follower in its leader's stream has a part of the leader's log; the leader knows no more of it than it has.
 * 3. Who begins to lead has at least what every replica has that it could reach before.
 * 4. Replication keeps the rules of the replicas (replica-watch.ts), and no data plane meets a fatal error.
 */

import { expect } from "vitest";
import { assert, present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Prng } from "../../../node/base/prng.ts";
import { type NodeId, replicaId, tableId } from "../../../node/meta/ids.ts";
import type { CopyLimits, SlotAssignment, Topology } from "../../../node/meta/topology/topology.ts";
import { isLearnerIn } from "../../../node/replication/core/learners.ts";
import { Candidacies } from "../../../node/replication/leadership/candidacies.ts";
import { PositionAnswerer } from "../../../node/replication/leadership/position-answerer.ts";
import { PositionAsker } from "../../../node/replication/leadership/position-asker.ts";
import { ReplicaRoles } from "../../../node/replication/replicas/replica-roles.ts";
import { ReplicationFollower } from "../../../node/replication/streams/follower.ts";
import { ReplicationLeader } from "../../../node/replication/streams/leader.ts";
import type { SlotHost } from "../../../node/shard/replica/slot-host.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { ProcessClock, settle, VirtualClock } from "../clocks/virtual-clock.ts";
import { TestDisk } from "../storage/test-data-plane.ts";
import { CLUSTER, nodeIdOf, topologyNode } from "../topology-arbitrary.ts";
import { MemoryLink, type NetworkSide } from "./memory-network.ts";
import { type Crash, ReplicaMachine } from "./replica-machine.ts";

export const TABLE = tableId(1);
export const NODE_COUNT = 3;
export const SLOT_COUNT = 3;
/** Question and answer take at most twice a message's delay. */
const REACHED_AFTER_MS = 100;
/** The longest time of one sync or write. */
const MAX_DISK_MS = 40;

/** One process of a node; its machine survives it. */
class Process {
  readonly id: NodeId;
  readonly clock: ProcessClock;
  readonly host: SlotHost;
  readonly leader: ReplicationLeader;
  readonly follower: ReplicationFollower;
  readonly candidacies: Candidacies;
  readonly roles: ReplicaRoles;
  /** What it goes by; kept on disk. */
  topology: Topology;
  isConfirmed: boolean;
  changed: () => void = () => undefined;
  readonly #asker: PositionAsker;
  readonly #answerer: PositionAnswerer;

  constructor(cluster: SimulatedCluster, node: number, start: { topology: Topology; isConfirmed: boolean }) {
    const { prng } = cluster;
    const clock = new ProcessClock(cluster.clock);
    const random = () => prng.nextFloat();
    const logger = silentLogger;
    const epoch = () => this.topology.epoch;
    const self = this;
    this.id = nodeIdOf(node + 1);
    this.clock = clock;
    this.host = cluster.machine(node).host;
    this.topology = start.topology;
    this.isConfirmed = start.isConfirmed;
    const { host } = this;
    const source = {
      current: () => this.topology,
      get isConfirmed() {
        return self.isConfirmed;
      },
      onChange: (changed: () => void) => {
        this.changed = changed;
        return () => undefined;
      },
    };
    const defer = queueMicrotask;
    this.leader = new ReplicationLeader({ clock, logger, epoch, host, topology: source.current });
    this.follower = new ReplicationFollower({
      clock,
      logger,
      random,
      epoch,
      defer,
      onLost: () => {},
      findLog: (table, slot) => host.find(table, slot),
      isLearner: (log) => isLearnerIn(this.topology, log),
      onLearned: () => cluster.learnedCount++,
    });
    const { leader, follower } = this;
    const onChange = () => this.roles.recheck();
    this.#asker = new PositionAsker({ epoch, defer });
    this.#answerer = new PositionAnswerer({
      isSuspect: () => false,
      host,
      follower,
      source,
      logger,
      onPromised: onChange,
    });
    const candidacies = new Candidacies({
      isSuspect: () => false,
      clock,
      logger,
      asker: this.#asker,
      follower,
      hasLeft: () => false,
      onMayLead: onChange,
    });
    const onCarriedOut = () => {};
    this.candidacies = candidacies;
    const parts = { leader, follower, candidacies };
    this.roles = new ReplicaRoles({ self: this.id, source, host, ...parts, clock, logger, random, onCarriedOut });
  }

  get dialing(): NetworkSide {
    return sideOf(this.id, [this.follower, this.#asker]);
  }

  get accepting(): NetworkSide {
    return sideOf(this.id, [this.leader, this.#answerer]);
  }
}

function sideOf(node: NodeId, parts: readonly Omit<NetworkSide, "node">[]): NetworkSide {
  return {
    node,
    handlers: Object.assign({}, ...parts.map(({ handlers }) => handlers)),
    onOpen: (channel) => {
      for (const part of parts) part.onOpen(channel);
    },
    onClose: (channel) => {
      for (const part of parts) part.onClose(channel);
    },
    onDrain: (channel) => {
      for (const part of parts) part.onDrain(channel);
    },
  };
}

export class SimulatedCluster {
  readonly clock = new VirtualClock();
  readonly prng: Prng;
  readonly #machines: readonly ReplicaMachine[];
  processes: (Process | undefined)[] = new Array(NODE_COUNT).fill(undefined);
  links = new Map<string, { readonly link: MemoryLink; readonly sinceMs: number }>();
  epoch = 1;
  assignments: SlotAssignment[];
  areManagersUp = true;
  /** With these the cluster is at feature level 2. */
  copyLimits: CopyLimits | undefined;
  /** How often a learner has caught up. */
  learnedCount = 0;
  /** The topology that each node has on disk. */
  readonly #persisted: (Topology | undefined)[] = new Array(NODE_COUNT).fill(undefined);
  /** Every entry ever made, by slot, term and index. */
  readonly #made = new Map<string, number>();
  /** What checks outside of a test's own calls found: they are told at the next step. */
  readonly #faults: string[] = [];

  constructor(seed: number) {
    this.prng = new Prng(seed);
    const pause = () => delay(this.clock, this.prng.nextBelow(MAX_DISK_MS));
    this.#machines = Array.from({ length: NODE_COUNT }, () => new ReplicaMachine(this.clock, pause));
    this.assignments = Array.from({ length: SLOT_COUNT }, (_, slot) => ({
      term: 1,
      leader: slot % NODE_COUNT,
      replicas: Array.from({ length: NODE_COUNT }, (_, node) => ({
        id: replicaId(1 + slot * NODE_COUNT + node),
        node: nodeIdOf(node + 1),
      })),
    }));
  }

  get topology(): Topology {
    return {
      clusterId: CLUSTER,
      epoch: this.epoch,
      nodes: new Map([1, 2, 3].map((number) => [nodeIdOf(number), topologyNode(number)])),
      tables: new Map(),
      assignments: new Map([[TABLE, this.assignments]]),
      adminPasswordHashes: [],
      nodeConfig: {},
      featureLevel: this.copyLimits === undefined ? 1 : 2,
      copyLimits: this.copyLimits,
      managers: [],
    };
  }

  /** A new term for a slot, led by a node: above all that living processes report. */
  elect(slot: number, leader: number): void {
    if (!this.areManagersUp) return;
    this.#raise(slot, leader);
    this.publish();
  }

  async startNode(node: number): Promise<void> {
    const known = this.#persisted[node];
    if (!this.areManagersUp && known === undefined) return;
    const { featureLevel } = this.topology;
    await this.machine(node).start({ level: () => featureLevel });
    this.#watch(node);
    const isRestart = known !== undefined;
    const topology = this.areManagersUp ? this.topology : (known as Topology);
    const process = new Process(this, node, { topology, isConfirmed: this.areManagersUp && !isRestart });
    this.processes[node] = process;
    this.#persisted[node] = topology;
    process.roles.start();
    if (isRestart && this.areManagersUp) this.register(node);
  }

  /** A start is registered: the slots that the node leads get new terms. */
  register(node: number): void {
    const process = this.processes[node];
    if (process === undefined) return;
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (this.assignments[slot]?.leader === node) this.#raise(slot, node);
    process.isConfirmed = true;
    this.publish();
  }

  /** Managers come back: those that they do not know register. */
  returnManagers(): void {
    if (this.areManagersUp) return;
    this.areManagersUp = true;
    for (const [node, process] of this.processes.entries()) if (process?.isConfirmed === false) this.register(node);
    this.publish();
  }

  /** Restores the disk of a node that is down from before its replicas were made; its next start gets new terms. */
  loseDisk(node: number): void {
    this.#persisted[node] = undefined;
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (this.assignments[slot]?.leader === node) this.#raise(slot, node);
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

  /** Makes every link that is missing between living nodes. */
  connect(): void {
    for (const [d, dialer] of this.processes.entries()) {
      for (const [a, acceptor] of this.processes.entries()) {
        const isThere = this.links.get(`${d}-${a}`)?.link.isOpen;
        if (d === a || dialer === undefined || acceptor === undefined || isThere) continue;
        const link = new MemoryLink({ dialer: dialer.dialing, acceptor: acceptor.accepting }, this.clock, this.prng);
        this.links.set(`${d}-${a}`, { link, sinceMs: this.clock.monotonicMs() });
        link.open();
      }
    }
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 5) {
      await this.clock.advanceAsync(5);
      await settle();
      this.#check();
    }
  }

  /** Lets time pass until something that waits for a disk is done. */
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

  /** The machines whose process lives. */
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

  /** Writes at the slot's leader, which must serve. */
  write(slot: number, count: number): void {
    this.machine(this.assignments[slot]?.leader ?? -1).write(slot, count, this.prng.nextUint32());
  }

  /** Waits for quiet and for every slot to agree on all nodes; the managers stay as they are. */
  async heal(): Promise<void> {
    for (let node = 0; node < NODE_COUNT; node++) if (this.processes[node] === undefined) await this.startNode(node);
    for (let round = 0; round < 60; round++) {
      this.connect();
      await this.pass(200);
      const lags = this.processes.flatMap((process) => process?.leader.lags() ?? []);
      const isQuiet =
        lags.length === SLOT_COUNT * (NODE_COUNT - 1) && lags.every((lag) => lag.isInSync && lag.lagEntries === 0);
      // A leader counts a stream as in sync before its first message has reached the follower.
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
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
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
      process.topology = this.topology;
      this.#persisted[node] = this.topology;
      process.changed();
    }
  }

  #watch(node: number): void {
    const { watch, host } = this.machine(node);
    // A dead process may still finish what it had begun, but nobody sees that.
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

/** A whole simulated cluster under load. Starts the cluster, and runs the final checks once the faults have stopped. */

import { present } from "../../../node/base/assert.ts";
import { every, type Timer } from "../../../node/base/clock.ts";
import type { FsyncPolicy } from "../../../node/binlog/syncer.ts";
import type { DataPlaneOptions } from "../../../node/data-plane.ts";
import { DEFAULT_PLACEMENT } from "../../../node/meta/api/moves-api.ts";
import { MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { SlotAssignment, Topology } from "../../../node/meta/topology/topology.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { areTogether } from "../../../operator/manager/core/together.ts";
import { judgeStall } from "../../../operator/manager/failover/core/blocked-thread.ts";
import { tableSpec } from "../../support/managers/cluster-states.ts";
import { Clients, type Command, type Execution, hasSucceeded } from "./clients.ts";
import { Invariants } from "./invariants.ts";
import { Machine, type NodeProcess } from "./machine.ts";
import { Managers } from "./managers.ts";
import { Network } from "./network.ts";
import { ReplicaWalks } from "./replica-walks.ts";
import { SetInvariants } from "./synchronous/invariants.ts";
import type { SimulatedWorld } from "./world.ts";

export interface Shape {
  readonly nodes: number;
  readonly slots: number;
  readonly replicas: number;
  readonly minInSyncReplicas: number;
  /** If absent, the table is synchronous. */
  readonly replication?: "Asynchronous" | undefined;
  /** Holds the feature level at that of the previous release. */
  readonly featureLevel?: number | undefined;
  readonly fsync: FsyncPolicy;
  readonly leaders: "Spread" | "Together";
  /** The number of distinct clocks that the nodes share when they compare their times. By default, each node has its own. */
  readonly clocks?: number;
  /** The number of zones, to which the nodes are assigned round-robin. By default, nodes have no zone. */
  readonly zones?: number;
  /** The failure detection time. Defaults to `DETECTION_MS`. */
  readonly detectionMs?: number;
  /** `placement.maxConcurrentMoves`. If absent, the product's default applies. */
  readonly maxConcurrentMoves?: number | undefined;
  /**
   * If set, replicas are checked only after events that change them, and one in this many events is audited (replica-walks.ts).
   */
  readonly auditEvery?: number;
  readonly planeOptions?: Partial<DataPlaneOptions>;
}

export interface SentWrite {
  readonly node: NodeProcess;
  readonly reply?: string;
  readonly repliedMs?: number;
}

export const DETECTION_MS = 1000;
export const DOWN_WINDOW_MS = 2000;
export const CUT_OFF_WINDOW_MS = 4000;
export const UNWATCHED_WINDOW_MS = 6000;
export const CONVERGE_MS = 60_000;
const COMMAND_EVERY_MS = 50;
export const MAX_OPEN_COMMANDS = 12;

export const ONE_NODE = { nodes: 1, replicas: 1, minInSyncReplicas: 0 } as const;
export const ASYNCHRONOUS = { replication: "Asynchronous", minInSyncReplicas: 0 } as const;
export const PREVIOUS_LEVEL = { featureLevel: MIN_FEATURE_LEVEL } as const;

export function isSynchronous({ replication }: Shape): boolean {
  return replication === undefined;
}

export class Cluster {
  readonly world: SimulatedWorld;
  readonly shape: Shape;
  readonly network: Network;
  readonly managers: Managers;
  readonly clients: Clients;
  readonly invariants: Invariants;
  readonly sets: SetInvariants;
  readonly machines: Machine[] = [];
  /** A record of each time that a machine's disk lost written data. */
  readonly forgotten: { readonly machine: Machine; readonly atMs: number }[] = [];
  protected readonly walks: ReplicaWalks;
  readonly #detectionMs: number;
  readonly #beginsSynchronous: boolean;
  #acceptedLossMs = Number.NEGATIVE_INFINITY;
  #generation = 0;
  #load: Timer | undefined;
  readonly #repairs = new Set<() => void>();

  constructor(world: SimulatedWorld, shape: Shape) {
    this.world = world;
    this.shape = shape;
    this.network = new Network(world);
    this.clients = new Clients(world, shape.slots, (entry) => this.sets.noteAcknowledged(entry));
    this.#beginsSynchronous = isSynchronous(shape);
    this.#detectionMs = shape.detectionMs ?? DETECTION_MS;
    this.walks = new ReplicaWalks(world, shape.auditEvery);
    this.managers = new Managers(world, this.network, ({ id, host }) => {
      const node = this.machineOf(id)?.node;
      if (node === undefined || !this.network.isListening(host)) return "gone";
      const { stall } = node.process;
      if (stall === undefined) return "silent";
      return judgeStall({ ...stall, busyMs: stall.durationMs });
    });
    this.sets = new SetInvariants(world, this.managers, (id) => this.machineOf(id)?.isDamaged === false);
    this.invariants = new Invariants(world, this.walks, this.sets);
  }

  /** The newest topology that any node has. */
  get newest(): Topology | undefined {
    return this.invariants.newest;
  }

  /** The slot assignments of the first table. */
  get slots(): readonly SlotAssignment[] {
    return this.newest?.assignments.values().next().value ?? [];
  }

  machineOf(id: string | undefined): Machine | undefined {
    return this.machines.find((machine) => machine.id === id);
  }

  leaderOf(slot: SlotAssignment | undefined): Machine | undefined {
    return this.machineOf(slot?.replicas[slot.leader]?.node);
  }

  watch(node: NodeProcess): void {
    this.invariants.watch(node);
    this.clients.watch(node);
  }

  async start(): Promise<void> {
    const { world, shape, managers } = this;
    await world.reach(CONVERGE_MS, () => (managers.session ? undefined : "no manager leads"));
    this.grow(shape.nodes);
    await world.reach(CONVERGE_MS, () => (this.newest?.leases ? undefined : "there are no leases"));
    this.putTable(shape.replicas);
    await this.converge();
    this.sendCommandsEvery(COMMAND_EVERY_MS);
    await world.pass(600);
  }

  sendCommandsEvery(pauseMs: number): void {
    this.#load?.cancel();
    this.#load = every(this.world.clock, pauseMs, () => this.sendCommand());
  }

  sendCommand(): void {
    const { random } = this.world;
    const { node } = this.world.pick(this.machines);
    if (!node?.takesClients || node.openCount >= MAX_OPEN_COMMANDS || !node.calls?.tables.named("default")) return;
    this.clients.send(node, random.nextBelow(this.shape.slots), random.nextBelow(3) > 0);
  }

  write(node: NodeProcess, slot: number): SentWrite {
    return this.clients.send(node, slot, true);
  }

  grow(nodes: number): void {
    const { maxConcurrentMoves, featureLevel } = this.shape;
    this.put("/v1/cluster", {
      nodes,
      adminPasswordHashes: [],
      featureLevel,
      failover: { mode: "Automatic", detectionSeconds: this.#detectionMs / 1000 },
      ...(maxConcurrentMoves && { placement: { ...DEFAULT_PLACEMENT, maxConcurrentMoves } }),
    });
    while (this.machines.length < nodes) {
      const machine = new Machine(this, `n${this.machines.length}`);
      this.machines.push(machine);
      machine.start();
    }
  }

  putTable(replicas: number, leaders = this.shape.leaders): void {
    const { slots, minInSyncReplicas, replication } = this.shape;
    this.put("/v1/tables/default", tableSpec({ slots, replicas, minInSyncReplicas, replication, leaders }));
  }

  expectNoDrops(): void {
    if (this.sets.dropCount > 0)
      this.world.fail("needless drop: a follower that was only slow has left the in-sync set");
  }

  /**
   * Whether a synchronous table may have lost a write of this time. That takes an administrator's consent,
   * or the loss of the disk that had synced it together with a power cut.
   */
  mayHaveLost(atMs: number): boolean {
    const hasLostDisk = this.forgotten.some((one) => one.atMs >= atMs && !this.machines.includes(one.machine));
    return this.#acceptedLossMs > atMs || (hasLostDisk && this.forgotten.filter((one) => one.atMs >= atMs).length > 1);
  }

  /** Calls `repair` once to end a fault: after `durationMs`, or earlier if the run stops all its faults. */
  repairAfter(durationMs: number, repair: () => void): void {
    const once = () => this.#repairs.delete(once) && repair();
    this.#repairs.add(once);
    this.world.clock.after(durationMs, once);
  }

  converge(limitMs = CONVERGE_MS): Promise<void> {
    return this.world.reach(limitMs, () => this.#findUnsettled());
  }

  /**
   * Stops the faults and the load, and runs the final checks.
   * Returns how many acknowledged writes were lost within the guarantees.
   */
  async finish(): Promise<number> {
    const { world, clients } = this;
    await this.calmDown();
    const reads = this.slots.map((_, slot) =>
      clients.send(present(world.pick(this.machines).node, "a node"), slot, false),
    );
    await world.reach(CONVERGE_MS, () => (reads.every(hasSucceeded) ? undefined : "a slot cannot be read"));
    await this.converge();
    await this.compareReplicas();
    const lost = reads.flatMap((read) => clients.judge(read));
    for (const write of lost) this.#judgeLoss(write, reads[write.slot]?.reply ?? "");
    for (const { token, slot, executed } of reads.flatMap((read) => clients.listVanished(read))) {
      if (executed && this.#isProtected(executed) && !this.mayHaveLost(executed.atMs))
        world.fail(`vanished read: a client has read ${token} of slot ${slot}`);
    }
    return lost.length;
  }

  /**
   * Stops the faults and the load, applies the remedies that need an administrator, and waits until the cluster has converged.
   */
  protected async calmDown(): Promise<void> {
    const { world } = this;
    world.note("the faults stop");
    for (const repair of this.#repairs) repair();
    await world.pass(300);
    this.#load?.cancel();
    every(world.clock, 12_000, () => this.acceptLosses());
    every(world.clock, 500, () => this.resumeOrders());
    await this.converge();
  }

  put(path: string, spec: object): void {
    this.managers.order("PUT", path, { owner: "simulation", generation: ++this.#generation, spec });
  }

  /**
   * Repeats the administrator's requests that a fault may have dropped, and undoes those that keep the cluster from converging.
   */
  protected resumeOrders(): void {
    const { managers } = this;
    const state = managers.session?.state;
    if (state?.settings.desired?.spec.nodes !== this.machines.length) this.grow(this.machines.length);
    if (state?.settings.moves?.wish === "cancel") managers.order("POST", "/v1/moves/rebalance", {});
    for (const { text } of managers.session?.mover.summary?.obstacles ?? []) {
      const relieved = /pika handover (\S+) --undo/.exec(text)?.[1];
      if (relieved) managers.order("POST", `/v1/nodes/${relieved}/hand-over`, { isRelieved: false });
    }
    if (!managers.session?.mover.summary?.obstacles.some(({ reason }) => reason === "TooFewNodes")) return;
    for (const { node } of state?.nodes.values() ?? []) if (node.state === "draining") this.drain(node.id, false);
  }

  drain(node: string, isDraining: boolean): void {
    this.managers.order("POST", `/v1/nodes/${node}/drain`, { owner: "simulation", isDraining });
  }

  /** Accepts the data loss of a slot whose leader's disk is lost, as the manual instructs an administrator to do. */
  protected acceptLosses(): void {
    const orphan = this.slots.find((slot) => this.leaderOf(slot) === undefined);
    const gone = orphan?.replicas.filter(({ node }) => this.machineOf(node) === undefined) ?? [];
    if (gone[0] === undefined) return;
    this.orderWithLoss(
      gone.length === orphan?.replicas.length ? "/v1/tables/default/accept-loss" : `/v1/nodes/${gone[0].node}/failover`,
    );
  }

  /** Sends an order with `--accept-data-loss`. The final checks then excuse the loss of any earlier write. */
  orderWithLoss(path: string, to?: string): void {
    this.#acceptedLossMs = this.world.nowMs;
    this.world.count("losses accepted");
    this.managers.order("POST", path, { acceptsDataLoss: true, to });
  }

  #findUnsettled(): string | undefined {
    const state = this.managers.session?.state;
    if (state === undefined || this.slots.length === 0) return "no manager leads, or no slot is placed";
    for (const { host, node } of this.machines) {
      if (!node?.takesClients || node.isStopping || !node.agent.isConfirmed) return `${host} is not ready`;
      if (node.agent.current()?.epoch !== state.epoch) return `${host} has an old topology`;
      if (node.plane?.engine.recovery.isFull) return `${host} has not reopened its database after a full disk`;
      if (node.openCount > 0) {
        const open = this.clients.commands.find((one) => one.node === node && one.reply === undefined);
        return `${host} owes a reply${open ? ` to a command of ${open.sentMs.toFixed(2)} in slot ${open.slot}` : ""}`;
      }
      if (node.peering?.peers().some(({ isLinked }) => !isLinked)) return `${host} lacks a link`;
    }
    if (!this.managers.session?.mover.summary?.isBalanced) return "moves are left";
    const wanted = new Set<number>();
    for (const slots of this.newest?.assignments.values() ?? [])
      for (const { replicas } of slots) for (const { id } of replicas) wanted.add(id);
    const holder = this.machines.find(({ data }) => [...data.host.all()].some(({ replica }) => !wanted.has(replica)));
    if (holder !== undefined) return `${holder.host} has a replica to drop`;
    const { bars = {}, formerGranters } = state.settings.leases ?? {};
    if (formerGranters || Object.values(bars).some(({ isLifted }) => !isLifted))
      return "a bar or former granters are left";
    if (state.tables.values().some(({ table }) => table.leaders) && !areTogether(this.slots))
      return "the slots are not together";
    return this.slots
      .values()
      .map((slot, index) => this.findUnsettledIn(slot, index))
      .find(Boolean);
  }

  protected findUnsettledIn(slot: SlotAssignment, index: number): string | undefined {
    const { plane, peering } = this.leaderOf(slot)?.node ?? {};
    const table = this.newest?.assignments.keys().next().value;
    const replica = table === undefined ? undefined : plane?.replicas.find(table, index);
    if (replica?.role !== "leader" || !plane?.replicas.lease.isHeld) return `slot ${index} is not led`;
    if (slot.successor !== undefined || slot.replicas.some(({ isLearner }) => isLearner))
      return `slot ${index} has a mark`;
    const wantedCount = this.invariants.newest?.tables.get(replica.table)?.replicas;
    if (slot.replicas.length !== wantedCount) return `slot ${index} has not ${wantedCount} replicas`;
    if (
      slot.consensus === undefined &&
      slot.replicas.some((one) => (one.isSetMember ?? false) !== isSynchronous(this.shape))
    )
      return `slot ${index} has not the set members that its mode needs`;
    const inSync = peering
      ?.followerLags()
      .filter((lag) => lag.table === table && lag.slot === index && lag.isInSync && lag.lagEntries === 0);
    return inSync?.length === slot.replicas.length - 1 ? undefined : `slot ${index} is not in sync`;
  }

  protected async compareReplicas(): Promise<void> {
    const digests = new Map<string, string>();
    let openCount = 0;
    for (const { node, data } of this.machines) {
      for (const replica of data.host.all()) {
        openCount++;
        node?.process.soon(async () => {
          const { index, digest } = await digestAtRest(replica);
          const place = `slot ${replica.table}/${replica.slot} at index ${index}`;
          if ((digests.get(place) ?? digest) !== digest) this.world.fail(`replicas differ: ${place}`);
          digests.set(place, digest);
          openCount--;
        });
      }
    }
    await this.world.reach(CONVERGE_MS, () => (openCount > 0 ? "a digest is missing" : undefined));
  }

  #isProtected({ hasSetMembers }: Execution): boolean {
    return this.#beginsSynchronous || hasSetMembers;
  }

  /** Fails the run unless the loss of this write is allowed by "What a failover can lose" in docs/operations/failover.md. */
  #judgeLoss(write: Command, lastValue: string): void {
    const { token = "", slot, executed } = write;
    const execution = present(executed, "the execution of an acknowledged write");
    const { machine, replica, epoch, atMs } = execution;
    const isProtected = this.#isProtected(execution);
    const { minInSyncReplicas } = this.shape;
    const forgotten = this.forgotten.filter((one) => one.atMs >= atMs);
    const hasFailedOver = Object.values(this.invariants.newest?.leases?.bars ?? {}).some((bar) => bar.epoch > epoch);
    const isExcused = isProtected
      ? this.mayHaveLost(atMs)
      : forgotten.length > minInSyncReplicas || this.#acceptedLossMs > atMs;
    const text = `${token} of slot ${slot}, executed by ${machine.host} at ${atMs.toFixed(2)}`;
    this.world.count("writes lost");
    if (!isExcused && (isProtected || minInSyncReplicas > 0 || !hasFailedOver)) this.world.fail(`lost write: ${text}`);
    else if (!isExcused) this.#judgeWindow(write, text);
    const isSetAside = this.machines.some(({ data }) =>
      [...data.disk.files.files].some(([path, { synced }]) => path.includes("/lost-writes/") && synced.includes(token)),
    );
    if (lastValue.includes(token)) return;
    // A replica that was moved away has copied the write to another disk, and that disk may have lost it later.
    const isPassedOn = !this.slots[slot]?.replicas.some(({ id }) => id === replica);
    if (isSetAside || forgotten.some((one) => isPassedOn || one.machine === machine)) return;
    this.world.fail(`not set aside: ${text}`);
  }

  /** Checks that a lost write was one of the old leader's last writes, within the loss window that the manual states. */
  #judgeWindow({ slot, executed }: Command, text: string): void {
    const { machine, term, atMs } = present(executed, "the execution of an acknowledged write");
    const lastMs = Math.max(
      ...this.clients.commands
        .filter((one) => one.slot === slot && one.executed?.term === term && hasSucceeded(one))
        .map((one) => one.executed?.atMs ?? atMs),
    );
    const table = this.newest?.assignments.keys().next().value;
    const promotion = this.invariants.promotions.find(
      (one) => one.table === table && one.slot === slot && one.term > term,
    );
    const replacedMs = promotion?.atMs ?? this.world.nowMs;
    const wasDown = machine.suddenEndsMs.some((ms) => ms >= lastMs && ms < replacedMs);
    const wasWatched = this.managers.hasWatched(machine.id, { fromMs: atMs, untilMs: lastMs, decidedMs: replacedMs });
    const watchedMs = wasDown ? DOWN_WINDOW_MS : this.#detectionMs + CUT_OFF_WINDOW_MS;
    const limitMs = wasWatched ? watchedMs : this.#detectionMs + UNWATCHED_WINDOW_MS;
    if (lastMs - atMs > limitMs)
      this.world.fail(`lost write: ${text}, ${Math.round(lastMs - atMs)} ms before its leader's last one`);
  }
}

/**
 * Returns a replica's digest with the applied index that it belongs to. Computing a digest flushes the replica first, and an
 * expiry entry can be applied during that flush. The function therefore retries until the index stays the same.
 */
async function digestAtRest(replica: SlotReplica): Promise<{ index: number; digest: string }> {
  for (;;) {
    await replica.applyAll();
    const { index } = replica.applied;
    const digest = await replica.digest();
    if (replica.applied.index === index) return { index, digest };
  }
}

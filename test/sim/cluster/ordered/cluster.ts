/** A simulated cluster whose nodes serve their client port. Its table has `orderedKeys` from the start, or enables it later. */

import { present } from "../../../../node/base/assert.ts";
import { delay, every } from "../../../../node/base/clock.ts";
import { ClientServer } from "../../../../node/clients/client-server.ts";
import type { DataPlaneOptions } from "../../../../node/data-plane.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { Consistency, SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import type { Commands, Testbed } from "../../../support/ordered-model/testbed.ts";
import { MemoryStore } from "../../../support/storage/memory-store.ts";
import { Cluster, CONVERGE_MS, type Shape } from "../cluster.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import { Process, type SimulatedWorld, WALL_START_MS } from "../world.ts";
import { Connection } from "./connection.ts";

export interface OrderedShape extends Shape {
  readonly consistency: Consistency;
  /** The split keys of a Range table. Undefined for a hash-partitioned table. */
  readonly splitKeys: readonly string[] | undefined;
  readonly beginsOrdered: boolean;
  readonly cacheBytes: number;
  /** Whether nodes remove expired keys in the background. If false, expired keys stay in the store. */
  readonly hasActiveExpiry: boolean;
}

export class OrderedCluster extends Cluster implements Testbed {
  declare readonly shape: OrderedShape;
  readonly epochMs = WALL_START_MS;
  isOrdered: boolean;
  /** The time at which the last scheduled fault ends. */
  faultsEndMs = 0;
  /** Called with the key of each entry that a node reads from its store. */
  onStoreRead: ((key: Buffer) => void) | undefined;
  readonly #connections = new Map<NodeProcess, Record<"own" | "aside", Connection>>();

  constructor(world: SimulatedWorld, shape: OrderedShape) {
    super(world, shape);
    this.isOrdered = shape.beginsOrdered;
  }

  get planeOptions(): Partial<DataPlaneOptions> {
    return { cacheBytes: this.shape.cacheBytes, segmentBytes: 16 * 1024 };
  }

  /** The node processes that currently accept clients. */
  get serving(): NodeProcess[] {
    return this.machines.flatMap(({ node }) => (node?.takesClients && node.calls?.tables.named("default") ? node : []));
  }

  override async start(): Promise<void> {
    await super.start();
    every(this.world.clock, 500, () => this.resumeOrders());
  }

  /** Disables the default load, because `ModelClient` sends all commands. */
  override sendCommandsEvery(): void {}
  override sendCommand(): void {}

  override watch(node: NodeProcess): void {
    const { machine, agent, process } = node;
    const { copiedSlots, violations } = machine.data.watch;
    machine.data.plane.setActiveExpiry(this.shape.hasActiveExpiry);
    this.#watchStore(machine);
    process.afterEvent = () => {
      const topology = agent.current();
      if (topology && topology.epoch > (this.newest?.epoch ?? 0)) this.#take(topology);
      for (const _ of copiedSlots.splice(0)) this.world.count("copies");
      if (violations.length > 0) this.world.fail(`replica: ${machine.host} ${violations[0]}`);
    };
  }

  async serveClients({ machine, process: clock, calls }: NodeProcess): Promise<void> {
    const { plane } = machine.data;
    const idsFrom = 1_000_000 * this.machines.indexOf(machine);
    const options = {
      host: machine.host,
      port: 1,
      maxClients: 100,
      idleSeconds: 0,
      tcpKeepalive: 0,
      slowLogMicros: -1,
      idsFrom,
    };
    const node = {
      infoLines: () => ({}),
      setActiveExpiry() {},
      resetStatistics() {},
      onShutdown() {},
      saveTarget: plane,
      parameters: [],
      fatal() {},
    };
    const deps = { clock, log: this.world.loggerOf(machine.host), calls: present(calls, "the node's calls"), node };
    await new ClientServer({ ...options, cacheBytes: this.shape.cacheBytes }, deps).start();
  }

  override putTable(): void {
    const { slots, replicas, minInSyncReplicas, leaders, consistency, replication, splitKeys } = this.shape;
    const spec = tableSpec({
      slots,
      replicas,
      leaders,
      consistency,
      replication,
      ...(minInSyncReplicas && { minInSyncReplicas }),
    });
    this.put("/v1/tables/default", { ...spec, splitKeys, orderedKeys: this.isOrdered || undefined });
  }

  switchIndex(): void {
    this.isOrdered = !this.isOrdered;
    this.world.note(`orderedKeys is to be ${this.isOrdered}`);
    this.world.count(this.isOrdered ? "indexes switched on" : "indexes switched off");
    this.putTable();
  }

  async request(commands: Commands): ReturnType<Testbed["request"]> {
    const { world } = this;
    await world.reach(CONVERGE_MS, () => (this.serving.length > 0 ? undefined : "no node takes clients"));
    const { own } = this.#connect();
    const { host } = own.node.machine;
    own.send(commands);
    await world.pass(CONVERGE_MS, () => !own.isWaiting);
    if (own.isWaiting) throw new Error(`late: ${host} has not answered ${JSON.stringify(commands).slice(0, 300)}`);
    return { node: host, reply: own.replies()?.at(-1) };
  }

  sendAside(commands: Commands): void {
    this.world.clock.after(3 * this.world.random.nextFloat(), () => {
      const aside = this.serving.length > 0 ? this.#connect().aside : undefined;
      if (aside && !aside.isWaiting) aside.send(commands);
    });
  }

  async settle(): Promise<void> {
    const { world, managers } = this;
    await world.pass(Math.max(0, this.faultsEndMs - world.nowMs));
    await this.converge();
    if (!this.isOrdered) return;
    const person = new Process(world, "person");
    let status: TableReply["orderedKeys"];
    const poll = async () => {
      const call = { method: "GET", path: "/v1/tables/default", baseUrl: `http://${managers.leadingHost}` };
      const reply = await managers.call(person, { ...call, timeoutMs: 1000 }).catch(() => undefined);
      status = (JSON.parse(String(reply?.body ?? "{}")) as Partial<TableReply>).orderedKeys;
    };
    void poll();
    const timer = every(world.clock, 100, () => void poll());
    await world.reach(CONVERGE_MS, () => (status?.isReady ? undefined : `the index is ${JSON.stringify(status)}`));
    timer.cancel();
  }

  override async finish(): Promise<number> {
    await this.converge();
    await this.compareReplicas();
    return 0;
  }

  protected override resumeOrders(): void {
    super.resumeOrders();
    if (!this.#hasWantedSpec) this.putTable();
  }

  protected override findUnsettledIn(slot: SlotAssignment, index: number): string | undefined {
    const table = present(this.newest?.tables.keys().next().value, "a table");
    const replicaOn = (machine: Machine | undefined) => machine?.node?.plane?.replicas.find(table, index);
    const machine = this.leaderOf(slot);
    const leader = replicaOn(machine);
    if (!this.#hasWantedSpec) return "the topology has the old spec";
    if (this.shape.consistency === "Consistent" && slot.consensus !== "on") return `slot ${index} is not consistent`;
    if (!leader?.shard.isServing || leader.term !== slot.term) return `slot ${index} is not led`;
    if (slot.successor !== undefined || slot.replicas.some(({ isLearner }) => isLearner))
      return `slot ${index} has a successor or a learner`;
    const inSync = machine?.node?.peering?.followerLags().filter((lag) => lag.slot === index && lag.isInSync);
    const hasAll = slot.replicas.every(({ node }) => replicaOn(this.machineOf(node))?.last.index === leader.last.index);
    const isWhole = slot.replicas.length === this.shape.replicas && inSync?.length === slot.replicas.length - 1;
    return isWhole && hasAll ? undefined : `slot ${index} is not in sync`;
  }

  #take(topology: Topology): void {
    const before = this.slots;
    this.invariants.newest = topology;
    for (const [index, { move }] of before.entries()) {
      if (move?.from !== undefined && !this.slots[index]?.replicas.some(({ id }) => id === move.from))
        this.world.count("moves");
    }
  }

  #connect(): Record<"own" | "aside", Connection> {
    const node = this.world.pick(this.serving);
    const connections = this.#connections.get(node) ?? { own: new Connection(node), aside: new Connection(node) };
    this.#connections.set(node, connections);
    return connections;
  }

  get #hasWantedSpec(): boolean {
    return (this.newest?.tables.values().next().value?.orderedKeys === true) === this.isOrdered;
  }

  /**
   * Reports the store's reads to `onStoreRead`.
   * Also delays range reads, so that writes and flushes can happen during a cache miss.
   */
  #watchStore({ data, node }: Machine): void {
    const { store } = data.disk;
    const clock = present(node, "a process").process;
    store.faults.delayRead = () => {
      const isRunning = node?.takesClients && this.world.current === clock;
      return isRunning ? delay(clock, this.world.random.nextBelow(3)) : Promise.resolve();
    };
    const { iterate, getMany, getSync, readRanges } = MemoryStore.prototype;
    const note = (key: Buffer) => this.onStoreRead?.(key);
    store.getSync = (key) => {
      note(key);
      return getSync.call(store, key);
    };
    store.getMany = (keys, snapshot) => {
      keys.forEach(note);
      return getMany.call(store, keys, snapshot);
    };
    store.readRanges = async (reads) => {
      const slices = await readRanges.call(store, reads);
      for (const { buf, bounds, count } of slices)
        for (let i = 0; i < count; i++) note(buf.subarray(bounds[2 * i], bounds[2 * i + 1]));
      return slices;
    };
    store.iterate = (range, snapshot) => {
      const iterator = iterate.call(store, range, snapshot);
      const next: typeof iterator.next = async (count, maxBytes) => {
        const entries = await iterator.next(count, maxBytes);
        for (const { key } of entries) note(key);
        return entries;
      };
      return { ...iterator, next };
    };
  }
}

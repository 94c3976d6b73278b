/** A simulated cluster with two tables. `default` is consistent or changes its mode, and `beside` is always asynchronous. */

import { present } from "../../../../node/base/assert.ts";
import type { Consistency, SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import type { SlotReplica } from "../../../../node/shard/replica/slot-replica.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { Cluster, CONVERGE_MS, isSynchronous, MAX_OPEN_COMMANDS, type SentWrite, type Shape } from "../cluster.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import type { SimulatedWorld } from "../world.ts";
import { BESIDE, ConsistentClients, countBesideSlots } from "./clients.ts";
import { ConsistentInvariants } from "./invariants.ts";

export interface ConsistentShape extends Shape {
  /** The table's consistency mode at the start of the run. */
  readonly consistency: Consistency;
}

export class ConsistentCluster extends Cluster {
  readonly checks: ConsistentInvariants;
  readonly users: ConsistentClients;
  /** Whether a disk was already wiped or restored. A run does that only once, because twice could destroy a majority's data. */
  hasLostDisk = false;
  #consistency: Consistency;
  #replicas: number;

  constructor(world: SimulatedWorld, shape: ConsistentShape) {
    super(world, shape);
    this.checks = new ConsistentInvariants(world, this.walks);
    this.users = new ConsistentClients(world, shape, this.checks.failUnlessExcused);
    this.#consistency = shape.consistency;
    this.#replicas = shape.replicas;
  }

  override get newest(): Topology | undefined {
    return this.checks.newest;
  }

  /** The node processes that currently accept clients. */
  get serving(): NodeProcess[] {
    return this.machines.flatMap(({ node }) => (node?.takesClients && node.calls?.tables.named(BESIDE) ? node : []));
  }

  replicaOn(machine: Machine | undefined, slot: number): SlotReplica | undefined {
    const table = this.newest?.assignments.keys().next().value;
    return table === undefined ? undefined : machine?.node?.plane?.replicas.find(table, slot);
  }

  /** Returns the machine that leads the slot in the highest term, even if the topology does not show that yet. */
  electedOf(slot: number): Machine | undefined {
    const termOn = (machine: Machine) => this.replicaOn(machine, slot)?.term ?? 0;
    const leaders = this.machines.filter((machine) => this.replicaOn(machine, slot)?.role === "leader");
    return leaders.sort((one, other) => termOn(other) - termOn(one))[0];
  }

  override watch(node: NodeProcess): void {
    this.checks.watch(node, ({ shard }) => this.users.watch(node, shard));
    if (this.shape.auditEvery !== undefined) return;
    const { afterEvent } = node.process;
    node.process.afterEvent = () => {
      afterEvent();
      this.sets.checkNode(node);
    };
  }

  override sendCommand(): void {
    const { node } = this.world.pick(this.machines);
    if (node !== undefined && this.serving.includes(node) && node.openCount < MAX_OPEN_COMMANDS)
      this.users.sendAny(node);
  }

  override write(node: NodeProcess, slot: number): SentWrite {
    return this.users.write(node, slot);
  }

  override putTable(replicas: number): void {
    const { slots, leaders, minInSyncReplicas } = this.shape;
    this.#replicas = replicas;
    this.put(
      "/v1/tables/default",
      tableSpec({
        slots,
        replicas,
        leaders,
        minInSyncReplicas,
        consistency: this.#consistency,
        replication: this.#consistency === "Consistent" ? undefined : this.shape.replication,
      }),
    );
  }

  changeMode(consistency: Consistency): void {
    this.world.note(`the table is to be ${consistency}`);
    this.#consistency = consistency;
    this.putTable(this.#replicas);
  }

  override async converge(limitMs?: number): Promise<void> {
    await this.world.reach(CONVERGE_MS, () => (this.slots.length > 0 ? undefined : "no slot is placed"));
    if (this.newest?.tables.size === 1)
      this.put(
        `/v1/tables/${BESIDE}`,
        tableSpec({ slots: countBesideSlots(this.shape), replicas: 2, replication: "Asynchronous" }),
      );
    await super.converge(limitMs);
  }

  override async finish(): Promise<number> {
    const { world, checks } = this;
    await this.calmDown();
    const node = present(world.pick(this.machines).node, "a node");
    const writes = this.slots.map((_, slot) => this.users.write(node, slot));
    await this.converge();
    const failed = writes.find(({ reply }) => !reply?.startsWith(":"));
    if (failed) world.fail(`late: a last write got ${failed.reply?.trim()}`);
    await this.users.judge(node, CONVERGE_MS);
    await this.converge();
    await this.compareReplicas();
    if (checks.excuse !== undefined) world.count(`runs with ${checks.excuse}`);
    return 0;
  }

  /** Appends the state of all replicas, the topology and the manager to the trace of a failed run. */
  noteReplicas(): void {
    for (const machine of this.machines) {
      for (const slot of this.slots.keys()) {
        const replica = this.replicaOn(machine, slot);
        if (replica === undefined) continue;
        const { role, term, last, shard } = replica;
        const indexes = { applied: shard.state.index, commit: shard.commitIndex, stored: shard.data.storedIndex };
        this.world.note(`${machine.host} slot ${slot}`, { role, term, last, ...indexes, epoch: machine.kept?.epoch });
      }
    }
    for (const [table, slots] of this.newest?.assignments ?? []) {
      for (const { replicas, ...slot } of slots) {
        const placed = replicas.map((one) => ({ ...one, node: this.machineOf(one.node)?.host ?? "gone" }));
        this.world.note(`table ${table}`, { ...slot, replicas: placed });
      }
    }
    const { session } = this.managers;
    if (session?.state)
      this.world.note("manager", {
        notes: session.leadership.findings(session.state).map(describeFinding),
        moves: session.mover.summary,
      });
  }

  protected override resumeOrders(): void {
    super.resumeOrders();
    const table = this.newest?.tables.values().next().value;
    if (table?.consistency !== this.#consistency || table.replicas !== this.#replicas) this.putTable(this.#replicas);
  }

  /** Accepts the data loss of asynchronous slots whose leader's disk is lost. Consistent slots must recover by themselves. */
  protected override acceptLosses(): void {
    for (const [table, slots] of this.newest?.assignments ?? []) {
      for (const [index, slot] of slots.entries()) {
        if (slot.consensus !== undefined || this.leaderOf(slot) !== undefined) continue;
        const isLost = slot.replicas.every(({ node, isLearner }) => isLearner || this.machineOf(node) === undefined);
        const verb = isLost ? "accept-loss" : `slots/${index}/failover`;
        const path = `/v1/tables/${this.newest?.tables.get(table)?.name}/${verb}`;
        this.managers.order("POST", path, { acceptsDataLoss: true });
      }
    }
  }

  protected override findUnsettledIn(slot: SlotAssignment, index: number): string | undefined {
    const beside = [...(this.newest?.assignments.values() ?? [])][1]?.[index % countBesideSlots(this.shape)];
    if (this.leaderOf(beside) === undefined) return `slot ${index} of the table ${BESIDE} is not led`;
    const mark = this.#consistency === "Consistent" ? "on" : undefined;
    if (slot.consensus !== mark) return `slot ${index} is marked ${slot.consensus}`;
    if (
      slot.replicas.some(({ isSetMember = false }) => isSetMember !== (mark === undefined && isSynchronous(this.shape)))
    )
      return `slot ${index} has not the set members that its mode needs`;
    const leader = this.replicaOn(this.leaderOf(slot), index);
    if (!leader?.shard.isLeading || leader.term !== slot.term) return `slot ${index} is not led as the topology says`;
    if (slot.successor !== undefined || slot.replicas.some(({ isLearner }) => isLearner))
      return `slot ${index} has a successor or a learner`;
    if (slot.replicas.length !== this.#replicas) return `slot ${index} has not ${this.#replicas} replicas`;
    const { index: lastIndex } = leader.last;
    const behind = slot.replicas.find(({ node }) => {
      const shard = this.replicaOn(this.machineOf(node), index)?.shard;
      return shard?.state.index !== lastIndex || shard.commitIndex < lastIndex;
    });
    return behind && `slot ${index} is not committed and applied on ${this.machineOf(behind.node)?.host}`;
  }
}

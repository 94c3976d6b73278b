/**
 * Three LiveNodes that replicate and forward over loopback, with their quotas. There are no managers: the test writes the topology.
 * By default, node 0 leads all slots of the table `default`, node 1 follows, and node 2 holds nothing.
 */

import { hash } from "node:crypto";
import { present } from "../../../node/base/assert.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { Prng } from "../../../node/base/prng.ts";
import { replicaId, tableId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { hashLayout, slotOf } from "../../../node/meta/slot.ts";
import type { TableQuota } from "../../../node/meta/tables/table-quota.ts";
import type { SlotAssignment, Topology, TopologyTable } from "../../../node/meta/topology/topology.ts";
import type { LimitedTable } from "../../../node/quota/limited-table.ts";
import { Quotas } from "../../../node/quota/quotas.ts";
import type { ManagerPort } from "../../../node/replication/manager-port.ts";
import type { SlotShard } from "../../../node/shard/slot-shard.ts";
import type { RespClient } from "../clients/resp-client.ts";
import { TestDisk } from "../storage/test-data-plane.ts";
import { CLUSTER, nodeIdOf, topologyNode } from "../topology-arbitrary.ts";
import { waitFor } from "../wait-for.ts";
import { ABSENT_MANAGER } from "./absent-manager.ts";
import { type Complaint, LiveNode } from "./live-node.ts";
import { ScriptedTopology } from "./scripted-topology.ts";

const TABLE = tableId(1);
const INDEXES = [0, 1, 2];
const MIB = 1024 * 1024;
const SKETCH_BYTES = MIB;

export interface LinkedOptions {
  readonly slots?: number;
  readonly cacheBytes?: number;
  readonly clock?: Clock;
  /** Whether the nodes lead the slots round-robin. Each slot's follower is then the node after its leader. */
  readonly isSpread?: boolean;
  /** Whether the table is consistent, with all three nodes as voters. Node 0 then also leads an asynchronous table `other`. */
  readonly isConsistent?: boolean;
  /** If set, the table is a Range table, and these are the first keys of its slots, by slot number. */
  readonly firstKeys?: readonly string[];
  /** Settings that the table has in every topology. */
  readonly table?: Partial<TopologyTable>;
  /** Called whenever a node reads its store synchronously, on the main thread. */
  readonly onReadSync?: () => void;
}

/** The clock of the quotas, which a test can move forward. */
class SkippingClock extends SystemClock {
  skippedMs = 0;

  override monotonicMs(): number {
    return super.monotonicMs() + this.skippedMs;
  }
}

export class LinkedNodes {
  readonly topology = new ScriptedTopology();
  /** The errors that the nodes have logged, and the fatal errors that would have ended a real process. */
  readonly complaints: Complaint[] = [];
  readonly quotas: Quotas[] = [];
  /** The stub through which each node calls the managers. */
  readonly managers: ManagerPort[] = [];
  /** The feature level of new log entries, and of the next topology that `publish` creates. */
  featureLevel = MAX_FEATURE_LEVEL;
  /** The cluster's admin password. A change takes effect at the next `publish`. */
  adminPassword: string | undefined;
  readonly #options: LinkedOptions;
  readonly #slots: readonly number[];
  readonly #nodes: LiveNode[] = [];
  readonly #running = new Set<LiveNode>();
  readonly #quotaClock = new SkippingClock();

  constructor(options: LinkedOptions = {}) {
    this.#options = options;
    this.#slots = Array.from({ length: options.slots ?? options.firstKeys?.length ?? 4 }, (_, slot) => slot);
  }

  /** The leader replicas of the table `default` on all running nodes. */
  get leaders(): readonly SlotShard[] {
    return [...this.#running].flatMap(({ plane }) => [...plane.executors.leading(TABLE)]);
  }

  /** The table's actual size on its leaders, regardless of the sizes that the nodes have reported to each other. */
  get usedBytes(): number {
    return this.leaders.reduce((sum, { data }) => sum + data.usedBytes, 0);
  }

  node(index: number): LiveNode {
    return present(this.#nodes[index], `node ${index}`);
  }

  client(index: number): RespClient {
    return this.node(index).client();
  }

  async start(): Promise<this> {
    for (const index of INDEXES) await this.#startNode(index);
    this.publish({});
    if (this.#options.isConsistent) await this.elected();
    else await this.caughtUp();
    return this;
  }

  async stop(): Promise<void> {
    for (const node of [...this.#running].reverse()) await this.stopNode(node);
  }

  async stopNode(node: LiveNode): Promise<void> {
    if (!this.#running.delete(node)) return;
    await this.quotas[this.#nodes.indexOf(node)]?.stop();
    await node.stop();
  }

  /** Publishes the next epoch of the topology, with `settings` applied to the table. */
  publish(settings: Partial<TopologyTable>): void {
    const nodes = this.#nodes.map(({ peering, port }, index) =>
      topologyNode(index + 1, { peerPort: peering.port, announcePort: port }),
    );
    this.topology.replace({
      ...this.#tablesWith(settings),
      nodes: new Map(nodes.map((node) => [node.id, node])),
      adminPasswordHashes: this.adminPassword === undefined ? [] : [hash("sha256", this.adminPassword)],
      featureLevel: this.featureLevel,
    });
  }

  limit(quota: TableQuota | undefined, settings: Partial<TopologyTable> = {}): void {
    this.publish({ quota, ...settings });
  }

  /** Advances only the clock of the quotas, and runs their periodic tick on each node. */
  skip(durationMs: number): void {
    this.#quotaClock.skippedMs += durationMs;
    for (const index of INDEXES) this.table(index).tick(this.#quotaClock.monotonicMs(), SKETCH_BYTES);
  }

  /** Returns a node's quota state for the table `default`. The table must have a quota. */
  table(index: number): LimitedTable {
    return this.quotas[index]?.tables[0] as LimitedTable;
  }

  /** Returns a hash tag, such as `{3}`, that maps keys to `slot`. */
  tagOf(slot: number): string {
    for (let i = 0; ; i++) {
      const tag = Buffer.from(`{${i}}`);
      if (slotOf(tag, 0, tag.length, hashLayout(this.#slots.length)) === slot) return tag.toString();
    }
  }

  async flush(): Promise<void> {
    await Promise.all(this.#nodes.map(({ plane }) => plane.save()));
  }

  /** Waits until the consistent table has a leader with which all other running nodes are in sync, and returns that leader. */
  elected(): Promise<LiveNode> {
    const isStopped = (id: string) => ![...this.#running].some(({ calls }) => calls.routes.self === id);
    const isServed = ({ plane, peering }: LiveNode) =>
      plane.executors.find(TABLE, 0)?.isServing &&
      peering.followerLags().every(({ isInSync, node }) => isInSync || isStopped(node));
    return waitFor(() => this.#nodes.find(isServed), { what: "an elected leader" });
  }

  /** Resolves when each slot's follower has applied all of its leader's entries, and can serve reads. */
  async caughtUp(): Promise<void> {
    const hasAll = (slot: number) => {
      const [leader, follower] = this.#holdersOf(slot).map((index) => this.node(index));
      const [led, followed] = [leader, follower].map((node) => node?.plane.executors.find(TABLE, slot));
      const isFresh = follower?.calls.followerReads.freshness?.isFresh(TABLE, slot);
      return led?.isServing && isFresh && followed?.state.index === led.state.index;
    };
    await waitFor(() => this.#slots.every(hasAll), { what: "the followers to catch up" });
  }

  /** Returns the indexes of the nodes that hold a replica of the slot, starting with its initial leader. */
  #holdersOf(slot: number): number[] {
    if (this.#options.isConsistent) return INDEXES;
    return this.#options.isSpread ? [slot % 3, (slot + 1) % 3] : [0, 1];
  }

  #tablesWith(settings: Partial<TopologyTable>): Pick<Topology, "tables" | "assignments"> {
    const { isSpread, isConsistent, firstKeys } = this.#options;
    const table: TopologyTable = {
      id: TABLE,
      name: "default",
      slots: this.#slots.length,
      hashSeed: "0000000100000002",
      passwordHashes: [],
      replicas: 2,
      consistency: "Asynchronous",
      clientRouting: "Forward",
      ...(!isSpread && { leaders: "Together" }),
      ...(firstKeys && { orderedKeys: true, firstKeys: firstKeys.map((key) => Buffer.from(key).toString("base64")) }),
      ...this.#options.table,
      ...settings,
    };
    const slots = this.#slots.map(
      (slot): SlotAssignment => ({
        term: 1,
        leader: 0,
        ...(isConsistent && { consensus: "on" }),
        replicas: this.#holdersOf(slot).map((index, at, { length }) => ({
          id: replicaId(length * slot + at + 1),
          node: nodeIdOf(index + 1),
        })),
      }),
    );
    const [tables, assignments] = [new Map([[TABLE, table]]), new Map([[TABLE, slots]])];
    if (isConsistent) {
      const id = tableId(2);
      tables.set(TABLE, { ...table, replicas: 3, consistency: "Consistent" });
      tables.set(id, { ...table, id, name: "other", slots: 1, replicas: 1, quota: undefined });
      assignments.set(id, [{ term: 1, leader: 0, replicas: [{ id: replicaId(100_000), node: nodeIdOf(1) }] }]);
    }
    return { tables, assignments };
  }

  async #startNode(index: number): Promise<void> {
    const { cacheBytes = 4 * MIB, clock = new SystemClock(), isConsistent, onReadSync } = this.#options;
    const { topology: source, complaints } = this;
    const disk = new TestDisk();
    disk.store.faults.onReadSync = () => onReadSync?.();
    const kept = { get: () => (isConsistent ? source.current() : undefined) };
    const manager = Object.defineProperty({ ...ABSENT_MANAGER }, "kept", kept);
    const identity = { cluster: CLUSTER, node: nodeIdOf(index + 1) };
    const node = await LiveNode.join(
      { identity, source, manager, complaints },
      { cacheBytes, clock, disk, level: () => this.featureLevel, server: { slowLogMicros: -1 } },
    );
    const { calls, plane, fatal } = node;
    const world = { calls, fatal, shards: plane.executors, engine: plane.engine, random: new Prng(index + 1) };
    const quotas = new Quotas({ sketchBytes: SKETCH_BYTES }, { ...world, clock: this.#quotaClock });
    this.managers.push(manager);
    this.#nodes.push(node);
    this.#running.add(node);
    this.quotas.push(quotas);
    await quotas.start();
  }
}

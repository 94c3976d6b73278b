import { afterEach, describe, expect, it } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Peering } from "../../../node/member/peering.ts";
import { type NodeId, replicaId, tableId } from "../../../node/meta/ids.ts";
import type { SlotAssignment, Topology, TopologyNode } from "../../../node/meta/topology/topology.ts";
import { DEFAULT_LINK_LIMITS } from "../../../node/peers/peer-link.ts";
import { ABSENT_MANAGER } from "../../support/nodes/absent-manager.ts";
import { createCalls } from "../../support/nodes/test-calls.ts";
import { ReplicaMachine } from "../../support/replication/replica-machine.ts";
import { CLUSTER, nodeIdOf, topologyNode } from "../../support/topology-arbitrary.ts";
import { waitFor } from "../../support/wait-for.ts";

const TABLE = tableId(1);
const SLOTS = 4;
const clock = new SystemClock();

class TestCluster {
  readonly #machines = [1, 2, 3].map(() => new ReplicaMachine());
  readonly nodes = new Map<number, Peering>();
  readonly #listeners = new Set<() => void>();
  #topology: Topology | undefined;
  #epoch = 0;
  #term = 0;

  /** Starts a node at a port of its own; the topology has to tell it to the others. */
  async start(number: number): Promise<Peering> {
    await this.machine(number).start();
    const { host } = this.machine(number);
    const source = {
      current: () => this.#topology,
      isConfirmed: true,
      onChange: (changed: () => void) => {
        this.#listeners.add(changed);
        return () => this.#listeners.delete(changed);
      },
    };
    const node = new Peering(
      {
        identity: { cluster: CLUSTER, node: nodeIdOf(number) },
        host: "127.0.0.1",
        port: 0,
        secret: "secret",
        limits: DEFAULT_LINK_LIMITS,
      },
      {
        clock,
        logger: silentLogger,
        random: () => 0,
        source,
        host,
        calls: createCalls(),
        manager: ABSENT_MANAGER,
        onLostWrites: () => {},
      },
    );
    await node.start();
    this.nodes.set(number, node);
    return node;
  }

  async stop(number: number): Promise<void> {
    await this.nodes.get(number)?.stop();
    this.nodes.delete(number);
    await this.machine(number).crash("kill");
  }

  /** Publishes a topology of the running nodes, slot i led by the i-th of `leaders` in turn, in a new term. */
  publish(leaders: readonly number[], members: readonly number[] = [1, 2, 3]): void {
    this.#epoch++;
    this.#term++;
    const nodes = new Map<NodeId, TopologyNode>();
    for (const [number, node] of this.nodes) nodes.set(nodeIdOf(number), topologyNode(number, { peerPort: node.port }));
    const assignments: SlotAssignment[] = Array.from({ length: SLOTS }, (_, slot) => ({
      term: this.#term,
      leader: members.indexOf(leaders[slot % leaders.length] as number),
      replicas: members.map((number) => ({ id: replicaId(10 * number + slot), node: nodeIdOf(number) })),
    }));
    this.#topology = {
      clusterId: CLUSTER,
      epoch: this.#epoch,
      nodes,
      tables: new Map(),
      assignments: new Map([[TABLE, assignments]]),
      adminPasswordHashes: [],
      nodeConfig: {},
      featureLevel: 1,
      managers: [],
    };
    for (const changed of this.#listeners) changed();
  }

  machine(number: number): ReplicaMachine {
    return this.#machines[number - 1] as ReplicaMachine;
  }

  /** The node's machine, once it leads the slot in the term that was published last. */
  async leads(number: number, slot: number): Promise<ReplicaMachine> {
    const machine = this.machine(number);
    await waitFor(() => machine.host.find(TABLE, slot)?.shard.log.leadTerm === this.#term);
    return machine;
  }

  async agree(numbers: readonly number[] = [1, 2, 3]): Promise<void> {
    const isSame = async () => {
      for (let slot = 0; slot < SLOTS; slot++) {
        const digests = await Promise.all(
          numbers.map((number) => this.machine(number).host.find(TABLE, slot)?.digest()),
        );
        if (new Set(digests).size !== 1) return false;
      }
      return true;
    };
    await waitFor(isSame, { what: "the replicas to agree" });
  }
}

const clusters: TestCluster[] = [];
afterEach(async () => {
  for (const cluster of clusters.splice(0)) for (const number of [...cluster.nodes.keys()]) await cluster.stop(number);
});

async function started(numbers: readonly number[]): Promise<TestCluster> {
  const cluster = new TestCluster();
  clusters.push(cluster);
  for (const number of numbers) await cluster.start(number);
  return cluster;
}

describe("nodes over real links", () => {
  it("replicate what their leaders write, and tell how far behind they are", async () => {
    const cluster = await started([1, 2, 3]);
    cluster.publish([1, 2, 3]);
    const led = await cluster.leads(1, 0);
    led.write(0, 5000);
    (await cluster.leads(2, 1)).write(1, 1);
    await cluster.agree();
    await waitFor(() =>
      cluster.nodes
        .get(1)
        ?.followerLags()
        .every((lag) => lag.isInSync && lag.lagEntries === 0),
    );
    expect(cluster.nodes.get(1)?.followerLags().length).toBe(4);
    await waitFor(() =>
      cluster.nodes
        .get(3)
        ?.following()
        .every((status) => status.isInSync && status.lagEntries === 0),
    );
    expect(cluster.nodes.get(3)?.following().length).toBe(3);
    expect([2, 3].flatMap((number) => cluster.machine(number).watch.copiedSlots)).toEqual([]);
  });

  it("bring a node that was away up to date by the log, and by a snapshot after the log is gone", async () => {
    const cluster = await started([1, 2, 3]);
    cluster.publish([1, 2]);
    const led = await cluster.leads(1, 0);
    led.write(0);
    await cluster.agree();
    await cluster.stop(3);
    led.write(0);
    await cluster.start(3);
    cluster.publish([1, 2]);
    await cluster.agree();
    expect(cluster.machine(3).watch.copiedSlots).toEqual([]);

    await cluster.stop(3);
    await cluster.leads(1, 0);
    led.write(0, 100);
    await cluster.agree([1, 2]);
    await led.dropLog();
    expect(led.replica(0).firstIndex).toBeGreaterThan(100);
    await cluster.start(3);
    cluster.publish([1, 2]);
    await cluster.agree();
    expect(cluster.machine(3).watch.copiedSlots).toContain(0);
  });

  it("follow a new leader, which fetches what the old one has more before it leads", async () => {
    const cluster = await started([1, 2, 3]);
    cluster.publish([1]);
    const old = await cluster.leads(1, 0);
    old.write(0);
    await cluster.agree();
    await cluster.stop(2);
    await cluster.stop(3);
    old.write(0);
    old.write(0);
    await cluster.start(2);
    await cluster.start(3);
    cluster.publish([2]);
    (await cluster.leads(2, 0)).write(0);
    await cluster.agree();
    expect(old.plane.lostEntryCount).toBe(0);
    // The entry that the slot began with, and four writes.
    expect(old.replica(0).last.index).toBe(5);
  });

  it("give replicas up that the topology takes away", async () => {
    const cluster = await started([1, 2, 3]);
    cluster.publish([1]);
    (await cluster.leads(1, 0)).write(0);
    await cluster.agree();
    cluster.publish([1], [1, 2]);
    await waitFor(() => [...cluster.machine(3).host.all()].length === 0);
    await waitFor(() => cluster.nodes.get(1)?.followerLags().length === SLOTS);
  });
});

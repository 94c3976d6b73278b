/** Tests replication between real data planes (engine, log and snapshots) with in-memory disks, over real links. */

import { describe, expect, it, onTestFinished } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import type { DataPlaneOptions } from "../../../node/data-plane.ts";
import { Peering } from "../../../node/member/peering.ts";
import { replicaId } from "../../../node/meta/ids.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { ABSENT_MANAGER } from "../../support/nodes/absent-manager.ts";
import { ScriptedTopology } from "../../support/nodes/scripted-topology.ts";
import { createCalls } from "../../support/nodes/test-calls.ts";
import type { Crash } from "../../support/replication/replica-machine.ts";
import { ReplicaMachine } from "../../support/replication/replica-machine.ts";
import { TABLE } from "../../support/storage/test-log.ts";
import { CLUSTER, nodeIdOf, PEER_SECRET, topologyNode } from "../../support/topology-arbitrary.ts";
import { waitFor } from "../../support/wait-for.ts";

const NUMBERS = [1, 2, 3];

/**
 * Three nodes with peer links, which use the real clock.
 * The data planes use the virtual `clock`, so they flush and trim their logs only when a test advances it.
 */
class PeeredMachines {
  readonly clock = new VirtualClock();
  readonly slots: readonly number[];
  readonly #options: Partial<DataPlaneOptions>;
  readonly #machines = NUMBERS.map(() => new ReplicaMachine(this.clock));
  readonly #peerings = new Map<number, Peering>();
  readonly #topology = new ScriptedTopology();

  constructor(slotCount: number, options: Partial<DataPlaneOptions>) {
    this.slots = Array.from({ length: slotCount }, (_, slot) => slot);
    this.#options = options;
  }

  machine(number: number): ReplicaMachine {
    return present(this.#machines[number - 1], "a machine");
  }

  peering(number: number): Peering {
    return present(this.#peerings.get(number), "a node that runs");
  }

  /** Starts the node on a new port. Its peers learn that port only from the next `publish`. */
  async start(number: number): Promise<void> {
    await this.machine(number).start(this.#options);
    const peering = new Peering(
      { identity: { cluster: CLUSTER, node: nodeIdOf(number) }, host: "127.0.0.1", port: 0, secret: PEER_SECRET },
      {
        clock: new SystemClock(),
        logger: silentLogger,
        random: () => 0,
        source: this.#topology,
        host: this.machine(number).host,
        calls: createCalls(),
        manager: ABSENT_MANAGER,
        onLostWrites: () => {},
      },
    );
    await peering.start();
    this.#peerings.set(number, peering);
  }

  async kill(number: number, crash: Crash = "kill"): Promise<void> {
    await this.#peerings.get(number)?.stop();
    if (this.#peerings.delete(number)) await this.machine(number).crash(crash);
  }

  /** Publishes a topology with a new term for all slots. The slots are assigned to `leaders` round-robin. */
  publish(leaders: readonly number[], members = NUMBERS): void {
    const nodes = [...this.#peerings].map(([number, { port }]) => topologyNode(number, { peerPort: port }));
    const assignments = this.slots.map((slot) => ({
      term: this.#topology.value.epoch + 1,
      leader: members.indexOf(leaders[slot % leaders.length] as number),
      replicas: members.map((number) => ({ id: replicaId(10 * number + slot), node: nodeIdOf(number) })),
    }));
    this.#topology.replace({
      nodes: new Map(nodes.map((node) => [node.id, node])),
      assignments: new Map([[TABLE, assignments]]),
    });
  }

  /** Waits until the node serves the slots in the newest term, and returns its machine. */
  async leads(number: number, slots = this.slots): Promise<ReplicaMachine> {
    const isServing = (slot: number) => {
      const { term, shard } = this.machine(number).replica(slot);
      return term === this.#topology.value.epoch && shard.isServing;
    };
    await waitFor(() => slots.every(isServing), { what: "a leader that serves" });
    return this.machine(number);
  }

  /** Waits until all running nodes have the same data. */
  async agree(): Promise<void> {
    const machines = [...this.#peerings.keys()].map((number) => this.machine(number));
    for (const slot of this.slots) {
      const isSame = async () => {
        const replicas = machines.map((machine) => machine.replica(slot));
        if (new Set(replicas.map(({ applied }) => applied.index)).size !== 1) return false;
        return new Set(await Promise.all(replicas.map((replica) => replica.digest()))).size === 1;
      };
      await waitFor(isSame, { what: `the replicas of slot ${slot} to agree` });
    }
    expect(machines.flatMap(({ watch }) => watch.violations)).toEqual([]);
  }
}

const SLOTS = 2;
const SHORT_LOGS = {
  fsync: "always",
  segmentBytes: 10_000,
  followerLogBytes: 20_000,
  copyLogBytes: 10_000_000,
  pinnedLogBytes: 20_000,
} as const;

async function started(options: Partial<DataPlaneOptions> = SHORT_LOGS, slotCount = SLOTS): Promise<PeeredMachines> {
  const cluster = new PeeredMachines(slotCount, options);
  onTestFinished(async () => {
    for (const number of NUMBERS) await cluster.kill(number);
  });
  for (const number of NUMBERS) await cluster.start(number);
  return cluster;
}

async function write(machine: ReplicaMachine, from: number, to: number): Promise<void> {
  for (let i = from; i < to; i++) {
    await machine.run(i % SLOTS, "SET", `k${i}`, `value-${i}`);
    await machine.run(i % SLOTS, "RPUSH", "list", i);
    await machine.run(i % SLOTS, "ZADD", "zset", i % 7, `m${i}`);
    if (i % 10 === 9) machine.plane.executors.endTurn();
  }
  machine.plane.executors.endTurn();
}

it("followers reach the leader's state by applying its log", async () => {
  const cluster = await started();
  cluster.publish([1]);
  const leader = await cluster.leads(1);
  await write(leader, 0, 300);
  await cluster.agree();
  const follower = cluster.machine(2);
  expect(follower.replica(0).last).toEqual(leader.replica(0).last);
  expect(follower.replica(0).role).toBe("follower");
  expect(follower.replica(0).shard.isServing).toBe(false);
});

it("a killed follower catches up from the log, or from a snapshot once the log is deleted", async () => {
  const cluster = await started();
  cluster.publish([1]);
  const leader = await cluster.leads(1);
  await write(leader, 0, 50);
  await cluster.agree();
  await cluster.kill(3);
  await write(leader, 50, 60);
  await cluster.start(3);
  cluster.publish([1]);
  await cluster.leads(1);
  await cluster.agree();

  await cluster.kill(3);
  await write(leader, 100, 600);
  await leader.plane.engine.flusher.flushAll();
  await waitFor(async () => {
    cluster.clock.advance(1000);
    return leader.replica(0).firstIndex > 100;
  });
  await cluster.start(3);
  cluster.publish([1]);
  await cluster.leads(1);
  await write(leader, 600, 620);
  await cluster.agree();
});

it("a restarted follower applies its logged entries even if no new writes arrive", async () => {
  const cluster = await started();
  cluster.publish([1]);
  const leader = await cluster.leads(1);
  await write(leader, 0, 50);
  const { last } = leader.replica(0);
  const follower = cluster.machine(3);
  await waitFor(() => follower.replica(0).last.index === last.index, { what: "the follower to have all" });
  await cluster.kill(3);
  await cluster.start(3);
  expect(cluster.machine(3).replica(0).applied.index).toBeLessThan(last.index);
  cluster.publish([1]);
  await cluster.leads(1);
  await cluster.agree();
});

it("a follower needs only one snapshot, even if writes during the transfer exceed the usual log retention", async () => {
  const cluster = await started();
  cluster.publish([1]);
  const leader = await cluster.leads(1);
  await write(leader, 0, 50);
  await cluster.agree();
  await cluster.kill(3);
  const letGo = async (behind: number) => {
    await leader.plane.engine.flusher.flushAll();
    await waitFor(() => {
      cluster.clock.advance(1000);
      return leader.replica(0).firstIndex > behind;
    });
  };
  await write(leader, 50, 600);
  await letGo(100);
  await cluster.start(3);
  const copied = cluster.machine(3);
  const replica = copied.replica(0);
  const { promise: isHeld, resolve: release } = Promise.withResolvers<void>();
  const starts: number[] = [];
  const install = replica.installSnapshot.bind(replica);
  replica.installSnapshot = async (state) => {
    starts.push(state.position.index);
    const sink = await install(state);
    return {
      ...sink,
      commit: () => isHeld.then(() => sink.commit()),
    };
  };
  cluster.publish([1]);
  await cluster.leads(1);
  await waitFor(() => starts.length > 0, { what: "the copy to begin" });
  await write(leader, 600, 2000);
  await leader.plane.engine.flusher.flushAll();
  for (let i = 0; i < 5; i++) await cluster.clock.advanceAsync(1000);
  expect(leader.replica(0).firstIndex).toBeLessThanOrEqual((starts[0] as number) + 1);
  release();
  await cluster.agree();
  expect(starts).toHaveLength(1);
  await letGo(starts[0] as number);
});

it("a follower catches up after its disk was full, even if no new writes arrive", async () => {
  const cluster = await started();
  cluster.publish([1]);
  const leader = await cluster.leads(1);
  await write(leader, 0, 50);
  await cluster.agree();
  const follower = cluster.machine(2);
  follower.disk.files.freeBytes = 100;
  const { failedTurnCount } = follower.plane.executors;
  await write(leader, 50, 60);
  await waitFor(() => follower.plane.executors.failedTurnCount > failedTurnCount, { what: "a write that failed" });
  follower.disk.files.freeBytes = Number.POSITIVE_INFINITY;
  await cluster.agree();
});

it("after a failover, the old leader rejoins and saves its unreplicated entries as lost writes", async () => {
  const cluster = await started();
  cluster.publish([1]);
  const old = await cluster.leads(1);
  await write(old, 0, 50);
  await cluster.agree();
  await cluster.kill(2);
  await cluster.kill(3);
  await write(old, 50, 60);
  await cluster.kill(1);
  for (const number of [2, 3]) await cluster.start(number);
  cluster.publish([2]);
  const leader = await cluster.leads(2);
  await write(leader, 100, 110);
  await cluster.start(1);
  cluster.publish([2]);
  await cluster.leads(2);
  await write(leader, 110, 120);
  await cluster.agree();
  const back = cluster.machine(1);
  expect(back.disk.files.list("/data/lost-writes").length).toBe(SLOTS);
  expect(back.plane.lostEntryCount).toBeGreaterThanOrEqual(SLOTS);
});

it("after a power cut, a leader recovers its lost entries from the followers before it leads again", async () => {
  const cluster = await started({ ...SHORT_LOGS, fsync: "no" });
  cluster.publish([1]);
  const old = await cluster.leads(1);
  await write(old, 0, 50);
  const last = [0, 1].map((slot) => old.replica(slot).last.index);
  // Compare log indexes instead of digests. A digest flushes the database, which would sync the leader's log.
  for (const number of [2, 3]) {
    const follower = cluster.machine(number);
    await waitFor(() => [0, 1].every((slot) => follower.replica(slot).last.index === last[slot]));
  }
  await cluster.kill(1, { powerCutSeed: 3 });
  await cluster.start(1);
  const kept = cluster.machine(1).replica(0).last.index;
  expect(kept).toBeLessThan(last[0] as number);
  cluster.publish([1]);
  const leader = await cluster.leads(1);
  expect([0, 1].map((slot) => leader.replica(slot).last.index)).toEqual(last);
  await write(leader, 50, 60);
  await cluster.agree();
});

it("large entries reach the followers in order, even if the leader must read them from disk", async () => {
  const cluster = await started();
  cluster.publish([1]);
  const leader = await cluster.leads(1);
  await write(leader, 0, 10);
  await cluster.agree();
  for (const sizeBytes of [9_000_000, 3_000_000, 1_100_000]) {
    await leader.run(0, "SET", "large", "x".repeat(sizeBytes));
    await leader.run(0, "APPEND", "large", "y");
  }
  leader.plane.executors.endTurn();
  await cluster.agree();
  expect(cluster.machine(2).replica(0).last).toEqual(leader.replica(0).last);
});

describe("nodes with four slots", () => {
  it("replicate from several leaders, and report zero lag once they have caught up", async () => {
    const cluster = await started({}, 4);
    cluster.publish([1, 2, 3]);
    const led = await cluster.leads(1, [0]);
    led.write(0, 5000);
    (await cluster.leads(2, [1])).write(1, 1);
    await cluster.agree();
    await waitFor(() =>
      cluster
        .peering(1)
        .followerLags()
        .every((lag) => lag.isInSync && lag.lagEntries === 0),
    );
    expect(cluster.peering(1).followerLags().length).toBe(4);
    await waitFor(() =>
      cluster
        .peering(3)
        .following()
        .every((status) => status.isInSync && status.lagEntries === 0),
    );
    expect(cluster.peering(3).following().length).toBe(3);
    expect([2, 3].flatMap((number) => cluster.machine(number).watch.copiedSlots)).toEqual([]);
  });

  it("update a returning node from the log, and use a snapshot only once the log is deleted", async () => {
    const cluster = await started({}, 4);
    cluster.publish([1, 2]);
    const led = await cluster.leads(1, [0]);
    led.write(0);
    await cluster.agree();
    await cluster.kill(3);
    led.write(0);
    await cluster.start(3);
    cluster.publish([1, 2]);
    await cluster.agree();
    expect(cluster.machine(3).watch.copiedSlots).toEqual([]);

    await cluster.kill(3);
    await cluster.leads(1, [0]);
    led.write(0, 100);
    await cluster.agree();
    await led.dropLog();
    expect(led.replica(0).firstIndex).toBeGreaterThan(100);
    await cluster.start(3);
    cluster.publish([1, 2]);
    await cluster.agree();
    expect(cluster.machine(3).watch.copiedSlots).toContain(0);
  });

  it("lose no entries in a leader change, because the new leader first fetches them from the old one", async () => {
    const cluster = await started({}, 4);
    cluster.publish([1]);
    const old = await cluster.leads(1, [0]);
    old.write(0);
    await cluster.agree();
    await cluster.kill(2);
    await cluster.kill(3);
    old.write(0);
    old.write(0);
    await cluster.start(2);
    await cluster.start(3);
    cluster.publish([2]);
    (await cluster.leads(2, [0])).write(0);
    await cluster.agree();
    expect(old.plane.lostEntryCount).toBe(0);
    // The log has the slot's initial no-op entry and four writes.
    expect(old.replica(0).last.index).toBe(5);
  });

  it("drop the replicas that the topology no longer assigns to them", async () => {
    const cluster = await started({}, 4);
    cluster.publish([1]);
    (await cluster.leads(1, [0])).write(0);
    await cluster.agree();
    cluster.publish([1], [1, 2]);
    await waitFor(() => [...cluster.machine(3).host.all()].length === 0);
    await waitFor(() => cluster.peering(1).followerLags().length === 4);
  });
});

import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { REPLICA_CATCHING_UP, REPLICA_ELECTED, REPLICA_IN_SYNC } from "../../../../node/meta/api/manager-api.ts";
import {
  type PrepareRestartRequest,
  prepareRestartReplySchema,
  restartBatchReplySchema,
} from "../../../../node/meta/api/restarts-api.ts";
import { type NodeId, replicaId } from "../../../../node/meta/ids.ts";
import { type ClusterState, memberIds } from "../../../../operator/manager/core/cluster-state.ts";
import { changeSlots, findSlots } from "../../../../operator/manager/core/slot-changes.ts";
import { relieveNode } from "../../../../operator/manager/failover/core/hand-overs.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { type BatchView, chooseBatch } from "../../../../operator/manager/restarts/core/restart-batch.ts";
import { RESERVED_MS } from "../../../../operator/manager/restarts/reservations.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { placedCluster } from "../../../support/managers/planned-clusters.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";
import { Dice } from "../../../swarm/plan/dice.ts";

function viewOf(down: readonly NodeId[] = [], behind: readonly number[] = []): BatchView {
  return {
    isAlive: (node) => !down.includes(node),
    isServing: (node) => !down.includes(node),
    positionOf: (id) => ({
      term: 1,
      index: 1,
      state: behind.includes(id) ? REPLICA_CATCHING_UP : REPLICA_IN_SYNC,
      elected: REPLICA_ELECTED,
    }),
  };
}

const inZones = (count: number) => Array.from({ length: count }, (_, i) => "abc"[i % 3] ?? "");
const askAll = (state: ClusterState, maxUnavailable = 100) => ({
  first: nodeIdOf(0),
  candidates: memberIds(state),
  maxUnavailable,
});
const relieve = (state: ClusterState, node: NodeId) => relieveNode(state, node, { isRelieved: true });

describe("a restart batch", () => {
  test("contains only nodes from the same zone as the first node to restart, and at most `maxUnavailable` of them", () => {
    const state = placedCluster(inZones(12), [{ slots: 256, replicas: 3 }]);
    expect(chooseBatch(state, askAll(state), viewOf()).nodes).toEqual([3, 6, 9].map(nodeIdOf));
    const limited = chooseBatch(state, askAll(state, 2), viewOf());
    expect([limited.nodes, limited.waiting.get(nodeIdOf(6))]).toEqual([[nodeIdOf(3)], "MaxUnavailable"]);
  });

  test.each([
    [3, 1],
    [4, 1],
    [5, 1],
    [6, 2],
    [7, 2],
    [9, 3],
    [100, 49],
  ])("grows with the cluster if there are no tables: %i nodes give a batch of %i", (count, size) => {
    const state = placedCluster(inZones(count), []);
    expect(1 + chooseBatch(state, askAll(state), viewOf()).nodes.length).toBe(size);
  });

  test.each([{ replicas: 1 }, { replicas: 2, minInSyncReplicas: 1 }])(
    "includes no node whose restart would interrupt a table: %j",
    (table) => {
      const state = placedCluster(inZones(12), [{ slots: 64, ...table }]);
      expect(chooseBatch(state, askAll(state), viewOf()).nodes).toEqual([]);
    },
  );

  test("is safe to restart in 300 random clusters with dead nodes, running moves and earlier batches", () => {
    let batchCount = 0;
    for (let seed = 0; seed < 300; seed++) {
      const dice = new Dice(seed);
      const count = dice.pick([4, 6, 7, 9, 12, 16, 25]);
      const tables = Array.from({ length: dice.pick([1, 2]) }, () => ({
        slots: dice.pick([2, 4, 32]),
        leaders: dice.pick(["Spread", "Spread", "Together"] as const),
        ...dice.pick([
          { replicas: 2 },
          { replicas: 3, minInSyncReplicas: 1 },
          { replicas: 3, consistency: "Consistent" },
        ] as const),
      }));
      let state = placedCluster(dice.chance(0.6) ? inZones(count) : Array(count).fill(""), tables);
      const members = memberIds(state);
      const granters = members.filter(() => dice.chance(0.9));
      const formerGranters = dice.chance(0.3) ? members.filter(() => dice.chance(0.7)) : undefined;
      const leases = { granters, formerGranters, sinceEpoch: 0, bars: {}, detectionMs: 2000 };
      state = { ...state, settings: { ...state.settings, leases } };
      let nextId = state.counters.nextReplicaId;
      const moving = findSlots(state, () => dice.chance(0.05));
      state = changeSlots(state, moving, ({ slot }) => {
        const node = dice.pick(members.filter((id) => !slot.replicas.some((replica) => replica.node === id)));
        return { ...slot, replicas: [...slot.replicas, { id: replicaId(nextId++), node, isLearner: true }] };
      });
      const slots = findSlots(state, () => true).map(({ slot }) => slot);
      const behind = slots.flatMap(({ replicas }) => replicas.filter(() => dice.chance(0.005)).map(({ id }) => id));
      const failed: NodeId[] = [];
      const stopping = new Set<NodeId>();
      // Choose three batches in a row while no stopped node comes back, as if each caller had forgotten the earlier batches.
      for (let call = 0; call < 3; call++) {
        if (dice.chance(0.2)) failed.push(dice.pick(members));
        const request = { first: dice.pick(members), candidates: members, maxUnavailable: dice.pick([2, 4, 100]) };
        const { nodes } = chooseBatch(state, request, viewOf(failed, behind));
        if (nodes.length === 0) continue;
        batchCount++;
        const batch = [request.first, ...nodes];
        for (const node of batch) stopping.add(node);
        state = batch.reduce(relieve, state);
        const down = new Set([...failed, ...stopping]);
        const faults: string[] = down.size > request.maxUnavailable ? ["too many nodes are down"] : [];
        for (const voters of [members, granters, formerGranters ?? members]) {
          const stayingCount = voters.filter((id) => !down.has(id)).length;
          if (voters.length > 0 && stayingCount <= voters.length / 2) faults.push("no majority stays");
        }
        for (const { replicas } of slots) {
          if (!replicas.some(({ node }) => batch.includes(node))) continue;
          if (replicas.filter(({ node }) => down.has(node)).length > 1) faults.push("a slot loses two replicas");
          const isBehind = replicas.some(({ id, isLearner }) => !isLearner && behind.includes(id));
          if (isBehind && replicas.some(({ node }) => nodes.includes(node))) faults.push("a weak slot loses a replica");
        }
        expect(faults, `seed ${seed}`).toEqual([]);
        const again = chooseBatch(state, request, viewOf(failed, behind));
        expect(new Set(again.nodes), `seed ${seed}, asked again`).toEqual(new Set(nodes));
      }
    }
    expect(batchCount).toBeGreaterThan(150);
  });
});

describe("a leading manager", () => {
  const names = Array.from({ length: 6 }, (_, i) => `demo-nodes-${i}`);
  const start = () => ScriptedNodes.onMachines(inZones(6), { replicas: 3 });
  const ask = async (play: ScriptedNodes, first: number) => {
    const body = { candidates: [...names, "unknown"], maxUnavailable: 6 };
    return restartBatchReplySchema.parse(await play.post(`/v1/nodes/${names[first]}/restart-batch`, body));
  };

  test("moves all leaders off the nodes of a restart batch, and allows only one batch at a time across manager elections", async () => {
    const play = await start();
    expect(await ask(play, 0)).toMatchObject({ nodes: [names[3]], staying: 4, members: 6 });
    await play.pass(2000);
    expect([play.leads[0], play.leads[3]]).toEqual([0, 0]);
    await play.elect();
    const body = { candidates: names, maxUnavailable: 6 };
    expect(await play.post(`/v1/nodes/${names[1]}/restart-batch`, body)).toMatchObject({
      error: { code: "ManagerSettling" },
    });
    await play.pass(2000);
    expect((await ask(play, 1)).nodes).toEqual([]);
    expect((await ask(play, 0)).nodes).toEqual([names[3]]);
  });

  const prepare = async (play: ScriptedNodes, first: number, body: PrepareRestartRequest = {}) =>
    prepareRestartReplySchema.parse(await play.post(`/v1/nodes/${names[first]}/prepare-restart`, body));
  const batch = { candidates: names, maxUnavailable: 6 };
  const evictedOf = (play: ScriptedNodes) =>
    [...play.state.nodes.values()].flatMap(({ node, isRelieved }) => (isRelieved ? [node.name] : [])).toSorted();

  test("hands over a batch's slots before its restart, and keeps them evicted only while the caller polls", async () => {
    const play = await start();
    expect(await prepare(play, 0, { batch })).toMatchObject({ nodes: [names[3]], isPrepared: false });
    await play.pass(2000);
    play.stepMs = 1500;
    await play.pass(RESERVED_MS - 6000);
    expect(await prepare(play, 0, { batch })).toMatchObject({
      nodes: [names[3]],
      isPrepared: true,
      pending: 0,
      kept: 0,
    });
    await play.pass(RESERVED_MS - 6000);
    expect(evictedOf(play)).toEqual([names[0], names[3]]);
    expect((await prepare(play, 0, { batch })).wait.waitedMs).toBeGreaterThan(RESERVED_MS);
    expect((await ask(play, 0)).nodes).toEqual([names[3]]);
    await play.pass(RESERVED_MS + 3000);
    expect(evictedOf(play)).toEqual([]);
  });

  test("continues the wait of an earlier manager, and ends only the evictions that the restart has caused", async () => {
    const play = await start();
    await prepare(play, 0, { batch });
    await play.post(`/v1/nodes/${names[3]}/hand-over`, {});
    await play.pass(2000);
    const { wait } = await prepare(play, 0, { batch });
    await play.elect();
    await play.pass(2000);
    const continued = await prepare(play, 0, { batch, wait });
    expect([continued.wait.evicted, continued.wait.waitedMs >= 2000]).toEqual([[names[0]], true]);
    play.stepMs = 1500;
    await play.pass(RESERVED_MS + 3000);
    expect(evictedOf(play)).toEqual([names[3]]);
  });

  test("lets the nodes of an abandoned restart lead again as soon as another restart is prepared", async () => {
    const play = await start();
    await prepare(play, 0, { batch });
    await play.pass(2000);
    await prepare(play, 1);
    expect(evictedOf(play)).toEqual([names[1]]);
  });

  test("does not delay a restart for slots that no other node can take", async () => {
    const play = await ScriptedNodes.onMachines(inZones(6), { replicas: 1 });
    const { isPrepared, kept } = await prepare(play, 0);
    expect([isPrepared, kept > 0]).toEqual([true, true]);
  });

  test("allows only one of two restart batches that are requested at once", async () => {
    const play = await start();
    const replies = await Promise.all([ask(play, 0), ask(play, 1)]);
    expect(replies.map(({ nodes }) => nodes)).toEqual([[names[3]], []]);
  });

  test("does not place a new table while nodes are reserved for a restart batch", async () => {
    const play = await start();
    play.stepMs = 500;
    await ask(play, 0);
    await play.session.putTable("new", { owner: "o", generation: 1, spec: tableSpec({ slots: 6 }) });
    await play.pass(2000);
    expect(play.state.assignments.size).toBe(1);
    await play.pass(RESERVED_MS + STEADY_MS);
    expect([play.state.assignments.size, Math.min(...play.leads) > 0]).toEqual([2, true]);
  });

  test.each([
    ["a user", () => ({}), true],
    ["the stopping node", (startId: string) => ({ startId }), true],
    ["an earlier process of the node", () => ({ startId: "f".repeat(32) }), false],
  ])(
    "keeps a node's leaders evicted after its restart batch expires only if a valid hand-over was requested: from %s",
    async (_who, bodyOf, isKept) => {
      const play = await start();
      play.stepMs = 1500;
      const recordOf = (number: number) => present(play.state.nodes.get(play.node(number).nodeId), "a node");
      await ask(play, 0);
      const reply = await play.post(`/v1/nodes/${names[3]}/hand-over`, bodyOf(recordOf(3).startId));
      expect(reply).toHaveProperty("pending");
      await ask(play, 0);
      expect(play.session.restarts.isStopping).toBe(true);
      await play.pass(RESERVED_MS + 3000);
      expect([recordOf(0).isRelieved, recordOf(3).isRelieved === true]).toEqual([undefined, isKept]);
      expect(play.session.restarts.isStopping).toBe(false);
    },
  );
});

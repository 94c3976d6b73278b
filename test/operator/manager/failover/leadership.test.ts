import { describe, expect, test } from "vitest";
import { REPLICA_CATCHING_UP, REPLICA_COPYING, REPLICA_ORPHANED } from "../../../../node/meta/api/manager-api.ts";
import type { LeaseRules } from "../../../../node/meta/lease-rules.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { explainBlocker } from "../../../../operator/manager/failover/core/failover.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { ASYNCHRONOUS } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const EVEN = [6, 5, 5];
const FAILOVER = "/v1/nodes/demo-nodes-0/failover";
const HAND_OVER = "/v1/nodes/demo-nodes-0/hand-over";
const notesOf = (play: ScriptedNodes) => play.session.leadership.findings(play.state).map(describeFinding).join("\n");
const grant = (play: ScriptedNodes, epoch = play.state.epoch) =>
  play.session.leadership.grant(play.state, { ...play.node(0), epoch });

/** Lets node 0 accept writes for `durationMs` that are not replicated to any follower. */
async function writeAlone(play: ScriptedNodes, durationMs: number): Promise<void> {
  for (let ms = 0; ms < durationMs; ms += 100) {
    play.node(0).index++;
    await play.pass(100);
  }
}

describe("a failover", () => {
  test.each<[string, object, (play: ScriptedNodes) => Promise<void>]>([
    ["has all writes", {}, (play) => play.pass(20_000)],
    ["lacks only the last 800 ms of writes", {}, (play) => writeAlone(play, 800)],
    ["lacks only writes that were never acknowledged", { minInSyncReplicas: 1 }, (play) => writeAlone(play, 3000)],
  ])(
    "is not delayed by a follower that is cut off from its leader, if that follower %s",
    async (_, table, meanwhile) => {
      const play = await ScriptedNodes.startWithoutSets(3, table);
      play.cut(0, 1);
      await meanwhile(play);
      play.node(0).pulse = "gone";
      await play.pass(800);
      expect(play.leads[0]).toBe(0);
    },
  );

  test.each([2, 9])(
    "replaces a partitioned leader after the detection time of %i s, even if that leader kept accepting writes",
    async (seconds) => {
      const play = await ScriptedNodes.start(3, {}, { failover: { mode: "Automatic", detectionSeconds: seconds } });
      for (const other of [1, 2]) play.cut(0, other);
      await writeAlone(play, 1000 * seconds + 300);
      expect(play.leads[0]).toBe(0);
    },
  );

  test("does not replace a leader that is cut off from its peers by followers that lack 10 s of its writes", async () => {
    const play = await ScriptedNodes.start(3, ASYNCHRONOUS);
    await writeAlone(play, 10_000);
    for (const peer of [1, 2]) play.cut(0, peer);
    await writeAlone(play, 5000);
    expect(play.leads).toEqual(EVEN);
    expect(notesOf(play)).toContain("last writes");
  });

  test("revokes a killed node's lease, and replaces its leaders only after the lease has expired", async () => {
    const play = await ScriptedNodes.start(3, ASYNCHRONOUS);
    const { epoch } = play.state;
    play.node(0).pulse = "gone";
    await play.pass(600);
    expect([play.isBarred(0), play.leads, grant(play)]).toEqual([true, EVEN, 0]);
    await play.pass(200);
    expect([play.isBarred(0), play.leads[0], play.state.epoch]).toEqual([false, 0, epoch + 3]);
    expect([grant(play, epoch + 1), grant(play)]).toEqual([0, 600]);
  });

  test.each([2, 9])("of a silent node waits for the detection time of %i seconds", async (detectionSeconds) => {
    const play = await ScriptedNodes.start(3, {}, { failover: { mode: "Automatic", detectionSeconds } });
    play.node(0).pulse = "silent";
    await play.pass(1000 * detectionSeconds - 50);
    expect([play.isBarred(0), play.leads]).toEqual([false, EVEN]);
    await play.pass(300);
    expect(play.leads[0]).toBe(0);
  });

  test("waits for the manager's lease vote to expire if the node is cut off from its peers but still reaches the manager", async () => {
    const play = await ScriptedNodes.start(3);
    for (const other of [1, 2]) play.cut(0, other);
    await play.pass(1950);
    expect(grant(play)).toBe(600);
    await play.pass(600);
    expect([play.isBarred(0), play.leads]).toEqual([true, EVEN]);
    await play.pass(100);
    expect(play.leads[0]).toBe(0);
  });

  test.each<[string, (play: ScriptedNodes) => unknown]>([
    ["all nodes are healthy", () => {}],
    ["a node is busy", (play) => Object.assign(play.node(0), { pulse: "busy" })],
    ["a node is cut off only from the manager", (play) => Object.assign(play.node(0), { reachesManager: false })],
    ["the link between two nodes is cut", (play) => play.cut(0, 1)],
    ["all links between nodes are cut", (play) => [0, 1, 2].map((number) => play.cut(number, (number + 1) % 3))],
  ])("does not happen, and the epoch is unchanged, when %s", async (_, arrange) => {
    const play = await ScriptedNodes.start(3, ASYNCHRONOUS);
    const { epoch } = play.state;
    arrange(play);
    await play.pass(20_000);
    expect(play.state.epoch).toBe(epoch);
  });

  test("waits until the other nodes have persisted the lease revocation, even across a manager election", async () => {
    const play = await ScriptedNodes.start(3);
    play.node(2).writesTopology = false;
    play.node(0).pulse = "gone";
    await play.pass(5000);
    expect([play.isBarred(0), play.leads]).toEqual([true, EVEN]);
    await play.elect();
    play.node(2).writesTopology = true;
    await play.pass(600);
    expect(play.leads).toEqual(EVEN);
    await play.pass(200);
    expect(play.leads[0]).toBe(0);
  });

  test("waits for the previous set of lease voters too if a node joined and the leader died before it learned of that", async () => {
    const play = await ScriptedNodes.start(3);
    for (const number of [0, 2]) play.node(number).writesTopology = false;
    await play.join();
    await play.pass(1000);
    play.node(0).pulse = "gone";
    await play.pass(3000);
    expect(play.leads[0]).toBe(6);
    play.node(2).writesTopology = true;
    await play.pass(1000);
    expect([play.leads[0], play.state.settings.leases?.formerGranters]).toEqual([0, undefined]);
  });

  test("reports a blocker if the node died before it learned of the leases that a migration introduced", async () => {
    const play = await ScriptedNodes.start(3);
    play.node(0).pulse = "gone";
    const { settings } = play.state;
    const leases = { ...(settings.leases as LeaseRules), formerGranters: [], sinceEpoch: play.state.epoch + 1 };
    const state = { ...play.state, settings: { ...settings, leases } };
    const obstacle = explainBlocker(state, { node: play.node(0).nodeId }, play.session.leadership.viewOf(state));
    expect(obstacle?.text).toContain("demo-nodes-0 went down before it learned that the upgraded cluster uses leases");
  });

  test("chooses the most advanced follower", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 3 });
    play.node(2).index++;
    play.node(0).pulse = "gone";
    await play.pass(1000);
    expect(play.leads).toEqual([0, 5, 11]);
  });

  test("succeeds when two of five nodes die at once", async () => {
    const play = await ScriptedNodes.start(5, { replicas: 3 });
    for (const number of [0, 1]) play.node(number).pulse = "gone";
    await play.pass(1000);
    expect(play.leads.slice(0, 2)).toEqual([0, 0]);
  });

  test.each([
    [10, 0],
    [11, 6],
  ])(
    "replaces a restarting leader unless its log is ahead of its followers' (log index %i, slots kept: %i)",
    async (index, leads) => {
      const play = await ScriptedNodes.start(3, ASYNCHRONOUS);
      play.node(0).index = index;
      await play.restart(0);
      await play.pass(1000);
      expect([play.isBarred(0), play.leads[0]]).toEqual([false, leads]);
    },
  );
});

describe("a manual failover", () => {
  test("moves one slot or all of a node's slots in mode Manual", async () => {
    const play = await ScriptedNodes.start(3, {}, { failover: { mode: "Manual", detectionSeconds: 2 } });
    play.node(0).pulse = "gone";
    await play.pass(60_000);
    expect(notesOf(play)).toContain("Manual: run `pika failover demo-nodes-0`");
    expect(await play.post("/v1/tables/t/slots/0/failover")).toMatchObject({ moved: 1, left: 0 });
    expect(await play.post(FAILOVER)).toMatchObject({ moved: 5, left: 0 });
  });

  const lagging = (play: ScriptedNodes) =>
    [1, 2].map((n) => Object.assign(play.node(n), { followerState: REPLICA_CATCHING_UP }));
  const secondDead = (play: ScriptedNodes) => Object.assign(play.node(1), { pulse: "gone" });
  const cutFor = (durationMs: number) => (play: ScriptedNodes) => {
    play.cut(0, 1);
    return writeAlone(play, durationMs);
  };
  const farBehind = (play: ScriptedNodes) => writeAlone(play, 2000);
  test.each([
    ["followers lag", 3, {}, lagging, "last writes"],
    ["a follower was cut off for 20 s before its leader died", 3, {}, cutFor(20_000), "last writes"],
    ["a follower lacks 5.5 s of writes", 3, {}, cutFor(5500), "last writes"],
    ["the only other node lacks 1.5 s of writes", 2, {}, cutFor(1500), "last writes"],
    ["followers are connected but lack 2 s of writes", 3, {}, farBehind, "last writes"],
    ["two of three nodes are dead", 3, { replicas: 3 }, secondDead, "too few nodes"],
    [
      "the only follower that confirmed a write may be dead",
      5,
      { replicas: 5, minInSyncReplicas: 1 },
      secondDead,
      "last writes",
    ],
  ] as const)("needs --accept-data-loss when %s", async (...[, count, table, arrange, reason]) => {
    const play = await ScriptedNodes.startWithoutSets(count, table);
    await arrange(play);
    play.node(0).pulse = "gone";
    await play.pass(5000);
    expect(notesOf(play)).toContain("pika failover demo-nodes-0 --accept-data-loss");
    expect(await play.post(FAILOVER)).toMatchObject({ moved: 0, reason: expect.stringContaining(reason) });
    expect(await play.post(FAILOVER, { acceptsDataLoss: true })).toMatchObject({ left: 0 });
    await play.pass(1000);
    expect([play.leads[0], play.slots.some(({ acceptsLoss }) => acceptsLoss)]).toEqual([0, false]);
  });

  test("cannot give a slot to a replica that is still being copied", async () => {
    const play = await ScriptedNodes.start(2);
    play.node(1).followerState = REPLICA_COPYING;
    play.node(0).pulse = "gone";
    await play.pass(3000);
    expect(await play.post(FAILOVER, { acceptsDataLoss: true })).toMatchObject({ moved: 0, left: 8 });
  });

  test("is refused for an unknown target or an old epoch", async () => {
    const play = await ScriptedNodes.start(3);
    for (const path of ["nodes/x", "tables/x/slots/0", "tables/t/slots/16", "tables/t/slots/x"]) {
      expect(await play.post(`/v1/${path}/failover`)).toMatchObject({ error: { code: "NotFound" } });
    }
    expect(await play.post(FAILOVER, { expectedEpoch: 0 })).toMatchObject({ error: { code: "EpochChanged" } });
  });
});

describe("hand-overs", () => {
  test("move all leaders off a node, and the node leads its share of slots again only after it has restarted", async () => {
    const play = await ScriptedNodes.start(3);
    expect(await play.post(HAND_OVER)).toMatchObject({ pending: 6, kept: 0 });
    await play.pass(2 * STEADY_MS);
    expect(play.leads).toEqual([0, 8, 8]);
    const { startId } = play.node(0);
    await play.restart(0);
    play.node(0).isStarting = false;
    await play.post(HAND_OVER, { startId });
    await play.pass(STEADY_MS - 100);
    expect(play.leads[0]).toBe(0);
    await play.pass(2000);
    expect(play.leads.toSorted()).toEqual(EVEN.toSorted());
  });

  test("leave slots in place if they have one replica, or if every node is stopping", async () => {
    expect(await (await ScriptedNodes.start(3, { replicas: 1 })).post(HAND_OVER)).toMatchObject({
      pending: 0,
      kept: 6,
    });
    const play = await ScriptedNodes.start(3);
    for (const number of [0, 1, 2]) await play.post(`/v1/nodes/demo-nodes-${number}/hand-over`);
    expect(await play.post(HAND_OVER)).toMatchObject({ pending: 0, kept: 6 });
  });

  test("raise the slot's term when they time out, so that the leader's late step-down is ignored", async () => {
    const play = await ScriptedNodes.start(3);
    play.node(0).stepsDown = false;
    expect(await play.post("/v1/tables/t/slots/0/failover")).toMatchObject({ moved: 0, left: 1 });
    await play.pass(12_000);
    expect(play.slots[0]).toEqual({ term: 2, leader: 0, replicas: expect.anything() });
    await play.post("/v1/tables/t/slots/0/failover");
    await play.post("/v1/nodes/stepped-down", { ...play.node(0), slots: [[[...play.state.tables.keys()][0], 0, 1]] });
    expect(play.slots[0]).toMatchObject({ term: 2, leader: 0 });
  });

  test("that a user requests wait briefly for a lagging follower, and repeating the request changes nothing", async () => {
    const play = await ScriptedNodes.start(2);
    const failOver = () => play.post("/v1/tables/t/slots/0/failover", { to: play.node(1).nodeId });
    play.node(1).followerState = REPLICA_CATCHING_UP;
    await play.pass(100);
    play.node(1).followerState = undefined;
    expect([await failOver(), await failOver()]).toMatchObject([
      { moved: 1, left: 0 },
      { moved: 0, left: 0 },
    ]);
  });

  test("do not undo a manual choice of leader", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 3 });
    expect(await play.post(FAILOVER, { to: play.node(2).nodeId })).toMatchObject({ moved: 6, left: 0 });
    await play.pass(2 * STEADY_MS);
    expect(new Set(play.slots.slice(0, 6).map(({ replicas, leader }) => replicas[leader]?.node))).toEqual(
      new Set([play.node(2).nodeId]),
    );
  });

  test("move leaders back to a node that lost its disk, once its new replicas are in sync", async () => {
    const play = await ScriptedNodes.start(3);
    const countLearners = () =>
      play.slots.flatMap(({ replicas }) => replicas).filter(({ isLearner }) => isLearner).length;
    play.node(0).pulse = "gone";
    await play.pass(8000);
    await play.join("demo-nodes-0");
    play.node(3).followerState = REPLICA_COPYING;
    await play.pass(2 * STEADY_MS);
    expect([play.leads[3], countLearners() > 0]).toEqual([0, true]);
    play.node(3).followerState = undefined;
    await play.pass(3000);
    expect([play.leads.toSorted(), countLearners()]).toEqual([[0, 5, 5, 6], 0]);
  });
});

describe("two faults at once", () => {
  test("the slots of a retired node get no new leader while an unresponsive peer may still be voting for that node's lease", async () => {
    const play = await ScriptedNodes.start(3);
    for (const number of [0, 1]) play.node(number).pulse = "silent";
    await play.pass(8000);
    await play.join("demo-nodes-0");
    await play.pass(5000);
    expect(play.slots.filter(({ leader }) => leader < 0).length).toBe(6);
    play.node(1).pulse = "running";
    await play.pass(2000);
    expect(play.slots.filter(({ leader }) => leader < 0).length).toBe(0);
  });

  test("a follower that was long cut off from its leader is not promoted, even by a new manager that never saw that leader alive", async () => {
    const play = await ScriptedNodes.start(2);
    play.cut(0, 1);
    await play.pass(20_000);
    play.node(0).pulse = "gone";
    await play.elect();
    play.session.doubt.end();
    await play.pass(10_000);
    expect(play.leads).toEqual([8, 8]);
  });

  test("a follower that missed writes during a partition is not promoted, however long a newly elected manager waits", async () => {
    const play = await ScriptedNodes.start(3);
    play.cut(0, 1);
    await writeAlone(play, 2000);
    play.node(0).pulse = "gone";
    await play.elect();
    await play.pass(60_000);
    expect(notesOf(play)).toContain("last writes");
  });

  test("a newly chosen leader is replaced if it is cut off from the manager before it learns that it leads the slot", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 3 });
    play.node(1).reachesManager = false;
    expect(await play.post("/v1/tables/t/slots/0/failover", { to: play.node(1).nodeId })).toMatchObject({ moved: 1 });
    for (const number of [0, 2]) play.node(number).followerState = REPLICA_ORPHANED;
    await play.pass(4000);
    expect(play.leads[1]).toBe(0);
  });

  test("a leader that cannot reach the manager during a hand-over keeps its slot and its term", async () => {
    const play = await ScriptedNodes.start(3);
    play.node(0).reachesManager = false;
    await play.post("/v1/tables/t/slots/0/failover");
    await play.pass(20_000);
    expect(play.slots[0]).toMatchObject({ term: 1, leader: 0, successor: expect.any(Number) });
  });

  test("the status names a node that delays a failover because it cannot write the topology", async () => {
    const play = await ScriptedNodes.start(3);
    play.node(2).writesTopology = false;
    play.node(0).pulse = "gone";
    await play.pass(800);
    expect(notesOf(play)).not.toContain("to write the topology");
    await play.pass(1200);
    expect(notesOf(play)).toContain("waits for demo-nodes-2 to write the topology");
  });
});

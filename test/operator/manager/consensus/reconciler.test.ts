import { afterEach, describe, expect, test, vi } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { Prng } from "../../../../node/base/prng.ts";
import type { FailoverReply } from "../../../../node/meta/api/leadership-api.ts";
import { REPLICA_CATCHING_UP, type TableReply, type TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { rowOf } from "../../../../operator/diagnosis/reasons.ts";
import { answerTable } from "../../../../operator/manager/api/answers.ts";
import { LEAVING_LIMIT_MS } from "../../../../operator/manager/consensus/core/mode-change.ts";
import { ConsensusReconciler } from "../../../../operator/manager/consensus/reconciler.ts";
import type { ClusterState } from "../../../../operator/manager/core/cluster-state.ts";
import { changeSlots, findSlots, leaderNodeOf } from "../../../../operator/manager/core/slot-changes.ts";
import { judgeRestart } from "../../../../operator/manager/core/status.ts";
import { areTogether } from "../../../../operator/manager/core/together.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { ASYNCHRONOUS, tableSpec } from "../../../support/managers/cluster-states.ts";
import { notesOf } from "../../../support/managers/notes.ts";
import { nameVoters } from "../../../support/managers/scripted-elections.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const CONSISTENT = { consistency: "Consistent" } as const;
const LAYOUTS = ["Spread", "Together"] as const;
const ACCEPTED = { acceptsDataLoss: true };

const start = (count: number, table: Partial<TableSpec> = CONSISTENT) =>
  ScriptedNodes.onMachines(
    Array.from({ length: count }, (_, number) => `m${number}`),
    table,
  );
const declare = (play: ScriptedNodes, table: Partial<TableSpec>) =>
  play.session.putTable("t", { owner: "o", generation: 2, spec: tableSpec({ slots: 16, ...table }) });
const failOver = async (play: ScriptedNodes, number: number, body = {}) =>
  (await play.post(`/v1/nodes/${nodeIdOf(number)}/failover`, body)) as FailoverReply;
const marksOf = (play: ScriptedNodes) => [...new Set(play.slots.map(({ consensus }) => consensus))];
const voterCounts = (play: ScriptedNodes) => [...new Set(play.slots.map((slot) => votersOf(slot).length))];
const incidentsOf = (play: ScriptedNodes) => play.session.incidents.recent.map(({ text }) => text.slice(25));

function tableOf({ session, state, clock }: ScriptedNodes): TableReply {
  return answerTable({ session, state, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() }, "t").body as TableReply;
}

function setPulse(play: ScriptedNodes, pulse: "gone" | "running", numbers: readonly number[]): void {
  for (const number of numbers) play.node(number).pulse = pulse;
}

function restore(play: ScriptedNodes, number: number): void {
  const own = play.slots.flatMap(votersOf).filter(({ node }) => node === nodeIdOf(number));
  for (const { id } of own) play.node(number).restored.add(id);
}

async function wipe(play: ScriptedNodes, numbers: readonly number[]): Promise<void> {
  setPulse(play, "gone", numbers);
  await play.pass(7500);
  for (const number of numbers) await play.join(`demo-nodes-${number}`);
}

/**
 * Checks at every epoch that voters change one at a time, and only after a scripted leader has established the previous set.
 * Also records a fault if `ConsensusReconciler.guard` ever has to intervene.
 */
function watchEpochs(play: ScriptedNodes): { readonly faults: string[]; changeCount: number } {
  const seen = { faults: [] as string[], changeCount: 0 };
  const { follow, guard } = ConsensusReconciler.prototype;
  let last = play.state;
  vi.spyOn(ConsensusReconciler.prototype, "follow").mockImplementation(function (this: ConsensusReconciler, state) {
    for (const { table, index, slot: before } of findSlots(last, ({ consensus }) => consensus !== undefined)) {
      const slot = present(state.assignments.get(table)?.[index], "a slot");
      const fail = (what: string) => seen.faults.push(`epoch ${state.epoch}, slot ${index}: ${what}`);
      if (slot.term < before.term) fail("the term went back");
      if (slot.consensus === undefined && before.consensus !== "leaving") fail("the mark was dropped");
      if (nameVoters(slot) === nameVoters(before) || (slot.acceptsLoss && slot.term > before.term)) continue;
      seen.changeCount++;
      const [old, now] = [before, slot].map((one) => new Set(votersOf(one).map(({ id }) => id)));
      if (old?.symmetricDifference(now ?? old).size !== 1) fail("several voters changed");
      if (play.elections.established.get(`${table}/${index}`) !== nameVoters(before)) fail("no settled leader");
      if (!votersOf(slot).some(({ node }) => node === leaderNodeOf(slot))) fail("the leader lost its vote");
    }
    last = state;
    follow.call(this, state);
  });
  vi.spyOn(ConsensusReconciler.prototype, "guard").mockImplementation(function (
    this: ConsensusReconciler,
    committed,
    next,
  ) {
    const allowed = guard.call(this, committed, next);
    if (allowed !== next) seen.faults.push(`epoch ${committed.epoch}: a plan did not ask the gate`);
    return allowed;
  });
  return seen;
}

afterEach(() => vi.restoreAllMocks());

describe("a consistent table", () => {
  test.each(LAYOUTS)(
    "is placed with three voters, and the topology then stays unchanged (leaders: %s)",
    async (leaders) => {
      const play = await start(3, { ...CONSISTENT, leaders });
      const { epoch } = play.state;
      await play.pass(STEADY_MS + 2000);
      expect([marksOf(play), voterCounts(play), play.state.epoch, incidentsOf(play)]).toEqual([["on"], [3], epoch, []]);
      expect(tableOf(play)).toMatchObject({ isReady: true, replicas: 3, slots: { withLeader: 16 } });
      expect(notesOf(tableOf(play))).toEqual([]);
    },
  );

  test("waits indefinitely until there is a node for each replica", async () => {
    const play = await start(2);
    await play.pass(61_000);
    expect([play.slots, notesOf(tableOf(play))]).toEqual([[], [expect.stringContaining("each of its 3 replicas")]]);
    await play.join();
    await play.pass(1000);
    expect(tableOf(play).isReady).toBe(true);
  });

  test("cannot change spec.leaders", async () => {
    const { body } = await declare(await start(3), { leaders: "Together" });
    expect(body).toMatchObject({ error: { code: "NotSupported", path: "spec.leaders" } });
  });

  test("elects its own leaders after a node fails, and the manager only records the result", async () => {
    const play = await start(3);
    const { slots } = play;
    play.elections.isElecting = false;
    await play.restart(1);
    play.node(1).isStarting = false;
    setPulse(play, "gone", [0]);
    await play.pass(5000);
    expect([play.slots, play.state.settings.leases?.bars]).toEqual([slots, {}]);
    expect(tableOf(play)).toMatchObject({ slots: { withLeader: 10 } });
    expect(notesOf(tableOf(play))).toEqual([expect.stringContaining("electing")]);
    play.elections.isElecting = true;
    await play.pass(100);
    expect([play.leads[0], tableOf(play).slots.withLeader, play.session.consensus.electionCount]).toEqual([0, 16, 6]);
    expect(incidentsOf(play)[0]).toContain("elected new leaders in place of demo-nodes-0");
    setPulse(play, "running", [0]);
    await play.pass(STEADY_MS + 2000);
    expect([play.leads.toSorted(), play.session.consensus.electionCount]).toEqual([[5, 5, 6], 6]);
  });

  test.each(LAYOUTS)("stays ready while a requested hand-over moves its leaders (leaders: %s)", async (leaders) => {
    const play = await start(3, { ...CONSISTENT, leaders });
    const [count] = play.leads;
    play.check = () => expect(tableOf(play).isReady).toBe(true);
    expect(await failOver(play, 0, { to: nodeIdOf(2) })).toMatchObject({ moved: count, left: 0 });
    expect([play.leads[0], play.session.shown.handedCount, incidentsOf(play)]).toEqual([0, count, []]);
  });

  test("keeps its leaders and terms when a hand-over times out", async () => {
    const play = await start(3);
    const { slots } = play;
    play.node(0).stepsDown = false;
    expect(await failOver(play, 0)).toMatchObject({ moved: 0, left: 6, reason: expect.stringContaining("catching") });
    await play.pass(20_000);
    expect(play.slots.slice(0, 6)).toEqual(slots.slice(0, 6));
  });

  test("blocks any node restart or retirement that would leave a slot without a majority of its voters", async () => {
    const play = await start(3);
    const isSafe = (number: number) => judgeRestart(play.state, nodeIdOf(number), play.session.shown).isSafe;
    expect([0, 1, 2].map(isSafe)).toEqual([true, true, true]);
    setPulse(play, "gone", [0]);
    await play.pass(3000);
    expect([0, 1, 2].map(isSafe)).toEqual([true, false, false]);
    setPulse(play, "gone", [1]);
    await play.pass(8000);
    expect(await play.post("/v1/nodes/demo-nodes-0/retire", { isForced: true })).toMatchObject({
      error: { code: "HoldsReplicas", message: expect.stringContaining("no majority") },
    });
  });

  test("recovers its voters from the nodes after an older copy of the metadata is restored", async () => {
    const play = await start(3, {});
    const putBack = await play.copyMetadata();
    await declare(play, CONSISTENT);
    await play.pass(3000);
    const { slots } = play;
    await putBack();
    await play.pass(3000);
    expect([play.slots, tableOf(play).spec.consistency, tableOf(play).isReady]).toEqual([slots, "Consistent", true]);
  });
});

describe.each(LAYOUTS)("the voters of a table (spec.leaders = %s)", (leaders) => {
  const spec = { ...CONSISTENT, leaders };

  test("are added or removed one at a time when the replica count changes", async () => {
    const play = await start(5, spec);
    const seen = watchEpochs(play);
    for (const replicas of [5, 1, 3]) {
      await declare(play, { ...spec, replicas });
      await play.pass(15_000);
      expect([voterCounts(play), tableOf(play).isReady, seen.faults]).toEqual([[replicas], true, []]);
    }
  });

  test("do not change again until the slot's leader has persisted the previous change, even if a new manager is elected", async () => {
    const play = await start(5, spec);
    for (const number of [0, 1, 2, 3, 4]) play.node(number).writesTopology = false;
    await declare(play, { ...spec, replicas: 5 });
    await play.pass(3000);
    await play.elect();
    await play.pass(3000);
    expect(voterCounts(play)).toEqual([4]);
    for (const number of [0, 1, 2, 3, 4]) play.node(number).writesTopology = true;
    await play.pass(1000);
    expect(voterCounts(play)).toEqual([5]);
  });

  test("are moved off a node when that node is drained", async () => {
    const play = await start(4, spec);
    const seen = watchEpochs(play);
    await play.post("/v1/nodes/demo-nodes-0/drain", { owner: "o", isDraining: true });
    await play.pass(10_000);
    expect([play.holds, voterCounts(play), seen.faults, incidentsOf(play)]).toEqual([[0, 16, 16, 16], [3], [], []]);
  });

  test("get a replacement for a voter that lost its disk", async () => {
    const play = await start(3, spec);
    const seen = watchEpochs(play);
    await wipe(play, [0]);
    await play.pass(3000);
    expect([play.holds, voterCounts(play), seen.faults]).toEqual([[0, 16, 16, 16], [3], []]);
  });

  test("readmit a voter that was restored from an old volume only as a learner", async () => {
    const play = await start(3, spec);
    const seen = watchEpochs(play);
    play.node(0).copying = { copiedBytes: 0 };
    restore(play, 0);
    await play.pass(2000);
    expect([voterCounts(play), tableOf(play).slots.underReplicated]).toEqual([[2], 16]);
    play.node(0).copying = undefined;
    await play.pass(2000);
    expect([voterCounts(play), tableOf(play).isReady, seen.faults]).toEqual([[3], true, []]);
  });

  test("are not replaced after the majority is lost, until a failover is run with --accept-data-loss", async () => {
    const play = await start(3, spec);
    setPulse(play, "gone", [0, 1]);
    await play.pass(10_000);
    const { slots } = play;
    const remedy = expect.stringMatching(/down: demo-nodes-0, demo-nodes-1.*failover demo-nodes-0 --accept-data-loss/);
    expect(tableOf(play)).toMatchObject({ slots: { withLeader: 0, withoutMajority: 16 } });
    expect(notesOf(tableOf(play))).toEqual([remedy]);
    expect(await failOver(play, 0)).toMatchObject({ moved: 0, left: 16, reason: remedy });
    expect([play.slots, voterCounts(play)]).toEqual([slots, [3]]);
    expect(await failOver(play, 0, ACCEPTED)).toMatchObject({ moved: 16, left: 0 });
    await play.pass(500);
    expect([voterCounts(play), play.leads, tableOf(play).slots.withLeader]).toEqual([[1], [0, 0, 16], 16]);
    expect(play.slots.every(({ term, acceptsLoss }) => term > 1000 && !acceptsLoss)).toBe(true);
    expect(incidentsOf(play)).toEqual([
      expect.stringContaining("lost the majority"),
      expect.stringContaining("may be lost"),
    ]);
    setPulse(play, "running", [0, 1]);
    await play.pass(3000);
    expect([voterCounts(play), tableOf(play).isReady]).toEqual([[3], true]);
  });

  test("are not replaced if they are cut off from the manager but other nodes still reach them", async () => {
    const play = await start(3, spec);
    for (const number of [0, 1]) play.node(number).reachesManager = false;
    await play.pass(5000);
    const { reason } = await failOver(play, 0, ACCEPTED);
    expect([reason, voterCounts(play)]).toEqual([expect.stringContaining("other nodes still reach"), [3]]);
  });

  test("make the most advanced replica the leader after a forced failover, if all of them were restored from old volumes", async () => {
    const play = await start(3, spec);
    for (const number of [0, 1, 2]) restore(play, number);
    play.node(1).index++;
    await play.pass(1000);
    expect(notesOf(tableOf(play))[0]).toContain("restored from an old volume");
    await failOver(play, 0, ACCEPTED);
    await play.pass(3000);
    expect([play.leads, voterCounts(play), tableOf(play).isReady]).toEqual([[0, 16, 0], [3], true]);
  });

  test.each([[[0, 1]], [[0, 1, 2]]])(
    "are recovered by accept-loss after a majority loses its disks: nodes %j",
    async (numbers) => {
      const play = await start(3, spec);
      await wipe(play, numbers);
      await play.pass(3000);
      expect(tableOf(play).slots).toMatchObject({ withoutMajority: 16, lost: numbers.length === 3 ? 16 : 0 });
      await play.post("/v1/tables/t/accept-loss");
      await play.pass(3000);
      expect([marksOf(play), voterCounts(play), tableOf(play).isReady]).toEqual([["on"], [3], true]);
      expect(areTogether(play.slots) || leaders === "Spread").toBe(true);
    },
  );
});

describe("a failover that accepts a loss", () => {
  const add = async (play: ScriptedNodes, name: string, table: Partial<TableSpec>) => {
    await play.session.putTable(name, { owner: "o", generation: 1, spec: tableSpec({ slots: 6, ...table }) });
    await play.pass(2000);
  };

  test.each<[string, Partial<TableSpec>]>([
    ["consistent", CONSISTENT],
    ["asynchronous", {}],
    ["unreplicated", { replicas: 1 }],
  ])("replaces a lost majority without changing the slots of a healthy table: %s", async (_, healthy) => {
    const play = await start(3);
    for (const number of [0, 1]) restore(play, number);
    await add(play, "u", healthy);
    const before = play.slots.slice(16);
    expect(before.map(leaderNodeOf)).toContain(nodeIdOf(0));
    const reply = await failOver(play, 0, ACCEPTED);
    await play.pass(1000);
    expect(play.slots.slice(16)).toEqual(before);
    expect(reply).toMatchObject({ moved: 16, left: 0, majorities: { replaced: 16, left: 0 } });
  });

  test("counts the slots that had lost their majority separately from the node's other slots in its reply", async () => {
    const play = await start(3);
    await add(play, "u", { replicas: 1 });
    setPulse(play, "gone", [0, 1]);
    await play.pass(10_000);
    expect(await failOver(play, 0, ACCEPTED)).toMatchObject({
      moved: 16,
      left: 2,
      majorities: { replaced: 16, left: 0 },
    });
  });

  test("performs an ordinary hand-over if every slot still has a majority", async () => {
    const play = await start(3);
    const reply = await failOver(play, 0, ACCEPTED);
    expect([reply, play.leads[0]]).toEqual([{ ...reply, moved: 6, left: 0, majorities: undefined }, 0]);
  });
});

describe.each(LAYOUTS)("an election (spec.leaders = %s)", (leaders) => {
  const kindsOf = (play: ScriptedNodes) => [...new Set(play.session.incidents.recent.map(({ kind }) => kind))];
  const restart = async (play: ScriptedNodes, number: number) => {
    await play.restart(number);
    Object.assign(play.node(number), { isStarting: false, pulse: "running" }).heardMs.clear();
  };

  test.each([
    ["the same manager", false],
    ["a new manager", true],
  ])("is not reported as a failover if it follows a restart of all nodes, with %s", async (_, isNew) => {
    const play = await start(3, { ...CONSISTENT, leaders });
    setPulse(play, "gone", [0, 1, 2]);
    await play.pass(500);
    if (isNew) await play.elect();
    for (const number of [1, 2]) await restart(play, number);
    await play.pass(500);
    expect([play.leads[0], kindsOf(play)]).toEqual([0, ["Election"]]);
  });

  test.each<[string, number[], string]>([
    ["Election if no node has failed", [], "Election"],
    ["Election if all nodes have restarted", [0, 1, 2], "Election"],
    ["Failover if only the leader has restarted", [0], "Failover"],
  ])("is reported according to its cause: %s", async (_, restarted, kind) => {
    const play = await start(3, { ...CONSISTENT, leaders });
    for (const number of restarted) await restart(play, number);
    play.elections.depose(nodeIdOf(0));
    await play.pass(500);
    expect([play.leads[0], kindsOf(play)]).toEqual([0, [kind]]);
  });

  test("is reported as a failover if the slot leader and the manager fail at the same time", async () => {
    const play = await start(3, { ...CONSISTENT, leaders });
    setPulse(play, "gone", [0]);
    await play.elect();
    await play.pass(500);
    expect(kindsOf(play)).toEqual(["Failover"]);
    for (let round = 0; round < 12; round++) {
      play.elections.depose(nodeIdOf(1 + (round % 2)));
      await play.pass(200);
    }
    expect(kindsOf(play)).toEqual(["Failover", "Election"]);
  });
});

test("the executor refuses to commit an unsafe change of voters", async () => {
  const play = await start(5, { ...CONSISTENT, replicas: 5 });
  const { slots } = play;
  const changes: ((slot: (typeof slots)[0]) => (typeof slots)[0])[] = [
    (slot) => ({ ...slot, replicas: slot.replicas.slice(0, 3) }),
    (slot) => ({ ...slot, replicas: slot.replicas.slice(1), leader: -1 }),
    (slot) => ({ ...slot, consensus: "leaving" }),
    ({ consensus: _, ...slot }) => slot,
  ];
  for (const change of changes) {
    const changed = (state: ClusterState) =>
      changeSlots(state, findSlots(state, () => true).slice(0, 1), ({ slot }) => change(slot));
    await play.session.step((state) => ({ ok: true, state: changed(state) }));
    expect(play.slots).toEqual(slots);
  }
});

describe.each(LAYOUTS)("a change of the consistency mode (spec.leaders = %s)", (leaders) => {
  /** Records each change of the slots' `consensus` field or of their lowest voter count. */
  function trace(play: ScriptedNodes): string[] {
    const { follow } = ConsensusReconciler.prototype;
    const all: string[] = [];
    vi.spyOn(ConsensusReconciler.prototype, "follow").mockImplementation(function (this: ConsensusReconciler, state) {
      const step = `${marksOf(play).map((mark) => mark ?? "off")} ${Math.min(...voterCounts(play))}`;
      if (all.at(-1) !== step) all.push(step);
      follow.call(this, state);
    });
    return all;
  }

  test("adds a third replica before the table becomes consistent, and removes it only after the table is asynchronous again", async () => {
    const play = await start(3, { leaders });
    const before = play.slots.map(leaderNodeOf);
    const steps = trace(play);
    await declare(play, { ...CONSISTENT, leaders });
    expect(tableOf(play)).toMatchObject({ presentConsistency: "Asynchronous", isReady: false });
    await play.pass(2000);
    expect([tableOf(play).presentConsistency, play.slots.map(leaderNodeOf)]).toEqual([undefined, before]);
    await declare(play, { leaders, replicas: 2 });
    expect(tableOf(play)).toMatchObject({ presentConsistency: "Consistent", replicas: 3 });
    await play.pass(5000);
    expect(steps).toEqual(["off 2", "off 3", "joining 3", "on 3", "leaving 3", "off 3", "off 2"]);
    expect([tableOf(play).isReady, incidentsOf(play)]).toEqual([true, []]);
  });

  test("names the node whose replicas must be in sync before the change can proceed", async () => {
    const play = await start(3, { leaders, replicas: 3 });
    setPulse(play, "gone", [2]);
    await play.pass(3000);
    await declare(play, { ...CONSISTENT, leaders });
    await play.pass(1000);
    expect([marksOf(play), notesOf(tableOf(play))]).toEqual([
      [undefined],
      ["is changing to Consistent: waits until the replicas on demo-nodes-2 are in sync"],
    ]);
  });

  test("completes with a failover if a leader dies during the change", async () => {
    const play = await start(3, { leaders, replicas: 3 });
    await declare(play, { ...CONSISTENT, leaders });
    setPulse(play, "gone", [0]);
    await play.pass(5000);
    expect([marksOf(play), tableOf(play).slots.withLeader, play.leads[0]]).toEqual([["on"], 16, 0]);
    expect([voterCounts(play), play.isBarred(0)]).toEqual([[3], false]);
  });

  test("in failover mode Manual, waits for `pika failover` if a leader dies during the change", async () => {
    const play = await start(3, { leaders, replicas: 3 });
    const failover = { mode: "Manual", detectionSeconds: 2 } as const;
    await play.session.putCluster({ owner: "o", generation: 2, spec: { nodes: 3, adminPasswordHashes: [], failover } });
    const [moved] = play.leads;
    await declare(play, { ...CONSISTENT, leaders });
    setPulse(play, "gone", [0]);
    await play.pass(10_000);
    expect([marksOf(play), play.leads[0]]).toEqual([["joining"], moved]);
    expect(play.session.leadership.findings(play.state).map(describeFinding).join()).toContain(
      "Manual: run `pika failover demo-nodes-0`",
    );
    expect(await failOver(play, 0)).toMatchObject({ moved, left: 0 });
    await play.pass(3000);
    expect([marksOf(play), tableOf(play).slots.withLeader]).toEqual([["on"], 16]);
  });

  test.each<[string, (play: ScriptedNodes) => unknown]>([
    ["returns", (play) => setPulse(play, "running", [0])],
    ["rejoins with an empty disk", (play) => wipe(play, [0])],
    ["is failed over with --accept-data-loss", (play) => failOver(play, 0, ACCEPTED)],
  ])(
    "waits if an asynchronous leader dies while its followers are behind, and completes once that leader %s",
    async (_, resolve) => {
      const play = await start(3, { leaders, replicas: 3, ...ASYNCHRONOUS });
      const [count] = play.leads;
      await declare(play, { ...CONSISTENT, leaders });
      setPulse(play, "gone", [0]);
      for (const number of [1, 2]) play.node(number).followerState = REPLICA_CATCHING_UP;
      await play.pass(5000);
      expect([marksOf(play), play.leads[0], play.isBarred(0)]).toEqual([["joining"], count, false]);
      const findings = tableOf(play).findings.filter(({ reason }) => rowOf(reason)?.about === "table");
      expect(notesOf({ findings })[0]).toContain("waits for the former leader (demo-nodes-0)");
      await resolve(play);
      await play.pass(3000);
      expect([marksOf(play), tableOf(play).slots.withLeader]).toEqual([["on"], 16]);
    },
  );

  test.each<[string, (play: ScriptedNodes) => unknown, number]>([
    ["a voter goes down", (play) => setPulse(play, "gone", [2]), 1000],
    ["a voter cannot persist the change in time", () => {}, LEAVING_LIMIT_MS + 1000],
    ["the spec is changed back", (play) => declare(play, { ...CONSISTENT, leaders }), 100],
  ])("is abandoned, and the table stays consistent, if %s", async (_, disturb, durationMs) => {
    const play = await start(3, { ...CONSISTENT, leaders });
    play.node(2).writesTopology = false;
    const steps = trace(play);
    await declare(play, { leaders });
    await play.pass(1000);
    await disturb(play);
    await play.pass(durationMs);
    expect(steps).toEqual(["on 3", "leaving 3", "on 3"]);
  });
});

describe("under random faults and spec changes", { timeout: hangLimitMs() }, () => {
  const NODE_COUNT = 5;

  async function disturb(
    play: ScriptedNodes,
    random: Prng,
    { live, leaders }: { live: number[]; leaders: TableSpec["leaders"] },
  ) {
    const place = random.nextBelow(NODE_COUNT);
    const number = live[place] as number;
    const [node, path] = [play.node(number), `/v1/nodes/${nodeIdOf(number)}`];
    const isOn = random.nextBelow(3) > 0;
    const replace = async () => {
      setPulse(play, "gone", [number]);
      await play.pass(7500);
      live[place] = play.holds.length;
      await play.join(`demo-nodes-${place}`);
    };
    const desired = { leaders, replicas: [1, 3, 3, 4, 5][random.nextBelow(5)] ?? 3 };
    const steps = [
      () => setPulse(play, isOn ? "running" : "gone", [number]),
      () => Object.assign(node, { writesTopology: isOn }),
      () => Object.assign(node, { copying: isOn ? undefined : { copiedBytes: 0 } }),
      () => declare(play, { ...desired, ...CONSISTENT }),
      () => declare(play, { ...desired, ...(isOn && CONSISTENT) }),
      () => play.post(`${path}/drain`, { owner: "o", isDraining: !isOn }),
      () => play.post(`${path}/hand-over`, { isRelieved: !isOn }),
      () => play.post("/v1/moves/cancel").then(() => play.post("/v1/moves/rebalance")),
      () => failOver(play, number, { acceptsDataLoss: !isOn }),
      () => marksOf(play)[0] === "on" && restore(play, number),
      () => (isOn ? play.elect() : replace()),
    ];
    await steps[random.nextBelow(steps.length)]?.();
  }

  test.each(seeds({ first: 1, count: 6 }))(
    "an epoch changes at most one voter of a slot, and only under a settled leader: seed %i",
    async (seed) => {
      const random = new Prng(seed);
      const leaders = LAYOUTS[seed % 2];
      const play = await start(NODE_COUNT, { ...CONSISTENT, leaders });
      const seen = watchEpochs(play);
      const live = Array.from({ length: NODE_COUNT }, (_, number) => number);
      await declare(play, { ...CONSISTENT, leaders, replicas: 5 });
      await play.pass(700);
      for (let round = 0; round < 30; round++) {
        await disturb(play, random, { live, leaders });
        await play.pass(random.nextBelow(3) === 0 ? 2500 : 50 * random.nextBelow(6));
      }
      expect(seen.faults).toEqual([]);
      expect(seen.changeCount).toBeGreaterThan(0);
    },
  );
});

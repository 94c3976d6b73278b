/** Tests the in-sync sets through a leading manager, whose scripted nodes ask for drops and joins as real leaders do. */

import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import type { DropReason, SetChanges } from "../../../../node/meta/api/leadership-api.ts";
import { REPLICA_CATCHING_UP, REPLICA_COPYING, type TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { hasSetMembers, setMarkOf } from "../../../../node/meta/topology/in-sync-set.ts";
import { MIN_TERM_LEAP } from "../../../../node/meta/topology/voters.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { beginRestore, endRestore, withRestoreStep } from "../../../../operator/manager/backup/core/marks.ts";
import { findTable } from "../../../../operator/manager/core/cluster-state.ts";
import { findSlots, leaderNodeOf } from "../../../../operator/manager/core/slot-changes.ts";
import { replicaOn } from "../../../../operator/manager/core/together.ts";
import { describeMode } from "../../../../operator/manager/in-sync/core/table-mode.ts";
import { ASYNCHRONOUS, tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const MANUAL = { failover: { mode: "Manual", detectionSeconds: 2 } } as const;
const FAILOVER = "/v1/nodes/demo-nodes-0/failover";
const ACCEPTED = { acceptsDataLoss: true };

/** Starts a table whose slots are all led by node 0, and followed by the next nodes. */
const start = (count: number, table: Partial<TableSpec> = {}, cluster: object = {}) =>
  ScriptedNodes.start(count, { slots: 2, leaders: "Together", ...table }, cluster);
const recordOf = (play: ScriptedNodes) => present(findTable(play.state, "t"), "the table");
const modeOf = (play: ScriptedNodes) => describeMode(play.state, recordOf(play));
const termOf = (play: ScriptedNodes) => play.slots[0]?.term ?? 0;
const notesOf = (play: ScriptedNodes) => play.session.leadership.findings(play.state).map(describeFinding).join("\n");

/** The distinct marks of the slots' replicas, such as `member out`. */
function marksOf(play: ScriptedNodes): string {
  const describe = (mark: string | number) => (typeof mark === "number" ? "awaited" : mark);
  return [...new Set(play.slots.map(({ replicas }) => replicas.map(setMarkOf).map(describe).join(" ")))].join(", ");
}

function declare(play: ScriptedNodes, table: Partial<TableSpec>) {
  const spec = tableSpec({ slots: 2, leaders: "Together", ...table });
  return play.session.putTable("t", { owner: "o", generation: 1, spec });
}

/** Node 0's request to drop its followers on a node, or without a reason to join them. */
function requestOf(
  play: ScriptedNodes,
  number: number,
  reason?: DropReason,
): SetChanges & { nodeId: string; startId: string } {
  const { nodeId, startId } = play.node(0);
  const request = { nodeId, startId, drops: [], joins: [] } as ReturnType<typeof requestOf>;
  for (const { table, index, slot } of findSlots(play.state, () => true)) {
    const { id, awaitedEpoch = 0 } = present(replicaOn(slot, play.node(number).nodeId), "a replica");
    if (reason === undefined) request.joins.push([table, index, slot.term, id, awaitedEpoch]);
    else request.drops.push([table, index, slot.term, id, reason]);
  }
  return request;
}

const send = (play: ScriptedNodes, request: object) => play.post("/v1/nodes/in-sync-sets", request);

function suspect(play: ScriptedNodes, number: number): void {
  const node = play.node(number);
  for (const slot of play.slots) node.restored.add(present(replicaOn(slot, node.nodeId), "a replica").id);
}

/** Has the followers on a node dropped, and keeps them from returning. */
async function dropLagging(play: ScriptedNodes, number: number): Promise<void> {
  play.node(number).followerState = REPLICA_CATCHING_UP;
  await send(play, requestOf(play, number, "unwritable"));
}

/** Lets the node come back with an empty disk, which retires its old id. */
async function wipe(play: ScriptedNodes, number: number): Promise<void> {
  play.node(number).pulse = "gone";
  await play.pass(7500);
  await play.join(`demo-nodes-${number}`);
  await play.pass(2000);
}

describe("a table's mode", () => {
  test.each<[string, Partial<TableSpec>, object, string, string]>([
    ["names no mode", {}, {}, "Synchronous", "member member"],
    ["opts out", ASYNCHRONOUS, {}, "Asynchronous", "out out"],
    ["is being restored", { restore: true }, {}, "Asynchronous", "out out"],
    ["is consistent", { consistency: "Consistent" }, {}, "Consistent", "out out out"],
  ])("of a new table that %s", async (...[, table, cluster, mode, marks]) => {
    const play = await start(3, table, cluster);
    expect([modeOf(play), marksOf(play)]).toEqual([{ mode }, marks]);
    expect(recordOf(play).table.synchrony).toBe(mode === "Synchronous" ? "on" : undefined);
  });

  test.each([{ consistency: "Consistent" }, { minInSyncReplicas: 1 }] as const)(
    "cannot be Asynchronous beside %j",
    async (other) => {
      const { body } = await declare(await start(3), { ...ASYNCHRONOUS, ...other });
      expect(body).toMatchObject({ error: { code: "BadRequest", path: "spec.replication" } });
    },
  );

  test("becomes synchronous when the followers have joined, in a term that leaps, and an event says so", async () => {
    const play = await start(2, ASYNCHRONOUS);
    play.node(0).changesSets = false;
    await declare(play, {});
    await play.pass(2000);
    expect([modeOf(play), marksOf(play), termOf(play)]).toEqual([
      { mode: "Asynchronous", nextMode: "Synchronous" },
      "out awaited",
      1,
    ]);
    play.node(0).changesSets = true;
    await play.pass(1000);
    expect([modeOf(play), marksOf(play)]).toEqual([{ mode: "Synchronous" }, "member member"]);
    expect(termOf(play)).toBeGreaterThan(MIN_TERM_LEAP);
    expect(play.session.insight.timeline.list()?.[0]?.text).toBe("turned on synchronous replication for table t");
    await declare(play, ASYNCHRONOUS);
    expect([modeOf(play), marksOf(play)]).toEqual([{ mode: "Asynchronous" }, "out out"]);
  });

  test("waits for a follower that is catching up, and becomes synchronous without one that is down", async () => {
    const play = await start(2, ASYNCHRONOUS);
    play.node(1).followerState = REPLICA_CATCHING_UP;
    await play.pass(100);
    await declare(play, {});
    await play.pass(3000);
    expect(marksOf(play)).toBe("out out");
    play.node(1).pulse = "gone";
    await play.pass(1500);
    expect([modeOf(play), marksOf(play)]).toEqual([{ mode: "Synchronous" }, "member out"]);
  });

  test.each([
    [undefined, "member member"],
    [REPLICA_CATCHING_UP, "member out"],
  ])(
    "is synchronous from the epoch that ends a restore, and has members soon (followers in state %s)",
    async (state, marks) => {
      const play = await start(2);
      const { id } = recordOf(play).table;
      await play.session.change((current) => withRestoreStep(current, id, beginRestore));
      expect([modeOf(play), marksOf(play)]).toEqual([{ mode: "Asynchronous" }, "out out"]);
      play.node(1).followerState = state;
      await play.pass(100);
      await play.session.change((current) =>
        withRestoreStep(current, id, (record) => endRestore(record, undefined, 0)),
      );
      expect(recordOf(play).table.synchrony).toBe("on");
      await play.pass(600);
      expect(marksOf(play)).toBe(marks);
    },
  );

  test("has set members or elections at every moment on its way to Consistent and back", async () => {
    const play = await start(3);
    const modes = new Set<unknown>();
    play.check = () => {
      modes.add(modeOf(play).mode);
      for (const slot of play.slots) expect(hasSetMembers(slot)).toBe((slot.consensus ?? "joining") === "joining");
      if (play.slots[0]?.consensus === "joining") expect(marksOf(play)).toBe("member member member");
    };
    await declare(play, { consistency: "Consistent" });
    await play.pass(4000);
    expect([modeOf(play), recordOf(play).table.synchrony]).toEqual([{ mode: "Consistent" }, undefined]);
    await declare(play, { replicas: 3 });
    await play.pass(4000);
    expect([[...modes], modeOf(play), marksOf(play)]).toEqual([
      ["Synchronous", "Consistent"],
      { mode: "Synchronous" },
      "member member member",
    ]);
  });
});

describe("a drop", () => {
  test.each([2, 3, 5])(
    "of a killed follower is committed at the first request, with %i nodes and in mode Manual",
    async (count) => {
      const play = await start(count, {}, MANUAL);
      play.node(0).changesSets = false;
      play.node(1).pulse = "gone";
      await play.pass(300);
      const nowMs = play.clock.monotonicMs();
      await send(play, requestOf(play, 1, "unlinked"));
      expect([marksOf(play), termOf(play), play.clock.monotonicMs()]).toEqual(["member out", 1, nowMs]);
    },
  );

  test.each([2, 3])("follows a cut of the follower's link after the detection time, with %i nodes", async (count) => {
    const play = await start(count);
    play.cut(0, 1);
    await play.pass(2100);
    expect([marksOf(play), play.leads[0]]).toEqual(["member out", 2]);
  });

  test.each<[string, (request: ReturnType<typeof requestOf>, play: ScriptedNodes) => object]>([
    ["an earlier process", (request) => ({ ...request, startId: "7".repeat(32) })],
    ["another term", (request) => ({ ...request, drops: request.drops.map((drop) => drop.with(2, 0)) })],
    ["a follower", (_, play) => ({ ...requestOf(play, 0, "unwritable"), nodeId: play.node(1).nodeId })],
    ["the leader, for itself", (_, play) => requestOf(play, 0, "unwritable")],
    ["a move that has ended", (_, play) => requestOf(play, 1, "moved")],
  ])("is ignored if it comes from %s", async (_, change) => {
    const play = await start(3);
    const { epoch } = play.state;
    expect(await send(play, change(requestOf(play, 1, "unwritable"), play))).toMatchObject({ epoch });
  });

  test("is refused to a leader that is cut off from its peers, so that its follower takes over", async () => {
    const play = await start(3);
    for (const peer of [1, 2]) play.cut(0, peer);
    await play.pass(300);
    for (let ms = 0; play.leads[0] !== 0 && ms < 3000; ms += 50) {
      await send(play, requestOf(play, 1, "unlinked"));
      expect(marksOf(play)).toBe("member member");
      await play.pass(50);
    }
    expect(play.leads).toEqual([0, 2, 0]);
  });

  test("is refused while the leader's lease is revoked, even if its peers hear it again", async () => {
    const play = await start(3);
    play.node(2).writesTopology = false;
    await play.restart(0);
    await play.pass(100);
    await send(play, requestOf(play, 1, "unwritable"));
    expect([play.isBarred(0), marksOf(play)]).toEqual([true, "member member"]);
  });
});

describe("a follower that was dropped", () => {
  test("joins only with the epoch of its current mark", async () => {
    const play = await start(3);
    play.node(0).changesSets = false;
    await send(play, requestOf(play, 1, "unwritable"));
    await play.pass(600);
    const outdated = requestOf(play, 1);
    await send(play, requestOf(play, 1, "unwritable"));
    await play.pass(2000);
    await send(play, outdated);
    expect(marksOf(play)).toBe("member awaited");
    await send(play, requestOf(play, 1));
    expect([marksOf(play), termOf(play)]).toEqual(["member member", 1]);
  });

  test("is awaited as soon as it reports that it has caught up", async () => {
    const play = await start(3);
    await dropLagging(play, 1);
    await play.pass(1050);
    expect(marksOf(play)).toBe("member out");
    play.node(1).followerState = undefined;
    await play.pass(100);
    expect(marksOf(play)).not.toBe("member out");
  });

  test("stays out for longer after each further failure, until its node restarts", async () => {
    const play = await start(3);
    const measureSeconds = async () => {
      const fromMs = play.clock.monotonicMs();
      while (marksOf(play) !== "member member") await play.pass(50);
      return Math.floor((play.clock.monotonicMs() - fromMs) / 1000);
    };
    for (const seconds of [0, 1, 2, 4]) {
      await send(play, requestOf(play, 1, "unwritable"));
      expect(await measureSeconds()).toBe(seconds);
    }
    await send(play, requestOf(play, 1, "unwritable"));
    await play.restart(1);
    play.node(1).isStarting = false;
    expect(await measureSeconds()).toBe(0);
  });

  test.each<[string, DropReason, (play: ScriptedNodes) => unknown]>([
    ["is stopping", "stopping", () => {}],
    ["is suspect", "unwritable", (play) => suspect(play, 1)],
    [
      "cannot write",
      "unwritable",
      (play) => Object.assign(play.node(1), { health: { disk: { state: "WriteFailed" } } }),
    ],
  ])("is not awaited while it %s", async (_, reason, arrange) => {
    const play = await start(3);
    arrange(play);
    await send(play, requestOf(play, 1, reason));
    const { epoch } = play.state;
    await play.pass(5000);
    expect([marksOf(play), play.state.epoch]).toEqual(["member out", epoch]);
  });

  test("becomes a member in the epoch in which a slot is handed over to it", async () => {
    const play = await start(2);
    await send(play, requestOf(play, 1, "stopping"));
    await play.post("/v1/nodes/demo-nodes-0/hand-over");
    await play.pass(100);
    expect([play.leads, marksOf(play)]).toEqual([[0, 2], "member member"]);
  });
});

describe("after the leader's death", () => {
  test("a member takes over however far it seems to lag, and then has its predecessor dropped", async () => {
    const play = await start(3);
    Object.assign(play.node(1), { followerState: REPLICA_CATCHING_UP, changesSets: false });
    play.node(0).index += 1000;
    await play.pass(5000);
    play.node(0).pulse = "gone";
    await play.pass(800);
    expect([play.leads, marksOf(play), termOf(play)]).toEqual([[0, 2, 0], "member member", 2]);
    play.node(1).changesSets = true;
    await play.pass(50);
    expect(marksOf(play)).toBe("out member");
  });

  const awaitOnly = async (play: ScriptedNodes) => {
    play.node(0).changesSets = false;
    await send(play, requestOf(play, 1, "unwritable"));
    await play.pass(600);
    expect(marksOf(play)).toBe("member awaited");
  };
  const UNPROVEN: [string, (play: ScriptedNodes) => unknown][] = [
    ["out", (play) => send(play, requestOf(play, 1, "stopping"))],
    ["awaited", awaitOnly],
    ["suspect", (play) => suspect(play, 1)],
  ];

  test.each(UNPROVEN)("a follower that is %s takes over only if a user accepts data loss", async (_, arrange) => {
    const play = await start(3);
    await arrange(play);
    play.node(0).pulse = "gone";
    await play.pass(5000);
    expect(play.leads[0]).toBe(2);
    expect(notesOf(play)).toContain("bring demo-nodes-0 back, or run `pika failover demo-nodes-0 --accept-data-loss`");
    play.node(1).changesSets = false;
    expect(await play.post(FAILOVER, ACCEPTED)).toMatchObject({ moved: 2 });
    expect(marksOf(play)).toBe("out member");
    expect(termOf(play)).toBeGreaterThan(MIN_TERM_LEAP);
  });

  test.each(UNPROVEN)(
    "and its retirement, a follower that is %s takes over only if a user accepts data loss",
    async (_, arrange) => {
      const play = await start(3);
      await arrange(play);
      await wipe(play, 0);
      expect(play.slots.map(leaderNodeOf)).toEqual([undefined, undefined]);
      const { nodeId } = play.node(0);
      expect(notesOf(play)).toContain(
        `only on demo-nodes-0 (retired): to go on without those writes, run \`pika failover ${nodeId} --accept`,
      );
      expect(await play.post(`/v1/nodes/${nodeId}/failover`, ACCEPTED)).toMatchObject({ moved: 2 });
      play.node(1).restored.clear();
      await play.pass(3000);
      expect([play.leads[1], marksOf(play), notesOf(play)]).toEqual([2, "member member", ""]);
    },
  );

  test("and its retirement, a member takes over, and the retired replica stays until that has it dropped", async () => {
    const play = await start(3, { replicas: 3 }, MANUAL);
    await dropLagging(play, 1);
    play.node(1).index += 5;
    play.node(2).changesSets = false;
    await wipe(play, 0);
    expect([play.leads[2], play.holds[0], marksOf(play)]).toEqual([2, 2, expect.stringMatching(/^member out member/)]);
    play.node(2).changesSets = true;
    await play.pass(1000);
    expect([play.holds[0], play.holds[3]]).toEqual([0, 2]);
  });

  test("a user who accepts data loss loses nothing if a member is left, even one with a shorter log", async () => {
    const play = await start(3, { replicas: 3 }, MANUAL);
    await dropLagging(play, 1);
    Object.assign(play.node(0), { pulse: "gone" });
    play.node(1).index += 5;
    await play.pass(3000);
    expect(await play.post(FAILOVER, ACCEPTED)).toMatchObject({ moved: 2 });
    expect([play.leads, termOf(play)]).toEqual([[0, 0, 2], 2]);
  });

  test.each([false, true])("a Together table goes only to a member of every slot (retired: %s)", async (isRetired) => {
    const play = await start(3, { replicas: 3 });
    const [one, two] = [requestOf(play, 1, "stopping"), requestOf(play, 2, "stopping")];
    await send(play, { ...one, drops: [one.drops[0], two.drops[1]] });
    play.node(0).pulse = "gone";
    await (isRetired ? wipe(play, 0) : play.pass(5000));
    expect(play.leads.slice(1, 3)).toEqual([0, 0]);
    expect(notesOf(play)).toContain("--accept-data-loss");
  });

  test.each([
    ["Together", 1, true],
    ["Together", 2, false],
    ["Spread", 2, true],
  ] as const)(
    "a damaged leader of a %s table, with drops on %i nodes, is retired only if its slots can be led: %s",
    async (leaders, second, isRetired) => {
      const play = await start(3, { replicas: 3 }, MANUAL);
      const [one, two] = [requestOf(play, 1, "stopping"), requestOf(play, second, "stopping")];
      await send(play, { ...one, drops: [one.drops[0], two.drops[1]] });
      play.node(0).pulse = "gone";
      await declare(play, { replicas: 3, leaders });
      await play.pass(10_000);
      const reply = await play.post("/v1/nodes/demo-nodes-0/retire", { isForced: true, damage: "EIO" });
      const refusal = { error: { message: expect.stringContaining("no replica can take over") } };
      expect(reply).toMatchObject(isRetired ? { node: { state: "retired" } } : refusal);
      await play.pass(3000);
      expect([play.leads[0], play.slots.every(leaderNodeOf)]).toEqual([isRetired ? 0 : 2, true]);
    },
  );
});

test("a suspect leader that waits for a member has a finding with that node, and a user can end the wait", async () => {
  const play = await start(2);
  play.node(1).pulse = "gone";
  suspect(play, 0);
  await play.restart(0);
  await play.pass(3000);
  expect(notesOf(play)).toContain(
    "bring demo-nodes-1 back, or run `pika failover demo-nodes-0 --to demo-nodes-0 --accept-data-loss`",
  );
  await play.post(FAILOVER, { ...ACCEPTED, to: play.node(0).nodeId });
  expect([marksOf(play), notesOf(play)]).toEqual(["member out", ""]);
  expect(termOf(play)).toBeGreaterThan(MIN_TERM_LEAP);
});

describe("accepting data loss for a reachable leader that does not serve yet", () => {
  async function restartLeader(arrange: (play: ScriptedNodes) => unknown): Promise<ScriptedNodes> {
    const play = await start(3, { replicas: 3 }, MANUAL);
    arrange(play);
    await play.restart(0);
    await play.pass(3000);
    return play;
  }
  const acceptLoss = (play: ScriptedNodes, path = FAILOVER) =>
    play.post(path, { ...ACCEPTED, to: play.node(0).nodeId });
  const suspectAll = (play: ScriptedNodes) => [0, 1, 2].map((number) => suspect(play, number));
  const kill = (play: ScriptedNodes) => Object.assign(play.node(2), { pulse: "gone" });

  test.each<[string, (play: ScriptedNodes) => unknown]>([
    ["has every write", kill],
    ["can hear a member that has every write", (play) => [suspect(play, 0), kill(play)]],
    ["can hear all members", suspectAll],
  ])("leaves the set alone if the leader %s", async (_, arrange) => {
    const play = await restartLeader(arrange);
    const term = termOf(play);
    expect(await acceptLoss(play)).toMatchObject({ moved: 0, left: 0 });
    expect([marksOf(play), termOf(play)]).toEqual(["member member member", term]);
  });

  test.each<[string, (play: ScriptedNodes) => unknown]>([
    ["down", kill],
    ["cut off from the leader", (play) => play.cut(0, 2)],
    ["copying", (play) => Object.assign(play.node(2), { followerState: REPLICA_COPYING })],
  ])("ends the wait if all members are suspect, and one is %s", async (_, arrange) => {
    const play = await restartLeader((play) => [suspectAll(play), arrange(play)]);
    expect(await acceptLoss(play)).toMatchObject({ moved: 2, left: 0 });
    expect(marksOf(play)).toBe("member out out");
  });

  test("always ends the wait of a slot that the user names", async () => {
    const play = await restartLeader(suspectAll);
    expect(await acceptLoss(play, "/v1/tables/t/slots/0/failover")).toMatchObject({ moved: 2, left: 0 });
    expect(marksOf(play)).toBe("member out out");
  });
});

describe("a manager whose metadata may be restored", () => {
  test("takes the marks from the nodes, and so does not promote a follower that was dropped since", async () => {
    const play = await start(3);
    const restore = await play.copyMetadata();
    await dropLagging(play, 1);
    await restore();
    expect(marksOf(play)).toBe("member out");
    play.node(0).pulse = "gone";
    await play.pass(10_000);
    expect(play.leads[0]).toBe(2);
  });

  test("does not give a slot back to a former leader that was dropped, even if the slot has lost a replica since", async () => {
    const play = await start(3, { replicas: 3 });
    const restore = await play.copyMetadata();
    await play.post("/v1/nodes/demo-nodes-2/drain", { isDraining: true, owner: "o" });
    await declare(play, { replicas: 2 });
    await play.pass(5000);
    play.node(0).pulse = "gone";
    await play.pass(2000);
    expect([play.leads, marksOf(play)]).toEqual([[0, 2, 0], "out member"]);
    await restore();
    expect([play.leads, marksOf(play)]).toEqual([[0, 2, 0], "out member"]);
  });

  test.each<[Partial<TableSpec>, Partial<TableSpec>, string, string]>([
    [{}, ASYNCHRONOUS, "Asynchronous", "out out"],
    [ASYNCHRONOUS, {}, "Synchronous", "member member"],
  ])("keeps the mode that the table got since: from %j to %j", async (...[before, after, mode, marks]) => {
    const play = await start(3, before);
    const restore = await play.copyMetadata();
    await declare(play, after);
    await play.pass(2000);
    await restore();
    play.check = () => expect([modeOf(play), marksOf(play)]).toEqual([{ mode }, marks]);
    await play.pass(2000);
  });

  test("gives a leader neither a lease nor a drop until more than half of the voters have reported", async () => {
    const play = await start(3, {}, MANUAL);
    const grant = () => play.session.leadership.grant(play.state, { ...play.node(0), epoch: play.state.epoch });
    for (const number of [1, 2]) play.node(number).pulse = "gone";
    await play.elect();
    await play.pass(10_000);
    expect([grant(), marksOf(play)]).toEqual([0, "member member"]);
    play.node(2).pulse = "running";
    await play.pass(100);
    expect([grant(), marksOf(play)]).toEqual([600, "member out"]);
  });

  test("of two nodes, lets a successor serve at once if it has heard the failed leader", async () => {
    const play = await start(2);
    const grant = () => play.session.leadership.grant(play.state, { ...play.node(1), epoch: play.state.epoch });
    await play.elect();
    await play.pass(100);
    play.node(0).pulse = "gone";
    await play.pass(800);
    expect([play.leads, marksOf(play), grant()]).toEqual([[0, 2], "out member", 600]);
  });
});

/** Tests the manager's API replies while slots change their leaders. */

import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { NodeReporter, type ReportSources } from "../../../../node/member/node-report.ts";
import { REPLICA_CATCHING_UP, statusReplySchema, type TableReply } from "../../../../node/meta/api/manager-api.ts";
import { answerRestartSafety, answerStatus, answerTable } from "../../../../operator/manager/api/answers.ts";
import { ASYNCHRONOUS } from "../../../support/managers/cluster-states.ts";
import { notesOf } from "../../../support/managers/notes.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const ask = ({ session, state, clock }: ScriptedNodes) => ({
  session,
  state,
  nowMs: clock.monotonicMs(),
  wallMs: clock.wallMs(),
});
const statusOf = (play: ScriptedNodes) => statusReplySchema.parse(answerStatus(ask(play)).body);

test("the cluster stays ready after a hand-over, because the old leader gets a few seconds to catch up as a follower", async () => {
  const play = await ScriptedNodes.start(3, { slots: 1 });
  await play.post("/v1/nodes/demo-nodes-0/hand-over");
  play.node(0).followerState = REPLICA_CATCHING_UP;
  for (let ms = 0; ms < 2000; ms += 50) {
    await play.pass(50);
    expect(statusOf(play).isReady).toBe(true);
  }
  await play.pass(4000);
  expect(statusOf(play)).toMatchObject({ slots: { withLeader: 1, underReplicated: 1 }, incidents: [] });
  expect(play.session.shown.handedCount).toBe(1);
});

test("after a hand-over, the slot counts as under-replicated as soon as its old leader restarts", async () => {
  const play = await ScriptedNodes.start(3, { slots: 1 });
  await play.post("/v1/nodes/demo-nodes-0/hand-over");
  await play.pass(100);
  await play.restart(0);
  expect(statusOf(play).slots.underReplicated).toBe(1);
});

test("a failover is listed as an incident for an hour, with the number of log entries that the new leaders lack", async () => {
  const play = await ScriptedNodes.start(3, ASYNCHRONOUS, { failover: { mode: "Manual", detectionSeconds: 2 } });
  play.node(0).index += 2;
  await play.pass(50);
  play.node(0).pulse = "gone";
  await play.pass(3000);
  const { findings } = statusOf(play);
  const causes = ["SlotsWithoutLeader", "NoFailoverCandidate", "NodeDown"];
  expect(findings.map(({ reason }) => reason)).toEqual(causes);
  expect((answerTable(ask(play), "t").body as TableReply).findings.map(({ reason }) => reason)).toEqual(causes);
  const line = "demo-nodes-0 is down and still leads slots; failover.mode is Manual: run `pika failover demo-nodes-0`";
  expect(notesOf({ findings })).toEqual([line]);
  await play.post("/v1/nodes/demo-nodes-0/failover");
  expect(notesOf(statusOf(play))).not.toContain(line);
  expect(statusOf(play)).toMatchObject({
    incidents: [{ text: expect.stringContaining("6 slots of demo-nodes-0; they lack at least 12 log entries") }],
  });
  play.clock.advance(3_601_000);
  expect(statusOf(play).incidents).toEqual([]);
});

test("a node's growing count of lost writes is reported as one incident, even after a manager election", async () => {
  const play = await ScriptedNodes.start(3);
  const plane = {
    executors: {},
    engine: {
      measureCacheUse: () => ({ hits: 0, misses: 0 }),
      stubs: { measureNeededBytes: () => 0 },
      elasticCache: { shares: { cacheBytes: 0, ceilingBytes: 0, spareBytes: 0 } },
      readers: [],
      stats: {},
      flusher: { writeDelayMs: () => 0 },
    },
    lostEntryCount: 0,
    room: { health: {} },
    replicas: { all: () => [] },
    findSlotsAhead: () => [],
  };
  const sources = {
    clock: play.clock,
    plane: () => plane,
    server: () => undefined,
    peering: () => undefined,
    diskBytes: () => 0,
  };
  const reporter = new NodeReporter(sources as unknown as ReportSources);
  const report = async (...counts: number[]) => {
    for (const count of counts) {
      plane.lostEntryCount = count;
      play.session.heartbeat({
        ...play.node(0),
        knownEpoch: 0,
        isReady: true,
        isFull: false,
        positions: [],
        peers: [],
        load: reporter.load(),
      });
      await play.pass(1000);
    }
    return present(statusOf(play).incidents, "incidents").map(({ text }) => text);
  };
  const reported = await report(0, 0, 0, 2, 5, 5, 5, 5);
  expect(reported).toEqual([expect.stringMatching(/demo-nodes-0 has found 5 lost log entries.*pika lost-writes/)]);
  await play.elect();
  expect(await report(5)).toEqual(reported);
});

test.each([
  [2, "NoSpareFollower", 1],
  [3, undefined, undefined],
])(
  "a table with minInSyncReplicas 1 gets NoSpareFollower only if losing one node would stop writes (%i replicas)",
  async (replicas, reason, refusing) => {
    const play = await ScriptedNodes.start(replicas, { slots: 1, replicas, minInSyncReplicas: 1 });
    expect((answerTable(ask(play), "t").body as TableReply).findings?.[0]?.reason).toBe(reason);
    expect(answerRestartSafety(ask(play), "demo-nodes-1").body).toMatchObject({ blockerCount: refusing ?? 0 });
    play.node(1).pulse = "gone";
    await play.pass(3000);
    expect(statusOf(play).slots.refusingWrites).toBe(refusing);
  },
);

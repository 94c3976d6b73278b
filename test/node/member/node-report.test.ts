import { expect, test } from "vitest";
import { NodeReporter, type ReportSources } from "../../../node/member/node-report.ts";
import { REPLICA_CATCHING_UP, REPLICA_IN_SYNC } from "../../../node/meta/api/manager-api.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { ReplicaMachine } from "../../support/replication/replica-machine.ts";

test("a replica that is being dropped is not reported", async () => {
  const machine = await ReplicaMachine.withReplicas(2);
  const reporter = new NodeReporter({ plane: () => machine.plane, peering: () => undefined } as ReportSources);
  const dropped = machine.host.drop([machine.replica(0)]);
  expect([...reporter.positions()].map(([id]) => id)).toEqual([2]);
  await dropped;
});

test("slot loads are reported every five seconds, in each full report, and when the node's led slots change", async () => {
  const machine = await ReplicaMachine.withReplicas(3);
  const clock = new VirtualClock();
  const sources = { clock, plane: () => machine.plane, peering: () => undefined };
  const reporter = new NodeReporter(sources as unknown as ReportSources);
  for (const slot of [0, 1]) await machine.replica(slot).becomeLeader(1);
  expect(reporter.moves(false)).toEqual({ slotLoads: [], copies: [] });
  machine.write(0, 100);
  const { sizeBytes } = machine.replica(0);
  expect(reporter.moves(false).slotLoads).toBeUndefined();
  clock.advance(5000);
  expect(reporter.moves(false).slotLoads).toEqual([[1, sizeBytes, 20]]);
  expect(reporter.moves(true).slotLoads).toEqual([[1, sizeBytes, 20]]);
  clock.advance(5000);
  expect(reporter.moves(false).slotLoads).toEqual([[1, sizeBytes, 0]]);
  machine.replica(0).becomeFollower(2);
  expect(reporter.moves(false).slotLoads).toEqual([]);
});

test.each([
  [{ isLearner: false, lagEntries: 1e6 }, REPLICA_IN_SYNC],
  [{ isTorn: true, lagEntries: 0 }, REPLICA_CATCHING_UP],
  [{ isLearner: true, lagEntries: 100 }, REPLICA_IN_SYNC],
  [{ isLearner: true, lagEntries: 1e6 }, REPLICA_CATCHING_UP],
])(
  "a follower that keeps up is reported in sync, unless it has a partial transaction or is a learner with a backlog: %o",
  async (status, state) => {
    const { plane } = await ReplicaMachine.withReplicas(1);
    const follower = { isCurrent: () => false, statusOf: () => ({ isInSync: false, keepsUp: true, ...status }) };
    const sources = { plane: () => plane, peering: () => ({ replication: { follower } }) };
    expect([...new NodeReporter(sources as unknown as ReportSources).positions()]).toEqual([[1, 0, 0, state]]);
  },
);

import { expect, test } from "vitest";
import { replicaId } from "../../../../node/meta/ids.ts";
import { ReplayBacklogs } from "../../../../node/replication/replicas/replay-backlogs.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const FOLLOWER = {
  replica: replicaId(7),
  role: "follower",
  isReplaying: true,
  isServing: false,
  appendedIndex: 30,
  commitIndex: Number.POSITIVE_INFINITY,
  applied: { term: 1, index: 10, crc: 0 },
} as const;

test.each([
  ["a follower's unapplied entries", {}, [[7, 20, 500, 10_000]]],
  ["only the committed entries of a voter", { commitIndex: 12 }, [[7, 2, 500, 1000]]],
  ["the whole log of a leader that does not serve yet", { role: "leader", commitIndex: 12 }, [[7, 20, 500, 10_000]]],
  ["nothing for an idle slot", { appendedIndex: 10 }, []],
  ["nothing for a restarted replica that waits for its role", { isReplaying: false }, []],
  ["nothing for a leader that serves", { role: "leader", isServing: true }, []],
  ["nothing for a replica that is being dropped", { replica: 0 as never }, []],
] as const)("the report has %s, from the second sample on", (_, change, wanted) => {
  const clock = new VirtualClock();
  const logs = [{ ...FOLLOWER, ...change }];
  const backlogs = new ReplayBacklogs(clock, { all: () => logs });
  expect(backlogs.measure()).toEqual([]);
  clock.advance(500);
  expect(backlogs.measure()).toEqual(wanted);
});

import { expect, test } from "vitest";
import { describeNode } from "../../../node/status/node-info.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";

const follower = { table: 1, replica: 9, node: "b", mode: "streaming", isInSync: true, lagEntries: 0 };

async function sources(statistics: object = { groupCount: 0 }) {
  const node = await new TestDataPlane(new TestDisk()).lead(2);
  await node.run(0, "SET", "a", 1);
  await node.run(1, "SET", "b", 1, "PX", 100);
  await node.endTurn();
  await node.plane.engine.flusher.flushAll();
  const lags = [
    { ...follower, slot: 0, appendedIndex: 1 },
    { ...follower, slot: 1, appendedIndex: 0, lagEntries: 1, isInSync: false },
    { ...follower, slot: 1, node: "gone", mode: "disconnected", appendedIndex: 0, isInSync: false },
  ];
  const nodes = new Map([["b", { announceHost: "10.0.0.2", announcePort: 9221 }]]);
  const reported = {
    programVersion: "1.2.3",
    plane: node.plane,
    peering: {
      followerLags: () => lags,
      following: () => [],
      replication: { consensus: { statistics: () => statistics } },
      peers: () => [{ isLinked: true }, { isLinked: false }],
    } as never,
    topology: () => ({ nodes }) as never,
  };
  return { node, reported };
}

test("each INFO section shows the counters of the node's components", async () => {
  const { node, reported } = await sources();
  expect(describeNode("server", reported)).toEqual({ pika_version: "1.2.3" });
  expect(describeNode("clients", reported)).toEqual({ cluster_connections: 1 });
  expect(describeNode("memory", reported)).toMatchObject({ cache_entries: 2, cache_dirty_bytes: 0 });
  const persistence = describeNode("persistence", reported);
  expect(persistence).toMatchObject({ binlog_fsync: "always", binlog_segments: 1, aof_last_write_status: "ok" });
  expect(persistence.binlog_bytes).toBe(node.plane.log.sizeBytes());
  expect(persistence.flushes).toBeGreaterThan(0);
  expect(describeNode("stats", reported)).toMatchObject({ expired_keys: 0 });
  expect(describeNode("cpu", reported)).toEqual({});
});

test("INFO replication lists the follower nodes and their lag", async () => {
  const { reported } = await sources();
  expect(describeNode("replication", reported)).toEqual({
    connected_slaves: 1,
    slave0: "ip=10.0.0.2,port=9221,state=wait_bgsave,offset=1,lag=0,lag_entries=1",
    master_repl_offset: 2,
    led_replicas: 2,
    followers: 3,
    followers_in_sync: 1,
    followers_lag_entries: 1,
    following: 0,
    following_in_sync: 0,
    following_lag_entries: 0,
  });
  expect(describeNode("replication", { ...reported, peering: undefined })).toMatchObject({ connected_slaves: 0 });
});

test("INFO replication shows elections and commit lag on a node with consistent tables", async () => {
  const groups = { groupCount: 9, ledCount: 3, leaderlessCount: 1 };
  const elections = { electionCount: 6, wonCount: 5, stepDownCount: 2 };
  const { reported } = await sources({
    ...groups,
    ...elections,
    uncommittedEntries: 4,
    uncommittedBytes: 700,
    commitLagMs: 7.6,
  });
  expect(describeNode("replication", reported)).toMatchObject({
    consensus_groups: 9,
    consensus_groups_led: 3,
    consensus_groups_leaderless: 1,
    consensus_elections: 6,
    consensus_elections_won: 5,
    consensus_step_downs: 2,
    consensus_uncommitted_entries: 4,
    consensus_uncommitted_bytes: 700,
    consensus_commit_lag_ms: 8,
  });
});

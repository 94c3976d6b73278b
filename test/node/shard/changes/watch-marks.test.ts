/** Tests how a new leader uses its own log to decide whether watched keys have changed. */

import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { LARGE_ENTRY_BYTES } from "../../../../node/binlog/entry.ts";
import type { MarkedKeys, WatchMark } from "../../../../node/meta/watch-mark.ts";
import { CLOCK_SKEW_MS, MAX_SCAN_BYTES } from "../../../../node/shard/changes/watch-marks.ts";
import { leadSlots, openSlots, type TestDataPlane } from "../../../support/storage/test-data-plane.ts";

async function lead(...lines: readonly string[]): Promise<TestDataPlane> {
  const node = await leadSlots();
  for (const line of lines) write(node, line);
  return node;
}

/** Runs a line as one EXEC. The line may have several commands, separated by "; ". */
function write(node: TestDataPlane, line: string): void {
  const commands = line.split("; ").map((one) => one.split(" "));
  expect(node.executeAll(0, ...commands).outcome).toBe("done");
}

function watch(node: TestDataPlane, ...names: readonly string[]): MarkedKeys {
  const keys = names.map((name) => ({ database: 0, key: Buffer.from(name) }));
  return { keys, mark: node.shard(0).markWatch(keys) as WatchMark };
}

/** Returns a new node that has replicated the leader's log up to `lastIndex`, and has then become the leader. */
async function successorOf(leader: TestDataPlane, lastIndex?: number): Promise<TestDataPlane> {
  await leader.endTurn();
  const next = await openSlots();
  const replica = next.replica(0);
  replica.becomeFollower(1);
  replica.appendFromLeader(leader.replica(0).entriesFrom(1, Number.POSITIVE_INFINITY)?.slice(0, lastIndex) ?? []);
  await next.endTurn();
  await replica.becomeLeader(2);
  return next;
}

test.each([
  ["SET other k", true],
  ["MSET other k more absent", true],
  ["SET other 1; DEL other; SET more 1", true],
  ["SET k 1", false],
  ["SET absent 1; DEL absent; SET other 1", false],
  ["MSET other 1 absent 1", false],
  ["SET other 1; RENAME other absent", false],
  ["ZADD other 1 a; ZUNIONSTORE absent 1 other", false],
  ["EXPIRE k 1000", false],
  ["DEL other k", false],
  ["FLUSHDB", false],
  ["SET other 1; LMPOP 0 other LEFT", false],
])("a new leader checks a WATCH against the log: after %s, unchanged is %s", async (line, isUnchanged) => {
  const leader = await lead("SET k 1");
  const watched = watch(leader, "k", "absent");
  write(leader, line);
  leader.shard(0).advanceTime();
  expect((await successorOf(leader)).shard(0).areUnchanged([watched])).toBe(isUnchanged);
});

test.each([
  ["SET k 2", true],
  ["MOVE k 3", false],
  ["COPY other k DB 3", false],
  ["SWAPDB 0 3", false],
])(
  "a new leader checks a WATCH in database 3 against writes from database 0: after %s, unchanged is %s",
  async (line, isUnchanged) => {
    const leader = await lead("MSET k 1 other 1");
    const keys = [{ database: 3, key: Buffer.from("k") }];
    const mark = leader.shard(0).markWatch(keys) as WatchMark;
    // The extra SET ensures that a log entry is written, even if the feature level refuses the command in `line`.
    write(leader, `SET more 1; ${line}`);
    expect((await successorOf(leader)).shard(0).areUnchanged([{ keys, mark }])).toBe(isUnchanged);
  },
);

test("each WATCH is affected only by writes that follow it", async () => {
  const leader = await lead();
  const first = watch(leader, "a");
  write(leader, "SET b 1");
  const watched = [first, watch(leader, "b"), watch(leader, "c")];
  const next = await successorOf(leader);
  expect(next.shard(0).areUnchanged(watched)).toBe(true);
  write(next, "SET c 1");
  expect(next.shard(0).areUnchanged(watched)).toBe(false);
});

test.each([0, 1, 2])(
  "a WATCH fails on a new leader that lacks an entry from before the WATCH: %i later writes",
  async (count) => {
    const leader = await lead("SET a 1");
    const first = watch(leader, "k");
    write(leader, "SET a 2");
    const second = watch(leader, "l");
    const next = await successorOf(leader, 1);
    for (let i = 0; i < count; i++) write(next, "SET a 2");
    const verdicts = [[first], [second], [first, second]].map((watched) => next.shard(0).areUnchanged(watched));
    expect(verdicts).toEqual([true, false, false]);
  },
);

test("a WATCH fails if it is older than the snapshot that the log starts with", async () => {
  const node = await lead("SET a 1");
  const before = watch(node, "k");
  write(node, "SET a 2");
  const atSnapshot = watch(node, "k");
  await node.endTurn();
  node.plane.log.writer.appendPosition(node.shard(0).log, node.replica(0).replica, atSnapshot.mark.position);
  write(node, "SET a 3");
  expect([before, atSnapshot].map((watched) => node.shard(0).areUnchanged([watched]))).toEqual([false, true]);
});

test("a key counts as changed when the former leader's clock may have passed its expiry", async () => {
  const leader = await lead("SET k 1 PX 5000", "SET late 1 PX 9000", "SET never 1");
  const watched = watch(leader, "late", "k", "never");
  const next = await successorOf(leader);
  next.clock.advance(5000 - CLOCK_SKEW_MS - 1);
  await next.endTurn();
  expect(next.shard(0).areUnchanged([watched])).toBe(true);
  next.clock.advance(1);
  await next.endTurn();
  expect(next.shard(0).areUnchanged([watched])).toBe(false);
});

test("a key that had expired at the WATCH counts as changed while it is still live by the new leader's clock", async () => {
  const leader = await lead("SET k 1 PX 5000");
  leader.clock.advance(5000);
  await leader.endTurn();
  const watched = watch(leader, "k");
  const next = await successorOf(leader);
  expect(next.shard(0).areUnchanged([watched])).toBe(false);
  next.clock.advance(5000);
  await next.endTurn();
  expect(next.shard(0).areUnchanged([watched])).toBe(true);
});

test.each([
  [600, 1],
  [8, MAX_SCAN_BYTES / 10],
])("a WATCH is checked against %i writes of %i bytes, but fails after twice as many", async (count, sizeBytes) => {
  const node = await lead();
  const watched = watch(node, "k");
  for (const isRead of [true, false]) {
    for (let i = 0; i < count; i++) node.execute(0, "SET", "other", "v".repeat(sizeBytes));
    await node.endTurn();
    expect(node.shard(0).areUnchanged([watched])).toBe(isRead);
  }
});

test("a WATCH check fails while a later large entry is not yet written to the log file", async () => {
  const node = await lead();
  const watched = watch(node, "k");
  const { writer } = node.plane.log;
  const prepared = writer.prepare([Argv.of("SET", "other", Buffer.alloc(LARGE_ENTRY_BYTES))]);
  writer.appendPrepared(node.shard(0).log, { nowMs: node.clock.wallMs(), seed: 0, level: 1 }, prepared);
  expect(node.shard(0).areUnchanged([watched])).toBe(false);
});

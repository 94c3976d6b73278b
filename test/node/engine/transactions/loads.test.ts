/**
 * Tests that probes (lookups that a command makes ahead of time) change nothing that a client can see.
 * test/cold-data/overlap.test.ts checks that they make disk reads overlap.
 */

import { expect, test, vi } from "vitest";
import { steppingOf } from "../../../../node/commands/steps/in-steps.ts";
import { parseEventClasses } from "../../../../node/meta/event-classes.ts";
import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { isLongWrite } from "../../../../node/shard/long-runs/long-write.ts";
import { expand, expandEach } from "../../../cold-data/data.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { callOf, retryMisses, runWhole, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const OPTIONS = { cacheBytes: 64 * MIB, segmentBytes: 8 * MIB, level: () => MAX_FEATURE_LEVEL };
const COUNT = 800;
/** The commands that create the test data. An entry's commands run if the tested command contains the entry's name. */
const FILL: Record<string, string[][]> = {
  list: [expand("RPUSH list [ @# @1 ]", COUNT)],
  members: [expand("SADD members [ @# ]", COUNT)],
  sample: [expand("ZADD sample 50[ # @#0 ]")],
  zset: [expand("ZADD zset [ # @# ]", COUNT)],
  hash: [expand("HSET hash [ @# # ]", COUNT), expand("HEXPIRE hash 1000 FIELDS 600 600[ @# ]")],
  numbers: [expand("ZADD numbers [ # # ]", COUNT), expand("MSET 70[ w:#1 -# ]"), ...expandEach("HSET h:# f #", 300)],
  stream: [
    ...expandEach("XADD stream # f @#", COUNT),
    expand("XGROUP CREATE stream g 0"),
    expand("XREADGROUP GROUP g a STREAMS stream >"),
  ],
};

/** Returns a node that has restarted after `fill`. Each of its blocking reads takes `readMs`, but its wall clock stands still. */
async function openCold(fill: readonly string[][], readMs: number): Promise<TestDataPlane> {
  const first = await new TestDataPlane(new TestDisk(), OPTIONS).lead(1);
  for (const words of fill) await first.run(0, ...words);
  await first.endTurn();
  await first.plane.save();
  const node = await (await first.restart()).leadAll();
  node.disk.store.faults.onReadSync = () => {
    node.clock.stall(readMs);
    node.clock.jumpWall(-readMs);
  };
  await node.read(0, expand("8[ absent:# ]"));
  return node;
}

async function observe(line: string, { readMs, isStepped }: { readMs: number; isStepped: boolean }) {
  const words = expand(line);
  const node = await openCold(
    [...new Set(words)].flatMap((word) => FILL[word] ?? []),
    readMs,
  );
  const events: string[] = [];
  node.plane.executors.useAnnouncer({
    hasEventClasses: true,
    heardClassesOf: () => parseEventClasses("KAnm") ?? 0,
    announce: (_table, what) => events.push("event" in what ? `${what.event} ${what.key}` : ""),
    countListeners: () => 0,
  });
  let poolJobCount = 0;
  node.disk.store.faults.delayRead = async () => void poolJobCount++;
  const shard = node.shard(0);
  const reply = await (isStepped ? new TestRun(shard, words).finish() : runWhole(shard, words));
  expect(poolJobCount > 0).toBe(readMs > 0);
  await node.endTurn();
  return { reply, events, lookups: { ...shard.keyspace }, digest: await node.replica(0).digest() };
}

test.each([
  "SORT numbers BY w:* GET h:*->f GET # GET w:*",
  "SORT_RO numbers BY h:*->f ALPHA DESC LIMIT 3 500 GET w:* GET # GET x:*",
  "SORT numbers BY nosort DESC LIMIT 7 600 GET h:*->f STORE numbers",
  "LREM list -700 @1",
  "ZADD zset CH 1100[ 1# @# ]",
  "SREM members 2100[ @#1 ]",
  "SPOP members 500",
  "HRANDFIELD hash -1500 WITHVALUES",
  "HGETDEL hash FIELDS 700 700[ @# ]",
  "HDEL hash 790[ @# ]",
  "DUMP hash",
  "ZINTERSTORE sample 3 sample zset members",
  "ZINTER 3 zset members zset WITHSCORES",
  "ZDIFF 3 zset sample members",
  "ZUNION 12 zset 10[ none:# ] members",
  "ZREMRANGEBYRANK zset 5 700",
  "XACKDEL stream g IDS 790 790[ # ]",
])("a remote disk changes no reply, event, count or data of %s", async (line) => {
  const { command, argv } = callOf(expand(line));
  for (const isStepped of steppingOf(command) || isLongWrite(command, argv) ? [false, true] : [false]) {
    const expected = await observe(line, { readMs: 0, isStepped });
    expect(await observe(line, { readMs: 2, isStepped })).toEqual(expected);
  }
});

test.each(["COPY list new", "LPOS list absent"])(
  "%s in an EXEC starts again only a few times for 3,000 pages",
  async (line) => {
    const node = await openCold([expand("RPUSH list 3000[ <long> ]")], 2);
    let missCount = -1;
    await retryMisses(() => {
      missCount++;
      return node.executeAll(0, expand(line)).outcome;
    });
    expect(missCount).toBeGreaterThan(0);
    expect(missCount).toBeLessThanOrEqual(12);
  },
);

test("GEODIST does not look its unit up as a member", async () => {
  const countReads = async (line: string) => {
    const node = await openCold(FILL.zset ?? [], 2);
    const getMany = vi.spyOn(node.disk.store, "getMany");
    await node.run(0, ...expand(line));
    return getMany.mock.calls.flatMap(([keys]) => keys).length;
  };
  expect(await countReads("GEODIST zset @1 @2 km")).toBe(await countReads("GEODIST zset @1 @2"));
});

test("a command that restarts again and again, because its keys expire, ends without blocking on many reads", async () => {
  const node = await openCold([expand("RPUSH ids 2000[ # ]"), ...expandEach("SET w:# # EX #", 2000)], 2);
  const { argv } = callOf(expand("SORT_RO ids BY w:* DESC LIMIT 0 1"));
  let run = new TestRun(node.shard(0), argv);
  let restartCount = 0;
  while (run.outcome !== "done") {
    if (run.outcome === "refused") {
      restartCount++;
      run = new TestRun(node.shard(0), argv);
    }
    const fromMs = node.clock.monotonicMs();
    await run.step();
    expect(node.clock.monotonicMs() - fromMs).toBeLessThanOrEqual(20);
    node.clock.jumpWall(1000);
    await node.endTurn();
  }
  expect(restartCount).toBeGreaterThan(2);
  expect(run.parts.join("")).toBe("*1\r\n$4\r\n2000\r\n");
});

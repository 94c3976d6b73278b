/**
 * Checks how long work other than single commands blocks the command thread on a remote disk: WATCH, blocking commands, expiry,
 * eviction, replication and the binlog.
 */

import { describe, expect, onTestFinished, test } from "vitest";
import { Argv } from "../../node/base/argv.ts";
import { present } from "../../node/base/assert.ts";
import { delay } from "../../node/base/clock.ts";
import { Prng } from "../../node/base/prng.ts";
import { STAGED_FROM_BYTES } from "../../node/binlog/staging.ts";
import { INTERNAL_DATABASE } from "../../node/meta/tables/databases.ts";
import type { StandbyState } from "../../node/meta/tables/standby.ts";
import { Quotas } from "../../node/quota/quotas.ts";
import type { ShardNode } from "../../node/shard/shard-node.ts";
import { copyRecord } from "../../node/shard/slot-data.ts";
import { OwnEntries } from "../../node/shard/standby/own-entries.ts";
import { runAtLeader } from "../support/storage/test-data-plane.ts";
import { TABLE } from "../support/storage/test-log.ts";
import { ColdNode, USUAL_SHAPE } from "./cold-node.ts";
import { ELEMENTS, expand, expandEach, MANY, TTL_SECONDS } from "./data.ts";
import { findListedCalls } from "./exceptions.ts";
import { type DiskUse, MAX_BLOCKED_MS } from "./remote-disk.ts";

function expectNoBlocking({ readCount, blockedMs, fileCalls }: DiskUse, leastReads: number): void {
  expect.soft(readCount, "reads").toBeGreaterThanOrEqual(leastReads);
  expect.soft(blockedMs, "the longest wait").toBeLessThanOrEqual(MAX_BLOCKED_MS);
  expect.soft([...fileCalls], "blocking file calls").toEqual([]);
}

function firstReplica({ node }: ColdNode) {
  return present(node.plane.replicas.find(TABLE, 0), "the first replica");
}

/** Writes enough data to push all earlier log entries out of memory. The command `line` is sent before each of these writes. */
async function ageLog(cold: ColdNode, line = "PING"): Promise<void> {
  for (let i = 0; i < 40; i++) await cold.ask(line, ["SET", `{${OTHER_TAG}}`, "v".repeat(200_000)]);
  await cold.disk.run(cold.node.plane.save());
  cold.disk.takeUse();
}

/** With four slots, FIRST_TAG is a hash tag of slot 0, and OTHER_TAG is a hash tag of another slot. */
const [FIRST_TAG, OTHER_TAG] = ["b", "a"];

describe("WATCH", () => {
  const WATCH = expand("WATCH fields [ long:# volatile-hash:# new:# ]");

  test.each([1, 4])("reads more keys than the cache holds, in %i slots", async (slots) => {
    const cold = await ColdNode.open({ slots, cacheBytes: 128 * 1024 });
    expect(await cold.ask(WATCH, "MULTI", "PING", "EXEC")).toEqual(["PONG"]);
    expectNoBlocking(cold.disk.takeUse(), 3 * MANY);
  });

  test("notices a write to an early key while it reads the later ones", async () => {
    const cold = await ColdNode.open();
    const replies = cold.client.pipeline(WATCH, "MULTI", "PING", "EXEC");
    await cold.disk.runUntil(() => cold.node.plane.engine.diskReadCount > MANY);
    await cold.disk.run(cold.node.client().ask("SET", "long:1", "v"));
    expect(await cold.disk.run(replies)).toEqual(["OK", "OK", "QUEUED", null]);
  });

  test("starts again if its leader is interrupted meanwhile", async () => {
    const cold = await ColdNode.open();
    const replies = cold.client.pipeline(WATCH, "MULTI", "PING", "EXEC");
    await cold.disk.runUntil(() => cold.node.plane.engine.diskReadCount > MANY);
    const replica = firstReplica(cold);
    await cold.disk.run(replica.becomeLeader(replica.term + 1));
    expect(await cold.disk.run(replies)).toEqual(["OK", "OK", "QUEUED", ["PONG"]]);
  });

  test("notices that SWAPDB has filled its absent keys", async () => {
    const cold = await ColdNode.open();
    await cold.ask("SELECT 1", expand("WATCH [ string:# ]"));
    expect(await cold.ask("SWAPDB 0 1", "MULTI", "PING", "EXEC")).toBeNull();
    expectNoBlocking(cold.disk.takeUse(), 1);
  });

  test.each([
    ["other", ["PONG"]],
    ["watched", null],
  ])("checks old log that writes the key `%s`, after its leader has lost the versions", async (name, reply) => {
    const cold = await ColdNode.open({ ...USUAL_SHAPE, slots: 4 });
    const { shard } = firstReplica(cold);
    cold.changeTopology(({ assignments }) => ({
      assignments: new Map([
        [TABLE, assignments.get(TABLE)?.map((one) => ({ ...one, term: shard.log.leadTerm })) ?? []],
      ]),
    }));
    await cold.ask(`WATCH {${FIRST_TAG}}watched`);
    await ageLog(cold, `INCR {${FIRST_TAG}}${name}`);
    shard.setRole("leader");
    shard.becomeReady();
    expect(await cold.ask("MULTI", "PING", "EXEC")).toEqual(reply);
    expectNoBlocking(cold.disk.takeUse(), 1);
  });
});

describe("blocked commands", () => {
  test.each([
    ["BLMPOP 0 1 new LEFT COUNT 4000", "RENAME list new"],
    ["BZMPOP 0 1 new MIN COUNT 200", "RENAME zset new"],
    ["XREAD BLOCK 0 STREAMS new 0", "RENAME stream new"],
  ])("%s is woken by %s", async (blocking, waking) => {
    const cold = await ColdNode.open();
    const reply = cold.node.client().askAll([blocking]);
    while (!String(await cold.ask("INFO clients")).includes("blocked_clients:1"));
    await cold.ask(waking);
    expect(await cold.disk.run(reply)).not.toEqual([null]);
    expectNoBlocking(cold.disk.takeUse(), 40);
  });
});

describe.each([USUAL_SHAPE.cacheBytes, 256 * 1024])("with a cache of %i bytes", (cacheBytes) => {
  test("keys and fields expire", async () => {
    const cold = await ColdNode.open({ slots: 1, cacheBytes });
    const { disk } = cold;
    disk.clock.jumpWall(2000 * TTL_SECONDS);
    const { expirer } = cold.node.plane.engine;
    await disk.runUntil(() => expirer.expiredCount === MANY && expirer.expiredFieldCount === MANY + ELEMENTS);
    expectNoBlocking(disk.takeUse(), 2 * MANY);
    expectNoBlocking(await cold.replay(), MANY);
  });

  test.each(["allkeys-lru", "volatile-ttl"] as const)("%s evicts", async (evictionPolicy) => {
    const cold = await ColdNode.open({ slots: 1, cacheBytes });
    const { calls, plane, fatal } = cold.node;
    const world = { calls, fatal, shards: plane.executors, engine: plane.engine, random: new Prng(1) };
    const quotas = new Quotas({ sketchBytes: 64 * 1024 }, { ...world, clock: cold.disk.clock });
    onTestFinished(() => cold.disk.run(quotas.stop()));
    await quotas.start();
    const { shard } = firstReplica(cold);
    const leftCount = evictionPolicy === "allkeys-lru" ? MANY : shard.recordCount - MANY;
    const quota = { maxBytes: 1000, evictionPolicy };
    cold.changeTopology(({ tables }) => ({ tables: new Map([...tables].map(([id, one]) => [id, { ...one, quota }])) }));
    await cold.disk.runUntil(() => shard.recordCount <= leftCount);
    expectNoBlocking(cold.disk.takeUse(), MANY);
    expectNoBlocking(await cold.replay(), MANY);
  });
});

describe("replicas", () => {
  const MANY_SLOTS = { ...USUAL_SHAPE, slots: 32 };

  test("a former leader saves and cuts the old log of many slots", async () => {
    const cold = await ColdNode.open(MANY_SLOTS);
    const replicas = [...cold.node.plane.replicas.all()];
    await cold.ask(...expandEach("INCR string:#"));
    await ageLog(cold);
    const ends = new Map(replicas.map((replica) => [replica, replica.last]));
    for (const { shard, last } of replicas) shard.followersAcknowledged = last.index;
    await cold.ask(...expandEach("INCR string:#"));
    for (const replica of replicas) replica.becomeFollower(replica.term + 1);
    const cuts = await cold.disk.run(Promise.all([...ends].map(([replica, end]) => replica.cutBehind(end))));
    expect(new Set(cuts.map(({ kind }) => kind))).toEqual(new Set(["cut"]));
    expect(cold.node.complaints.splice(0)).toMatchObject(cuts.map(() => ({ fields: { hasKeys: false } })));
    expectNoBlocking(cold.disk.takeUse(), MANY_SLOTS.slots);
  });

  test("many slots with internal records get a new leader", async () => {
    const cold = await ColdNode.open({ ...MANY_SLOTS, cacheBytes: 256 * 1024 });
    const { node, disk } = cold;
    const replicas = [...node.plane.replicas.all()];
    const write = Object.assign(Argv.of("SET", "internal", 1), { database: INTERNAL_DATABASE });
    for (const { shard } of replicas) await disk.run(runAtLeader(shard, write));
    await ageLog(cold);
    await disk.run(Promise.all(replicas.map((replica) => replica.becomeLeader(replica.term + 1))));
    await disk.run(delay(disk.clock, 10_000));
    expectNoBlocking(disk.takeUse(), MANY_SLOTS.slots / 2);
  });

  test("a standby's leader reads many records for one entry of its own", async () => {
    const cold = await ColdNode.open({ slots: 1, cacheBytes: 256 * 1024 });
    const replica = firstReplica(cold);
    const { node } = replica.shard as unknown as { node: ShardNode };
    replica.shard.setStandby({} as StandbyState);
    const own = new OwnEntries(replica, { node, shards: cold.node.plane.executors });
    const reading = own.inspect(({ tx }) => expand("[ long:# ]").filter((key) => copyRecord(tx, Buffer.from(key))));
    expect(await cold.disk.run(reading)).toHaveLength(MANY);
    expectNoBlocking(cold.disk.takeUse(), MANY);
  });

  test("many slots are dropped", async () => {
    const { node, disk } = await ColdNode.open(MANY_SLOTS);
    const { replicas, engine } = node.plane;
    await disk.run(Promise.all([...replicas.all()].map(({ table, slot }) => engine.dropSlot(table, slot))));
    expectNoBlocking(disk.takeUse(), MANY_SLOTS.slots);
  });

  test("a diverged replica saves all its keys", async () => {
    const cold = await ColdNode.open();
    const replica = firstReplica(cold);
    replica.becomeFollower(replica.term + 1);
    await cold.disk.run(replica.saveLostWrites([]));
    expect(cold.node.complaints.splice(0)).toMatchObject([{ fields: { hasKeys: true } }]);
    expectNoBlocking(cold.disk.takeUse(), MANY);
  });
});

test("the log blocks only in the file calls that limits.md lists", async () => {
  const cold = await ColdNode.open();
  const { disk, node } = cold;
  const { log, logTrimmer } = node.plane;
  const situations: Record<string, () => Promise<unknown>> = {
    "A binlog segment is full": () => {
      log.writer.segmentBytes = 1;
      return cold.ask("INCR last").finally(() => (log.writer.segmentBytes = Infinity));
    },
    "A write has 8 MiB or more": () => cold.ask(["SET", "new", Buffer.alloc(STAGED_FROM_BYTES)]),
    "A large write is abandoned": async () => {
      const prepared = log.writer.prepare(Buffer.alloc(STAGED_FROM_BYTES + 1024));
      while (!prepared.step());
      disk.takeUse();
      prepared.discard();
    },
    "Old segments are deleted": async () => {
      cold.releaseLog();
      await disk.run(node.plane.save().then(() => logTrimmer.trim()));
      expect(log.index.segments).toHaveLength(1);
    },
    "The binlog cannot be written": async () => {
      disk.files.failWriteWith = "ENOSPC";
      await expect(cold.ask("INCR last")).rejects.toThrow();
      disk.files.failWriteWith = undefined;
      await disk.runUntil(() => node.plane.room.health.state === "Ok");
      node.complaints.length = 0;
    },
  };
  for (const [situation, run] of Object.entries(situations)) {
    await run();
    const { fileCalls, blockedMs } = disk.takeUse();
    expect.soft([...fileCalls], situation).toEqual(findListedCalls(situation));
    expect.soft(blockedMs, situation).toBeLessThanOrEqual(MAX_BLOCKED_MS);
  }
});

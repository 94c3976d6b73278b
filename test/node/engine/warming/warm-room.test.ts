import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { WarmPair } from "../../../support/replication/warm-pair.ts";
import { commandOf } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

const CACHE_BYTES = 1024 * 1024;
const [WARMED, SERVED, IDLE] = [0, 1, 2];
const range = (count: number) => Array.from({ length: count }, (_, at) => at);
/** The values take about 1 kB of the cache on average, and have many size classes. */
const sets = (count: number) => range(count).map((at) => ["SET", `key:${at}`, "x".repeat(300 + ((at * 37) % 1200))]);
const gets = (count: number) => range(count).map((at) => ["GET", `key:${at}`]);

/**
 * Starts a leader and a follower whose cache is full.
 * Clients of the follower read 300 records of the slot SERVED, and replayed writes to the slot IDLE fill the rest.
 */
async function startFull(warmedCount: number, serve: (pair: WarmPair) => Promise<unknown>): Promise<WarmPair> {
  const pair = await WarmPair.start({ cacheBytes: CACHE_BYTES });
  for (const commands of Map.groupBy(sets(warmedCount), (_, at) => at >> 7).values()) {
    await pair.write(commands, WARMED);
    await pair.follower.plane.save();
  }
  await pair.write(sets(300), SERVED);
  await pair.chill();
  for (const commands of Map.groupBy(sets(1200), (_, at) => at >> 7).values()) {
    await pair.write(commands, IDLE);
    await pair.follower.plane.save();
  }
  await serve(pair);
  return pair;
}

async function lead(pair: WarmPair): Promise<void> {
  await pair.promote(SERVED);
  for (const _ of range(3)) await pair.ask(gets(300), SERVED);
}

async function readAsFollower({ follower }: WarmPair): Promise<void> {
  for (const words of range(3).flatMap(() => gets(300))) {
    const argv = Argv.of(...words);
    const read = { command: commandOf(argv), argv, reply: new ReplyWriter(testMemory) };
    expect(follower.plane.executors.readAsFollower(TABLE, SERVED, read)).toBe("done");
  }
}

test("records that fit take the room of a follower's replayed entries", async () => {
  const pair = await startFull(400, lead);
  expect(pair.offer(pair.walk([WARMED]))).toBe("taken");
  await pair.promote(WARMED);
  expect((await pair.ask(gets(400), WARMED)).readCount).toBe(0);
  expect((await pair.ask(gets(300), SERVED)).readCount).toBe(0);
});

test.each([
  ["leads", lead],
  ["serves reads for", readAsFollower],
])("warming stops before it evicts its own records, or those of a slot that the node %s", async (_, serve) => {
  const pair = await startFull(1500, serve);
  expect(pair.offer(pair.walk([WARMED]))).toBe("noRoom");
  const { engine } = pair.follower.plane;
  const { accepted } = pair.intake.counts;
  expect(accepted).toBeGreaterThan(400);
  expect(engine.stats.cacheBytes).toBeLessThanOrEqual(CACHE_BYTES);
  expect(pair.offer(pair.walk([WARMED]))).toBe("noRoom");
  expect(pair.intake.counts).toMatchObject({ accepted, cached: accepted });
  if (serve !== lead) await pair.promote(SERVED);
  expect((await pair.ask(gets(300), SERVED)).readCount).toBe(0);
});

test("a later warming may evict the records of an earlier one", async () => {
  const pair = await startFull(1500, async () => {});
  const records = pair.walk([WARMED]);
  expect(pair.offer(records)).toBe("noRoom");
  const { accepted } = pair.intake.counts;
  expect(pair.offer(records.slice(-20), "second")).toBe("taken");
  expect(pair.intake.counts.accepted).toBeGreaterThan(accepted + 100);
});

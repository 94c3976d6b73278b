/** Compares the numbered databases with those of a redis-server, through client connections. */

import { expect, onTestFinished, test } from "vitest";
import { startRedis } from "../../support/backup/import-bench.ts";
import type { Decoded } from "../../support/clients/reply-decoder.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { openHarness, openNode } from "../../support/nodes/open-nodes.ts";
import type { Harness, HarnessOptions } from "../../support/nodes/server-harness.ts";
import { budget, seedOr } from "../../support/random-budget.ts";
import { RandomSource } from "../../support/random-commands/family.ts";
import { waitFor } from "../../support/wait-for.ts";

type Ask = (...lines: readonly string[]) => Promise<Decoded[]>;

const SEED = seedOr(1);
const KEYS = ["a", "b", "c"];
const DATABASES = ["0", "0", "1", "1", "15"];
const ODD_DATABASES = ["16", "-1", "01", "4294967296", "99999999999999999999"];

async function connect(port: number): Promise<Ask> {
  const socket = await RespClient.connect(port);
  onTestFinished(() => socket.close());
  return (...lines) => socket.pipeline(...lines);
}

async function startCluster(
  options: HarnessOptions = {},
): Promise<{ harness: Harness; at: (node: number) => Promise<Ask> }> {
  const harness = await openHarness({ nodeCount: 3, ...options });
  return { harness, at: (node) => connect(harness.node(node).port) };
}

function drawCommand(random: RandomSource, isSpread: boolean): string {
  const key = random.pick(KEYS);
  const database = () => random.pick(random.chance(0.05) ? ODD_DATABASES : DATABASES);
  const value = `${random.integer(0, 1e9)}`;
  return random.pick([
    `SELECT ${database()}`,
    `SELECT ${database()}`,
    `SET ${key} ${value}`,
    `SET ${key} ${value} EXAT 5000000000`,
    `RPUSH ${key} ${value.repeat(150)}`,
    `RPUSH ${key} ${value.repeat(150)}`,
    `MSET a ${value} c ${value}`,
    `DEL a b`,
    `MOVE ${key} ${database()}`,
    `COPY ${key} ${isSpread ? key : random.pick(KEYS)} DB ${database()}${random.pick(["", " REPLACE"])}`,
    `SWAPDB ${database()} ${database()}`,
    random.pick(["FLUSHDB", "FLUSHDB", "FLUSHDB ASYNC", "FLUSHDB NOW", "FLUSHALL"]),
    "MGET a b c",
    `LRANGE ${key} 0 -1`,
    `EXPIRETIME ${key}`,
    "DBSIZE",
    random.pick(["KEYS *", "SCAN 0 COUNT 100", "INFO keyspace"]),
  ]);
}

/** Removes the parts of a reply that may differ from Redis's: the order of keys, and `avg_ttl`. */
function comparable(line: string, reply: Decoded | undefined): unknown {
  if (line.startsWith("INFO")) return String(reply).replaceAll(/avg_ttl=\d+/g, "");
  return /^(KEYS|SCAN)/.test(line) ? ([reply] as unknown[]).flat(2).sort() : reply;
}

/**
 * Sends the same random commands to this server and to Redis, from two clients each, and compares the replies.
 * Unless the table is Spread, the first client also uses WATCH and MULTI.
 */
async function expectSameAsRedis(ours: readonly Ask[], isSpread: boolean): Promise<void> {
  const random = new RandomSource(SEED);
  const redis = await startRedis();
  const theirs = [await connect(redis.port), await connect(redis.port)];
  for (let step = 0; step < budget(1000); step++) {
    const client = random.integer(0, 1);
    let lines = Array.from({ length: random.integer(1, 3) }, () => drawCommand(random, isSpread));
    if (!isSpread && client === 0 && random.chance(0.7)) {
      const queued = lines.filter((line) => !/^(KEYS|SCAN|INFO)/.test(line));
      lines = random.chance(0.5) ? [`WATCH ${random.pick(KEYS)}`] : ["MULTI", ...queued, "EXEC"];
    }
    const [our, their] = await Promise.all(
      [ours, theirs].map(async (side) => {
        const replies = (await side[client]?.(...lines)) ?? [];
        return lines.map((line, at) => comparable(line, replies[at]));
      }),
    );
    expect(our, `step ${step}: ${lines.map((line) => line.slice(0, 30)).join("; ")}`).toEqual(their);
  }
}

test(`numbered databases behave as in Redis in a table that is spread over three nodes, seed ${SEED}`, async () => {
  const { at } = await startCluster();
  await expectSameAsRedis([await at(0), await at(1)], true);
});

test(`numbered databases behave as in Redis in forwarded transactions and watches, seed ${SEED}`, async () => {
  const { at } = await startCluster({ tables: [{ name: "default", slots: 1 }] });
  await expectSameAsRedis([await at(1), await at(2)], false);
});

test(`numbered databases behave as in Redis in the multi-slot transactions of a Together table, seed ${SEED}`, async () => {
  const { at } = await startCluster({ tables: [{ name: "default", slots: 4, leaders: "Together" }] });
  await expectSameAsRedis([await at(1), await at(0)], false);
});

test(`numbered databases behave as in Redis with a tiny cache, and a binlog replay gives the same data, seed ${SEED}`, async () => {
  const node = await openNode({ slots: 1, cacheBytes: 32 * 1024 });
  await expectSameAsRedis([await connect(node.port), await connect(node.port)], false);
  const { live, replayed } = await node.digests();
  expect([replayed, node.complaints]).toEqual([live, []]);
});

test.each([0, 1])("a blocked client is woken only by changes in its own database, at node %i", async (node) => {
  const { at } = await startCluster({ tables: [{ name: "default", slots: 1 }] });
  const [waiter, other] = [await at(node), await at(node)];
  const wake = async (blocking: string, ...lines: string[]) => {
    const reply = waiter(blocking);
    await waitFor(async () => String(await other("INFO clients")).includes("blocked_clients:1"));
    await other(...lines);
    return (await reply)[0];
  };
  await waiter("SELECT 3");
  expect(await wake("BLPOP x q 0", "RPUSH q zero", "SELECT 3", "RPUSH q three")).toEqual(["q", "three"]);
  expect(await wake("BLPOP x q 0", "SWAPDB 0 3")).toEqual(["q", "zero"]);
  expect(await wake("BZMPOP 0 1 z MIN", "SELECT 4", "ZADD z 1 m", "MOVE z 3")).toEqual(["z", [["m", "1"]]]);
  await waiter("XGROUP CREATE s g $ MKSTREAM");
  const read = "XREADGROUP GROUP g c BLOCK 0 STREAMS s >";
  expect(await wake(read, "FLUSHDB", "SELECT 3", "XADD s 1-1 f v")).toEqual([["s", [["1-1", ["f", "v"]]]]]);
  expect(JSON.stringify(await wake(read, "FLUSHDB"))).toContain("UNBLOCKED the stream key no longer exists");
});

test("RANDOMKEY and PKSCANRANGE see only the selected database", async () => {
  const ask = await (await startCluster()).at(1);
  await ask("MSET a zero b zero", "SELECT 2", "SET c two");
  expect(await ask("RANDOMKEY", "PKSCANRANGE string_with_value a z")).toEqual(["c", ["", ["c", "two"]]]);
});

test("SELECT of a database number stays in the current table, and SELECT of a table name or RESET returns to database 0", async () => {
  const tables = ["default", "orders"].map((name) => ({ name, slots: 2 }));
  const ask = await (await startCluster({ tables, nodeCount: 1 })).at(0);
  const placeAfter = async (...lines: string[]) => {
    const info = String((await ask(...lines, "CLIENT INFO")).at(-1));
    return `${/table=(\w+)/.exec(info)?.[1]} ${/ db=(\d+)/.exec(info)?.[1]}`;
  };
  expect(await placeAfter("SELECT 4", "SELECT orders")).toBe("orders 0");
  expect(await placeAfter("SELECT 7")).toBe("orders 7");
  expect(await placeAfter("MULTI", "SELECT 0", "SELECT 0", "EXEC")).toBe("orders 7");
  expect(await placeAfter("SELECT 0")).toBe("orders 0");
  expect(await placeAfter("SELECT 0")).toBe("default 0");
  expect(await placeAfter("SELECT 2", "MULTI", "SELECT default", "SET k v", "EXEC")).toBe("default 0");
  expect(await ask("GET k")).toEqual(["v"]);
  expect(await placeAfter("SELECT 9", "RESET")).toBe("default 0");
});

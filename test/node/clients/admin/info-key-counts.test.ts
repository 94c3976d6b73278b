/** Tests that INFO says when its key counts are inexact or unknown, on three nodes, among which a table's slots are spread round-robin. */

import { afterEach, expect, test } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import { LinkedNodes, type LinkedOptions } from "../../../support/nodes/linked-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const KEY_COUNT = 600;
let nodes: LinkedNodes;
afterEach(() => nodes.stop());

async function start(table: LinkedOptions["table"] = {}): Promise<void> {
  nodes = new LinkedNodes({ slots: 3, isSpread: true, cacheBytes: 256 * 1024, table });
  await nodes.start();
}

/** Writes more data than the cache holds to slot 1, which node 1 leads. */
async function overwrite(): Promise<void> {
  const tag = nodes.tagOf(1);
  await nodes.client(0).askAll(Array.from({ length: KEY_COUNT }, (_, i) => ["SET", `${tag}${i}`, "x".repeat(1000)]));
}

async function readCounts(node: number): Promise<{ isExact: boolean; keyCount: number }> {
  const text = String(await nodes.client(node).call("INFO stats keyspace"));
  expect(text).toMatch(/^key_counts_exact:[01]\r$/m);
  return { isExact: text.includes("key_counts_exact:1"), keyCount: Number(/db0:keys=(\d+)/.exec(text)?.[1] ?? 0) };
}

test("an approximate table's counts are shown as inexact on any node, until a sweep has corrected them", async () => {
  await start({ keyCount: "Approximate" });
  expect(await readCounts(0)).toEqual({ isExact: true, keyCount: 0 });
  const tooHigh = await waitFor(async () => {
    await overwrite();
    const counts = await readCounts(0);
    return counts.keyCount > KEY_COUNT && counts;
  });
  expect(tooHigh).toMatchObject({ isExact: false });
  await nodes.flush();
  const exact = await waitFor(
    async () => {
      const counts = await readCounts(2);
      return counts.isExact && counts;
    },
    { timeoutMs: 60_000 },
  );
  expect(exact).toMatchObject({ keyCount: KEY_COUNT });
  expect(await nodes.client(0).call("INFO stats")).toContain("key_counts_exact:1");
  expect(nodes.complaints).toEqual([]);
}, 90_000);

test.each([
  ["an approximate table's counts are not called exact", { keyCount: "Approximate" } as const, 0],
  ["an exact table's counts are called exact", {}, 1],
])("while a slot's leader is down, %s", async (_, table, value) => {
  await start(table);
  await nodes.stopNode(nodes.node(1));
  expect(await nodes.client(0).call("INFO stats")).toContain(`key_counts_exact:${value}`);
});

test("INFO says that the key counts are unknown while a slot's leader is down, and inside a script", async () => {
  await start();
  const client = nodes.client(0);
  const unknown = "# Keyspace\r\nkey_counts_known:0\r\n";
  expect(await client.call("INFO keyspace")).toBe("# Keyspace\r\n");
  expect(await client.call(["EVAL", "return redis.call('INFO', 'keyspace')", "0"])).toBe(unknown);
  await nodes.stopNode(nodes.node(1));
  const text = await client.call("INFO stats keyspace");
  expect(text).toContain(unknown);
  expect(text).toContain("key_counts_exact:0");
});

test("while a slot's leader is down, MEMORY STATS leaves out the key count", async () => {
  await start();
  await nodes.client(0).call(`SET ${nodes.tagOf(0)} v`);
  const readStats = async () => (await nodes.client(0).call("MEMORY STATS")) as unknown[];
  const whole = await readStats();
  expect(whole[whole.indexOf("keys.count") + 1]).toBe(1);
  await nodes.stopNode(nodes.node(1));
  const partial = await readStats();
  expect(partial).toContain("dataset.bytes");
  expect(partial).not.toContain("keys.count");
});

test("a wrong count of 0 hides no key from SCAN or KEYS, also in a transaction", async () => {
  nodes = await new LinkedNodes({ slots: 2, table: { keyCount: "Approximate", leaders: "Together" } }).start();
  const client = nodes.client(0);
  await client.call("SET k v");
  for (const slot of [0, 1]) Object.assign(nodes.node(0).plane.engine.slot(tableId(1), slot) ?? {}, { keyCount: 0 });
  const replies = await client.askAll(["DBSIZE", "SCAN 0", "KEYS *", "MULTI", "SCAN 0", "KEYS *", "EXEC"]);
  const found = [["0", ["k"]], ["k"]];
  expect([replies[0], replies.slice(1, 3), replies.at(-1)]).toEqual([0, found, found]);
});

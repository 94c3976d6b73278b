/** Tests a node with a full cache in a 320 MiB container. The node must accept all that its limits allow, without an OOM kill. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { memoryBudget } from "../../node/limits/memory.ts";
import { transactionLimitBytes } from "../../node/resp/transaction-limit.ts";
import { readInfoNumber } from "../support/clients/common-calls.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { canLimitMemory, MemoryGroup } from "../support/limits/memory-group.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const LIMIT_BYTES = 320 * 1024 * 1024;
const { cacheBytes, commandBytes } = memoryBudget(LIMIT_BYTES, 0);
const FILLER = "f".repeat(1_000_000);
const VALUE = "v".repeat(1000);
const isRunnable = canLimitMemory();

let group: MemoryGroup;
let cluster: ProcessCluster;
let port: number;
let client: RespClient;
beforeAll(async () => {
  if (!isRunnable) return;
  group = new MemoryGroup(LIMIT_BYTES);
  cluster = new ProcessCluster();
  ({ port } = await cluster.startAlone({ setup: group.entrance }));
  client = await RespClient.connect(port, { protocol: 2 });
});
afterAll(async () => {
  client?.close();
  await cluster?.remove();
  group?.remove();
});

/** Writes until the cache is 95 % full. If an earlier test made the cache shrink, this also proves that it grows back. */
async function fillCache(): Promise<void> {
  const isFull = async () => {
    for (let i = 0; i < 10; i++) await client.ask("SET", `filler:${Math.random()}:${i}`, FILLER);
    return (await readInfoNumber(client, "cache_used_bytes")) > 0.95 * cacheBytes;
  };
  await waitFor(isFull, { timeoutMs: 60_000, what: "a full cache" });
}

test.runIf(isRunnable)("a memory-limited node with a full cache executes an MSET of the maximum size", async () => {
  expect(commandBytes).toBeGreaterThan(20_000_000);
  await fillCache();
  const pairs = Array.from({ length: Math.floor(commandBytes / 1030) }, (_, i) => [`m${i}`, VALUE]);
  expect(await client.call(["MSET", ...pairs.flat()])).toBe("OK");
});

test.runIf(isRunnable)(
  "a memory-limited node with a full cache executes a transaction of the maximum size",
  async () => {
    await fillCache();
    const count = Math.floor(transactionLimitBytes(commandBytes) / 1140);
    const sets = Array.from({ length: count }, (_, i) => ["SET", `t${i}`, VALUE]);
    const replies = await client.askAll([["MULTI"], ...sets, ["EXEC"]]);
    expect(replies.at(-1)).toEqual(Array(count).fill("OK"));
  },
);

test.runIf(isRunnable)(
  "a memory-limited node with a full cache answers 8 concurrent JSON.GETs of 200,000 values each",
  async () => {
    const rows = Array.from({ length: 50_000 }, (_, id) => ({ id, name: `user${id}`, tags: [1, 2], ok: true }));
    expect(await client.call(["JSON.SET", "d", "$", JSON.stringify(rows)])).toBe("OK");
    await fillCache();
    const text = JSON.stringify(rows.flatMap((row) => Object.values(row)));
    const readers = await Promise.all(Array.from({ length: 8 }, () => RespClient.connect(port)));
    const replies = await Promise.all(readers.map((reader) => reader.ask("JSON.GET", "d", "$[*].*")));
    for (const reader of readers) reader.close();
    expect(replies.map((reply) => String(reply).length)).toEqual(readers.map(() => text.length));
  },
);

/** An import into a table with a quota says when keys did not fit. */

import { expect, test } from "vitest";
import type { TableQuota } from "../../../node/meta/tables/table-quota.ts";
import { importBetween, startRedis } from "../../support/backup/import-bench.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";

async function importInto(quota: TableQuota) {
  const [source, nodes] = await Promise.all([startRedis(), openNodes({ quota })]);
  await source.send(Array.from({ length: 200 }, (_, i) => ["SET", `k${i}`, "v".repeat(1000)]));
  return await importBetween(source.url, `redis://127.0.0.1:${nodes.node(0).server.port}`, { patienceSeconds: 0.2 });
}

test("a full table ends the import with an error that names the quota", async () => {
  const { result } = await importInto({ maxBytes: 100_000 });
  expect(result).toMatch(/^the target is full: it uses .* raise its quota\.maxBytes/);
});

test("keys that a cache evicts make the import incomplete", async () => {
  const { result, text } = await importInto({ maxBytes: 100_000, evictionPolicy: "allkeys-lru" });
  expect(text).toMatch(/not copied: the target has evicted \d{3} keys to stay within its limit/);
  expect(result).toBe(false);
});

test("a cache with room takes all keys", async () => {
  expect((await importInto({ maxBytes: 1_000_000, evictionPolicy: "allkeys-lru" })).result).toBe(true);
});

/** Read-only tables on three linked nodes. Node 0 leads, and node 2 only forwards. */

import { setImmediate as nextIteration } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { isPlainWrite } from "../../../../node/commands/table/command.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { ERRORS } from "../../../../node/resp/error-texts.ts";
import type { SlotShard } from "../../../../node/shard/slot-shard.ts";
import { sendMany } from "../../../support/clients/common-calls.ts";
import type { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const READ_ONLY = { readOnly: true } as const;
const LIBRARY = `#!lua name=lib
redis.register_function('put', function() return redis.call('SET', 'k', 'f') end)
redis.register_function{function_name='get', callback=function() return redis.call('GET', 'k') end, flags={'no-writes'}}`;

const isRefused = (reply: unknown): boolean => JSON.stringify(reply ?? null).includes(ERRORS.readOnlyTable);
const countEntries = ({ leaders }: LinkedNodes): number => leaders.reduce((sum, { state }) => sum + state.index, 0);

test.each([
  ["Together", {}],
  ["Spread", { isSpread: true }],
  ["consistent", { isConsistent: true }],
  ["Range", { firstKeys: ["", "m"] }],
])(
  "the leaders of a read-only table refuse every write, even if the client's node lets it through: %s table",
  async (_, options) => {
    const nodes = await openNodes(options);
    const client = nodes.client(2);
    await client.call("SET 1 before");
    for (const index of [0, 1, 2]) nodes.node(index).plane.executors.setReadOnly(tableId(1), true);
    const before = countEntries(nodes);
    const writes = dataCommands.filter(isPlainWrite).map(({ name, arity }) => {
      const words = name.split("|");
      return [...words, ...Array<string>(Math.abs(arity) - words.length).fill("1")].join(" ");
    });
    const lines = [...writes, "MSET a 1 z 2", "DEL a z 1", "SORT 1 STORE 1", "XREADGROUP GROUP g c STREAMS 1 >"];
    const replies = await client.pipeline(...lines);
    expect(writes.length).toBeGreaterThan(100);
    expect(lines.filter((_, index) => !isRefused(replies[index]))).toEqual([]);
    expect([await client.call("GET 1"), countEntries(nodes)]).toEqual(["before", before]);
  },
);

test("a read-only table allows reads, read-only scripts and PUBLISH, and allows writes again once the setting is removed", async () => {
  const nodes = await openNodes();
  const client = nodes.client(2);
  await client.pipeline("SET k v", "PFADD h a b");
  await client.call(["FUNCTION", "LOAD", LIBRARY]);
  nodes.publish(READ_ONLY);
  const before = countEntries(nodes);
  const run = (script: string) => client.call(["EVAL", script, "0"]);
  expect(await client.pipeline("PFCOUNT h", "FCALL get 0", "PUBLISH c m")).toEqual([2, "v", 0]);
  expect(await client.pipeline("MULTI", "GET k", "FCALL get 0", "EXEC")).toContainEqual(["v", "v"]);
  expect(await run("redis.pcall('DEL', 'k') return redis.call('GET', 'k')")).toBe("v");
  expect(await run("return redis.call('DEL', 'k')")).toSatisfy(isRefused);
  expect(await run("#!lua\nreturn 1")).toSatisfy(isRefused);
  expect(await client.call("FCALL put 0")).toSatisfy(isRefused);
  expect(await client.call("INFO server")).toContain("table_read_only:1");
  expect(countEntries(nodes)).toBe(before);
  nodes.publish({});
  expect(await client.pipeline("FCALL put 0", "GET k")).toEqual(["OK", "f"]);
  expect(await client.call("INFO server")).not.toContain("table_read_only");
});

test("a transaction fails whether its write was queued before or after the table became read-only", async () => {
  const nodes = await openNodes();
  const client = nodes.client(2);
  await client.pipeline("MULTI", "GET a", "SET a 1", "FLUSHALL");
  nodes.publish(READ_ONLY);
  expect(await client.call("EXEC")).toSatisfy(isRefused);
  const [, queued, exec] = await client.pipeline("MULTI", "SET a 1", "EXEC");
  expect([isRefused(queued), JSON.stringify(exec), await client.call("GET a")]).toEqual([
    true,
    expect.stringContaining("EXECABORT"),
    null,
  ]);
});

test.each([false, true])(
  "when a table becomes read-only, blocked writes fail and blocked reads keep waiting (Spread: %s)",
  async (isSpread) => {
    const nodes = await openNodes({ isSpread });
    const admin = nodes.client(2);
    await admin.call("XGROUP CREATE x g $ MKSTREAM");
    const lines = ["BLPOP a 0", "BLPOP a b c 0", "XREADGROUP GROUP g c BLOCK 0 STREAMS x >"];
    const writes = lines.map((line) => nodes.client(2).call(line));
    const read = nodes.client(2).call("XREAD BLOCK 0 STREAMS x 0");
    await waitFor(async () => String(await admin.call("INFO clients")).includes("blocked_clients:4"), {
      what: "waits",
    });
    nodes.publish(READ_ONLY);
    expect((await Promise.all(writes)).map(isRefused)).toEqual([true, true, true]);
    expect((await admin.pipeline(...lines)).map(isRefused)).toEqual([true, true, true]);
    nodes.publish({});
    await admin.call("XADD x 1-1 f v");
    expect(await read).toEqual([["x", [["1-1", ["f", "v"]]]]]);
  },
);

test.each([
  ["a large SADD", ["SADD", "new", ...Array.from({ length: 40_000 }, (_, index) => `${index}`)]],
  ["a large SUNIONSTORE", ["SUNIONSTORE", "new", "set", "none"]],
])("a write in progress is rolled back when the table becomes read-only: %s", async (_, words) => {
  const nodes = await openNodes({ slots: 1 });
  const client = nodes.client(2);
  await client.call(["SADD", "set", ...Array.from({ length: 40_000 }, (_, index) => `m${index}`)]);
  const shard = nodes.leaders[0] as SlotShard;
  const beginLong = shard.beginLong.bind(shard);
  vi.spyOn(shard, "beginLong").mockImplementationOnce((...parts) => {
    const run = beginLong(...parts);
    const step = run.step.bind(run);
    vi.spyOn(run, "step").mockImplementationOnce((reply) => {
      queueMicrotask(() => nodes.publish(READ_ONLY));
      return step(reply);
    });
    return run;
  });
  expect(await client.call(words)).toSatisfy(isRefused);
  expect(await client.call("EXISTS new")).toBe(0);
});

test("a running script that has already written is rolled back when the table becomes read-only", async () => {
  const nodes = await openNodes();
  const client = nodes.client(2);
  const { runner } = nodes.node(0).calls.scripting;
  const reply = client.call(["EVAL", "redis.call('SET', 'k', 'v') for i = 1, 3e7 do end return 1", "0"]);
  while (runner.longCount === 0) await nextIteration();
  for (let count = 0; count < 3; count++) await nextIteration();
  nodes.publish(READ_ONLY);
  expect(await reply).toSatisfy(isRefused);
  expect(await client.call("GET k")).toBe(null);
});

test("a read-only table expires keys and hash fields, but evicts nothing", async () => {
  const nodes = await openNodes();
  const client = nodes.client(0);
  await sendMany(client, 50, (index) => `SET k${index} ${"v".repeat(1000)}`);
  await client.pipeline("HSET h f v g w", "SET brief v PX 50", "HPEXPIRE h 50 FIELDS 1 f");
  const quota = { maxBytes: 10_000, evictionPolicy: "allkeys-lru" } as const;
  nodes.limit(quota, READ_ONLY);
  await waitFor(async () => (await client.call("HLEN h")) === 1 && (await client.call("GET brief")) === null, {
    what: "the expiry",
  });
  await waitFor(() => nodes.node(0).plane.engine.expirer.expiredFieldCount === 1, { what: "the field's removal" });
  await waitFor(() => nodes.table(0).size?.isFull === true, { what: "a full table" });
  expect(nodes.table(0).evictedKeys).toBe(0);
  nodes.limit(quota);
  await waitFor(() => nodes.table(0).evictedKeys > 0, { what: "evictions" });
  expect(nodes.complaints).toEqual([]);
});

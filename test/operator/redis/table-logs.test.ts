/** Tests that comparing two replies to PIKA LOGS reveals every write in between, and does not count housekeeping as a write. */

import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { readAddress } from "../../../operator/redis/address.ts";
import { Server } from "../../../operator/redis/server.ts";
import { identify } from "../../../operator/redis/survey.ts";
import { compareLogs, type LogReading, readLogs } from "../../../operator/redis/table-logs.ts";
import { openNode, openNodes } from "../../support/nodes/open-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

const IDLE = { writeCount: 0, fieldExpiryCount: 0, evictionCount: 0, isComplete: true };

async function connect({ port }: { readonly port: number }) {
  const server = new Server(readAddress("target", { url: `redis://127.0.0.1:${port}` }), new SystemClock());
  onTestFinished(() => server.close(new Error("the test has ended")));
  const facts = await identify(server);
  return { call: (line: string) => server.call(line.split(" ")), read: () => readLogs(server, facts) };
}

test.each([
  ["spread", { isSpread: true }],
  ["consistent", { isConsistent: true }],
  ["Range", { firstKeys: ["", "h5", "k5"] }],
])(
  "compareLogs counts a client's write to any database, but not expiries or evictions: %s table",
  async (_, options) => {
    const nodes = await openNodes(options);
    const { call, read } = await connect(nodes.node(2));
    const lines = Array.from({ length: 10 }, (_, i) => [
      `HSET h${i} a 1 b ${"v".repeat(1000)}`,
      `HPEXPIRE h${i} 200 FIELDS 1 a`,
      `SET k${i} v PX 200`,
    ]);
    await Promise.all(lines.flat().map(call));
    const before = await read();
    const countFieldExpiries = async () => (await read())?.slots.reduce((sum, row) => sum + row[4], 0) ?? 0;
    await waitFor(async () => (await call("DBSIZE")) === 10 && (await countFieldExpiries()) >= 10);
    expect(compareLogs(before, await read())).toEqual({ ...IDLE, fieldExpiryCount: expect.any(Number) });

    nodes.limit({ maxBytes: 5000, evictionPolicy: "allkeys-random" });
    await waitFor(async () => compareLogs(before, await read())?.evictionCount);
    expect(compareLogs(before, await read())).toMatchObject({ writeCount: 0, isComplete: true });
    nodes.limit(undefined);
    await Promise.all(["SELECT 15", "SET k v"].map(call));
    expect(compareLogs(before, await read())?.writeCount).toBeGreaterThan(0);
  },
);

test("PIKA LOGS returns the same rows inside and outside MULTI, even with keyspace notifications enabled", async () => {
  const { call } = await connect(await openNode({ slots: 4 }));
  const rows = await call("PIKA LOGS");
  await call("CONFIG SET notify-keyspace-events KAm");
  expect(rows).toHaveLength(4);
  expect((await Promise.all(["MULTI", "PIKA LOGS", "EXEC"].map(call)))[2]).toEqual([rows]);
});

test("a slot's count of housekeeping log entries excludes a no-op entry whose write failed with ENOSPC", async () => {
  const node = await openNode({ slots: 1 });
  const { executors } = node.plane;
  const [shard] = executors.all();
  shard?.appendNoop();
  executors.endTurn();
  const before = shard?.housekeeping.read();
  node.files.failWriteWith = "ENOSPC";
  shard?.appendNoop();
  expect(executors.endTurn()).toMatch(/^MISCONF/);
  node.files.failWriteWith = undefined;
  await shard?.undone();
  expect(shard?.housekeeping.read()).toEqual(before);
});

test.each([
  ["the same rows in another order", "t", "1 1 9 0 0 0, 0 1 5 0 0 0", IDLE],
  ["expired hash fields", "t", "0 1 7 0 2 0, 1 1 9 0 0 0", { ...IDLE, fieldExpiryCount: 2 }],
  ["a different table id", "u", "0 1 6 0 0 0, 1 1 9 0 0 0", { ...IDLE, isComplete: false }],
  ["a missing slot", "t", "0 1 5 0 0 0", { ...IDLE, isComplete: false }],
  [
    "a new term in one slot and a write in another",
    "t",
    "0 2 6 0 0 0, 1 1 10 0 0 0",
    { ...IDLE, writeCount: 1, isComplete: false },
  ],
  [
    "a shorter log in one slot and a write in another",
    "t",
    "0 1 4 0 0 0, 1 1 10 0 0 0",
    { ...IDLE, writeCount: 1, isComplete: false },
  ],
])("compareLogs compares log positions slot by slot: %s", (_, tableId, rows, change) => {
  const parse = (text: string) => text.split(", ").map((row) => row.split(" ").map(Number)) as LogReading["slots"];
  const before = { tableId: "t", slots: parse("0 1 5 0 0 0, 1 1 9 0 0 0") };
  expect(compareLogs(before, { tableId, slots: parse(rows) })).toEqual(change);
});

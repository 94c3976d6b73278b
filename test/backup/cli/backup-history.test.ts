/** `pika backup history` on the log of a real node. */

import { readFileSync, writeFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { showHistory } from "../../../backup/cli/backup-history.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { HistoryQuery } from "../../../operator/cli/backup/history-verb.ts";
import { Output } from "../../../operator/cli/output.ts";
import { markMoment } from "../../support/backup/archived-node.ts";
import { RestoreBench } from "../../support/backup/restore-bench.ts";
import { readTable } from "../../support/clients/common-calls.ts";

const ODD_KEY = 'user:\x1b[2J\n"\xff';
let bench: RestoreBench;
let beforeFlush: unknown;
let quietMs: number;

async function run(query: Partial<HistoryQuery> = {}) {
  let text = "";
  const output = new Output({ isTty: false, columns: 200, write: (more) => (text += more) });
  const isIntact = await showHistory(
    {
      location: { url: bench.source.url, endpoint: "", region: "", caFile: "" },
      clusterId: undefined,
      table: "orders",
      match: undefined,
      isDeletesOnly: false,
      database: undefined,
      since: undefined,
      until: undefined,
      limit: 100,
      isJson: false,
      ...query,
    },
    { clock: new SystemClock(), output },
  );
  return { isIntact, text, rows: text.match(/(?<=^\S+Z {2}\S+Z {2}).*/gm)?.map((row) => row.replace(/ +/g, " ")) };
}

beforeAll(async () => {
  bench = await RestoreBench.start();
  const { source } = bench;
  await source.copy();
  await source.client.askAll(Array.from({ length: 40 }, (_, i) => ["SET", `other:${i}`, i]));
  await source.seal();
  for (const commands of [
    [
      ["JSON.MSET", "{m}a", "$", '{"n":1,"m":2}', "{m}b", "$", "2"],
      ["JSON.DEL", "{m}a", "$.n"],
      ["JSON.DEL", "{m}a", "$"],
      ["JSON.FORGET", "{m}b"],
      ["BF.ADD", "{m}f", "{m}item"],
    ],
    [["SET", ODD_KEY, "v"]],
    [["EVAL", "redis.call('HSET', KEYS[1], 'f', 1)", 1, "user:{1}"]],
    [["MULTI"], ["COPY", "user:{1}", "user:{1}b", "DB", 2], ["RENAME", "user:{1}", "user:{1}c"], ["EXEC"]],
    [["MOVE", "user:{1}c", 3]],
    [["EXPIRE", ODD_KEY, 0]],
    [["SWAPDB", 2, 3]],
  ]) {
    await source.client.askAll(commands);
    quietMs = await markMoment();
  }
  beforeFlush = await readTable(source.client);
  await source.client.askAll([["FLUSHALL"]]);
  await source.seal();
});

afterAll(() => bench.stop());

test("history shows a FLUSHALL of all slots as one line, with a time that restores the data from before it", async () => {
  expect((await run()).rows).toEqual(["swap SWAPDB 2,3", "flush FLUSHALL all"]);
  const { changes } = JSON.parse((await run({ since: { timeMs: quietMs }, isJson: true })).text).tables[0];
  expect(changes).toMatchObject([{ command: "FLUSHALL", isRestorable: true, lost: "none" }]);
  await bench.restore({ time: changes[0].before });
  expect(await readTable(bench.client)).toEqual(beforeFlush);
});

test("history lists JSON and Bloom filter writes, and counts deleting a document's root as a delete", async () => {
  expect((await run({ match: "{m}*", until: { timeMs: quietMs } })).rows?.slice(0, -1)).toEqual([
    'write JSON.MSET 0 "{m}a" "{m}b"',
    'write JSON.DEL 0 "{m}a"',
    'delete JSON.DEL 0 "{m}a"',
    'delete JSON.FORGET 0 "{m}b"',
    'write BF.ADD 0 "{m}f"',
  ]);
});

test("history filters writes by key pattern and database, and escapes unprintable bytes in keys", async () => {
  expect((await run({ match: "user:*", until: { timeMs: quietMs } })).rows).toEqual([
    'write SET 0 "user:\\x1b[2J\\n\\"\\xff"',
    'write HSET 0 "user:{1}"',
    'write COPY 2 "user:{1}b"',
    'delete RENAME 0 "user:{1}"',
    'write RENAME 0 "user:{1}c"',
    'delete MOVE 0 "user:{1}c"',
    'write MOVE 3 "user:{1}c"',
    'delete EXPIRE 0 "user:\\x1b[2J\\n\\"\\xff"',
    "swap SWAPDB 2,3",
  ]);
  const commandsOf = async (query: Partial<HistoryQuery>) => (await run(query)).rows?.map((row) => row.split(" ")[1]);
  expect(await commandsOf({ isDeletesOnly: true, database: 0 })).toEqual([
    "JSON.DEL",
    "JSON.FORGET",
    "RENAME",
    "MOVE",
    "EXPIRE",
    "FLUSHALL",
  ]);
  expect(await commandsOf({ match: "*", database: 3 })).toEqual(["MOVE", "SWAPDB", "FLUSHALL"]);
});

test("above its limit, history shows the first and last changes and every flush, and counts the rest", async () => {
  const { rows, text } = await run({ match: "*", limit: 2 });
  expect(rows?.map((row) => row.split(" ")[1])).toEqual(["SET", "EXPIRE", "SWAPDB", "FLUSHALL"]);
  expect(text).toMatch(/^Not shown: 51 changes from \S+ to \S+\. Narrow --since/m);
});

test("history explains a reversed time span, an unknown table and a time span outside the archive", async () => {
  await expect(run({ since: { agoMs: 1000 }, until: { agoMs: 9000 } })).rejects.toThrow("is after --until");
  await expect(run({ table: "order" })).rejects.toThrow("its tables are orders");
  expect((await run({ since: { timeMs: 4e12 } })).text).toContain("nothing in that time; the archive has 20");
});

test("history names a damaged log object, lists the remaining changes, and fails", async () => {
  const [path = ""] = bench.source.paths(/log\/./);
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.subarray(0, -1));
  const { isIntact, rows, text } = await run().finally(() => writeFileSync(path, bytes));
  expect([isIntact, rows?.length]).toEqual([false, 2]);
  expect(text).toMatch(/Warning: cannot read \S+\/log\//);
});

test("history lists a write with an expiry in the past as a delete", async () => {
  await bench.source.client.askAll([
    ["MSET", "{p}a", "1", "{p}b", "1", "{p}c", "1"],
    ["SET", "{p}a", "exat", "EXAT", "1"],
    ["GETEX", "{p}b", "PXAT", "1"],
    ["SET", "{p}c", "exat", "PXAT", "9999999999999"],
  ]);
  await bench.source.seal();
  const { rows } = await run({ match: "{p}*", isDeletesOnly: true });
  expect(rows?.filter((row) => row.startsWith("delete"))).toEqual(['delete SET 0 "{p}a"', 'delete GETEX 0 "{p}b"']);
});

/** Tests that a client gets the same data by running the commands that `pika lost-writes` prints for a real node's log. */

import { expect, onTestFinished, test } from "vitest";
import { EntryHeader } from "../../../node/binlog/entry.ts";
import { INTERNAL_DATABASE } from "../../../node/meta/tables/databases.ts";
import { reportLostWrites } from "../../../node/program/lost-writes-report.ts";
import { RepeatableCommands } from "../../../node/program/repeatable-commands.ts";
import { LIBRARIES } from "../../../node/scripts/function-store.ts";
import { writeLostWrites } from "../../../node/shard/replica/lost-writes.ts";
import { readTable } from "../../support/clients/common-calls.ts";
import { RespClient, type Words } from "../../support/clients/resp-client.ts";
import { LiveNode } from "../../support/nodes/live-node.ts";
import { MemoryFileSystem } from "../../support/storage/memory-file-system.ts";

interface Line {
  readonly commands: (string | { readonly base64: string })[][];
  readonly notes?: readonly object[];
}

const VALUE = "v".repeat(2000);
const many = (command: (i: number) => Words): Words[] => Array.from({ length: 400 }, (_, i) => command(i));
const HASH = many((i) => ["HSET", "next", `f${i}`, VALUE]);
const RENAME = ["RENAME", "next", "live"];
const code = (name: string) => `#!lua name=${name}\nredis.register_function('${name}', function() return 1 end)`;
const load = (name: string) => ["FUNCTION", "LOAD", "REPLACE", code(name)];

async function start(): Promise<{ node: LiveNode; client: RespClient }> {
  const node = await LiveNode.start({ slots: 4, cacheBytes: 32 * 1024 * 1024 });
  const client = new RespClient(node.port);
  onTestFinished(() => {
    client.close();
    return node.stop();
  });
  return { node, client };
}

/** Saves each log entry that `isSaved` accepts in its own lost-writes file, and returns the report's lines. */
async function print(node: LiveNode, isSaved = (_body: Buffer) => true): Promise<Line[]> {
  const files = new MemoryFileSystem();
  for (const replica of node.plane.replicas.all()) {
    const { table, slot, last } = replica;
    for (let firstIndex = 1; firstIndex <= last.index; firstIndex++) {
      const bodies = replica.entriesFrom(firstIndex, 1)?.slice(0, 1) ?? [];
      if (bodies.every(isSaved))
        await writeLostWrites(files, "/lost", { table, slot, term: last.term, firstIndex, bodies });
    }
  }
  const lines: Line[] = [];
  reportLostWrites(["/lost"], { isJson: true, files, line: (text) => lines.push(JSON.parse(text)) });
  return lines;
}

async function repeat(lines: readonly Line[]): Promise<RespClient> {
  const { client } = await start();
  for (const words of lines.flatMap(({ commands }) => [["SELECT", "0"], ...commands]))
    await client.ask(...words.map((word) => (typeof word === "string" ? word : Buffer.from(word.base64, "base64"))));
  return client;
}

test.each<[string, Words[]]>([
  ["a string with an expiry", [["SET", "next", VALUE.repeat(400), "PXAT", 4e12], RENAME]],
  ["a hash that replaces a key", [["SET", "live", "old"], ...HASH, RENAME]],
  ["a set", [...many((i) => ["SADD", "next", i + VALUE]), ["SUNIONSTORE", "live", "next"]]],
  ["a sorted set", [...many((i) => ["ZADD", "next", i, i + VALUE]), ["COPY", "next", "live", "DB", 3]]],
  ["a list in a transaction", [...many((i) => ["RPUSH", "next", i + VALUE]), ["MULTI"], RENAME, ["EXEC"]]],
  ["a stream", [...many((i) => ["XADD", "next", `${i + 1}-0`, "f", VALUE]), RENAME]],
])("a value that was logged as raw pages is printed as a RESTORE command: %s", async (_, commands) => {
  const { node, client } = await start();
  await client.askAll(commands);
  let hasPages = false;
  const lines = await print(node, (body) => {
    hasPages ||= /putpages/i.test(body.toString("latin1"));
    return true;
  });
  expect(hasPages).toBe(true);
  expect(lines.flatMap(({ notes }) => notes ?? [])).toEqual([]);
  expect(await readTable(await repeat(lines))).toEqual(await readTable(client));
});

test("a value whose first pages are not among the lost writes is printed as a note that names its key", async () => {
  const { node, client } = await start();
  await client.askAll([...many((i) => ["HSET", "next", `f${i}`, VALUE.repeat(8)]), RENAME]);
  let pieceCount = 0;
  const lines = await print(node, (body) => !/putpages/i.test(body.toString("latin1")) || pieceCount++ > 0);
  const note = { database: 0, key: "live", text: expect.stringContaining("repeat the RENAME") };
  expect(lines.flatMap(({ notes }) => notes ?? [])).toEqual([note]);
  expect(await (await repeat(lines)).ask("EXISTS", "live")).toBe(0);
});

test("changes to function libraries are printed as the original FUNCTION commands", async () => {
  const { node, client } = await start();
  const commands = [load("a"), ["FUNCTION", "FLUSH"], load("b"), load("c"), ["FUNCTION", "DELETE", "b"]];
  await client.askAll(commands);
  expect((await print(node)).flatMap((line) => line.commands)).toEqual(commands);
});

test("FUNCTION RESTORE with FLUSH is printed as FUNCTION FLUSH followed by FUNCTION LOAD", async () => {
  const { node, client } = await start();
  await client.ask(...load("a"));
  const dump = Buffer.from(String(await client.ask("FUNCTION", "DUMP")), "latin1");
  await client.askAll([load("b"), ["FUNCTION", "RESTORE", dump, "FLUSH"]]);
  expect((await print(node)).flatMap((line) => line.commands)).toEqual([
    load("a"),
    load("b"),
    ["FUNCTION", "FLUSH"],
    load("a"),
  ]);
});

test("a renamed hash with expiring fields is printed as a note, because decoding it needs the table's hash seed", async () => {
  const { node, client } = await start();
  await client.askAll([...HASH, ["HPEXPIREAT", "next", 4e12, "FIELDS", 1, "f7"], RENAME]);
  expect((await print(node)).flatMap(({ notes }) => notes ?? [])).toMatchObject([{ key: "live" }]);
});

test("below feature level 6, a FUNCTION FLUSH before a load is printed as a note, because the log entry is ambiguous", () => {
  const logged = (name: string) => ({ database: INTERNAL_DATABASE, args: [Buffer.from(name), Buffer.from(LIBRARIES)] });
  const header = Object.assign(new EntryHeader(), { level: 5 });
  const [first] = new RepeatableCommands().translate(header, [logged("del"), logged("hset")]);
  expect(first).toEqual({ text: expect.stringContaining("FUNCTION FLUSH") });
});

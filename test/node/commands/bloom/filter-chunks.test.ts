/** Tests that Bloom filters keep their items through scaling and every kind of copy, and that damaged chunks do no harm. */

import { expect, test } from "vitest";
import { crc32 } from "../../../../node/base/bytes/crc32.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { FILTER_MODULE } from "../../../../node/datatypes/bloom/bloom-payload.ts";
import { FOREIGN_FILTER } from "../../../../node/datatypes/bloom/chunks.ts";
import { type ModuleId, ModuleWriter } from "../../../../node/datatypes/dump/rdb-modules.ts";
import { RDB_VERSION } from "../../../../node/datatypes/dump/rdb-versions.ts";
import { BLOOM_TYPE_NAME } from "../../../../node/meta/module-types.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { budget } from "../../../support/random-budget.ts";

type Chunk = [iterator: number, data: string];

const items = (count: number, prefix = "item") => Array.from({ length: count }, (_, i) => `${prefix}:${i}`);
const newRunner = () => new CommandRunner(dataCommands, { compareMisses: false });

function scan(runner: CommandRunner, key: string, between = () => {}): Chunk[] {
  const chunks: Chunk[] = [];
  for (;;) {
    const chunk = runner.call("BF.SCANDUMP", key, chunks.at(-1)?.[0] ?? 0) as Chunk;
    if (chunk[0] === 0) return chunks;
    chunks.push(chunk);
    between();
  }
}

function load(runner: CommandRunner, key: string, chunks: readonly Chunk[]): void {
  for (const chunk of chunks) expect(runner.call("BF.LOADCHUNK", key, ...chunk)).toBe("OK");
}

function hasAll(runner: CommandRunner, key: string, added: readonly string[]): boolean {
  return (runner.call("BF.MEXISTS", key, ...added) as number[]).every((found) => found === 1);
}

function payloadOf(id: ModuleId, fields: readonly Buffer[]): Buffer {
  const writer = new ModuleWriter(id);
  for (const field of [...fields, Buffer.alloc(0)]) writer.string(field);
  return writer.end().finish(RDB_VERSION);
}

test.each(Array.from({ length: budget(12) }, (_, seed) => seed))(
  "a Bloom filter loses no item when it scales or is copied, seed %d",
  (seed) => {
    const random = new Prng(seed);
    const pick = <Value>(...values: Value[]) => values[random.nextBelow(values.length)] as Value;
    const runner = newRunner();
    const parameters = [pick(0.2, 0.01, 1e-7, 1e-30), pick(40, 100, 400, 2000, 3e6), "EXPANSION", pick(1, 2, 3, 200)];
    for (const key of ["k", "plain"]) runner.call("BF.RESERVE", key, ...parameters);
    const added: string[] = [];
    for (let round = 0; round < 5; round++) {
      const more = items(1 + random.nextBelow(pick(3, 100, 500)), `${round}`.repeat(random.nextBelow(30)));
      added.push(...more);
      expect(runner.call("BF.MADD", "k", ...more)).toEqual(more.map((item) => runner.call("BF.ADD", "plain", item)));
      const way = pick("chunks", "payload", "copy");
      if (way === "chunks") load(runner, "next", scan(runner, "k"));
      else if (way === "copy") runner.call("COPY", "k", "next");
      else runner.call("RESTORE", "next", 0, runner.call("DUMP", "k") as string);
      expect(runner.call("RENAME", "next", "k")).toBe("OK");
      expect(hasAll(runner, "k", added)).toBe(true);
    }
    expect(runner.call("DUMP", "k") === runner.call("DUMP", "plain")).toBe(true);
  },
);

test("BF.SCANDUMP returns bounded chunks without empty pages, from which BF.LOADCHUNK replaces an existing filter", () => {
  const runner = newRunner();
  runner.call("BF.INSERT", "k", "CAPACITY", 300_000_000, "ITEMS", ...items(100));
  runner.call("BF.INSERT", "copy", "CAPACITY", 10_000, "ITEMS", "old");
  runner.call("PEXPIRE", "copy", 500);
  const chunks = scan(runner, "k");
  expect(chunks.map(([, data]) => data.length)).toEqual([36, 8 + 64 * 4088, 8 + 36 * 4088]);
  load(runner, "copy", chunks);
  expect(hasAll(runner, "copy", items(100))).toBe(true);
  expect([runner.call("BF.EXISTS", "copy", "old"), runner.call("PTTL", "copy")]).toEqual([0, 500]);
  expect((runner.call("DUMP", "copy") as string).length).toBeLessThan(101 * 4096);
});

test("BF.SCANDUMP includes all items from before its start, even if the filter scales between its calls", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("BF.MADD", "k", ...items(90));
  const chunks = scan(runner, "k", () => runner.call("BF.MADD", "k", ...items(900, "later")));
  load(runner, "copy", chunks);
  expect(hasAll(runner, "copy", items(90))).toBe(true);
});

test("the stored bytes of a filter do not change between releases", () => {
  const runner = newRunner();
  runner.call("BF.INSERT", "small", "CAPACITY", 2, "ITEMS", "a", "b", "c");
  runner.call("BF.INSERT", "large", "CAPACITY", 100_000, "ITEMS", ...items(50));
  const hexOf = (key: string) => scan(runner, key).map(([, data]) => Buffer.from(data, "latin1").toString("hex"));
  expect([...hexOf("small"), ...hexOf("large").map((hex) => hex.slice(-8))]).toMatchInlineSnapshot(`
    [
      "504b4246010000023f847ae147ae147b00000002000000000002000000000003b184a3da",
      "504b42440000000022e808002890081400022000010800000c080800100801000000ae3e7545",
      "60b01d68",
      "c8a7d18c",
    ]
  `);
});

test("BF.LOADCHUNK and RESTORE refuse a filter in another server's format", () => {
  const runner = newRunner();
  const foreign = Buffer.alloc(73, 1);
  expect(runner.call("BF.LOADCHUNK", "k", 1, foreign)).toEqual({ error: FOREIGN_FILTER });
  const payload = payloadOf({ name: BLOOM_TYPE_NAME, version: 4 }, [foreign]);
  expect(runner.call("RESTORE", "k", 0, payload)).toEqual({ error: expect.stringContaining("Bloom filter") });
  expect(runner.call("EXISTS", "k")).toBe(0);
});

test("BF.LOADCHUNK refuses a damaged chunk, and an altered chunk with a valid checksum still leaves a usable filter", () => {
  const random = new Prng(1);
  const runner = newRunner();
  const sources = [10, 700, 5000].map((capacity) => {
    runner.call("BF.INSERT", capacity, "CAPACITY", capacity, "ITEMS", ...items(40));
    return scan(runner, `${capacity}`).map(([, data]) => Buffer.from(data, "latin1"));
  });
  const outcomes = new Set<string>();
  for (let round = 0; round < budget(600); round++) {
    const source = sources[round % sources.length] as Buffer[];
    const index = random.nextBelow(source.length);
    const whole = source[index] as Buffer;
    const data = Buffer.from(whole.subarray(0, round % 5 === 0 ? 1 + random.nextBelow(whole.length) : whole.length));
    const at = random.nextBelow(Math.min(data.length, 32));
    data[at] = (data[at] as number) ^ (1 + random.nextBelow(255));
    const isForged = data.length > 4 && random.nextBelow(4) > 0;
    const seed = index === 0 ? 0 : crc32(source[0] as Buffer, 0, 24);
    if (isForged) data.writeUInt32BE(crc32(data, 0, data.length - 4, seed), data.length - 4);
    const chunks = source.with(index, data);

    runner.call("DEL", "loaded", "restored");
    const isLoaded = chunks
      .map((chunk) => runner.call("BF.LOADCHUNK", "loaded", 1, chunk))
      .every((one) => one === "OK");
    const isRestored = runner.call("RESTORE", "restored", 0, payloadOf(FILTER_MODULE, chunks)) === "OK";
    expect([isRestored, runner.call("EXISTS", "restored")]).toEqual([isLoaded, Number(isLoaded)]);
    outcomes.add(`${isForged ? "forged" : "damaged"} ${isLoaded ? "accepted" : "refused"}`);
    if (runner.call("EXISTS", "loaded") === 0) continue;
    const replies = runner.call("BF.MADD", "loaded", "x", "y") as unknown[];
    load(runner, "restored", scan(runner, "loaded"));
    expect(runner.call("BF.MEXISTS", "restored", "x", "y")).toEqual(
      replies.map((one) => Number(typeof one === "number")),
    );
  }
  expect([...outcomes].sort()).toEqual(["damaged refused", "forged accepted", "forged refused"]);
});

import { expect, onTestFinished, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { render } from "../../../../node/calls/replies/replies.ts";
import { commandNamed, dataCommands } from "../../../../node/commands/registry.ts";
import { ERRORS } from "../../../../node/resp/error-texts.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

const items = (count: number, prefix = "item") => Array.from({ length: count }, (_, i) => `${prefix}:${i}`);

function start(): { runner: CommandRunner; call: (line: string) => unknown } {
  const runner = new CommandRunner(dataCommands);
  return { runner, call: (line) => runner.call(...(line.split(" ") as [string])) };
}

test("BF.ADD creates a filter with default settings, and writes nothing for an item that is already present", () => {
  const { runner, call } = start();
  expect([call("BF.EXISTS k a"), call("BF.MEXISTS k a b"), call("BF.CARD k")]).toEqual([0, [0, 0], 0]);
  expect([call("BF.ADD k a"), call("BF.MADD k a b b"), call("BF.INSERT k ITEMS b items")]).toEqual([
    1,
    [0, 1, 0],
    [0, 1],
  ]);
  for (const line of ["BF.ADD k a", "BF.MADD k a b", "BF.INSERT k CAPACITY 5 ITEMS a"]) {
    call(line);
    expect(runner.tx.lastChanges.size).toBe(0);
  }
  expect([call("BF.EXISTS k a"), call("BF.MEXISTS k b c"), call("BF.CARD k")]).toEqual([1, [1, 0], 3]);
  expect(runner.callRaw("BF.INFO", "k").split("\r\n").join(" ")).toBe(
    "*10 +Capacity :100 +Size :184 +Number of filters :1 +Number of items inserted :3 +Expansion rate :2 ",
  );
  expect(call("BF.DEBUG k")).toEqual(["size:3", "bytes:152 hashes:8 capacity:100"]);
  expect([call("BF.INFO k capacity"), call("TYPE k")]).toEqual([[100], "MBbloom--"]);
});

test("Bloom filter commands reply with booleans and maps in RESP3", () => {
  const { runner } = start();
  runner.protocol = 3;
  runner.call("BF.RESERVE", "k", 0.01, 10, "NONSCALING");
  expect(runner.callRaw("BF.ADD", "k", "")).toBe("#t\r\n");
  expect(runner.callRaw("BF.MADD", "k", "", "b")).toBe("*2\r\n#f\r\n#t\r\n");
  expect(runner.callRaw("BF.MEXISTS", "k", "", "c")).toBe("*2\r\n#t\r\n#f\r\n");
  expect(runner.callRaw("BF.INFO", "k", "EXPANSION")).toBe("%1\r\n+Expansion rate\r\n_\r\n");
});

test.each([
  ["BF.RESERVE f 0.01 10", "item exists"],
  ["BF.RESERVE k x 10", "bad error rate"],
  ["BF.RESERVE k 1 10", "error rate must be in the range"],
  ["BF.RESERVE k 0 10", "error rate must be in the range"],
  ["BF.RESERVE k 0.1 1.5", "bad capacity"],
  ["BF.RESERVE k 0.1 0", "capacity must be in the range"],
  ["BF.RESERVE k 0.1 1073741825", "capacity must be in the range"],
  ["BF.RESERVE k 0.01 1000000000", "larger than 535298048 bytes"],
  ["BF.RESERVE k 0.1 10 EXPANSION", "no expansion"],
  ["BF.RESERVE k 0.1 10 EXPANSION x", "bad expansion"],
  ["BF.RESERVE k 0.1 10 EXPANSION 32769", "expansion must be in the range"],
  ["BF.RESERVE k 0.1 10 EXPANSION 2 NONSCALING", "cannot expand"],
  ["BF.RESERVE k 0.1 10 FAST", "syntax"],
  ["BF.INSERT k NOCREATE ITEMS a", "not found"],
  ["BF.INSERT f NOCREATE ERROR 0.1 ITEMS a", "NOCREATE cannot"],
  ["BF.INSERT k CAPACITY 10 ITEMS", "wrong number"],
  ["BF.INSERT k NONSCALING CAPACITY", "syntax"],
  ["BF.INSERT k ERROR 2 ITEMS a", "error rate must be in the range"],
  ["BF.INSERT k CAPACITY 1000000000 ITEMS a", "larger than"],
  ["BF.INFO k", "not found"],
  ["BF.INFO f BITS", "invalid information value"],
  ["BF.INFO f SIZE ITEMS", "wrong number"],
  ["BF.SCANDUMP k 0", "not found"],
  ["BF.SCANDUMP f -1", "invalid iterator"],
  ["BF.SCANDUMP f 99999999999", "invalid iterator"],
  ["BF.LOADCHUNK f 0 x", "invalid iterator"],
])("an invalid command is refused and changes nothing: %s", (line, text) => {
  const { runner, call } = start();
  call("BF.ADD f a");
  expect(call(line)).toEqual({ error: expect.stringContaining(text) });
  expect(runner.tx.lastChanges.size).toBe(0);
});

test("Bloom filter commands return WRONGTYPE for another type, except that BF.EXISTS and BF.MEXISTS return 0", () => {
  const { call } = start();
  call("SET k v");
  for (const line of "RESERVE k 0.1 1,ADD k a,MADD k a,INSERT k ITEMS a,INFO k,CARD k,SCANDUMP k 0,LOADCHUNK k 1 x".split(
    ",",
  )) {
    expect(call(`BF.${line}`)).toEqual({ error: ERRORS.wrongType });
  }
  expect([call("BF.EXISTS k v"), call("BF.MEXISTS k v")]).toEqual([0, [0]]);
});

test.each(["NONSCALING", "EXPANSION 0"])("a full filter with %s refuses only new items", (option) => {
  const { call } = start();
  const full = { error: "ERR non scaling filter is full" };
  expect(call(`BF.INSERT k CAPACITY 2 ERROR 0.0001 ${option} ITEMS a b c a`)).toEqual([1, 1, full, 0]);
  expect([call("BF.ADD k d"), call("BF.ADD k b"), call("BF.CARD k")]).toEqual([full, 0, 2]);
});

test("a filter refuses a new item if it would have to grow beyond its size limit", () => {
  const runner = new CommandRunner(dataCommands, { compareMisses: false });
  runner.call("BF.RESERVE", "k", 1e-9, 5000, "EXPANSION", 32_768);
  const replies = runner.call("BF.MADD", "k", ...items(5001)) as unknown[];
  expect(replies.slice(-2)).toEqual([1, { error: expect.stringContaining("cannot grow beyond") }]);
});

test("a filter keeps its expiry as it grows", () => {
  const { runner, call } = start();
  call("BF.ADD k a");
  call("PEXPIRE k 1000");
  runner.call("BF.MADD", "k", ...items(800));
  expect([call("PTTL k"), call("BF.INFO k FILTERS"), call("BF.INFO k CAPACITY")]).toEqual([1000, [4], [1500]]);
  runner.nowMs += 1000;
  expect([call("BF.EXISTS k a"), call("BF.ADD k b"), call("BF.CARD k"), call("PTTL k")]).toEqual([0, 1, 1, -1]);
});

test.each([
  [0.25, 19_000, "NONSCALING"],
  [0.01, 20_000, "NONSCALING"],
  [0.01, 1500, "NONSCALING"],
  [0.05, 1400, "EXPANSION 2"],
  [0.05, 2500, "EXPANSION 1"],
])("the measured error rate stays below %d with a capacity of %d and %s", (errorRate, capacity, option) => {
  const runner = new CommandRunner(dataCommands, { compareMisses: false });
  runner.call("BF.RESERVE", "k", errorRate, capacity, ...option.split(" "));
  runner.call("BF.MADD", "k", ...items(option === "NONSCALING" ? 1.2 * capacity : 10_000));
  const found = (runner.call("BF.MEXISTS", "k", ...items(10_000, "other")) as number[]).filter(Boolean);
  expect(found.length / 10_000).toBeLessThan(errorRate);
  expect(found.length / 10_000).toBeGreaterThan(errorRate / 3);
});

test("a large filter stores only the pages that its items touch, and loads them from disk in a batch", async () => {
  const run = (harness: EngineHarness, name: string, ...rest: (string | number)[]) => {
    const argv = Argv.of(name, "k", ...rest);
    return harness.run((tx) =>
      render(testMemory, 2, (reply) => commandNamed(name).execute({ argv, reply, tx })).toString(),
    );
  };
  const stored = await EngineHarness.open();
  await run(stored, "bf.reserve", 0.01, 300_000_000);
  expect(stored.space.sizeBytes).toBeLessThan(3 * 4096);
  await run(stored, "bf.madd", ...items(200));
  expect(stored.space.sizeBytes).toSatisfy((size: number) => size > 195 * 4096 && size < 220 * 4096);
  const cold = await stored.restartOnRemoteDisk();
  onTestFinished(() => cold.close());
  const before = cold.missCount;
  expect(await run(cold, "bf.madd", ...items(201))).toBe(`*201\r\n${":0\r\n".repeat(200)}:1\r\n`);
  // One miss for the key's record, three for the tree levels down to the filter's header, and two more for the items.
  expect(cold.missCount - before).toBeLessThanOrEqual(6);
});

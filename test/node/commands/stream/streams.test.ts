import { describe, expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { BLOCK } from "../../../../node/commands/table/command.ts";
import { findKeyPositions } from "../../../../node/commands/table/keys.ts";
import { FREE_PAGE_NUMBERS } from "../../../../node/engine/trees/tree-pages.ts";
import { checkStreams, StreamRunner } from "../../../support/commands/stream-runner.ts";

const MAX = "18446744073709551615";
const hex = (bytes: Buffer | undefined) => bytes?.toString("hex");

/** Builds the stream `s` with the ids 1-0 to `count`-0. The runner simulates no cache misses, so large streams stay fast. */
function filled(count: number, value = "v"): StreamRunner {
  const runner = new StreamRunner({ compareMisses: false });
  for (let i = 1; i <= count; i++) runner.call("XADD", "s", i, "f", value);
  return runner;
}

function factsOf(runner: StreamRunner, line: string): Record<string, unknown> {
  runner.protocol = 3;
  const facts = runner.run(line);
  runner.protocol = 2;
  return Object.fromEntries((Array.isArray(facts) ? facts[0] : facts) as Map<string, unknown>);
}

it("a stream is stored as the bytes that the format documentation shows", () => {
  const runner = new StreamRunner();
  runner.nowMs = 0x0102;
  for (const line of ["XADD s 5-1 a 1", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"]) runner.run(line);
  const id = "00000000000000050000000000000001";
  const counters = `${id}${"00".repeat(16)}0000000000000001ffffffffffffffff`;
  expect(hex(runner.tx.records.get("s")?.subarray(0, 65))).toBe(`2601010002000000000001000000000003${counters}`);
  expect(hex(runner.tx.pages.get("1:1"))).toContain(`${id}010101610131`);
  for (const element of [
    `006701${id}0000000000000001`,
    "010163020000000000000102",
    "01020263",
    `0103${id}0200000000000001020000000000000001`,
    `1300010402${id}`,
  ]) {
    expect(hex(runner.tx.pages.get("2:1"))).toContain(element);
  }
});

describe("stream ids", () => {
  it("are generated from the slot's time, or follow the last id if that is later", () => {
    const runner = new StreamRunner();
    runner.nowMs = 1000;
    expect([runner.run("XADD s * a 1"), runner.run("XADD s * a 2")]).toEqual(["1000-0", "1000-1"]);
    runner.nowMs = 1001;
    expect(runner.run("XADD s * a 3")).toBe("1001-0");
    runner.run(`XADD s 2000-${MAX} a 4`);
    expect(runner.run("XADD s 2000-* a 5")).toEqual({ error: expect.stringContaining("equal or smaller") });
    expect(runner.run("XADD s * a 5")).toBe("2001-0");
    expect(runner.run("XADD new 0-* a 1")).toBe("0-1");
  });

  it("cannot be generated once the stream has the largest possible id", () => {
    const runner = new StreamRunner();
    runner.run(`XADD s ${MAX}-${MAX} a 1`);
    expect(runner.run("XADD s * a 1")).toEqual({ error: expect.stringContaining("exhausted") });
    expect(runner.run(`XRANGE s ${MAX} +`)).toEqual([[`${MAX}-${MAX}`, ["a", "1"]]]);
    expect(runner.run(`XREAD STREAMS s ${MAX}-${MAX}`)).toBeNull();
  });
});

describe("XTRIM", () => {
  it("with ~ removes whole blocks of 100 entries, and at most 10,000 entries unless LIMIT is given", () => {
    const runner = filled(10_450);
    expect(runner.run("XTRIM s MAXLEN ~ 0 LIMIT 99")).toBe(0);
    expect(runner.run("XTRIM s MAXLEN ~ 0")).toBe(10_000);
    expect(runner.run("XTRIM s MINID ~ 10200")).toBe(100);
    expect(runner.run("XDEL s 10101 10200 10201")).toBe(3);
    expect(runner.run("XTRIM s MAXLEN ~ 151")).toBe(98);
    expect(factsOf(runner, "XINFO STREAM s")).toMatchObject({ length: 249, "radix-tree-keys": 3 });
    expect(runner.run("XTRIM s MAXLEN ~ 0 LIMIT 0")).toBe(249);
    expect(runner.run("TYPE s")).toBe("stream");
    checkStreams(runner.tx);
  });

  it("with ~ stays close to MAXLEN if the entries are large", () => {
    const runner = filled(20, "x".repeat(1500));
    expect(runner.run("XTRIM s MAXLEN ~ 5")).toBe(14);
  });

  it("of nearly all entries copies the rest to a new tree, without reading the removed entries", () => {
    const runner = filled(2000, "x".repeat(1000));
    expect(runner.run("XTRIM s MAXLEN 5")).toBe(1995);
    expect(runner.tx.readCount).toBeLessThan(12);
    expect([...runner.tx.pages.keys()].every((name) => name.startsWith("2:"))).toBe(true);
    expect(runner.run("XRANGE s - + COUNT 1")).toEqual([["1996-0", ["f", "x".repeat(1000)]]]);
    checkStreams(runner.tx);
  });

  it("can keep a stream going forever, because a tree that runs out of page numbers reuses free ones", () => {
    const runner = filled(40, "x".repeat(3000));
    runner.run("XGROUP CREATE s g 0");
    const record = runner.tx.records.get("s") as Buffer;
    for (const descriptor of [65, 97]) record.writeUInt32BE(2 ** 32 - FREE_PAGE_NUMBERS - 4, descriptor + 12);
    for (let i = 41; i <= 60; i++) {
      runner.call("XADD", "s", i, "f", "x".repeat(3000));
      runner.run(`XREADGROUP GROUP g ${`${i}`.repeat(1000)} STREAMS s >`);
    }
    const after = runner.tx.records.get("s") as Buffer;
    for (const [limit, descriptor] of [
      [57, 65],
      [61, 97],
    ] as const) {
      expect(after.readUInt32BE(descriptor + 12)).toBeLessThan(100);
      expect(after.readUInt32BE(limit)).toBeGreaterThan(2 ** 31);
      expect(after.readUInt32BE(limit)).toBeLessThan(2 ** 32 - FREE_PAGE_NUMBERS);
    }
    expect(runner.run("XRANGE s - +")).toHaveLength(60);
    checkStreams(runner.tx);
  });
});

describe("consumer groups", () => {
  it("measure idle time by the slot's clock", () => {
    const runner = new StreamRunner();
    for (const line of ["XADD s 1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g ann STREAMS s >"]) runner.run(line);
    runner.nowMs += 50;
    expect(runner.run("XPENDING s g IDLE 50 - + 9")).toEqual([["1-0", "ann", 50, 1]]);
    expect(runner.run("XPENDING s g IDLE 51 - + 9")).toEqual([]);
    expect(runner.run("XCLAIM s g bob 51 1")).toEqual([]);
    expect(runner.run("XINFO CONSUMERS s g")).toEqual([
      ["name", "ann", "pending", 1, "idle", 50],
      ["name", "bob", "pending", 0, "idle", 0],
    ]);
    expect(runner.run("XAUTOCLAIM s g bob 50 - JUSTID")).toEqual(["0-0", ["1-0"], []]);
    runner.nowMs += 7;
    expect(runner.run("XREADGROUP GROUP g bob STREAMS s 0")).toEqual([["s", [["1-0", ["f", "v"]]]]]);
    expect(runner.run("XPENDING s g - + 9")).toEqual([["1-0", "bob", 0, 2]]);
    expect(runner.run("XGROUP DELCONSUMER s g ann")).toBe(0);
    expect(runner.run("XGROUP CREATECONSUMER s g ann")).toBe(1);
  });

  it("need only a few page reads per command, however many entries are pending", () => {
    const runner = filled(12_000);
    for (const line of ["XGROUP CREATE s g 0", "XREADGROUP GROUP g ann COUNT 11990 STREAMS s >"]) runner.run(line);
    expect(runner.tx.pages.size).toBeGreaterThan(300);
    for (const line of [
      "XREADGROUP GROUP g bob COUNT 1 STREAMS s >",
      "XREADGROUP GROUP g ann COUNT 2 STREAMS s 7000",
      "XACK s g 5000",
      "XCLAIM s g bob 0 6000",
      "XAUTOCLAIM s g bob 0 8000 COUNT 2",
      "XPENDING s g",
      "XPENDING s g - + 10 bob",
      "XINFO GROUPS s",
      "XINFO STREAM s FULL",
      "XGROUP DELCONSUMER s g bob",
      "XGROUP SETID s g 0",
      "XGROUP DESTROY s g",
    ]) {
      expect(runner.run(line), line).not.toHaveProperty("error");
      expect(runner.tx.readCount, line).toBeLessThan(30);
    }
  });

  it("are not written by a command that finds nothing to do", () => {
    const runner = filled(2);
    for (const line of ["XGROUP CREATE s g $", "XGROUP CREATECONSUMER s g ann"]) runner.run(line);
    for (const line of [
      "XREADGROUP GROUP g ann STREAMS s >",
      "XACK s g 1",
      "XCLAIM s g ann 0 1",
      "XAUTOCLAIM s g ann 0 -",
      "XGROUP CREATECONSUMER s g ann",
      "XGROUP DELCONSUMER s g bob",
      "XGROUP DESTROY s h",
      "XTRIM s MAXLEN ~ 1",
      "XDEL s 3",
    ]) {
      runner.nowMs++;
      runner.run(line);
      expect(runner.tx.lastChanges.size, line).toBe(0);
    }
    expect(runner.run("XREADGROUP GROUP g bob BLOCK 0 STREAMS s >")).toBe(BLOCK);
  });

  it("count entries-read and lag exactly in 64 bits", () => {
    const runner = filled(2);
    runner.run("XSETID s 2 ENTRIESADDED 9223372036854775807");
    runner.run("XGROUP CREATE s g 0 ENTRIESREAD 9223372036854775805");
    runner.run("XREADGROUP GROUP g c COUNT 1 STREAMS s >");
    expect(factsOf(runner, "XINFO GROUPS s")).toMatchObject({ "entries-read": 9223372036854775806n, lag: 1 });
  });
});

it("XREADGROUP's keys are found even if a group, a consumer or a key is named like an option", () => {
  const { keys } = new StreamRunner().command("xreadgroup");
  const find = (line: string) => findKeyPositions(keys, Argv.of(...line.split(" ")));
  expect(find("XREADGROUP GROUP streams streams NOACK COUNT 1 STREAMS streams block > >")).toEqual([8, 9]);
  for (const rest of ["STREAMS a b >", "STREAMS", "COUNT STREAMS a >", "x STREAMS a >"]) {
    expect(find(`XREADGROUP GROUP g c ${rest}`), rest).toBeUndefined();
  }
});

describe("generic key commands", () => {
  function withGroup(): StreamRunner {
    const runner = new StreamRunner();
    for (let i = 1; i <= 6; i++) runner.call("XADD", "s", i, "f", "x".repeat(2000));
    for (const line of ["XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS s >"]) runner.run(line);
    return runner;
  }

  it("report a stream's type, encoding and memory usage", () => {
    const runner = withGroup();
    runner.run("SET text v");
    expect(runner.run("SCAN 0 TYPE stream")).toEqual(["0", ["s"]]);
    expect(runner.run("OBJECT ENCODING s")).toBe("stream");
    expect(runner.run("MEMORY USAGE s")).toBeGreaterThan(12_000);
    expect(runner.run("MEMORY USAGE s")).toBeLessThan(13_000);
    expect(runner.run("LLEN s")).toEqual({ error: expect.stringContaining("WRONGTYPE") });
  });

  it("copy and rename a stream with its groups and its expiry", () => {
    const runner = withGroup();
    const full = runner.run("XINFO STREAM s FULL");
    for (const line of ["PEXPIRE s 10", "COPY s copy", "XACK s g 1", "XADD s 7 f v", "RENAME copy new"])
      runner.run(line);
    expect(runner.run("XINFO STREAM new FULL")).toEqual(full);
    expect([runner.run("PTTL s"), runner.run("PTTL new")]).toEqual([10, 10]);
  });

  it.each(["SET s v", "XADD s 1 f v", "XGROUP CREATE s g $ MKSTREAM"])(
    "leak no pages when an expired stream is replaced by %s",
    (line) => {
      const runner = withGroup();
      runner.run("PEXPIRE s 10");
      runner.nowMs += 10;
      expect([runner.run("XLEN s"), runner.run("XACK s g 1")]).toEqual([0, 0]);
      expect(runner.run(line)).not.toHaveProperty("error");
      expect([...runner.tx.pages.keys()].filter((name) => /^[12]:/.test(name))).toEqual([]);
    },
  );
});

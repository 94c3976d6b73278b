/** Imports of files that real servers have saved, of old encodings, and of damaged files. */

import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { zstdCompressSync } from "node:zlib";
import { beforeAll, describe, expect, test } from "vitest";
import {
  readAll,
  startProgram,
  startProxy,
  startRedis,
  startTable,
  type TestEnd,
} from "../../support/backup/import-bench.ts";
import { FAR_MS, fillLarge, fillSmall, LIBRARY, numbered, readEverything } from "../../support/backup/rdb-data.ts";
import {
  bytesOf,
  exportFile,
  importFile,
  key,
  length,
  rdbFile,
  saveFile,
  saveFrom,
  startFrom,
  text,
  time,
} from "../../support/backup/rdb-files.ts";
import { readValue } from "../../support/commands/random-values.ts";
import { EXAMPLES, STREAMS } from "../../support/commands/rdb-examples.ts";
import { condaProgramPath, hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../../support/conda.ts";
import { freePort } from "../../support/free-port.ts";
import { canRun } from "../../support/not-run.ts";
import { seedOr } from "../../support/random-budget.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const SEED = seedOr(1);
const REDIS_8 = { name: "redis-server", version: "8.8.0" };
const VALKEY_9 = { name: "valkey-server", version: "9.1.0" };
const INSTALL_LIMIT_MS = 600_000;
const hasNewerServers = canRun(
  "the RDB files of Redis 8 and Valkey 9",
  [REDIS_8, VALKEY_9].every((pinned) => existsSync(condaProgramPath(pinned, pinned.name))) || hasMicromamba()
    ? ""
    : MICROMAMBA_ADVICE,
);

const string = (name: string, value = "v") => key(name, ["00", text(value)]);
const strings = (count: number) => numbered(count).map((name) => string(name, "new"));
const notCopied = (output: string) => output.match(/(?<=^not copied: ).*/gm)?.sort();

test(`an RDB file of Redis 7.0 is imported completely into a table and into a Redis (seed ${SEED})`, async () => {
  const [redis, table, other] = await Promise.all([
    startRedis("--maxmemory-policy", "allkeys-lfu"),
    startTable(),
    startRedis(),
  ]);
  await fillSmall(redis, SEED);
  const path = await saveFrom(redis);
  const run = await importFile(path, table.url);
  expect(run.text).toMatch(/^source: \S+, RDB version 10 of Redis 7\.0\.\d+, saved at 20\S+Z, .*B, 40 keys\ntarget: /);
  expect(run.text).toContain("copied 38 keys\nthe source has 38 keys; the target has 38 of them, and 38 in all\n");
  expect(run.text).toContain("copied 1 function library\n");
  expect([run.result, (await importFile(path, other.url)).result]).toEqual([true, true]);
  const expected = await readEverything(redis);
  expect([await readEverything(table), await readEverything(other)]).toEqual([expected, expected]);
});

test.each(["yes", "no"])(
  "an RDB import sends large values in pieces of about 1 MiB at most (rdbcompression %s)",
  async (isCompressed) => {
    const [redis, table] = await Promise.all([startRedis("--rdbcompression", isCompressed), startTable()]);
    await fillLarge(redis);
    let largestBytes = 0;
    const url = await startProxy(table, (command) => {
      largestBytes = Math.max(largestBytes, command.join("").length);
      return command;
    });
    expect((await importFile(await saveFrom(redis), url)).result).toBe(true);
    expect(largestBytes).toBeLessThan(1.1 * 1024 * 1024);
    expect(await readAll(table)).toEqual(await readAll(redis));
    expect(await table.ask("PEXPIRETIME", "large zset")).toBe(FAR_MS);
    const timesOf = async (end: typeof redis) =>
      JSON.stringify(await end.ask("XINFO", "STREAM", "large stream", "FULL")).match(/"3-1","c1",\d+,9/)?.[0];
    expect(await timesOf(table)).toBe((await timesOf(redis)) ?? "a delivery");
  },
);

describe.runIf(hasNewerServers)("RDB files of newer servers", () => {
  beforeAll(() => {
    for (const pinned of [REDIS_8, VALKEY_9]) installCondaProgram(pinned, pinned.name);
  }, INSTALL_LIMIT_MS);
  const programOf = (pinned: typeof REDIS_8) => condaProgramPath(pinned, pinned.name);

  test.each([
    [REDIS_8, "14 of Redis 8.8.0"],
    [VALKEY_9, "80 of Valkey 9.1.0"],
  ])(
    `a server's file can be imported, exported again and loaded by that server: %o (seed ${SEED})`,
    async (pinned, origin) => {
      const options = ["--save", "", "--maxmemory-policy", "allkeys-lru"];
      const [newer, reference, table] = await Promise.all([
        startProgram(programOf(pinned), options),
        startTable(),
        startTable(),
      ]);
      await fillSmall(newer, SEED);
      await newer.send([
        ["HSET", "expiring", "a", "1", "b", "2"],
        ["HEXPIRE", "expiring", "1000", "FIELDS", "1", "b"],
        ["HSET", "long expiring", ...numbered(1200)],
        ["HEXPIRE", "long expiring", "1000", "FIELDS", "1", "2"],
      ]);
      const run = await importFile(await saveFrom(newer), table.url);
      expect(run.text).toContain(`RDB version ${origin}`);
      expect(run.result).toBe(true);
      for (const name of ["expiring", "long expiring"]) {
        const command = ["HPEXPIRETIME", name, "FIELDS", "3", "a", "b", "2"];
        expect(await table.ask(...command)).toEqual(await newer.ask(...command));
        for (const end of [newer, table]) await end.ask("DEL", name);
      }
      // Newer servers format scores and streams differently in their replies, so compare two Pika tables instead.
      const exported = join(makeFolder(), "dump.rdb");
      expect((await exportFile(newer.url, exported)).result).toBe(true);
      expect((await importFile(exported, reference.url)).result).toBe(true);
      expect(await readEverything(table)).toEqual(await readEverything(reference));
      expect((await exportFile(table.url, exported)).result).toBe(true);
      const loaded = await startFrom(exported, programOf(pinned));
      expect(await loaded.send([["DBSIZE"], ["FCALL", "hello", "0"], ["GET", "compressed"]])).toEqual([
        38,
        "hi",
        "abc".repeat(1000),
      ]);
    },
  );

  test("an import reports Redis 8 values that a table does not support, and copies the remaining keys", async () => {
    const [newer, table] = await Promise.all([startProgram(programOf(REDIS_8), ["--save", ""]), startTable()]);
    await newer.send([
      ["ARSET", "array", "0", "hello", "1", "3.5", "a string that is longer than the small ones"],
      ["VADD", "vectors", "VALUES", "2", "1", "2", "element"],
      ["XADD", "produced", "IDMP", "producer", "first", "*", "f", "v"],
      ...["1-1", "2-1"].map((id) => ["XADD", "released", id, "f", "v"]),
      ["XGROUP", "CREATE", "released", "g", "0"],
      ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "released", ">"],
      ["XNACK", "released", "g", "FAIL", "IDS", "1", "1-1"],
      ["MSET", ...numbered(100)],
    ]);
    const run = await importFile(await saveFrom(newer), table.url);
    expect(notCopied(run.text)).toEqual([
      `"array": the type 'array' is not supported`,
      `"vectors": the type 'vectorset' of a module is not supported`,
      `part of "produced": its idempotent producers`,
      `part of "released": the release by XNACK of 1 of the 2 pending entries of group "g"`,
    ]);
    expect([run.result, await table.ask("DBSIZE")]).toEqual([false, 52]);
  });

  test("an import skips the slot size records in the file of a Redis Cluster node", async () => {
    const options = ["--save", "", "--cluster-enabled", "yes", "--cluster-port", String(await freePort())];
    const [node, table] = await Promise.all([startProgram(programOf(REDIS_8), options), startTable()]);
    await node.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383");
    await waitFor(async () => (await node.ask("SET", "a", "1")) === "OK");
    await node.ask("SET", "b", "2");
    expect((await importFile(await saveFrom(node), table.url)).result).toBe(true);
    expect(await readAll(table)).toEqual(await readAll(node));
  });
});

describe("synthetic RDB files", () => {
  const examples = EXAMPLES.filter(([name]) => name !== "bytes behind the value");
  const encodings = [
    ...examples.map(([name, version, body]) => ({ name, version, body })),
    ...STREAMS.map(([version, body]) => ({ name: `stream ${version}`, version, body })),
  ];

  test.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])(
    "an import of RDB version %i gives the same data as redis-server loads",
    async (version) => {
      const known = encodings.filter((encoding) => encoding.version <= version);
      const path = saveFile(
        rdbFile(version, [
          ["fe00", "fd 0000007f", string("until 2037"), "fd 01000000", string("expired")],
          version >= 3 ? ["fc", time(FAR_MS), string("in milliseconds")] : [],
          version >= 7 ? ["fa", text("unknown"), "c07b", "fb 0101"] : [],
          version >= 9 ? ["f8 4100", string("idle"), "f9 05", string("frequent")] : [],
          known.map(({ name, body }) => key(name, body)),
        ]),
      );
      const [loaded, table, redis] = await Promise.all([startFrom(path), startTable(), startRedis()]);
      expect([(await importFile(path, table.url)).result, (await importFile(path, redis.url)).result]).toEqual([
        true,
        true,
      ]);
      const expected = await readAll(loaded);
      expect(Object.keys(expected)).toEqual(expect.arrayContaining(known.map(({ name }) => name)));
      expect(await readAll(table)).toEqual(expected);
      // Skip the stream in the oldest RDB encoding.
      // Redis estimates its counters when loading it, and commands cannot reproduce those.
      expect({ ...(await readAll(redis)), "stream 9": expected["stream 9"] }).toEqual(expected);
      expect(await table.ask("PEXPIRETIME", "until 2037")).toBe(await loaded.ask("PEXPIRETIME", "until 2037"));
    },
  );

  test("an import decodes every encoding of the RDB versions after 10", async () => {
    const redis = await startRedis();
    for (const [name, version, body, type, contents] of examples.filter(([, version]) => version > 10)) {
      expect((await importFile(saveFile(rdbFile(version, key(name, body))), redis.url)).result, name).toBe(true);
      expect(await readValue(redis.ask, name), name).toEqual([type, contents]);
    }
  });

  test("template hashes and the hash encodings of Redis 7.4's release candidates are imported as plain hashes", async () => {
    const table = await startTable();
    const names = "0d 0d000000 0200 816102 816202 ff";
    const values = "0e 0e000000 0300 0701 0101 817802 ff";
    const records = [
      ["f2 07 02", text("a"), text("b")],
      key("29", ["1d 00", names, values]),
      key("30", ["1e", values]),
      key("31", ["1f 01 02", text("a"), text("b"), "c001", text("x")]),
      key("31 packed", ["1f 00", names, "c001", text("x")]),
      key("32", ["20 07 c001", text("x")]),
      key("22", ["16 02 00", text("a"), "c001 00", text("b"), text("x")]),
      key("23", "17 16 16000000 0600 816102 0101 0001 816202 817802 0001 ff"),
    ];
    expect((await importFile(saveFile(rdbFile(15, records)), table.url)).result).toBe(true);
    for (const name of ["29", "30", "31", "31 packed", "32", "22", "23"]) {
      expect(await readValue(table.ask, name), name).toEqual(["hash", ["a", "1", "b", "x"]]);
    }
  });

  test("an import reports unsupported or damaged records, and copies the keys that follow them", async () => {
    const table = await startTable();
    const module = "81 45e25238df912c03";
    const fields = ["01 05 02 06 03 00000000 04", time(0), "05", text("{}"), "00"];
    const records = [
      ["f7", module, "02 02", fields],
      ["f6", text("early"), text("LUA"), "01", text("about"), text("code")],
      key("json", ["07", module, fields]),
      key("bitmap", ["21 08", text("roaring")]),
      key("members", ["23", time(FAR_MS), "01 01", text("m")]),
      key("damaged", "10 07 ff000000 0000 ff"),
      key("no elements", "02 00"),
      string("k".repeat(1024 * 1024 + 1)),
      ["f1 f3 01 6b6d6574", fields, string("annotated")],
      string("last"),
    ];
    const path = saveFile(Buffer.concat([rdbFile(17, records), Buffer.from("*1\r\n$4\r\nPING\r\n")]));
    const run = await importFile(path, table.url);
    expect(notCopied(run.text)).toEqual([
      expect.stringMatching(/^"\(the key at offset \d+\)": its name is longer than 1 MiB$/),
      `"bitmap": roaring bitmaps are not supported`,
      expect.stringMatching(/^"damaged": its value at offset \d+ is damaged$/),
      expect.stringMatching(/^"json": its value at offset \d+ is damaged$/),
      `"members": expiries of set members are not supported`,
      `function library "early": it has the format of a release candidate of Redis 7.0`,
      `part of "annotated": the metadata that a module has attached to it`,
      expect.stringMatching(/^the 14 bytes from offset \d+ on, which follow the RDB data/),
    ]);
    expect(run.text).toContain("ignored: what the module 'ReJSON-RL' has saved outside of keys\n");
    expect(run.text).toContain("copied 2 keys; 1 had expired or were empty\nthe source has 7 keys; the target has 2");
    expect([run.result, Object.keys(await readAll(table)).sort()]).toEqual([false, ["annotated", "last"]]);
  });

  test("in a Valkey file, record type numbers are read with Valkey's meanings", async () => {
    const table = await startTable();
    const records = [
      ["f3", text("job"), "01 0a 13"],
      key("paths", ["17 01", text("p"), "01", text("f"), text("v")]),
      string("last"),
    ];
    const run = await importFile(saveFile(rdbFile(81, records)), table.url);
    expect(notCopied(run.text)).toEqual([
      `"paths": path hashes are not supported`,
      expect.stringContaining("the rest of 10 slots"),
    ]);
    expect(await table.ask("GET", "last")).toBe("v");
  });
});

describe("options of an RDB import", () => {
  const mixed = rdbFile(9, [
    string("a"),
    "fe02",
    string("b"),
    "fe00",
    string("c"),
    "fe20",
    string("d"),
    "fe02",
    string("e"),
  ]);
  const keysIn = async (end: TestEnd, database: string) =>
    (
      (
        await end.send([
          ["SELECT", database],
          ["KEYS", "*"],
        ])
      )[1] as string[]
    )
      .sort()
      .join("");

  test("by default databases keep their numbers, and a database that the target lacks is reported", async () => {
    const table = await startTable();
    const run = await importFile(saveFile(mixed), table.url);
    expect(run.text).toContain(
      "not copied: the source's database 32 (1 key), which the target does not have; pass --source-database N",
    );
    expect([run.result, await keysIn(table, "0"), await keysIn(table, "2")]).toEqual([false, "ac", "be"]);
  });

  test("one database of the file can be imported into a chosen database of the target", async () => {
    const table = await startTable();
    expect((await importFile(saveFile(mixed), `${table.url}/5`, { database: 32 })).result).toBe(true);
    expect((await importFile(saveFile(mixed), `${table.url}/6`)).result).toBe(false);
    expect([await keysIn(table, "0"), await keysIn(table, "5"), await keysIn(table, "6")]).toEqual(["", "d", "ac"]);
  });

  test("the target's existing keys and function libraries are kept unless --replace is given", async () => {
    const table = await startTable();
    await table.send([
      ["SET", "k", "old"],
      ["FUNCTION", "LOAD", LIBRARY.replace("'hi'", "'old'")],
    ]);
    const path = saveFile(rdbFile(10, ["f5", text(LIBRARY), string("k", "new")]));
    const state = () =>
      table.send([
        ["GET", "k"],
        ["FCALL", "hello", "0"],
      ]);
    const kept = await importFile(path, table.url);
    expect(kept.text).toMatch(
      /left 1 as the target had them.*function library "greetings": the target has other code/s,
    );
    expect([kept.result, await state()]).toEqual([false, ["old", "old"]]);
    await importFile(path, table.url, { isReplacing: true, skipsFunctions: true });
    expect(await state()).toEqual(["new", "old"]);
    expect([(await importFile(path, table.url, { isReplacing: true })).result, await state()]).toEqual([
      true,
      ["new", "hi"],
    ]);
  });
});

describe("failures of an RDB import", () => {
  const whole = rdbFile(9, [strings(10), key("list", ["01", length(100), numbered(100).map((name) => text(name))])]);

  test("a truncated file is refused with its offset and key, and --salvage imports the readable keys", async () => {
    const table = await startTable();
    const path = saveFile(whole.subarray(0, 120));
    expect((await importFile(path, table.url)).result).toBe(
      `${path} is truncated or damaged: it ends at offset 120, in the key "list" that begins at offset 79. Nothing was written to the target. ` +
        "Use an intact copy, or pass --salvage to import the 10 keys that can be read.",
    );
    expect(await table.ask("DBSIZE")).toBe(0);
    const salvaged = await importFile(path, table.url, { isSalvaging: true });
    expect(salvaged.text).toMatch(/copied 10 keys\n.*\nnot copied: whatever is lost because .* offset 120/);
    expect([salvaged.result, await table.ask("DBSIZE")]).toEqual([false, 10]);
  });

  test("a file with a wrong checksum is refused, but a checksum of 0 counts as no checksum", async () => {
    const table = await startTable();
    const changed = Buffer.from(whole.toString("latin1").replace("new", "now"), "latin1");
    const { result } = await importFile(saveFile(changed), table.url);
    expect(result).toMatch(
      new RegExp(`has a wrong checksum at offset ${whole.length - 8}: it says \\w{16}, .* Nothing was written`),
    );
    expect(await table.ask("DBSIZE")).toBe(0);
    const unchecked = await importFile(saveFile(changed.fill(0, whole.length - 8)), table.url);
    expect([unchecked.result, unchecked.text]).toEqual([true, expect.stringContaining("11 keys, no checksum\n")]);
  });

  test("a file that cannot be read as RDB is refused with the reason", async () => {
    const table = await startTable();
    const cases: [string, RegExp][] = [
      [saveFile(zstdCompressSync(whole)), /is not an RDB file: it is compressed with Zstandard, .* zstd -d/],
      [saveFile(Buffer.from("*2\r\n$6\r\nSELECT\r\n")), /is not an RDB file: it is an append-only file/],
      [saveFile(Buffer.from("name,value\n")), /is not an RDB file: offset 0 has no header/],
      [saveFile(Buffer.alloc(0)), /is truncated: it ends at offset 0, in its header/],
      [saveFile(rdbFile(9, "63")), /is damaged at offset 9: no record has the type 99/],
      [saveFile(rdbFile(40, "63")), /has the type 99 of the newer RDB version 40 at offset 9/],
      [saveFile(rdbFile(8, bytesOf("06"))), /cannot be read past offset 9: only its module/],
      [makeFolder(), /is a directory/],
      [join(makeFolder(), "missing.rdb"), /missing.rdb is neither a file nor a redis:\/\/ URL/],
      ["user:secret@host", /^the source is neither/],
    ];
    for (const [path, message] of cases) expect((await importFile(path, table.url)).result).toMatch(message);
  });

  test("the import retries after a broken connection, and repeats a write that the target has lost", async () => {
    const table = await startTable();
    let count = 0;
    const url = await startProxy(table, (command) => {
      if (command[0] !== "RESTORE") return command;
      count++;
      return count === 5 ? ["PING"] : count === 1200 ? "cut" : command;
    });
    const run = await importFile(saveFile(rdbFile(9, strings(2500))), url);
    expect(run.text).toMatch(/trying again.*1 of them found missing by the check/s);
    expect([run.result, await table.ask("DBSIZE")]).toEqual([true, 2500]);
  });

  test("a stopped import resumes after its last completed page of keys, unless the file has changed", async () => {
    const table = await startTable();
    const stop = new AbortController();
    const restored: string[] = [];
    const url = await startProxy(table, (command) => {
      if (command[0] === "RESTORE" && restored.push(command[1] as string) === 1500) stop.abort(new Error("stopped"));
      return command;
    });
    const stateFile = join(makeFolder(), "state.json");
    const path = saveFile(rdbFile(9, strings(2500)));
    const stopped = await importFile(path, url, { stateFile, signal: stop.signal });
    expect([stopped.result, stopped.text]).toEqual([
      "stopped",
      expect.stringContaining("copied at least 1,000 keys so far\nnot finished"),
    ]);
    const original = readFileSync(path);
    writeFileSync(path, rdbFile(9, strings(2501)));
    expect((await importFile(path, url, { stateFile })).result).toMatch(/belongs to another import/);
    writeFileSync(path, original);
    expect((await importFile(path, url, { stateFile })).result).toBe(true);
    expect([
      restored.filter((name) => name === "999").length,
      await table.ask("DBSIZE"),
      existsSync(stateFile),
    ]).toEqual([1, 2500, false]);
  });

  test("an import that was stopped during its final check copies all keys again if the target has since been flushed", async () => {
    const table = await startTable();
    const stop = new AbortController();
    const url = await startProxy(table, (command) => {
      if (command[0] === "EXISTS" && command[1] === "1100") stop.abort(new Error("stopped"));
      return command;
    });
    const stateFile = join(makeFolder(), "state.json");
    const path = saveFile(rdbFile(9, strings(1200)));
    expect((await importFile(path, url, { stateFile, signal: stop.signal })).result).toBe("stopped");
    await table.ask("FLUSHALL");
    expect([(await importFile(path, url, { stateFile })).result, await table.ask("DBSIZE")]).toEqual([true, 1200]);
  });

  test("the import stops if the file changes, and reports how many keys it has copied", async () => {
    const table = await startTable();
    const path = saveFile(rdbFile(9, strings(1500)));
    const url = await startProxy(table, (command) => {
      if (command[0] === "RESTORE" && command[1] === "0") appendFileSync(path, "more");
      return command;
    });
    const run = await importFile(path, url);
    expect([run.result, run.text]).toEqual([
      expect.stringContaining("was changed during the import"),
      expect.stringContaining("copied at least 1,000 keys"),
    ]);
  });
});

import { describe, expect, test } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { checkCollections } from "../../../support/commands/collection-invariants.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { budget, hangLimitMs, seedOr } from "../../../support/random-budget.ts";
import { geoFamily } from "../../../support/random-commands/geo.ts";
import { expectSameAsRedis, hasRedis } from "../../../support/redis/side-by-side.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { callOf, elements, outcomeOf, runWhole } from "../../../support/storage/test-run.ts";

function start() {
  const runner = new CommandRunner(dataCommands, { check: checkCollections });
  const call = (line: string) => runner.call(...(line.split(" ") as [string]));
  call("GEOADD k 0 0 zero 1 0 east 0 2 north -3 0 west");
  return { runner, call };
}

test("a point is stored as a score, and GEOPOS returns the centre of its geohash cell", () => {
  const { runner, call } = start();
  expect(call("ZSCORE k zero")).toBe(String(2 ** 51 + 2 ** 50));
  expect(call("GEOPOS k zero none")).toEqual([["0.00000268220901489", "0.00000126736058093"], null]);
  expect(call("GEOHASH k zero none")).toEqual(["s0000000000", null]);
  runner.protocol = 3;
  expect(runner.callRaw("GEOPOS", "k", "zero")).toBe("*1\r\n*2\r\n,0.00000268220901489\r\n,0.00000126736058093\r\n");
  expect(runner.callRaw("GEODIST", "k", "zero", "zero", "KM")).toBe("$6\r\n0.0000\r\n");
});

test("GEOADD validates all points before it adds any, and counts its changes as ZADD does", () => {
  const { call } = start();
  expect(call("GEOADD k 5 5 new 0.0078125 86 bad")).toEqual({
    error: "ERR invalid longitude,latitude pair 0.007812,86.000000",
  });
  expect(call("GEOADD k 1e21 -inf bad")).toEqual({
    error: "ERR invalid longitude,latitude pair 1000000000000000000000.000000,-inf",
  });
  expect(call("GEOADD k NX CH CH")).toEqual({ error: "ERR syntax error" });
  expect(call("GEOADD k XX CH 5 5 new 0 0 zero 2 0 east")).toBe(1);
  expect(call("GEOADD k NX 5 5 new 9 9 zero")).toBe(1);
  expect(call("GEOADD other XX 5 5 new")).toBe(0);
  expect(call("EXISTS other")).toBe(0);
});

test("geo searches find the members within a circle or a box, around a point or a member", () => {
  const { call } = start();
  expect(call("GEORADIUS_RO k 0 0 250 km DESC")).toEqual(["north", "east", "zero"]);
  expect(call("GEORADIUSBYMEMBER_RO k east 999 km COUNT 2")).toEqual(["east", "zero"]);
  expect(call("GEOSEARCH k FROMMEMBER zero BYBOX 700 10 km ASC")).toEqual(["zero", "east", "west"]);
  expect(call("GEOSEARCH k FROMLONLAT 0 0 BYRADIUS inf m COUNT 9223372036854775807 ANY")).toHaveLength(4);
});

test("equidistant members are returned in the same order with and without DESC", () => {
  const { call } = start();
  const names = elements(60, (i) => [`m${100 + i}`]);
  call(`GEOADD same ${names.map((name) => `1 1 ${name}`).join(" ")}`);
  expect(call("GEORADIUS same 0 0 999 km COUNT 3")).toEqual(names.slice(0, 3));
  expect(call("GEORADIUS same 0 0 999 km COUNT 3 DESC")).toEqual(names.slice(0, 3));
});

test("GEODIST between antipodal points is half the Earth's circumference", () => {
  const { call } = start();
  for (let latitude = 1; latitude < 40; latitude++) {
    call(`GEOADD k 10 ${latitude} here -170 ${-latitude} there`);
    expect(call("GEODIST k here there km")).toMatch(/^20020\.73/);
  }
});

test("a geo search with STORE overwrites its destination and the expiry, or deletes it if the result is empty", () => {
  const { call } = start();
  call("SET to text EX 99");
  expect(call("GEOSEARCHSTORE to k FROMMEMBER zero BYRADIUS 150 km STOREDIST")).toBe(2);
  expect([call("TTL to"), call("ZRANGE to 0 0 WITHSCORES")]).toEqual([-1, ["zero", "0"]]);
  expect(call("GEORADIUSBYMEMBER k zero 150 km STORE k")).toBe(2);
  expect(call("GEORADIUS none 0 0 1 km STORE to")).toBe(0);
  expect(call("EXISTS to k")).toBe(1);
});

test.each([
  ["GEORADIUS k 0 0 1 m STORE a COUNT 1 storedist b", [1, 11]],
  ["GEORADIUS k 0 0 1 m STORE store ASC", [1, 7]],
  ["GEORADIUSBYMEMBER store store 1 m STORE", [1]],
])("the key positions are found correctly in %s", (line, positions) => {
  const { command, argv } = callOf(line.split(" "));
  expect(command.keys.kind === "find" && command.keys.find(argv)).toEqual(positions);
});

test("a large GEOADD and a wide search give the same result in steps as in one go, also after a crash", async () => {
  const open = (disk: TestDisk) => new TestDataPlane(disk, { cacheBytes: 256 * 1024, segmentBytes: 1 << 20 }).lead(1);
  const points = elements(5000, (i) => [(i % 71) / 7, (i % 73) / 7, `member${i}`]);
  const first = await open(new TestDisk());
  expect(outcomeOf(first.replica(0).shard, ["GEOADD", "k", "CH", ...points])).toBe("long");
  expect(await first.run(0, "GEOADD", "k", "CH", ...points, 0, 99, "bad")).toMatch(/^-ERR invalid longitude/);
  expect(await first.run(0, "GEOADD", "k", "CH", ...points)).toBe(":5000\r\n");
  expect(await first.run(0, ..."GEORADIUS k 5 5 2000 km STOREDIST to".split(" "))).toBe(":5000\r\n");
  await first.endTurn();
  const digest = await first.replica(0).digest();
  const node = await open(await first.die());
  expect(await node.replica(0).digest()).toBe(digest);
  const { shard } = node.replica(0);
  for (const options of ["COUNT 7 WITHDIST", "DESC", "COUNT 1500 ANY", "WITHHASH"]) {
    const search = `GEOSEARCH k FROMLONLAT 5.1 5.2 BYRADIUS 700 km ${options}`.split(" ");
    const inSteps = await node.run(0, ...search);
    expect(inSteps).toBe(await runWhole(shard, search));
    expect(outcomeOf(shard, search)).toBe("long");
  }
  await node.plane.stop();
});

describe.runIf(hasRedis)("compared with redis-server", () => {
  /** Rounds stored distances to 10 digits. C's `sin` is not always correctly rounded, so Redis's last digits may differ. */
  const normalize = (reply: string, [, key]: readonly string[]) =>
    key === "{g}distances"
      ? reply.replace(/(?:\$\d+\r\n|,)([\d.e-]+)\r\n/g, (_, text) => `${Number(text).toPrecision(10)} `)
      : reply;

  test.each([seedOr(1), seedOr(1) + 1])(
    "random geo commands give the same replies, seed %i",
    { timeout: hangLimitMs() },
    async (seed) => {
      await expectSameAsRedis(geoFamily, { seed, count: budget(600), normalize });
    },
  );
});

import { expect, test } from "vitest";
import { differ } from "../../../migrate/compare/sides.ts";
import { Prng } from "../../../node/base/prng.ts";
import { compare, compareAsText } from "../../support/backup/compare-bench.ts";
import { importBetween, startProxy, startRedis, startTable, type TestEnd } from "../../support/backup/import-bench.ts";
import { drawValue } from "../../support/commands/random-values.ts";
import { freePort } from "../../support/free-port.ts";
import { waitFor } from "../../support/wait-for.ts";

type Commands = readonly (readonly string[])[];

async function write(ends: readonly TestEnd[], commands: Commands): Promise<void> {
  for (const end of ends) expect((await end.send(commands)).filter((reply) => "error" in Object(reply))).toEqual([]);
}

const range = (count: number) => Array.from({ length: count }, (_, index) => index);
const library = (name: string, result = 1) =>
  `#!lua name=${name}\nredis.register_function('${name}', function() return ${result} end)`;

/**
 * Returns the test cases by key.
 * Each case has the commands that create a value of `count` elements, the commands that change its element `at`, and the aspect
 * and element that compare must report.
 */
function listChanges(count: number, at: number): Record<string, readonly [Commands, Commands, string, string?]> {
  const names = range(count).map((index) => `e${index}`);
  const name = `e${at}`;
  const id = `${at + 1}-1`;
  const size = count > 1000 ? 2000 * count : 10 * count;
  const offset = String((at * size) / count);
  const string = [["SETRANGE", "K", String(size - 1), "x"]];
  const list = [["RPUSH", "K", ...names]];
  const set = [["SADD", "K", ...names]];
  const hash = [["HSET", "K", ...names.flatMap((each) => [each, "v"])]];
  const zset = [["ZADD", "K", ...names.flatMap((each) => ["0.1", each])]];
  const entries = (other = -1) => range(count).map((n) => ["XADD", "K", `${n + 1}-1`, "f", n === other ? "w" : "v"]);
  const stream = [
    ...entries(),
    ["XGROUP", "CREATE", "K", "g", "0"],
    ["XREADGROUP", "GROUP", "g", "ann", "STREAMS", "K", ">"],
    ["XGROUP", "CREATECONSUMER", "K", "g", "bob"],
  ];
  const expiring = [...set, ["EXPIRE", "K", "5000"]];
  return {
    byte: [[...string, ["APPEND", "K", "y".repeat(100)]], [["SETRANGE", "K", offset, "!"]], "value", offset],
    longer: [[...string, ["APPEND", "K", "y".repeat(100)]], [["APPEND", "K", "\0"]], "value", String(size + 100)],
    item: [list, [["LSET", "K", String(at), "other"]], "value", String(at)],
    pushed: [list, [["RPUSH", "K", ""]], "value", String(count)],
    added: [set, [["SADD", "K", "new"]], "value", "new"],
    removed: [set, [["SREM", "K", name]], "value", name],
    field: [hash, [["HSET", "K", name, "w"]], "value", name],
    newField: [hash, [["HSET", "K", "new", ""]], "value", "new"],
    score: [zset, [["ZADD", "K", "0.10000000000000002", name]], "value", name],
    unranked: [zset, [["ZREM", "K", name]], "value", name],
    entry: [entries(), [["DEL", "K"], ...entries(at)], "value", id],
    deleted: [entries(), [["XDEL", "K", id]], "value", id],
    lastId: [entries(), [["XSETID", "K", "99999-0"]], "value"],
    counter: [entries(), [["XSETID", "K", `${count}-1`, "ENTRIESADDED", "99999"]], "value"],
    group: [stream, [["XGROUP", "CREATE", "K", "h", "$"]], "groups", "h"],
    position: [stream, [["XGROUP", "SETID", "K", "g", "0"]], "groups", "g"],
    consumer: [stream, [["XGROUP", "DELCONSUMER", "K", "g", "bob"]], "groups", "g"],
    acked: [stream, [["XACK", "K", "g", id]], "groups", "g"],
    owner: [stream, [["XCLAIM", "K", "g", "bob", "0", id, "JUSTID"]], "groups", "g"],
    deliveries: [stream, [["XCLAIM", "K", "g", "ann", "0", id]], "groups", "g"],
    registers: [[["PFADD", "K", ...names]], [["PFADD", "K", ...range(50).map(String)]], "value"],
    type: [set, [["DEL", "K"], ...list], "type"],
    later: [expiring, [["EXPIRE", "K", "5200"]], "expiry"],
    lasting: [expiring, [["PERSIST", "K"]], "expiry"],
    gone: [hash, [["DEL", "K"]], "gone"],
  };
}

test.each([1, 2])(
  "compare detects every kind of small difference, and reports no equal key (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const [redis, table] = await Promise.all([startRedis(), startTable()]);
    await write(
      [redis],
      range(40).flatMap((index) => drawValue(random, `random:${index}`, [1, 2, 5, 20, 140])),
    );
    expect((await importBetween(redis.url, table.url)).result).toBe(true);
    const [source, target] = seed % 2 === 1 ? [redis, table] : [table, redis];
    const cases = Object.keys(listChanges(2, 0)).map((key, index) => {
      // Each case gets a small value with one seed, and with the other seed a value that is large enough to be read in pieces.
      const count = (index + seed) % 2 === 0 ? 2 + random.nextBelow(50) : 1060 + random.nextBelow(100);
      const [made, change, aspect, element] = listChanges(count, random.nextBelow(count))[key] ?? [];
      const named = (commands: Commands = []) =>
        commands.map((words) => words.map((word) => (word === "K" ? key : word)));
      const changed = random.nextBelow(2) === 0 ? source : target;
      const status = aspect !== "gone" ? "different" : changed === target ? "missing" : "extra";
      const finding = { key, status, aspect: aspect === "gone" ? status : aspect, element };
      return { made: named(made), change: named(change), changed, finding };
    });
    await write(
      [source, target],
      cases.flatMap(({ made }) => made),
    );
    const before = await compare(source.url, target.url);
    expect(before).toMatchObject({ findings: [], isEqual: true, databases: [{ keys: { equal: 40 + cases.length } }] });

    for (const { changed, change } of cases) await write([changed], change);
    const after = await compare(source.url, target.url);
    const byKey = (one: { key?: string | undefined }, other: { key?: string | undefined }) =>
      String(one.key).localeCompare(String(other.key));
    expect(
      after.findings.map(({ key, status, aspect, element }) => ({ key, status, aspect, element })).sort(byKey),
    ).toEqual(cases.map(({ finding }) => finding).sort(byKey));
    expect(after).toMatchObject({ isEqual: false, databases: [{ keys: { equal: 40 } }] });
  },
);

test("compare needs only read permissions, and ignores encodings, element order, small TTL differences and work keys", async () => {
  const plain = [
    "hash-max-listpack-entries",
    "zset-max-listpack-entries",
    "set-max-intset-entries",
    "hll-sparse-max-bytes",
  ];
  const reader = ["--user", "reader", "on", ">p", "~*", "+@read", "+info", "+select", "+function|list"];
  const [source, target] = await Promise.all([
    startRedis(...reader),
    startRedis(...reader, ...plain.flatMap((name) => [`--${name}`, "0"])),
  ]);
  const fill = (order: readonly string[], seconds: string) => [
    ["SADD", "set", ...order],
    ["HSET", "hash", ...order.flatMap((name) => [name, name])],
    ["ZADD", "zset", ...order.flatMap((name) => [name, name]), "-inf", "low", "1e21", "high"],
    ["PFADD", "visitors", ...order],
    ["SET", "session", "", "EX", seconds],
  ];
  await write([source], [...fill(["1", "2", "3"], "5000"), ["PFCOUNT", "visitors"]]);
  await write([target], [...fill(["3", "2", "1"], "5020"), ["SET", `pika-import:{7}${"a".repeat(43)}`, "half"]]);
  const [one, other] = [source, target].map(({ url }) => url.replace("//", "//reader:p@")) as [string, string];
  expect((await compareAsText(one, other)).text).toContain(
    "database 0: 5 keys in the source, 5 in the target; 5 equal\nthe source and the target are equal\n",
  );
  expect((await compare(one, other, { expiryToleranceMs: 2000 })).findings).toMatchObject([{ key: "session" }]);
});

test("compare checks the entries-read counter of consumer groups between two Redis servers", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const fill = (readCount: string) => [
    ["XADD", "s", "1-1", "f", "v"],
    ["XGROUP", "CREATE", "s", "g", "$", "ENTRIESREAD", readCount],
  ];
  await write([source], fill("1"));
  await write([target], fill("0"));
  const text = 'group "g": its entries-read is 1 in the source, 0 in the target';
  expect((await compare(source.url, target.url)).findings).toMatchObject([{ key: "s", text }]);
});

test("compare checks the expiries of hash fields, and handles a value that is far larger on one side", async () => {
  const [source, target] = await Promise.all([startTable(), startTable()]);
  // Use another database. Test nodes share one id, so compare would otherwise take the source and target for the same table.
  await target.ask("SELECT", "1");
  const fields = (count: number) => range(count).flatMap((index) => [`f${index}`, "v"]);
  const expire = (key: string, atMs: number) => ["HPEXPIREAT", key, String(atMs), "FIELDS", "1", "f1"];
  const atMs = Date.UTC(2100, 0);
  const keys = ["near", "small", "large", "wide"];
  await write(
    [source, target],
    keys.flatMap((key) => [["HSET", key, ...fields(key === "large" ? 1100 : 9)], expire(key, atMs)]),
  );
  await write(
    [target],
    [
      expire("near", atMs + 60_000),
      expire("small", atMs + 60_001),
      ["HPERSIST", "large", "FIELDS", "1", "f1"],
      ["HSET", "wide", "f7", "w".repeat(5_000_000)],
    ],
  );
  const { findings } = await compare(source.url, `${target.url}/1`);
  expect(findings.map(({ key, aspect, element }) => `${key} ${aspect} ${element}`).sort()).toEqual([
    "large expiry f1",
    "small expiry f1",
    "wide value f7",
  ]);
});

test("compare rechecks a key whose copy lags, and reports keys that keep changing or cannot be read", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await write([source, target], [["MSET", "lagging", "1", "hot", "0", "secret", "1", "module", "1", "cut", "1"]]);
  let reads = 0;
  let lagsLeft = 3;
  let cutsLeft = 1;
  const url = await startProxy(target, (command) => {
    const [name, key] = command;
    if (key === "cut" && cutsLeft-- > 0) return "cut";
    if (key === "secret") return ["NOSUCH"];
    if (key === "module" && name === "TYPE") return ["ECHO", "MBbloom--"];
    if (name !== "GET" && name !== "GETRANGE") return command;
    if (key === "hot") return ["ECHO", String(++reads)];
    return key === "lagging" && lagsLeft-- > 0 ? ["ECHO", "0"] : command;
  });
  const report = await compare(source.url, url);
  expect(report.findings.map(({ key, status }) => `${key} ${status}`).sort()).toEqual([
    "hot unsettled",
    "module unreadable",
    "secret unreadable",
  ]);
  expect(report.databases).toMatchObject([{ keys: { equal: 2, unsettled: 1, unreadable: 2 } }]);
});

test("compare covers all databases and the function libraries, unless the URLs name a database", async () => {
  const [source, target] = await Promise.all([startRedis("--databases", "20"), startTable()]);
  const inDatabase = (number: number, key: string) => [
    ["SELECT", String(number)],
    ["SET", key, "v"],
  ];
  const load = (code: string) => ["FUNCTION", "LOAD", code];
  await write([source], [...inDatabase(2, "a"), ...inDatabase(19, "b"), load(library("same")), load(library("one"))]);
  await write([target], [...inDatabase(5, "a"), load(library("same")), load(library("two"))]);
  await write([source], [load(library("code", 1))]);
  await write([target], [load(library("code", 2))]);
  expect((await compareAsText(source.url, target.url)).text.match(/^(missing|extra|different).*/gm)).toEqual([
    "missing: the source's database 19 (1 key), which the target does not have",
    'different: function library "code": its code differs',
    'missing: function library "one": it is only in the source',
    'extra: function library "two": it is only in the target',
    'missing: "a" in database 2: the string is only in the source',
    'extra: "a" in database 5: the string is only in the target',
  ]);
  const keysOnly = { skipsFunctions: true };
  expect((await compare(`${source.url}/2`, `${target.url}/5`, keysOnly)).isEqual).toBe(true);
  expect((await compare(`${source.url}/0`, target.url, keysOnly)).isEqual).toBe(true);
  const { findings } = await compare(source.url, `${target.url}/0`, keysOnly);
  expect(findings.map(({ status }) => status)).toEqual(["skipped", "skipped"]);
  await expect(compare(target.url, `${target.url}/0`)).rejects.toThrow("the source and the target are the same");
});

test("compare and import find a table's databases even if INFO keyspace is empty because a leader is slow", async () => {
  const [table, redis] = await Promise.all([startTable(), startRedis()]);
  await write(
    [table],
    [
      ["SELECT", "3"],
      ["SET", "a", "v"],
    ],
  );
  // The proxy can also cut the connection at PIKA KEYSPACE, which is the fallback for counting the keys.
  let cutsLeft = 0;
  const url = await startProxy(table, (command) => {
    if (command.join(" ") === "INFO keyspace") return ["ECHO", "# Keyspace\r\n"];
    return command.join(" ") === "PIKA KEYSPACE" && cutsLeft-- > 0 ? "cut" : command;
  });
  expect((await compare(url, redis.url)).findings).toMatchObject([{ status: "missing", key: "a", database: 3 }]);
  expect((await compare(redis.url, url)).findings).toMatchObject([{ status: "extra", key: "a", database: 3 }]);
  cutsLeft = 1;
  expect((await importBetween(url, redis.url)).result).toBe(true);
  expect(await compare(url, redis.url)).toMatchObject({ isEqual: true, databases: [{}, { keys: { equal: 1 } }] });
});

test("compare reports only the first 1,024 bytes of a long member that differs", async () => {
  const member = Buffer.alloc(1_000_000, "m");
  expect(differ("value", "", { element: member }).element?.head).toHaveLength(1024);
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await write([source], [["SADD", "s", String(member)]]);
  await write([target], [["SADD", "s", "other"]]);
  const element = { base64: member.toString("base64", 0, 1024), sizeBytes: member.length };
  expect((await compare(source.url, target.url)).findings).toMatchObject([{ key: "s", element }]);
});

test("a sampled compare draws keys evenly from both sides, and escapes and limits the keys that it prints", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const fill = (prefix: string) => [["MSET", ...range(3000).flatMap((index) => [`${prefix}${index}`, "v"])]];
  await write([source], fill("s\x1b\xff\n"));
  await write([target], fill("t"));
  const report = await compare(source.url, target.url, { sampleSize: 300 });
  expect(report.databases).toMatchObject([{ keys: { missing: 300, extra: 300 } }]);
  const [, order] = (await target.ask("SCAN", "0", "COUNT", "10000")) as [string, string[]];
  const places = report.findings
    .filter(({ status }) => status === "extra")
    .map(({ key }) => order.indexOf(String(key)));
  for (const third of range(3))
    expect(places.filter((place) => Math.floor(place / 1000) === third).length).toBeGreaterThan(65);
  expect(report.findings[0]?.key).toEqual({ base64: expect.stringMatching(/^cxv\//) });
  const { text } = await compareAsText(source.url, target.url, { sampleSize: 5, findingLimit: 1 });
  expect(text).toMatch(/\nmissing: "s\\x1b\\xff\\x0a\d+": the string is only in the source\n.*\nnot shown: 9 more/);
});

test("compare reads all masters of a Redis Cluster, and does not trust a scan while a slot migrates", async () => {
  const [bus, otherBus] = [String(await freePort()), String(await freePort())];
  const start = (port: string) => startRedis("--cluster-enabled", "yes", "--cluster-port", port);
  const [one, other, table] = await Promise.all([start(bus), start(otherBus), startTable()]);
  await write([one], [["CLUSTER", "ADDSLOTSRANGE", "0", "8191"]]);
  await write(
    [other],
    [
      ["CLUSTER", "ADDSLOTSRANGE", "8192", "16383"],
      ["CLUSTER", "MEET", "127.0.0.1", String(one.port), bus],
    ],
  );
  for (const { ask } of [one, other])
    await waitFor(async () => String(await ask("CLUSTER", "INFO")).includes("state:ok"));
  await write([other, table], [["SADD", "a", "1"]]);
  await write([one, table], [["SADD", "b", "1"]]);
  expect(await compare(one.url, table.url)).toMatchObject({ isEqual: true, databases: [{ keys: { equal: 2 } }] });
  await write([one, table], [["FUNCTION", "LOAD", library("half")]]);
  await write([one], [["CLUSTER", "SETSLOT", "1", "MIGRATING", String(await other.ask("CLUSTER", "MYID"))]]);
  expect((await compare(table.url, one.url)).findings).toMatchObject([
    { status: "different", subject: "function" },
    { status: "unsettled", subject: "scan" },
  ]);
});

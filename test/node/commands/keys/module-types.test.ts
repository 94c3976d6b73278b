/** Tests that the generic key commands work on JSON documents and Bloom filters. */

import { describe, expect, test } from "vitest";
import { commandNamed, dataCommands } from "../../../../node/commands/registry.ts";
import { type ModuleId, ModuleWriter } from "../../../../node/datatypes/dump/rdb-modules.ts";
import { Permissions } from "../../../../node/meta/acl/permissions.ts";
import { ERRORS } from "../../../../node/resp/error-texts.ts";
import { hashSlot } from "../../../../node/shard/hash/slot-hash.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";

const MIB = 1024 * 1024;
const SMALL = '{"2":1.0,"1":[9007199254740993,"x"]}';
const LARGE = JSON.stringify(Array.from({ length: 5000 }, (_, i) => `element${i}`));
const WRONG_TYPE = { error: expect.stringMatching(/^WRONGTYPE/) };

/** The sample values. In their commands, `KEY` is a placeholder for the key. */
const VALUES = [
  { what: "a small JSON document", type: "ReJSON-RL", create: `JSON.SET KEY $ ${SMALL}`, read: "JSON.GET KEY" },
  { what: "a large JSON document", type: "ReJSON-RL", create: `JSON.SET KEY $ ${LARGE}`, read: "JSON.GET KEY" },
  { what: "a small Bloom filter", type: "MBbloom--", create: "BF.MADD KEY a b", read: "BF.MEXISTS KEY a b c" },
  {
    what: "a large, sparse Bloom filter",
    type: "MBbloom--",
    create: "BF.INSERT KEY CAPACITY 2000000 ITEMS a b",
    read: "BF.MEXISTS KEY a b c",
  },
];

const on = (line: string, key: string) => line.replace("KEY", key);

function payloadOf(id: ModuleId, ...texts: string[]): Buffer {
  const writer = new ModuleWriter(id);
  for (const text of texts) writer.string(Buffer.from(text));
  return writer.end().finish(10);
}

async function hashOf(plane: Pick<TestDataPlane, "replica">): Promise<string> {
  return (await hashSlot(await plane.replica(0).openStored(), { pause: () => undefined })).hash;
}

async function scanAll(client: RespClient, type: string): Promise<string[]> {
  const keys: string[] = [];
  let cursor = "0";
  do {
    const [next, page] = (await client.call(`SCAN ${cursor} TYPE ${type}`)) as [string, string[]];
    keys.push(...page);
    cursor = next;
  } while (cursor !== "0");
  return keys.sort();
}

describe.each(VALUES)("$what", ({ type, create, read }) => {
  test("can be moved between slots and databases, also in scripts and transactions, with the same result on a follower", async () => {
    const nodes = await openNodes({ quota: { maxBytes: 64 * MIB } });
    const client = nodes.client(2);
    const [a, b, c, d] = [0, 1, 2, 3].map((slot) => `${nodes.tagOf(slot)}k`) as [string, string, string, string];
    await client.pipeline(on(create, a), `PEXPIREAT ${a} 9000000000000`, "SET text v");
    const value = await client.call(on(read, a));
    expect(value).not.toHaveProperty("error");
    expect(await client.pipeline(`TYPE ${a}`, `OBJECT ENCODING ${a}`, `MGET ${a}`)).toEqual([type, "raw", [null]]);
    for (const line of ["GET KEY", "APPEND KEY x", "STRLEN KEY", "SETBIT KEY 1 1", "PFADD KEY a", "SORT KEY"]) {
      expect(await client.call(on(line, a)), line).toEqual(WRONG_TYPE);
    }

    expect(await client.pipeline(`RENAME ${a} ${b}`, `COPY ${b} ${b}2`)).toEqual(["OK", 1]);
    const queued = await client.pipeline("MULTI", `COPY ${b} ${c}`, `COPY ${c} ${a} DB 1`, on(read, c), "EXEC");
    expect(queued.at(-1)).toEqual([1, 1, value]);
    const script = "redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1])) return redis.call(unpack(ARGV))";
    expect(await client.call(["EVAL", script, "2", c, d, ...on(read, d).split(" ")])).toEqual(value);
    expect(await scanAll(client, type.toLowerCase())).toEqual([b, `${b}2`, c, d].sort());
    // Five copies of the filter would take 10 MiB if its unwritten pages were stored.
    expect(nodes.usedBytes).toBeLessThan(MIB);
    expect(await client.pipeline(`MOVE ${b}2 1`, `PEXPIREAT ${c} 1`, `SET ${d} v`, `TYPE ${c}`, `TYPE ${d}`)).toEqual([
      ...[1, 1, "OK", "none", "string"],
    ]);

    await nodes.caughtUp();
    const lines = [on(read, b), `PEXPIRETIME ${b}`, "SELECT 1", on(read, a), on(read, `${b}2`)];
    expect(await nodes.client(1).pipeline("READONLY", ...lines)).toEqual(["OK", value, 9e12, "OK", value, value]);
    nodes.limit({ maxBytes: 1 });
    nodes.skip(1000);
    const leader = nodes.client(0);
    expect(await leader.call(on(create, "new"))).toEqual({ error: expect.stringMatching(/^OOM/) });
    expect(await leader.call(`UNLINK ${b}`)).toBe(1);
    expect(nodes.complaints).toEqual([]);
  });

  test("survives a crash and a snapshot transfer, and is included in the slot's digest", async () => {
    const start = (disk: TestDisk) => new TestDataPlane(disk).lead(1);
    const first = await start(new TestDisk());
    await first.run(0, ...on(create, "k").split(" "));
    const value = await first.run(0, ...on(read, "k").split(" "));
    await first.endTurn();
    const [node, copy] = [await start(await first.die()), await start(new TestDisk())];
    const replica = copy.replica(0);
    replica.becomeFollower(node.replica(0).term);
    const source = await node.replica(0).openSnapshot();
    const sink = await replica.installSnapshot(source);
    for (let chunk = await source.next(MIB); chunk.length > 0; chunk = await source.next(MIB)) await sink.write(chunk);
    await source.close();
    await sink.commit();
    await replica.becomeLeader(replica.term + 1);
    expect(await copy.run(0, ...on(read, "k").split(" "))).toBe(value);
    expect(await hashOf(copy)).toBe(await hashOf(node));
    await copy.run(0, ...(type === "ReJSON-RL" ? "JSON.CLEAR k" : "BF.ADD k c").split(" "));
    await copy.endTurn();
    expect(await hashOf(copy)).not.toBe(await hashOf(node));
  });
});

test("JSON and Bloom filter commands support keyspace events, tracking, SCAN TYPE and ACL categories", async () => {
  const nodes = await openNodes({ firstKeys: ["", "c"] });
  const [client, subscriber, tracker] = [nodes.client(0), nodes.client(0), nodes.client(0)];
  await client.call("CONFIG SET notify-keyspace-events KA");
  await subscriber.call("PSUBSCRIBE __keyspace@0__:*");
  await tracker.pipeline("HELLO 3", "CLIENT TRACKING ON", "JSON.GET doc", "BF.EXISTS bf a");
  await client.pipeline("JSON.SET doc $ 1", "BF.ADD bf a");
  const events = (await subscriber.takePushes(2)) as string[][];
  expect(events.map((event) => event.at(-1))).toEqual(["json.set", "bf.add"]);
  expect((await tracker.takePushes(2)).flat(2).sort()).toEqual(["bf", "doc", "invalidate", "invalidate"]);
  // In a Range table, SCAN uses the ordered index.
  expect([await scanAll(client, "ReJSON-RL"), await scanAll(client, "MBbloom--")]).toEqual([["doc"], ["bf"]]);

  const own = dataCommands.filter(({ name }) => /^(json|bf)\./.test(name));
  const listed = (await client.pipeline("ACL CAT json", "ACL CAT bloom")).flat();
  expect(listed).toEqual(expect.arrayContaining(own.map(({ name }) => name)));
  const isAllowed = (rules: string, name: string) => new Permissions(rules).selectors[0]?.verdictOn(commandNamed(name));
  for (const { name, isWrite } of own) {
    const verdicts = ["+@all", "+@write", "+@read", "+@all -@json -@bloom"].map((rules) => isAllowed(rules, name));
    expect(verdicts, name).toEqual([true, isWrite, !isWrite, false]);
  }
});

test.each(VALUES)("RESTORE in a log entry below feature level 4 refuses a value of type $type", ({ create }) => {
  const runner = new CommandRunner(dataCommands);
  const [name = "", ...rest] = on(create, "a").split(" ");
  runner.call(name, ...rest);
  const restore = () => [
    runner.call("RESTORE", "b", 0, runner.call("DUMP", "a") as string),
    runner.call("EXISTS", "b"),
  ];
  runner.level = 3;
  expect(restore()).toEqual([{ error: ERRORS.badDumpData }, 0]);
  runner.level = 4;
  expect(restore()).toEqual(["OK", 1]);
});

describe("the DUMP payload of a module type", () => {
  const JSON_3 = { name: "ReJSON-RL", version: 3 };

  test("holds a JSON document as text, from which RESTORE removes the whitespace", () => {
    expect(payloadOf(JSON_3, "1").subarray(0, -10).toString("hex")).toBe("078145e25238df912c0305c00100");
    const runner = new CommandRunner(dataCommands);
    expect(runner.call("RESTORE", "k", 0, payloadOf(JSON_3, ' { "a" : [ 1, 2 ] } '))).toBe("OK");
    expect(runner.call("DUMP", "k")).toBe(payloadOf(JSON_3, '{"a":[1,2]}').toString("latin1"));
  });

  test.each([
    [payloadOf(JSON_3, '{"a":'), /^ERR Bad data format: .*JSON/],
    [payloadOf(JSON_3), /^ERR Bad data format$/],
    [payloadOf(JSON_3, "1", "2"), /^ERR Bad data format$/],
    [payloadOf({ ...JSON_3, version: 4 }, "1"), /^ERR Bad data format: version 4 of the type 'ReJSON-RL' .*JSON\.GET/],
    [payloadOf({ name: "TSDB-TYPE", version: 1 }), /^ERR Bad data format$/],
    [payloadOf({ name: "MBbloom--", version: 4 }, "1"), /^ERR Bad data format/],
  ])("is refused if it is malformed or unsupported, and the old value stays: case %#", (payload, error) => {
    const runner = new CommandRunner(dataCommands);
    runner.call("SET", "k", "v");
    expect(runner.call("RESTORE", "k", 0, payload, "REPLACE")).toEqual({ error: expect.stringMatching(error) });
    expect(runner.call("GET", "k")).toBe("v");
  });
});

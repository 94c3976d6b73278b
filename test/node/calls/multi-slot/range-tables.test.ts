/** Tests a Range table on three linked nodes, through client connections. */

import { hash } from "node:crypto";
import { describe, expect, test } from "vitest";
import { declaredRules } from "../../../../node/meta/acl/rules.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { TableQuota } from "../../../../node/meta/tables/table-quota.ts";
import { ERRORS } from "../../../../node/resp/error-texts.ts";
import { sendMany } from "../../../support/clients/common-calls.ts";
import type { LinkedNodes, LinkedOptions } from "../../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TABLE = tableId(1);
/** The first keys of five slots, whose numbers are not in key order. Keys that begin with a hash tag are in the last slot. */
const firstKeys = ["m", "g", "", "t", "zz"];
const CROSS_SLOT = { error: ERRORS.crossSlot };
const VALUE = "v".repeat(1000);
const LIBRARY =
  "#!lua name=lib\nredis.register_function('bump', function(keys) return redis.call('incr', keys[1]) end)";

const errorWith = (text: string) => ({ error: expect.stringContaining(text) });

/** Starts three nodes, and waits until each has a link to the other two. */
async function open(options: LinkedOptions, quota?: TableQuota): Promise<LinkedNodes> {
  const nodes = await openNodes({ quota, firstKeys, ...options });
  const all = [0, 1, 2].map((index) => nodes.node(index).calls);
  await waitFor(() =>
    all.every((one) => all.every((other) => one === other || one.forwardingClient.find(other.routes.self))),
  );
  return nodes;
}

function keyCounts({ leaders }: LinkedNodes): number[] {
  return leaders.toSorted((a, b) => a.slot - b.slot).map(({ recordCount }) => recordCount);
}

/** Checks that all replicas of each slot have the same data, which shows that each entry was replayed in the right slot. */
async function expectEqualReplicas(nodes: LinkedNodes): Promise<void> {
  for (const leader of nodes.leaders) {
    const holders = [0, 1, 2].map((i) => nodes.node(i).plane).filter((one) => one.executors.find(TABLE, leader.slot));
    await waitFor(() =>
      holders.every((one) => one.executors.find(TABLE, leader.slot)?.state.index === leader.state.index),
    );
    const digests = await Promise.all(holders.map(({ replicas }) => replicas.find(TABLE, leader.slot)?.digest()));
    expect(digests.length).toBeGreaterThan(1);
    expect(digests).toEqual(digests.map(() => digests[0]));
  }
  expect(nodes.complaints).toEqual([]);
}

describe("a Range table with Spread leaders", () => {
  test("keeps each key in its range, whichever node is asked, and splits commands by range", async () => {
    const nodes = await open({ isSpread: true });
    const keys = ["", "f\u00ff", "a{m}", "g", "m", "m{a}", "szz", "t", "z", "zz"];
    for (const [i, key] of keys.entries()) expect(await nodes.client(i % 3).call(["SET", key, `${i}`])).toBe("OK");
    expect(keyCounts(nodes)).toEqual([3, 1, 3, 2, 1]);
    const client = nodes.client(2);
    expect(await client.call(["MGET", ...keys])).toEqual(keys.map((_, i) => `${i}`));
    expect(await client.pipeline("MSET b 1 h 1 u 1", "DEL b h m absent", "DBSIZE")).toEqual(["OK", 3, 10]);
    await expectEqualReplicas(nodes);
  });

  test("limits a transaction or a script to the keys of one range, and ignores hash tags", async () => {
    const nodes = await open({ isSpread: true });
    const script = "return redis.call('mset', KEYS[1], 1, ARGV[1], 2)";
    for (const client of [0, 1].map((node) => nodes.client(node))) {
      const replies = await client.pipeline("WATCH m1 s", "MULTI", "SET m1 x", "RENAME m1 p", "GETDEL p", "EXEC");
      expect(replies.at(-1)).toEqual(["OK", "OK", "x"]);
      expect(await client.call(["EVAL", script, "1", "g", "lzz"])).toBe("OK");
      expect(await client.call(["EVAL", script, "1", "g", "m"])).toEqual(errorWith("non local key"));
      expect(await client.pipeline("RENAME a{x} m{x}", "WATCH a{x} m{x}")).toEqual([CROSS_SLOT, CROSS_SLOT]);
      const refused = await client.pipeline("MULTI", "SET lzz 1", "SET m 1", "EXEC");
      expect(refused.slice(2)).toEqual([CROSS_SLOT, errorWith("EXECABORT")]);
    }
    const [watcher, writer] = [nodes.client(1), nodes.client(2)];
    await watcher.call("WATCH m1 s");
    await writer.call("SET s 1");
    expect((await watcher.pipeline("MULTI", "SET p 1", "EXEC")).at(-1)).toBeNull();
    await expectEqualReplicas(nodes);
  });

  test("allows KEYS in a transaction or a script only for a prefix within the same range", async () => {
    const nodes = await open({ isSpread: true });
    const client = nodes.client(0);
    const script = "return redis.call('keys', ARGV[1])";
    await client.call("MSET h2 v h1 v i v z v zz v");
    expect((await client.pipeline("MULTI", "KEYS h*", "DEL i", "EXEC")).at(-1)).toEqual([["h1", "h2"], 1]);
    expect(await client.call(["EVAL", script, "1", "g", "h*"])).toEqual(["h1", "h2"]);
    expect(await client.call(["EVAL", script, "1", "z", "z*"])).toEqual(errorWith("non local key"));
    expect((await client.pipeline("MULTI", "GET a", "KEYS h*", "DISCARD"))[2]).toEqual(CROSS_SLOT);
  });

  test("allows BY and GET patterns in SORT only if their prefix lies within the range of the sorted key", async () => {
    const nodes = await open({ isSpread: true });
    const client = nodes.client(1);
    await client.pipeline("SADD tids 1 2", "MSET w1 9 w2 3 v1 one v2 two");
    expect(await client.pipeline("SORT tids BY w* GET v* STORE u", "LRANGE u 0 -1")).toEqual([2, ["two", "one"]]);
    // All these patterns reach outside the range of `tids`. For example, the keys that match `z*` span two ranges.
    const others = ["BY z*", "GET a*", "BY *", "BY {tids}*"];
    expect(await client.pipeline(...others.map((one) => `SORT tids ${one}`))).toEqual(others.map(() => CROSS_SLOT));
    await expectEqualReplicas(nodes);
  });

  test("makes a loaded function available in every range", async () => {
    const nodes = await open({ isSpread: true });
    const client = nodes.client(2);
    expect(await client.call(["FUNCTION", "LOAD", LIBRARY])).toBe("lib");
    const calls = ["a", "g", "m", "t", "zz"].map((key) => `FCALL bump 1 ${key}`);
    expect(await client.pipeline(...calls)).toEqual([1, 1, 1, 1, 1]);
    expect(await client.pipeline("FUNCTION FLUSH", "FCALL bump 1 zz")).toEqual(["OK", errorWith("not found")]);
    await expectEqualReplicas(nodes);
  });

  test("notifies blocked clients, tracking clients and subscribers of writes in any range", async () => {
    const nodes = await open({ isSpread: true });
    const [blocked, tracking, listening, writer] = [nodes.client(0), nodes.client(0), nodes.client(0), nodes.client(2)];
    await tracking.pipeline("HELLO 3", "CLIENT TRACKING ON", "GET h");
    await listening.pipeline("CONFIG SET notify-keyspace-events E$", "SUBSCRIBE __keyevent@0__:set");
    const popped = blocked.call("BLPOP a h1 t 0");
    await waitFor(async () => String(await tracking.call("INFO clients")).includes("blocked_clients:1"));
    await writer.call("RPUSH h1 x");
    expect(await popped).toEqual(["h1", "x"]);
    await waitFor(async () => (await writer.call("SET h 1")) === "OK" && listening.pushes.length > 0);
    expect((await tracking.takePushes(1))[0]).toEqual(["invalidate", ["h"]]);
    expect(listening.pushes[0]).toEqual(["message", "__keyevent@0__:set", "h"]);
  });

  test("enforces a user's key patterns, and hides the split keys from a user who cannot read all keys", async () => {
    const nodes = await open({ isSpread: true });
    const passwordHashes = [hash("sha256", "pw")];
    const userOf = (name: string, rules: string) => ({ name, rules: declaredRules(rules), passwordHashes });
    nodes.limit(undefined, { passwordHashes, users: [userOf("all", "%R~* +@all"), userOf("own", "~h* +@all")] });
    const [own, all] = [nodes.client(0), nodes.client(0)];
    const denied = errorWith("NOPERM");
    expect(await own.pipeline("AUTH default_own pw", "SET h 1", "SET i 1")).toEqual(["OK", "OK", denied]);
    expect(await own.call(["EVAL", "return redis.call('get', 'i')", "1", "h"])).toEqual(errorWith("can't access"));
    const questions = ["PKCLUSTER KEYRANGE h", "PKCLUSTER KEYRANGE i", "PKCLUSTER RANGES"];
    expect(await own.pipeline(...questions)).toEqual([1, denied, denied]);
    await all.call("AUTH default_all pw");
    expect(await all.call("PKCLUSTER RANGES")).toHaveLength(5);
  });
});

describe.each([
  ["a Together table", {}],
  ["a consistent table", { isConsistent: true }],
])("%s", (_, options) => {
  test("runs commands, transactions, scripts and functions across ranges, with the same result on its followers", async () => {
    const nodes = await open(options);
    const client = nodes.client(2);
    const steps = [
      "MSET a 1 h 2 w1 9 w2 3",
      "RENAME a zzz",
      "RPUSH b 1 2",
      "SORT b BY w* STORE n",
      "LMOVE n i LEFT LEFT",
    ];
    const replies = await client.pipeline("WATCH a zzz", "MULTI", ...steps, "EXEC");
    expect(replies.at(-1)).toEqual(["OK", "OK", 2, 2, "2"]);
    expect(keyCounts(nodes)).toEqual([1, 2, 1, 2, 1]);
    expect(await client.call(["EVAL", "return redis.call('incrby', 'h', redis.call('get', 'zzz'))", "0"])).toBe(3);
    expect(await client.call(["FUNCTION", "LOAD", LIBRARY])).toBe("lib");
    expect(await client.call("FCALL bump 1 zzz")).toBe(2);
    // This set is large enough to make SUNIONSTORE run in steps.
    await client.call(["SADD", "c", ...Array.from({ length: 10_000 }, (_, i) => `e${i}`)]);
    expect(await client.pipeline("SUNIONSTORE u c", "RENAME u j", "SCARD j")).toEqual([10_000, "OK", 10_000]);
    await expectEqualReplicas(nodes);
  });
});

test.each([
  ["outside a transaction", true, (line: string) => [line]],
  ["in a transaction", false, (line: string) => ["MULTI", line, "EXEC"]],
])("RANDOMKEY does not favour the keys of small ranges: %s", async (_, isSpread, wrap) => {
  const nodes = await open({ isSpread });
  const client = nodes.client(2);
  const draw = async () => [(await client.pipeline(...wrap("RANDOMKEY"))).at(-1)].flat()[0];
  await client.call(["MSET", ...Array.from({ length: 500 }, (_, i) => [`g${i}`, "v"]).flat()]);
  await client.call("SELECT 1");
  expect(await draw()).toBeNull();
  await client.call("MSET a v m v zz v");
  expect(["a", "m", "zz"]).toContain(await draw());
  await client.call(["MSET", ...Array.from({ length: 500 }, (_, i) => [`t${i}`, "v"]).flat()]);
  // A uniform choice of keys returns a, m or zz once in 170 draws. Choosing a random slot first would do so 3 times in 4.
  let loneCount = 0;
  for (let i = 0; i < 60; i++) if (!String(await draw()).startsWith("t")) loneCount++;
  expect(loneCount).toBeLessThan(15);
});

describe("the quota of a Range table", () => {
  const maxBytes = 200_000;

  test("can be used up by one range, after which all ranges refuse writes", async () => {
    const nodes = await open({ isSpread: true }, { maxBytes });
    const client = nodes.client(0);
    const replies = await sendMany(client, 250, (i) => `SET h${i} ${VALUE}`);
    expect(replies.at(-1)).toEqual(errorWith("OOM"));
    expect(nodes.usedBytes).toBeGreaterThan(maxBytes);
    await waitFor(() => nodes.table(2).usedBytes > maxBytes);
    expect(await client.call("SET a 1")).toEqual(errorWith("OOM"));
  });

  test("evicts keys from a full range to make room for writes to an empty range on another node", async () => {
    const nodes = await open({ isSpread: true }, { maxBytes, evictionPolicy: "volatile-lru" });
    const client = nodes.client(0);
    const replies = await sendMany(client, 300, (i) => `SET h${i} ${VALUE} EX 1000`);
    await waitFor(() => nodes.usedBytes <= maxBytes && nodes.table(2).usedBytes === nodes.usedBytes);
    replies.push(...(await sendMany(client, 100, (i) => `SET a${i} ${VALUE}`)));
    expect(new Set(replies)).toEqual(new Set(["OK"]));
    await waitFor(() => nodes.usedBytes <= maxBytes, { what: "the table to be within its limit" });
    expect(keyCounts(nodes)).toEqual([0, expect.toSatisfy((count) => count > 50 && count < 100), 100, 0, 0]);
    await expectEqualReplicas(nodes);
  });
});

/** Tests the hard ceiling above `quota.maxBytes`, on three linked nodes that hold more than 64 MiB. */

import { expect, test } from "vitest";
import { waitsForRoom } from "../../../node/calls/table-limits.ts";
import { deleteOfTypeCommand } from "../../../node/commands/keys/pattern-delete.ts";
import { commandNamed, dataCommands } from "../../../node/commands/registry.ts";
import type { DataCommand } from "../../../node/commands/table/command.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import type { LinkedNodes } from "../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";

const MIB = 1024 * 1024;
const TIGHT = { maxBytes: 1000 };
const ROOMY = { maxBytes: 1024 * MIB };
const LONG_NAME = "n".repeat(4000);
/**
 * The growth that is tolerated above the ceiling. An expiry or a pending entry adds at most this once per key, field or entry.
 */
const BOUNDED_BYTES = 200;

const SEED = [
  ...[
    "DEL str brief hash list set zset x doc",
    "SET str v",
    "HSET hash f v g w",
    "HEXPIRE hash 1000 FIELDS 1 g",
    "RPUSH list a b",
    "SADD set a b",
    'JSON.SET doc $ {"a":1,"b":[1,2]}',
  ],
  ...["SET brief v EX 1000", "ZADD zset 0 a 0 b", "XADD x 1-1 f v", "XADD x 2-1 f v", "XGROUP CREATE x g 0"],
  "XREADGROUP GROUP g c COUNT 1 STREAMS x >",
];

/** Writes without the flag `denyoom` that a table accepts even above its hard ceiling. They use the keys from `SEED`. */
const TAKEN = [
  ...["del str", "unlink str", "getdel str", "delex str", "delifeq str v", "delvx str v", "move str 2"],
  ...["expire str 1000", "pexpire str 1000000", "expireat str 9999999999", "pexpireat str 9999999999000"],
  ...["persist brief", "getex str EX 1000", "swapdb 0 3", "hdel hash f", "hgetdel hash FIELDS 1 f"],
  ...["hgetex hash EX 1000 FIELDS 1 f", "hpersist hash FIELDS 1 g", "srem set a", "spop set"],
  ...["lpop list", "rpop list", "ltrim list 0 0", "lrem list 0 a", "lmpop 1 list LEFT"],
  ...["blpop list 0.001", "brpop list 0.001", "blmpop 0.001 1 list LEFT"],
  ...["zrem zset a", "zpopmin zset", "zpopmax zset", "zmpop 1 zset MIN"],
  ...["bzpopmin zset 0.001", "bzpopmax zset 0.001", "bzmpop 0.001 1 zset MIN"],
  ...["zremrangebyrank zset 0 0", "zremrangebyscore zset 0 0", "zremrangebylex zset - +"],
  ...["xack x g 1-1", "xdel x 1-1", "xdelex x IDS 1 1-1", "xackdel x g IDS 1 1-1", "xtrim x MAXLEN 0"],
  ...["xgroup setid x g 0", "xgroup destroy x g", "xgroup delconsumer x g c"],
  ...["xreadgroup GROUP g c STREAMS x >", "xreadgroup GROUP g c STREAMS x 0"],
  ...["json.del doc $.a", "json.forget doc", "json.clear doc", "json.arrpop doc $.b", "json.arrtrim doc $.b 0 0"],
  ...["xclaim x g c 0 1-1", "xautoclaim x g c 0 0"],
];
const REFUSED = [
  ...["rename str new", "renamenx str new", "smove set new a", "xclaim x g new 0 1-1", "xautoclaim x g new 0 0"],
  ...["xreadgroup GROUP g new STREAMS x >", "xreadgroup GROUP g new BLOCK 1 STREAMS x 0"],
];
/**
 * The ways to send a command: alone, in MULTI, and in a script.
 * The script writes first, because a table that is full but below its ceiling lets such a script keep writing.
 */
const WAYS: readonly ((client: RespClient, words: readonly string[]) => Promise<unknown>)[] = [
  (client, words) => client.call(words),
  async (client, words) => (await client.pipeline("MULTI", words.join(" "), "EXEC")).slice(1),
  (client, words) => client.call(["EVAL", "redis.call('DEL', 'none') return redis.pcall(unpack(ARGV))", "0", ...words]),
];

const isOom = (reply: unknown) => JSON.stringify(reply ?? null).includes("OOM command not allowed");
const isOf = (line: string, { name }: DataCommand) => `${line} `.startsWith(`${name.replace("|", " ")} `);

/** Starts nodes, and fills database 1 up to the hard ceiling. The script for that may write even when the table is full. */
async function openAboveCeiling(): Promise<LinkedNodes> {
  const nodes = await openNodes({ quota: TIGHT });
  const client = nodes.client(0);
  await client.call("SELECT 1");
  const script = `redis.call('LTRIM', 'none', 0, 0) return redis.call('SET', ARGV[1], string.rep('v', ${MIB}))`;
  let count = 0;
  while (count < 70 && (await client.call(["EVAL", script, "0", `ballast${count}`])) === "OK") count++;
  expect([64, 65]).toContain(count);
  return nodes;
}

async function seed(nodes: LinkedNodes, client: RespClient): Promise<void> {
  nodes.limit(ROOMY);
  await client.pipeline(...SEED);
  nodes.limit(TIGHT);
}

test("above the quota's hard ceiling, no write command can grow the table, however it is sent", async () => {
  const nodes = await openAboveCeiling();
  const client = nodes.client(0);
  const writes = dataCommands.filter(({ isWrite, isProgram }) => isWrite && !isProgram);
  const lines = [...TAKEN, ...REFUSED];
  const unknown = writes.filter((command) => !command.isLimited && !lines.some((line) => isOf(line, command)));
  // A new write command needs the flag `denyoom`, or a line in TAKEN or REFUSED. The next test covers the flush commands.
  expect(unknown.map(({ name }) => name)).toEqual(["flushdb", "flushall", "pkpatternmatchdel"]);
  await seed(nodes, client);
  expect(await client.pipeline("PKPATTERNMATCHDEL * zset", "PKPATTERNMATCHDEL st?")).toEqual([1, 1]);

  for (const send of WAYS) {
    const isInScript = send === WAYS[2];
    for (const { name, arity, traits } of writes.filter(({ isLimited }) => isLimited)) {
      if (isInScript && traits.includes("notInScripts")) continue;
      const words = name.split("|");
      while (words.length < Math.abs(arity)) words.push("1");
      expect(isOom(await send(client, words)), name).toBe(true);
    }
    for (const line of lines) {
      const words = line.split(" ");
      if (isInScript && line.includes("BLOCK")) continue;
      await seed(nodes, client);
      const { usedBytes } = nodes;
      for (let at = 1; at < words.length; at++) await send(client, words.with(at, LONG_NAME));
      const reply = await send(client, words);
      expect(isOom(reply), line).toBe(REFUSED.includes(line));
      if (!isOom(reply) && !isInScript) expect(JSON.stringify(reply ?? null), line).not.toMatch(/ERR|WRONG|NOGROUP/);
      expect(nodes.usedBytes - usedBytes, line).toBeLessThan(BOUNDED_BYTES);
    }
  }
  await nodes.caughtUp();
  expect(nodes.complaints).toEqual([]);
});

test("above the hard ceiling, a refused write changes nothing, and deletions still work", async () => {
  const nodes = await openAboveCeiling();
  const [client, far] = [nodes.client(0), nodes.client(2)];
  const run = (script: string) => far.call(["EVAL", script, "0"]);
  nodes.limit(ROOMY);
  await client.call(["FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('a', function() return 1 end)"]);
  await client.call(["FUNCTION", "LOAD", "#!lua name=b\nredis.register_function('b', function() return 1 end)"]);
  await seed(nodes, client);

  const move = "local job = redis.call('LPOP', 'list') redis.pcall('RPUSH', 'busy', job)";
  const { opCount } = nodes.table(0).counts;
  nodes.limit({ ...TIGHT, maxOpsPerSecond: 1_000_000 });
  expect(JSON.stringify(await run(move))).toContain("above its hard ceiling of 64 MiB, so nothing was changed");
  expect(nodes.table(0).counts.opCount).toBe(opCount + 2);
  expect(isOom(await run(`#!lua flags=allow-oom\n${move}`))).toBe(true);
  const slow = "local n = 0 for i = 1, 5e6 do n = n + i end";
  expect(isOom(await run(`redis.call('DEL', 'str') ${slow} ${move}`))).toBe(true);
  expect(isOom((await far.pipeline("MULTI", "LPOP list", "RENAME str new", "EXEC")).at(-1))).toBe(true);
  expect(isOom(await far.call(`XCLAIM x g ${"c".repeat(MIB)} 0 1-1`))).toBe(true);
  expect(isOom(await far.call("XREADGROUP GROUP g new BLOCK 0 STREAMS x >"))).toBe(true);
  expect(await far.pipeline("LLEN list", "GET str")).toEqual([2, "v"]);

  nodes.limit(TIGHT, { isRestoring: true });
  expect(nodes.table(0).refuseAboveCeiling()).toBeDefined();
  nodes.table(0).hasDeclaredRestore = true;
  expect(nodes.table(0).refuseAboveCeiling()).toBeUndefined();
  // A table that can evict keys refuses nothing, and makes these commands wait for the eviction instead.
  nodes.limit({ ...TIGHT, evictionPolicy: "volatile-lru" });
  expect(nodes.table(0).refuseAboveCeiling()).toBeUndefined();
  const waiting = dataCommands.filter(
    (command) => !command.isLimited && !command.isProgram && waitsForRoom({ ...command, command }, nodes.table(0)),
  );
  expect(waiting.map(({ name }) => name).sort()).toEqual([...new Set(REFUSED.map((one) => one.split(" ")[0]))].sort());
  const waits = [deleteOfTypeCommand, commandNamed("eval")].map((command) =>
    waitsForRoom({ isWrite: true, command }, nodes.table(0)),
  );
  expect(waits).toEqual([false, true]);
  // The table has few keys with a TTL. Once they are evicted, it answers OOM again.
  while (!isOom(await far.call("RENAMENX list list"))) expect(nodes.table(0).exceedsCeiling).toBe(true);

  expect(await run("if redis.call('GET', 'str') == 'v' then return redis.call('DEL', 'str') end")).toBe(1);
  expect(await far.pipeline("FUNCTION DELETE a", "FUNCTION FLUSH")).toEqual(["OK", "OK"]);
  expect(await far.pipeline("SELECT 1", "DEL ballast0 ballast1", "SELECT 0", "RENAME list new")).toEqual([
    ...["OK", 2, "OK", "OK"],
  ]);
  expect(await far.pipeline("FLUSHDB", "FLUSHALL", "SET again 1")).toEqual(["OK", "OK", "OK"]);
  await nodes.caughtUp();
  expect(nodes.complaints).toEqual([]);
});

test("a multi-slot command is checked against its own table's ceiling, not that of the previous transaction", async () => {
  const nodes = await openNodes({ quota: ROOMY });
  const client = nodes.client(0);
  const keys = [1, 2].map((slot) => `${nodes.tagOf(slot)}x`);
  // Use plain commands for the setup: no transaction or script of this table may run before the XREADGROUP.
  for (const key of keys) await client.pipeline(`XGROUP CREATE ${key} g 0 MKSTREAM`, `XADD ${key} 1-1 f v`);
  for (let i = 0; i < 65; i++) await client.call(["SET", `ballast${i}`, "v".repeat(MIB)]);
  nodes.limit(TIGHT);
  expect(nodes.table(0).exceedsCeiling).toBe(true);
  expect(isOom(await client.call(`XREADGROUP GROUP g new STREAMS ${keys.join(" ")} > >`))).toBe(true);
});

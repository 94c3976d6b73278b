import assert from "node:assert/strict";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { decodeReplies } from "../../support/clients/reply-decoder.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { randomScript } from "../../support/commands/random-scripts.ts";
import { LinkedNodes } from "../../support/nodes/linked-nodes.ts";
import { seeds } from "../../support/random-budget.ts";
import { RandomSource } from "../../support/random-commands/family.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { hasRedis } from "../../support/redis/side-by-side.ts";

const SHA_OF_RETURN_1 = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

const SCRIPTS = [
  ...[
    "return 1 +",
    "return nosuch",
    "x = 1",
    "error('a\\r\\nb')",
    "error({err = 'MY code'})",
    "error()",
    "error(true)",
    "error(12)",
  ],
  ...[
    "local function f()\nerror('up', 2) end\nf()",
    "return {pcall(redis.call, 'nosuch')}",
    "return {pcall(error, {1})}",
  ],
  ...["return {xpcall(function() redis.call('incr') end, function(e) return e.err end)}", "return redis.call()"],
  ...[
    "return redis.pcall('multi')",
    "return redis.pcall('eval', 'return 1', 0)",
    "return redis.pcall('config', 'get', 'x')",
  ],
  ...[
    "return redis.pcall('object', 'nosuch')",
    "return redis.pcall('select', 'x')",
    "return redis.call('cluster', 'reset')",
  ],
  ...[
    "return cjson.encode(redis.pcall('get'))",
    "return redis.call('publish', 'c', 'm')",
    "return #redis.call('time')",
  ],
  ...[
    "return redis.call('info', 'server'):match('redis_version:[%d.]+')",
    "return redis.call('command', 'getkeys', 'get', 'k')",
  ],
  ...[
    "return redis.error_reply('one')",
    "return redis.error_reply('-A b')",
    "return redis.error_reply(1)",
    "return {err = ''}",
  ],
  ...[
    "return redis.status_reply('a\\n\\255')",
    "return redis.status_reply()",
    "return redis.sha1hex(1)",
    "redis.setresp(4)",
  ],
  ...[
    "redis.log(9, 'x')",
    "redis.log('x', 'y')",
    "redis.log(redis.LOG_DEBUG, 'x', {})",
    "redis.set_repl(4)",
    "redis.set_repl()",
  ],
  ...[
    "return redis.acl_check_cmd('get')",
    "return redis.acl_check_cmd('nosuch')",
    "return {redis.breakpoint(), redis.debug()}",
  ],
  ...[
    "return {redis.replicate_commands(), redis.REDIS_VERSION_NUM, _VERSION}",
    "return 0/0",
    "return -0.5",
    "return 2^63",
  ],
  ...[
    "return {verbatim_string = {format = 'md', string = 'text'}}",
    "return {verbatim_string = {}, 1}",
    "return {1, nil, 3}",
  ],
  ...[
    "return tostring(coroutine.running())",
    "coroutine.yield()",
    "return loadstring('return 1')()",
    "return {loadstring('+')}",
  ],
  ...[
    "local n = 0 return load(function() n = n + 1 return ({'return ', 7})[n] end)()",
    "setmetatable(redis, {})",
    "math.random(0)",
  ],
  ...[
    "local t = {} for k in pairs(redis) do t[#t + 1] = k end table.sort(t) return t",
    "return rawget(_G, 'io')",
    "return _G[{}]",
  ],
  ...["local j = cjson.new() j.encode_sparse_array(true) return {j.encode({[99] = 1}), cjson.encode_sparse_array()}"],
  ...[
    "local j = cjson.new() j.encode_invalid_numbers('null') return j.encode({1/0, cjson.null})",
    "cjson.encode_keep_buffer('x')",
  ],
  ...[
    "cjson.encode()",
    "cjson.decode({})",
    "cjson.encode(tostring)",
    "cmsgpack.pack()",
    "struct.pack('i')",
    "struct.size('i33')",
  ],
  ...[
    "#!lua",
    '#!lua "\nreturn 1',
    "#!lua flags=no-writes,\nreturn 1",
    "#!lua flags=no-cluster\nerror('line')",
    "#!\nreturn 1",
  ],
];

const COMMANDS = [
  ...["eval return 1x", "eval return 1", "eval return -1", "evalsha short x", `evalsha ${SHA_OF_RETURN_1} x`],
  ...["script flush now", "script flush", `evalsha ${SHA_OF_RETURN_1} 0`, "script load +", "script kill"],
  ...["script nosuch", "script exists"],
].map((line) => line.split(" "));

describe.runIf(hasRedis)("compared with redis-server", () => {
  let redis: RedisServer;
  let nodes: LinkedNodes;
  let client: RespClient;
  beforeAll(async () => {
    [redis, nodes] = await Promise.all([
      RedisServer.start(),
      new LinkedNodes({ slots: 8, cacheBytes: 256 * 1024 }).start(),
    ]);
    client = await RespClient.connect(nodes.node(2).server.port);
  });
  afterAll(async () => {
    client.close();
    await Promise.all([redis.stop(), nodes.stop()]);
    expect(nodes.complaints).toEqual([]);
  });

  async function compare(protocol: string, commands: readonly (readonly string[])[]): Promise<void> {
    const all = [["hello", protocol], ["flushall"], ...commands];
    const [ours, theirs] = await Promise.all([client.exchange(all), redis.exchange(all)]);
    const differences = all.flatMap((command, i) => {
      const [own, its] = [ours[i]?.toString("latin1"), theirs[i]?.toString("latin1")];
      return i === 0 || own === its ? [] : [{ command, own, its }];
    });
    assert.deepEqual(differences.slice(0, 12), []);
  }

  it.each(["2", "3"])("scripts with edge cases give identical replies in RESP%s", (protocol) =>
    compare(protocol, [...SCRIPTS.map((script) => ["eval", script, "0"]), ...COMMANDS]),
  );

  it("EVAL, EVALSHA, their _RO variants and SCRIPT give identical replies, also in a transaction", () =>
    compare("2", [
      ["script", "flush"],
      ["multi"],
      ["script", "load", "return 1"],
      ["evalsha", SHA_OF_RETURN_1.toUpperCase(), "0"],
      ["eval", "redis.call('set', 'kept', 1) error('later')", "0"],
      ["eval_ro", "return redis.call('get', 'kept')", "0"],
      ["exec"],
      ["evalsha_ro", SHA_OF_RETURN_1, "0"],
      ["eval_ro", "return redis.pcall('del', 'kept')", "0"],
      ["eval_ro", "#!lua\nreturn 1", "0"],
      ["script", "exists", SHA_OF_RETURN_1, "no", "0".repeat(40)],
    ]));

  it.each(seeds({ first: 1, count: 2 }))("random scripts give identical replies, seed %i", async (seed) => {
    const random = new RandomSource(seed);
    const scripts = Array.from({ length: 400 }, () => ["eval", randomScript(random), "2", "one", "two", "7"]);
    await compare(String(2 + (seed % 2)), scripts);
    await nodes.caughtUp();
    const [led, followed] = [0, 1].map((node) =>
      Promise.all([...nodes.node(node).plane.replicas.all()].map((one) => one.digest())),
    );
    expect(await followed).toEqual(await led);
  });

  it("SRANDMEMBER varies within a script, and math.random varies between the scripts of a transaction", async () => {
    const draws = "local seen = {} for i = 1, 8 do seen[i] = redis.call('srandmember', 's') end return seen";
    const members = Array.from({ length: 100 }, (_, i) => `m${i}`);
    const number = ["eval", "return math.random(2^30)", "0"];
    const replies = await client.exchange([
      ["sadd", "s", ...members],
      ["multi"],
      ["eval", draws, "0"],
      number,
      number,
      ["exec"],
    ]);
    const [drawn, first, second] = decodeReplies(replies.at(-1) as Buffer)[0] as [string[], number, number];
    expect(new Set(drawn).size).toBeGreaterThan(1);
    expect(first).not.toBe(second);
  });
});

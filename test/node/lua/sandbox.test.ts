import { describe, expect, it } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { nextTurn } from "../../../node/base/clock.ts";
import type { ScriptWorld } from "../../../node/lua/redis-library.ts";
import { type Invocation, Sandbox } from "../../../node/lua/sandbox.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { decodeReplies } from "../../support/clients/reply-decoder.ts";
import { testMemory } from "../../support/limits/test-memory.ts";

const MEMORY_BYTES = 4 * 1024 * 1024;
const [STOP, NO_MEMORY, NO_TIME] = [new Error("stop"), new Error("memory"), new Error("time")];

/** Returns a script's environment that times out after `questionCount` calls of `wantsPause`, whatever the machine's speed. */
function worldOf(parts: Partial<ScriptWorld> = {}, questionCount = 2000): ScriptWorld {
  let leftCount = questionCount;
  return {
    wantsPause: () => {
      if (--leftCount < 0) throw NO_TIME;
      return false;
    },
    pause: nextTurn,
    memory: testMemory,
    requireMemory: (totalBytes) => {
      if (totalBytes > MEMORY_BYTES) throw NO_MEMORY;
    },
    call: (argv, reply) => {
      if (argv.text(0) === "stop") throw STOP;
      reply.bulk(argv.view(0));
    },
    mayCall: () => true,
    log: () => {},
    ...parts,
  };
}

function invocationOf(sandbox: Sandbox, source: string): Invocation {
  const reference = sandbox.compile(source, worldOf());
  if (typeof reference === "string") throw new Error(reference);
  return { reference, name: "test", argv: Argv.of("eval", "", 0), keyCount: 0, seed: 1 };
}

function run(sandbox: Sandbox, source: string, world = worldOf()): unknown {
  const reply = new ReplyWriter(testMemory);
  sandbox.run(invocationOf(sandbox, source), world, reply);
  return decodeReplies(reply.buf.subarray(0, reply.length))[0];
}

/** Lua snippets that try to keep running after the sandbox has aborted the function `f`. */
const CATCHERS = [
  "f()",
  "while true do pcall(f) end",
  "while true do xpcall(f, f) end",
  "while true do coroutine.resume(coroutine.create(f)) end",
  "pcall(string.gsub, 'a', 'a', f)",
  "pcall(table.sort, {1, 2}, f)",
  "load(f)",
];

describe("a JavaScript exception from redis.call", () => {
  const sandbox = new Sandbox("eval");

  it.each(CATCHERS)("cannot be caught in Lua, and leaves the sandbox usable: `%s`", (catcher) => {
    expect(() => run(sandbox, `local function f() redis.call('stop') end ${catcher} return 1`)).toThrow(STOP);
    expect(sandbox.isBroken).toBe(false);
    expect(run(sandbox, "collectgarbage() return {pcall(redis.call, 'echo')}")).toEqual([1, "echo"]);
  });

  it("leaks no Lua memory, however often it is thrown", () => {
    const invocation = invocationOf(sandbox, "local t = {('x'):rep(3000)} pcall(redis.call, 'stop', t[1])");
    const reply = new ReplyWriter(testMemory);
    for (let i = 0; i < 3000; i++) {
      try {
        sandbox.run(invocation, worldOf(), reply);
      } catch (thrown) {
        if (thrown !== STOP) throw thrown;
      }
    }
    expect([reply.length, sandbox.grownBytes < 512 * 1024]).toEqual([0, true]);
  });
});

it.each([
  ...CATCHERS.map((catcher) => `local function f() while true do end end ${catcher}`),
  "local function f() return f() end f()",
  "string.find(('a'):rep(40), ('a-'):rep(26) .. 'b')",
  "string.gsub(('a'):rep(60), ('a?'):rep(60) .. ('a'):rep(60), '')",
  "string.rep('', 2^31 - 1)",
  "table.insert({}, -2^31 + 1, 1)",
  "local s = ('x'):rep(1000):rep(100) while true do redis.sha1hex(s) end",
])("a script is aborted at the time limit: `%s`", (source) => {
  const sandbox = new Sandbox("eval");
  expect(() => run(sandbox, source, worldOf({}, 10))).toThrow(NO_TIME);
  expect(sandbox.isBroken).toBe(true);
});

it.each([
  "pcall(string.rep, ('x'):rep(1000), 2^20)",
  "local t = {} for i = 1, 1e9 do t[i] = {} end",
  "local s = 'x' while true do pcall(function() s = s .. s end) end",
  "local t = {('x'):rep(1000)} for i = 1, 40 do t = {t, t} end pcall(cjson.encode, t)",
  "local t = {('x'):rep(1000)} for i = 1, 14 do t = {t, t, t} end pcall(cmsgpack.pack, t)",
  "local t = {('x'):rep(1000)} for i = 1, 40 do t = {t, t} end return t",
])("a script is aborted at the memory limit: `%s`", (source) => {
  const sandbox = new Sandbox("eval");
  expect(() => run(sandbox, source)).toThrow(NO_MEMORY);
  expect(sandbox.grownBytes).toBeLessThan(1.5 * MEMORY_BYTES);
});

it("excessive recursion raises a Lua error, or at worst breaks only its own sandbox", () => {
  const sandbox = new Sandbox("eval");
  const errorOf = (source: string) => (run(sandbox, source) as { error: string }).error;
  expect(errorOf("local function f() return 1 + f() end f()")).toContain("stack overflow");
  expect(errorOf("local function f() string.gsub('a', 'a', f) end f()")).toContain("C stack overflow");
  expect(errorOf("cjson.decode(('['):rep(5000))")).toContain("too many nested");
  expect(errorOf("cmsgpack.unpack(('\\145'):rep(50000))")).toContain("stack overflow");
  expect(() => run(sandbox, "string.find(('a'):rep(2e5), ('a?'):rep(2e5))")).toThrow(RangeError);
  expect(sandbox.isBroken).toBe(true);
});

it("a script can neither change the globals that later scripts use nor load Lua bytecode", () => {
  const sandbox = new Sandbox("eval");
  const changes = ["getmetatable('').__index = {}", "string.len = nil", "table.insert(redis, 1)", "rawset(math, 1, 1)"];
  for (const change of changes) {
    expect(run(sandbox, `return select(2, pcall(function() ${change} end))`)).toContain("readonly table");
  }
  expect(run(sandbox, "setfenv(0, {}) return 1")).toBe(1);
  expect(run(sandbox, "return #KEYS + ('ab'):len()")).toBe(2);
  const dumped = "local s = string.dump(function() end)";
  expect(run(sandbox, `${dumped} return type(load(function() local r = s s = nil return r end))`)).toBe("nil");
  expect(sandbox.compile("\x1bLuaQ", worldOf())).toContain("unexpected symbol");
});

it("a script can be paused and resumed in a pattern match inside pcall inside a coroutine", async () => {
  const sandbox = new Sandbox("eval");
  const source = `
    local match = coroutine.wrap(function() return select(2, pcall(string.find, ('a'):rep(22), ('a-'):rep(5) .. 'b')) end)
    local before = redis.call('before')
    return {before, tostring(match()), select(2, pcall(error, 'caught', 0)), redis.call('after')}`;
  let pauseCount = 0;
  const pause = () => nextTurn().then(() => void pauseCount++);
  const reply = new ReplyWriter(testMemory);
  await sandbox.runPausable(invocationOf(sandbox, source), worldOf({ wantsPause: () => true, pause }), reply);
  expect(decodeReplies(reply.buf.subarray(0, reply.length))).toEqual([["before", "nil", "caught", "after"]]);
  expect(pauseCount).toBeGreaterThan(10);
  expect(run(sandbox, "return 1")).toBe(1);
});

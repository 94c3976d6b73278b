import { hash } from "node:crypto";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { OutboundPeer } from "../../../../node/calls/outbound-peer.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { Decoded } from "../../../support/clients/reply-decoder.ts";
import { command, RespClient } from "../../../support/clients/resp-client.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";
import { type Harness, startHarness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

type Ask = (...command: string[]) => Promise<Decoded>;

const TABLES = [
  { name: "default", slots: 8, leaders: "Together" },
  { name: "spread", slots: 8 },
] as const;
/** In the table `spread`, node i leads `KEYS[i]`. */
const KEYS = ["{06S}", "{b}", "{k3}"];
/** Lua code that spins for 50 ms, which exceeds the time limit of one event-loop iteration on any machine. */
const DAWDLE = `local function ms() local t = redis.call('time') return t[1] * 1000 + t[2] / 1000 end
  local from = ms() while ms() < from + 50 do end `;
const failure = (text: string) => ({ error: expect.stringContaining(text) });

let harness: Harness;

async function start(): Promise<void> {
  harness = await startHarness({ nodeCount: 3, tables: TABLES });
}

async function connectTo(port: number): Promise<Ask> {
  const socket = await RespClient.connect(port);
  onTestFinished(() => socket.close());
  return (...parts) => socket.call(parts);
}

const nodeAt = (index: number) => harness.node(index);

async function connect(node: number, table = "default"): Promise<Ask> {
  const ask = await connectTo(nodeAt(node).port);
  await ask("select", table);
  return ask;
}

async function untilRunning(): Promise<void> {
  await waitFor(() => harness.nodes.every(({ calls }) => calls.scripting.running.isAny), { what: "a long script" });
}

describe("scripts in a cluster", () => {
  it("are available to their own table at every node, even at a node whose cache has lost them", async () => {
    await start();
    const ask = await connect(2, "spread");
    const loaded = (await ask("script", "load", "return 1")) as string;
    expect(await ask("eval", "return 2", "1", KEYS[1] as string)).toBe(2);
    expect(harness.nodes.map(({ calls }) => calls.scripting.evals.cache.count)).toEqual([2, 2, 2]);
    for (const node of [0, 2]) nodeAt(node).calls.scripting.evals.flush(tableId(2));
    expect(await ask("script", "exists", loaded, "0".repeat(40))).toEqual([1, 0]);
    await ask("multi");
    for (const sha of [loaded, hash("sha1", "return 2"), "0".repeat(40)])
      await ask("evalsha", sha, "1", KEYS[0] as string);
    expect(await ask("exec")).toEqual([1, 2, failure("NOSCRIPT")]);
    expect(await (await connect(1))("evalsha", loaded, "0")).toEqual(failure("NOSCRIPT"));
    await ask("script", "flush");
    for (const key of KEYS) expect(await ask("evalsha", loaded, "1", key)).toEqual(failure("NOSCRIPT"));
  });

  it("are fetched from another node even if a different table flushes its scripts meanwhile", async () => {
    await start();
    const ask = await connect(0);
    const sha = (await ask("script", "load", "return 1")) as string;
    const { evals, peers } = nodeAt(0).calls.scripting;
    evals.flush(tableId(1));
    for (const flushed of [1, 2]) {
      const searched = peers.search(tableId(1), sha);
      evals.flush(tableId(flushed));
      await searched;
      expect(evals.cache.bySha(tableId(1), sha) !== undefined).toBe(flushed === 2);
    }
  });

  it("can access any key in a Together table, but only their own slot in a Spread table", async () => {
    await start();
    const script = "redis.call('set', KEYS[1], 1) return redis.call('mset', '{b}', 2, '{k3}', 3)";
    expect(await (await connect(1))("eval", script, "1", "{06S}")).toBe("OK");
    const spread = await connect(1, "spread");
    expect(await spread("eval", script, "1", "{06S}")).toEqual(failure("non local key"));
    expect(await spread("eval", script, "2", "{06S}", "{b}")).toEqual(failure("CROSSSLOT"));
    expect(await spread("eval", "#!lua flags=no-cluster\nreturn 1", "0")).toEqual(failure("no-cluster"));
  });

  it("see a replaced function in every slot of a Spread table, even in the same pipeline as FUNCTION LOAD", async () => {
    await start();
    const client = await harness.client(1);
    await client.send(command("select", "spread")).expect("+OK\r\n");
    const calls = KEYS.map((key) => command("fcall", "f", "1", key)).join("");
    for (let version = 0; version < 5; version++) {
      const code = `#!lua name=l\nredis.register_function('f', function() return ${version} end)`;
      await client
        .send(command("function", "load", "replace", code) + calls)
        .expect(`$1\r\nl\r\n${`:${version}\r\n`.repeat(3)}`);
    }
    await client.send(command("function", "flush") + calls).expect(`+OK\r\n${"-ERR Function not found\r\n".repeat(3)}`);
    expect(harness.nodes.map(({ executors }) => executors.find(tableId(2), 1) !== undefined)).toEqual([
      false,
      true,
      false,
    ]);
  });

  it("can call PUBSUB and CLUSTER, which show only their own table", async () => {
    await start();
    const [ask, stranger] = [await connect(1), await connect(1, "spread")];
    await (await connect(2))("subscribe", "news");
    await waitFor(async () => (await ask("publish", "news", "")) === 1, { what: "the subscription" });
    const script = "return {redis.call('pubsub', 'numsub', 'news'), redis.call('pubsub', 'channels')}";
    expect(await ask("eval", script, "0")).toEqual([["news", 1], ["news"]]);
    expect(await stranger("eval", script, "0")).toEqual([["news", 0], []]);
    const listing = `redis.call('set', '{b}1', 1) local slot = redis.call('cluster', 'keyslot', '{b}')
      return {redis.call('cluster', 'getkeysinslot', slot, 9), redis.call('cluster', 'countkeysinslot', slot)}`;
    expect(await ask("eval", listing, "0")).toEqual([["{b}1"], 1]);
  });

  it("run during CLIENT PAUSE WRITE if they have the flag no-writes", async () => {
    await start();
    const [ask, other] = [await connect(1), await connect(1)];
    await ask(
      "function",
      "load",
      "#!lua name=l\nredis.register_function{function_name='f', callback=function() return 1 end, flags={'no-writes'}}",
    );
    await ask("client", "pause", "100000", "write");
    const writing = other("eval", "return redis.call('get', 'k')", "0");
    expect([await ask("fcall", "f", "0"), await ask("eval", "#!lua flags=no-writes\nreturn 2", "0")]).toEqual([1, 2]);
    await (await connect(2))("set", "k", "later");
    await ask("client", "unpause");
    expect(await writing).toBe("later");
  });
});

describe("while one node is unresponsive", () => {
  /** Drops the peer messages to `node`. This harness detects no failures, so any command that waits for that node hangs. */
  function silence(node: number): void {
    const { self } = nodeAt(node).calls.routes;
    const { send } = OutboundPeer.prototype;
    const spy = vi.spyOn(OutboundPeer.prototype, "send").mockImplementation(function (this: OutboundPeer, ...message) {
      return this.link.peer === self || send.apply(this, message);
    });
    onTestFinished(() => spy.mockRestore());
  }

  it("a long EVAL, SCRIPT LOAD and an EVALSHA that must fetch its script are still answered", async () => {
    await start();
    const ask = await connect(1);
    silence(2);
    expect(await ask("eval", `${DAWDLE} return 1`, "0")).toBe(1);
    const sha = (await ask("script", "load", "return 2")) as string;
    nodeAt(0).calls.scripting.evals.flush(tableId(1));
    expect(await ask("evalsha", sha, "0")).toBe(2);
  });
});

describe("a long script", () => {
  it("causes no BUSY errors while it gets no CPU time, however long that lasts", async () => {
    await start();
    const [runner, other] = [await connect(1), await connect(2)];
    await other("config", "set", "lua-time-limit", "20");
    const starved = vi.spyOn(SystemClock.prototype, "cpuMs").mockReturnValue(0);
    onTestFinished(() => starved.mockRestore());
    const ended = runner("eval", "while true do end", "0");
    await untilRunning();
    const [read, { running }] = [(await connect(0))("get", "k"), nodeAt(2).calls.scripting];
    await waitFor(() => performance.now() - (running.find(tableId(1))?.sinceMs ?? Number.NaN) > 200);
    expect(await other("ping")).toBe("PONG");
    expect([await other("script", "kill"), await ended, await read]).toEqual(["OK", failure("killed"), null]);
  });

  it("makes only its own table answer BUSY, until SCRIPT KILL at any node ends it", async () => {
    await start();
    const [runner, other, stranger] = [await connect(1), await connect(2), await connect(0, "spread")];
    await other("config", "set", "lua-time-limit", "1");
    const ended = runner("eval", "while true do pcall(string.find, ('a'):rep(40), ('a-'):rep(26) .. 'b') end", "0");
    await waitFor(async () => (await other("ping")) !== "PONG", { what: "the script to be busy" });
    expect([await other("ping"), await other("function", "kill")]).toEqual([failure("BUSY"), failure("SCRIPT KILL")]);
    expect([await stranger("incr", "{06S}"), await stranger("script", "kill")]).toEqual([1, failure("NOTBUSY")]);
    expect(await other("script", "kill")).toBe("OK");
    expect(await ended).toEqual(failure("killed by user"));
    expect([await other("ping"), await runner("eval", "return 1", "0")]).toEqual(["PONG", 1]);
  });

  it("cannot be killed after it has written, but is rolled back at script-time-limit", async () => {
    await start();
    const [runner, other, admin] = [await connect(1), await connect(2), await connect(0)];
    await admin("config", "set", "busy-reply-threshold", "0");
    const ended = runner("eval", "redis.call('mset', '{b}', 1, '{k3}', 1) while true do end", "0");
    await waitFor(async () => JSON.stringify(await admin("function", "kill")).includes("UNKILLABLE"), {
      what: "its write",
    });
    expect(await other("script", "kill")).toEqual(failure("UNKILLABLE"));
    const read = other("mget", "{b}", "{k3}");
    await admin("config", "set", "script-time-limit", "100");
    expect([await ended, await read]).toEqual([failure("rolled back"), [null, null]]);
  });

  it("is listed by FUNCTION STATS, and restarts if its slot stops serving meanwhile", async () => {
    await start();
    const [runner, other] = [await connect(1), await connect(2)];
    await runner(
      "function",
      "load",
      "#!lua name=l\nredis.register_function('f', function() while not redis.call('get', 'go') do end return 1 end)",
    );
    const ended = runner("fcall", "f", "0", "x");
    await untilRunning();
    const running = ["name", "f", "command", ["fcall", "f", "0", "x"], "duration_ms", expect.any(Number)];
    expect(await other("function", "stats")).toEqual([
      "running_script",
      running,
      "engines",
      ["LUA", ["libraries_count", 1, "functions_count", 1]],
    ]);
    const home = nodeAt(0).executors.find(tableId(1), 0) as { isServing: boolean };
    home.isServing = false;
    expect(await other("set", "go", "1")).toBe("OK");
    home.isServing = true;
    expect(await ended).toBe(1);
  });

  it("applies its writes and PUBLISH calls exactly once, with a frozen clock, even inside a transaction", async () => {
    await start();
    const ask = await connect(1);
    const listener = await harness.client(2);
    await listener.send(command("subscribe", "c")).expect("*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    const script = `redis.call('incr', 'n') redis.call('set', 'brief', 1, 'px', 1) redis.call('publish', 'c', ARGV[1])
      local popped = redis.call('spop', 's') ${DAWDLE}
      return {redis.call('incr', 'n'), redis.call('exists', 'brief'), redis.call('sismember', 's', popped), popped}`;
    await ask("multi");
    await ask("sadd", "s", ...Array.from({ length: 50 }, (_, i) => `m${i}`));
    await ask("eval", "return redis.call('incr', 'n')", "0");
    for (const name of ["first", "second"]) await ask("eval", script, "0", name);
    await ask("incr", "n");
    const replies = (await ask("exec")) as [number, number, string[], string[], number];
    expect(replies).toEqual([50, 1, [3, 1, 0, expect.any(String)], [5, 1, 0, expect.any(String)], 6]);
    expect(await ask("smismember", "s", replies[2][3] as string, replies[3][3] as string)).toEqual([0, 0]);
    expect([await ask("scard", "s"), await ask("publish", "c", "end")]).toEqual([48, 1]);
    await listener.expect(["first", "second", "end"].map((text) => command("message", "c", text)).join(""));
  });
});

describe("on a node with a small cache", () => {
  async function startNode(): Promise<{ node: LiveNode; ask: Ask }> {
    const node = await LiveNode.start({ slots: 1, cacheBytes: 128 * 1024 });
    onTestFinished(async () => {
      await node.stop();
      expect(node.complaints).toEqual([]);
    });
    return { node, ask: await connectTo(node.port) };
  }

  it.each(["", DAWDLE])(
    "a script that waits for disk reads applies its writes once, and replaying the binlog gives the same data (%#)",
    async (wait) => {
      const { node, ask } = await startNode();
      for (let i = 0; i < 300; i++) await ask("set", `k${i}`, String(i).padEnd(2000));
      await ask("save");
      const script = `local sum = 0 redis.call('sadd', 's', 1, 2, 3, 4, 5, 6, 7, 8)
      for i = 0, 99 do redis.call('incr', 'n') sum = sum + select(2, pcall(redis.call, 'get', 'k' .. i)) end
      ${wait} return {sum, redis.call('get', 'n'), #redis.call('spop', 's', 3)}`;
      expect(await ask("eval", script, "0")).toEqual([4950, "100", 3]);
      const { live, replayed } = await node.digests();
      expect(replayed).toEqual(live);
    },
  );

  it("a script that runs out of memory or crashes the interpreter is rolled back, and later scripts still run", async () => {
    const { ask } = await startNode();
    const { maxReplyBytes } = testMemory;
    testMemory.maxReplyBytes = 8 * 1024 * 1024;
    onTestFinished(() => void Object.assign(testMemory, { maxReplyBytes }));
    const writeAnd = (hostile: string) => ask("eval", `redis.call('set', 'k', 1) ${hostile}`, "0");
    expect(await writeAnd("pcall(string.rep, ('x'):rep(1024), 2^20)")).toEqual(failure("OOM Script"));
    expect(await writeAnd("pcall(string.find, ('a'):rep(2e5), ('a?'):rep(2e5))")).toEqual(
      failure("failed in the interpreter"),
    );
    expect(await ask("eval", "return redis.call('exists', 'k')", "0")).toBe(0);
  });
});

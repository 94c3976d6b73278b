/** Scripts and transactions that take many event-loop iterations, on tables far larger than the cache. */

import { describe, expect, it, onTestFinished, vi } from "vitest";
import { nextTurn, SystemClock } from "../../../../node/base/clock.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";
import { waitFor } from "../../../support/wait-for.ts";

type Words = readonly string[];

/** More keys than fit into the engine's memory for scanned records. */
const MANY_KEYS = 70_000;
const DELETE_BY_SCAN = `local cursor, count = '0', 0
  repeat
    local found = redis.call('scan', cursor, 'match', ARGV[1], 'count', ARGV[2])
    cursor = found[1]
    for _, key in ipairs(found[2]) do count = count + redis.call('del', key) end
  until cursor == '0'
  return count`;
const failure = (text: string) => ({ error: expect.stringContaining(text) });

async function start(slots: number) {
  const node = await LiveNode.start({ slots });
  onTestFinished(async () => {
    await node.stop();
    expect(node.complaints).toEqual([]);
  });
  return { node, ...(await connect(node)) };
}

async function connect(node: { readonly port: number }) {
  const socket = await RespClient.connect(node.port);
  onTestFinished(() => socket.close());
  const send = (commands: readonly Words[]) => socket.pipeline(...commands);
  const ask = (...words: Words) => socket.call(words);
  const exec = async (commands: readonly Words[]) => (await send([["multi"], ...commands, ["exec"]])).at(-1);
  return { socket, ask, exec };
}

describe.each([64, 1])("in a table of %i slots", (slots) => {
  it("scripts and transactions scan, list and delete more keys than fit in memory", async () => {
    const { node, ask, exec } = await start(slots);
    const fill = "for i = 1, ARGV[1] do redis.call('set', 'k:' .. i, i) end return redis.call('dbsize')";
    expect(await ask("eval", fill, "0", `${MANY_KEYS}`)).toBe(MANY_KEYS);
    await ask("save");
    expect(await exec([["scan", "0", "match", "none:*", "count", "100000"]])).toEqual([["0", []]]);
    const scans = [0, 1, 2, 3].map((quarter) => ["scan", `${quarter * 2 ** 30}`, "count", "300"]);
    const alone = [];
    for (const scan of scans) alone.push(await exec([scan]));
    expect(await exec(scans)).toEqual(alone.flat());
    const listed = await ask("eval", "return redis.call('keys', 'k:6999?')", "0");
    expect((listed as string[]).sort()).toEqual(Array.from({ length: 10 }, (_, i) => `k:6999${i}`));
    expect(await ask("eval", "return redis.call('exists', redis.call('randomkey'))", "0")).toBe(1);
    expect(await ask("eval", DELETE_BY_SCAN, "0", "k:[12]", "10")).toBe(2);

    const executed = () => [...node.plane.executors.all()].reduce((sum, { commandCount }) => sum + commandCount, 0);
    const before = executed();
    expect(await ask("eval", DELETE_BY_SCAN, "0", "k:*", "10000")).toBe(MANY_KEYS - 2);
    expect(executed() - before, "each write is executed once, but for a short first try").toBeLessThan(1.5 * MANY_KEYS);
    expect(await ask("dbsize")).toBe(0);
  });

  it("a scan within a script sees the keys that the script has written, and not those that it has deleted", async () => {
    const { node, ask } = await start(slots);
    await ask("eval", "for i = 1, 3000 do redis.call('set', 'old:' .. i, i) end", "0");
    await ask("save");
    await ask("eval", "for i = 1, 300 do redis.call('set', 'unflushed:' .. i, i) end", "0");
    const script = `redis.call('keys', 'none')
      for i = 1, 1000 do redis.call('del', 'old:' .. i) redis.call('set', 'new:' .. i, i) end
      local cursor, seen, count = '0', {}, 0
      repeat
        local found = redis.call('scan', cursor, 'count', 7)
        cursor = found[1]
        for _, key in ipairs(found[2]) do
          assert(not seen[key], key) seen[key] = true count = count + 1
          redis.call('append', key, '!')
        end
      until cursor == '0'
      return {count, #redis.call('keys', 'old:*'), #redis.call('keys', 'new:*')}`;
    expect(await ask("eval", script, "0")).toEqual([3300, 2000, 1000]);
    const { live, replayed } = await node.digests();
    expect(replayed).toEqual(live);
  });
});

it("a long EXEC stays atomic without blocking the node or causing BUSY errors", async () => {
  const { node, ask, exec } = await start(4);
  const other = await connect(node);
  await ask("config", "set", "busy-reply-threshold", "1", "script-time-limit", "1");
  // This transaction is about twenty times the work that an EXEC may do without yielding.
  await ask("mset", "a", "ab".repeat(1500), "b", "ba".repeat(1500));
  const heavy = Array.from({ length: 300 }, () => ["lcs", "a", "b", "len"]);
  // Pause the EXEC until the other client is waiting for it, so that the EXEC cannot finish too early for the test.
  const { holds } = node.calls.scripting;
  const take = holds.take.bind(holds);
  const gate = Promise.withResolvers<void>();
  vi.spyOn(holds, "take").mockImplementation((call) => {
    const hold = take(call);
    const nextSlice = hold.pace.nextSlice.bind(hold.pace);
    hold.pace.nextSlice = () => gate.promise.then(nextSlice);
    return hold;
  });
  const waits = vi.spyOn(holds, "wait");
  const executed = exec([["incr", "n"], ...heavy, ["incr", "n"]]);
  await waitFor(() => holds.isAny, { what: "the EXEC to run in slices" });
  const read = other.ask("get", "n");
  await waitFor(() => waits.mock.calls.length > 1, { what: "the GET to wait beyond the threshold for BUSY" });
  gate.resolve();
  expect(await read).toBe("2");
  expect(await executed).toEqual([1, ...heavy.map(() => 2999), 2]);
});

it("a follower applies a long script's writes in time slices, and shows none of them before the end", async () => {
  const nodes = await new LinkedNodes({ slots: 1, cacheBytes: 1024 * 1024 }).start();
  onTestFinished(() => nodes.stop());
  const { ask } = await connect(nodes.node(0).server);
  const { engine } = nodes.node(1).plane;
  const counts = new Set<number>();
  let isOver = false;
  const watched = (async () => {
    for (; !isOver; await nextTurn())
      if (engine.slot(1, 0)?.lastingCount) counts.add(engine.slot(1, 0)?.keyCount ?? -1);
  })();
  await ask("eval", "for i = 1, 20000 do redis.call('set', i, i) redis.call('rpush', 'list', i) end", "0");
  await nodes.caughtUp();
  isOver = true;
  await watched;
  expect([...counts], "the keys that it had between two slices").toEqual([0]);
  const digests = await Promise.all([0, 1].map((at) => [...nodes.node(at).plane.replicas.all()][0]?.digest()));
  expect([digests[1], nodes.complaints]).toEqual([digests[0], []]);
});

it("a running script is rolled back when its client is killed", async () => {
  const { node, socket } = await start(4);
  const other = await connect(node);
  const { holds } = node.calls.scripting;
  socket
    .exchange([["eval", "redis.call('set', 'k', 1) while true do redis.call('keys', '*') end", "0"]])
    .catch(() => {});
  await waitFor(() => holds.isAny, { what: "the script to run in slices" });
  expect(await other.ask("client", "kill", "type", "normal")).toBe(1);
  await waitFor(() => !holds.isAny, { what: "the script to end" });
  expect(await other.ask("get", "k")).toBeNull();
});

it("killing a script in the middle of KEYS does not affect the next command of its transaction", async () => {
  const { node, ask, exec } = await start(4);
  const other = await connect(node);
  await ask("eval", "for i = 1, 20000 do redis.call('set', i, i) end", "0");
  const executed = exec([["eval", "while true do redis.call('keys', 'none') end", "0"], ["dbsize"]]);
  await waitFor(() => node.calls.scripting.running.isAny, { what: "a long script" });
  expect(await other.ask("script", "kill")).toBe("OK");
  expect(await executed).toEqual([failure("killed by user"), 20_000]);
});

describe("the time limit of a script", () => {
  const ENDLESS = "redis.call('set', 'k', 1) while true do end";

  async function startEndless() {
    const { node, ask } = await start(4);
    const { running, runner } = node.calls.scripting;
    const ended = ask("eval", ENDLESS, "0");
    await waitFor(() => running.isAny, { what: "a long script" });
    return { node, ended, runner, running, sinceMs: running.own[0]?.sinceMs };
  }

  it("counts from the first start if the script is restarted", async () => {
    const { node, ended, runner, running, sinceMs } = await startEndless();
    for (const shard of node.plane.executors.all()) shard.interruptionCount++;
    await waitFor(() => runner.longCount === 2 && running.isAny, { what: "its second start" });
    expect(running.own[0]?.sinceMs).toBe(sinceMs);
    node.calls.scripting.limitMs = 1;
    expect(await ended).toEqual(failure("script-time-limit"));
  });

  it("ends the script, without a restart, even while the node has no lease", async () => {
    const { node, ended, runner } = await startEndless();
    node.plane.executors.lease.untilMs = 0;
    node.calls.scripting.limitMs = 300;
    expect([await ended, runner.longCount]).toEqual([failure("script-time-limit"), 1]);
  });
});

describe("on a slow machine", () => {
  const DECODE = "return #cjson.encode(cjson.decode('[' .. string.rep('1,', 200000) .. '1]'))";

  /** Makes each read of the system clock's `name` method advance that clock by `readingMs`. */
  function slowDown(name: "cpuMs" | "monotonicMs", readingMs: number): void {
    let nowMs = performance.now();
    const spy = vi.spyOn(SystemClock.prototype, name).mockImplementation(() => (nowMs += readingMs));
    onTestFinished(() => spy.mockRestore());
  }

  it.each([
    { clock: "cpuMs", isAlone: true, reply: 400_003 },
    { clock: "monotonicMs", isAlone: false, reply: 400_003 },
    { clock: "cpuMs", isAlone: false, reply: failure("because other tables waited") },
  ] as const)(
    "a long cjson call is aborted only for CPU time that other tables wait for (slow clock: $clock, only table: $isAlone)",
    async ({ clock, isAlone, reply }) => {
      const { node, ask } = await start(1);
      const { scripting, account } = node.calls;
      scripting.limitMs = Number.POSITIVE_INFINITY;
      const sha = (await ask("script", "load", DECODE)) as string;
      if (!isAlone) account.shares.of(2).activeMs = Number.POSITIVE_INFINITY;
      if (clock === "cpuMs") slowDown("monotonicMs", 5);
      else slowDown("cpuMs", 0);
      slowDown(clock, 400);
      expect(await ask("evalsha", sha, "0")).toEqual(reply);
    },
  );

  it("FUNCTION LOAD does not time out while the process only waits for a CPU core", async () => {
    const { ask } = await start(1);
    slowDown("monotonicMs", 400);
    const code = "#!lua name=l\nfor i = 1, 500000 do end redis.register_function('f', function() return 1 end)";
    expect([await ask("function", "load", code), await ask("fcall", "f", "0")]).toEqual(["l", 1]);
  });
});

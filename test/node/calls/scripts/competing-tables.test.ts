/**
 * Tests scripts, transactions and function libraries while another table competes for the thread.
 * Each read of the clock advances it by a fixed time, so the measured costs do not depend on the machine.
 */

import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import type { Decoded } from "../../../support/clients/reply-decoder.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** With `SLOW_ROUNDS` as its argument, this script makes the node read the clock about 75 times. */
const SLOW_SCRIPT = "redis.call('incr', 'n') for i = 1, ARGV[1] do end return redis.call('get', 'n')";
const SLOW_ROUNDS = "3750000";

afterEach(() => void vi.restoreAllMocks());

async function start(readingMs = 0.2) {
  const node = await LiveNode.start({ slots: 1 });
  const socket = await RespClient.connect(node.port);
  onTestFinished(() => node.stop());
  onTestFinished(() => socket.close());
  let nowMs = performance.now();
  vi.spyOn(SystemClock.prototype, "monotonicMs").mockImplementation(() => (nowMs += readingMs));
  const send = (...commands: string[][]) => socket.pipeline(...commands);
  const ask = async (...words: string[]) => (await send(words))[0] as Decoded;
  const { shares } = node.calls.account;
  const compete = () => shares.noteActive(shares.of(2), nowMs);
  return { node, send, ask, compete, holds: vi.spyOn(node.calls.scripting.holds, "take") };
}

test("a 15 ms script is split into time slices only if another table competes for the thread", async () => {
  const { node, ask, compete, holds } = await start();
  const slices = vi.spyOn(node.calls.backlog, "nextSlice");
  expect([await ask("eval", SLOW_SCRIPT, "0", SLOW_ROUNDS), holds.mock.calls.length]).toEqual(["1", 0]);
  compete();
  expect([await ask("eval", SLOW_SCRIPT, "0", SLOW_ROUNDS), holds.mock.calls.length]).toEqual(["2", 1]);
  expect(slices.mock.calls.length).toBeGreaterThan(5);
});

test("a script that was slow last time is time-sliced from its start, until it runs quickly again", async () => {
  const { node, ask, compete, holds } = await start();
  await ask("ping");
  compete();
  await ask("eval", SLOW_SCRIPT, "0", SLOW_ROUNDS);
  const tries = vi.spyOn(node.calls.scripting.runner.sandboxes, "use");
  expect([await ask("eval", SLOW_SCRIPT, "0", SLOW_ROUNDS), tries.mock.calls.length]).toEqual(["2", 0]);
  await ask("eval", SLOW_SCRIPT, "0", "1");
  holds.mockClear();
  expect([await ask("eval", SLOW_SCRIPT, "0", "1"), holds.mock.calls.length]).toEqual(["4", 0]);
});

test("a 15 ms EXEC is split into time slices only if another table competes for the thread", async () => {
  const { send, compete, holds } = await start();
  const commands = [["multi"], ...Array.from({ length: 75 }, () => ["sinter", "none"]), ["exec"]];
  const replies = await send(...commands);
  expect(holds).not.toHaveBeenCalled();
  compete();
  expect([await send(...commands), holds.mock.calls.length]).toEqual([replies, 1]);
});

test("a pipeline of time-sliced scripts lets the other clients of its table run between the scripts", async () => {
  const { node, send, ask, compete, holds } = await start(0.1);
  const other = await RespClient.connect(node.port);
  onTestFinished(() => other.close());
  await ask("set", "n", "0");
  // With this low weight, committing one script is enough to put the table above its share of the thread.
  node.calls.account.shares.of(1).weight = 1 / 4;
  compete();
  const scriptCount = 12;
  const script = "redis.call('incr', 'n') for i = 1, ARGV[1] do end";
  const pipeline = send(...Array.from({ length: scriptCount }, () => ["eval", script, "0", SLOW_ROUNDS]));
  const counts = [0];
  while (counts.at(-1) !== scriptCount) {
    counts.push(Number(await other.call(["eval", "return tonumber(redis.call('get', 'n'))", "0"])));
  }
  await pipeline;
  expect(holds.mock.calls.length).toBeGreaterThanOrEqual(scriptCount);
  expect(Math.max(...counts.map((count, i) => count - (counts[i - 1] ?? 0)))).toBeLessThanOrEqual(3);
});

test.each([
  { what: "quick commands", commands: [["get", "n"]] },
  {
    what: "commands of unknown cost",
    commands: [
      ["sinter", "none"],
      ["get", "n"],
    ],
  },
  { what: "transactions", commands: [["multi"], ["get", "n"], ["exec"]] },
])(
  "a pipeline does not wait for another client's long script before each of its commands: $what",
  async ({ commands }) => {
    const { node, send, compete, holds } = await start(0.002);
    node.calls.scripting.runner.stepLimitMs = () => 0;
    await send(["ping"]);
    compete();
    let isOver = false;
    const scripts = Array.from({ length: 3 }, async () => {
      const socket = await RespClient.connect(node.port);
      while (!isOver) await socket.exchange([["eval", SLOW_SCRIPT, "0", "100000"]]);
      socket.close();
    });
    await waitFor(() => holds.mock.calls.length > scripts.length, { what: "the scripts to run in slices" });
    const replies = await send(...Array.from({ length: 60 }, () => commands).flat());
    isOver = true;
    await Promise.all(scripts);
    const counts = new Set(replies.flat().filter((reply) => Number(reply) > 0));
    expect(counts.size).toBeGreaterThan(0);
    expect(counts.size).toBeLessThan(20);
  },
);

test("a time-sliced EXEC is aborted if a watched key changes just before it locks the table", async () => {
  const { node, send, ask, compete, holds } = await start();
  await ask("watch", "n");
  compete();
  const { backlog, scripting } = node.calls;
  const reserve = scripting.holds.reserve.bind(scripting.holds);
  const { promise: reserved, resolve } = Promise.withResolvers<() => void>();
  vi.spyOn(scripting.holds, "reserve").mockImplementationOnce((call) => {
    vi.spyOn(backlog, "add").mockImplementationOnce(resolve);
    return reserve(call);
  });
  const replies = send(["multi"], ...Array.from({ length: 75 }, () => ["sunionstore", "n", "none"]), ["exec"]);
  const goOn = await reserved;
  const other = await RespClient.connect(node.port);
  onTestFinished(() => other.close());
  await other.exchange([["set", "n", "changed"]]);
  goOn();
  expect([(await replies).at(-1), await ask("get", "n")]).toEqual([null, "changed"]);
  expect([holds.mock.calls.length, scripting.holds.isAny]).toEqual([0, false]);
});

const libraryOf = (name: string, code = "") =>
  `#!lua name=${name}\n${code}\nredis.register_function('${name}', function() return '${name}' end)`;

test("FUNCTION LOAD of a library with an endless loop yields to other tables, and still times out", async () => {
  const { node, ask, compete } = await start(1);
  await ask("function", "load", libraryOf("kept"));
  compete();
  const slices = vi.spyOn(node.calls.backlog, "nextSlice");
  expect(await ask("function", "load", libraryOf("endless", "while true do end"))).toEqual({
    error: "ERR Error registering functions: ERR FUNCTION LOAD timeout",
  });
  expect(slices.mock.calls.length).toBeGreaterThan(100);
  expect(await ask("fcall", "kept", "0")).toBe("kept");
});

test("FUNCTION commands give the same replies whether or not loading a library is time-sliced", async () => {
  const replies = [];
  for (const isCompeting of [false, true]) {
    const { node, send, ask, compete } = await start();
    await ask("ping");
    if (isCompeting) compete();
    const slices = vi.spyOn(node.calls.backlog, "nextSlice");
    const load = (name: string, code?: string) => ["function", "load", libraryOf(name, code)];
    const loaded = await send(
      load("slow", `for i = 1, ${SLOW_ROUNDS} do end`),
      load("slow"),
      load("syntax", "end"),
      load("failing", "local x = nil + 1"),
      ["function", "load", "#!lua name=empty\n"],
      ...[["multi"], ["incr", "n"], load("a"), load("b"), ["fcall", "a", "0"], ["exec"]],
      ["function", "list"],
    );
    const socket = await RespClient.connect(node.port);
    const [dump = Buffer.alloc(0)] = await socket.exchange([["function", "dump"]]);
    const payload = dump.subarray(dump.indexOf("\n") + 1, -2).toString("latin1");
    const restored = await socket.exchange([
      ["function", "flush"],
      ["function", "restore", payload],
      ["fcall", "slow", "0"],
    ]);
    socket.close();
    replies.push([...loaded, ...restored.map(String)]);
    expect(slices.mock.calls.length > 0).toBe(isCompeting);
    vi.restoreAllMocks();
  }
  expect(replies[0]?.at(-1)).toBe("$4\r\nslow\r\n");
  expect(replies[1]).toEqual(replies[0]);
});

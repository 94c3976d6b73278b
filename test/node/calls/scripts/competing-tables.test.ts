/** Scripts, transactions and libraries beside another table. Each reading of the clock takes a fixed time, so their cost is counted. */

import { afterEach, expect, test, vi } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { type Decoded, decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";
import { ReplySocket } from "../../../support/redis/redis-server.ts";

/** It reads the clock about 75 times. */
const SLOW_SCRIPT = "redis.call('incr', 'n') for i = 1, ARGV[1] do end return redis.call('get', 'n')";
const SLOW_ROUNDS = "3750000";

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function start(readingMs = 0.2) {
  const node = await LiveNode.start({ slots: 1 });
  const socket = await ReplySocket.connect(node.port);
  cleanups.push(
    () => node.stop(),
    () => socket.close(),
  );
  let nowMs = performance.now();
  vi.spyOn(SystemClock.prototype, "monotonicMs").mockImplementation(() => (nowMs += readingMs));
  const send = async (...commands: string[][]) => decodeReplies(Buffer.concat(await socket.pipeline(commands)));
  const ask = async (...words: string[]) => (await send(words))[0] as Decoded;
  const { shares } = node.calls.account;
  const compete = () => shares.noteActive(shares.of(2), nowMs);
  return { node, send, ask, compete, holds: vi.spyOn(node.calls.scripting.holds, "take") };
}

test("a script of 15 ms runs in one piece alone, and in slices of the backlog beside another table", async () => {
  const { node, ask, compete, holds } = await start();
  const slices = vi.spyOn(node.calls.backlog, "nextSlice");
  expect([await ask("eval", SLOW_SCRIPT, "0", SLOW_ROUNDS), holds.mock.calls.length]).toEqual(["1", 0]);
  compete();
  expect([await ask("eval", SLOW_SCRIPT, "0", SLOW_ROUNDS), holds.mock.calls.length]).toEqual(["2", 1]);
  expect(slices.mock.calls.length).toBeGreaterThan(5);
});

test("a script that was slow starts in slices, until it is quick again", async () => {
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

test("an EXEC of 15 ms runs in one piece alone, and in slices beside another table", async () => {
  const { send, compete, holds } = await start();
  const commands = [["multi"], ...Array.from({ length: 75 }, () => ["sinter", "none"]), ["exec"]];
  const replies = await send(...commands);
  expect(holds).not.toHaveBeenCalled();
  compete();
  expect([await send(...commands), holds.mock.calls.length]).toEqual([replies, 1]);
});

const libraryOf = (name: string, code = "") =>
  `#!lua name=${name}\n${code}\nredis.register_function('${name}', function() return '${name}' end)`;

test("a library that never ends is paused for other tables, and still times out", async () => {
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

test("libraries that are loaded in slices give the replies of those that are loaded in one piece", async () => {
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
    const socket = await ReplySocket.connect(node.port);
    const [dump = Buffer.alloc(0)] = await socket.pipeline([["function", "dump"]]);
    const payload = dump.subarray(dump.indexOf("\n") + 1, -2).toString("latin1");
    const restored = await socket.pipeline([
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

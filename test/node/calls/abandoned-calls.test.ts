/**
 * Tests a client that times out, closes its connection and sends its command again.
 * Long commands are paused until the test resumes them.
 */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { GIVE_UP_MS, REPEATED } from "../../../node/calls/abandoned-calls.ts";
import { Lane } from "../../../node/calls/lane.ts";
import { type Settle, Turn } from "../../../node/calls/scheduling/turn.ts";
import { type KeyLock, KeyLocks } from "../../../node/shard/long-runs/key-locks.ts";
import { SteppedRun } from "../../../node/shard/long-runs/stepped-run.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import { command } from "../../support/clients/resp-client.ts";
import { startHarness } from "../../support/nodes/server-harness.ts";
import { elements } from "../../support/storage/test-run.ts";
import { waitFor } from "../../support/wait-for.ts";

const COUNT = 5000;
const PATIENCE_MS = 30_000;
const ADD = command("ZUNIONSTORE", "{b}total", "2", "{b}total", "{b}today");
const STORED = `:${COUNT}\r\n`;

async function start(node: number) {
  const harness = await startHarness({
    nodeCount: 2,
    tables: [{ name: "default", slots: 4, leaders: "Together" }],
  });
  const other = await harness.client(0);
  await other.send(command("ZADD", "{b}today", ...elements(COUNT, (i) => [1, i]).map(String))).expect(STORED);
  const gate = Promise.withResolvers<void>();
  const steps = vi.spyOn(SteppedRun.prototype, "step").mockReturnValue("miss");
  const loads = vi.spyOn(SteppedRun.prototype, "loaded").mockReturnValue(gate.promise);
  const [calls, ends] = [vi.spyOn(Lane.prototype, "call"), vi.spyOn(Lane.prototype, "noteInputEnd")];
  onTestFinished(() => void vi.restoreAllMocks());
  const { clients } = harness.node(node).server;

  /**
   * Sends the command on a new connection.
   * If `silentMs` is given, the client then half-closes the connection, as if it had waited that long for the reply.
   */
  async function send(text: string, silentMs?: number): Promise<RespClient> {
    const client = await harness.client(node);
    const [callCount, endCount] = [calls.mock.calls.length, ends.mock.calls.length];
    client.send(text);
    const isOwn = (lane: unknown) => (lane as Lane).mayForward;
    await waitFor(() => calls.mock.contexts.slice(callCount).some(isOwn) && steps.mock.calls.length > 0);
    if (silentMs === undefined) return client;
    Object.assign([...clients.all()].at(-1) as object, { lastActiveMs: performance.now() - silentMs });
    client.socket.end();
    await waitFor(() => ends.mock.calls.length > endCount);
    return client;
  }
  const goOn = () => {
    for (const spy of [steps, loads]) spy.mockRestore();
    gate.resolve();
  };
  const expectScore = (score: number) => other.send(command("ZSCORE", "{b}total", "0")).expect(`$1\r\n${score}\r\n`);
  return { other, send, goOn, expectScore };
}

test("a long write that a client retries after timeouts is executed once, and the last retry gets the reply", async () => {
  const { send, goOn, expectScore } = await start(0);
  const givenUp = [await send(ADD, GIVE_UP_MS), await send(ADD, GIVE_UP_MS)];
  const last = await send(`${ADD}PING\r\n`);
  goOn();
  await last.expect(`${STORED}+PONG\r\n`);
  for (const client of givenUp) await client.expect(`-${REPEATED}\r\n`);
  await expectScore(1);
});

test("a forwarded write is not merged with its retry, because the leader may already have executed it", async () => {
  const { send, goOn, expectScore } = await start(1);
  const clients = [await send(ADD, GIVE_UP_MS), await send(ADD)];
  goOn();
  for (const client of clients) await client.expect(STORED);
  await expectScore(2);
});

test.each([0, 1])("identical small writes that wait for a key lock are all executed, at node %i", async (node) => {
  const { other, send, goOn } = await start(node);
  const increment = command("JSON.NUMINCRBY", "{b}counter", "$", "1");
  await other.send(command("JSON.SET", "{b}counter", "$", "0")).expect("+OK\r\n");
  const wake = Promise.withResolvers<void>();
  const lock = { wait: () => wake.promise } as unknown as KeyLock;
  await send(ADD);
  vi.spyOn(KeyLocks.prototype, "isAny", "get").mockReturnValue(true);
  const blocking = vi.spyOn(KeyLocks.prototype, "findBlocking").mockReturnValue(lock);
  const clients = [await send(increment, GIVE_UP_MS), await send(increment)];
  blocking.mockRestore();
  wake.resolve();
  goOn();
  await waitFor(() => clients.every(({ received }) => received.endsWith("\r\n")));
  expect(clients.map(({ received }) => received).sort()).toEqual(["$3\r\n[1]\r\n", "$3\r\n[2]\r\n"]);
});

test("a retry is executed separately if the earlier write has already been executed and only its reply is pending", async () => {
  const { other, send, goOn, expectScore } = await start(0);
  const [first, second] = [await send(ADD, GIVE_UP_MS), await send(ADD, GIVE_UP_MS)];
  const settles: Settle[] = [];
  const delay = vi
    .spyOn(Turn.prototype, "whenSafe")
    .mockImplementation((_dependency, settle) => void settles.push(settle));
  goOn();
  await waitFor(() => settles.length > 0);
  delay.mockRestore();
  await other.send(command("ZADD", "{b}total", "5", "0")).expect(":0\r\n");
  const calls = vi.mocked(Lane.prototype.call).mock.calls;
  const callCount = calls.length;
  other.send(ADD);
  await waitFor(() => calls.length > callCount);
  for (const settle of settles) settle(undefined);
  await other.expect(STORED);
  await expectScore(6);
  await first.expect(`-${REPEATED}\r\n`);
  await second.expect(STORED);
});

describe.each([0, 1])("for a client of node %i", (node) => {
  test.each([
    ["came from a client that closed without waiting", ADD, -PATIENCE_MS],
    ["came from a client that is still connected", ADD, undefined],
    ["had different arguments", command("ZUNIONSTORE", "{b}total", "2", "{b}today", "{b}total"), GIVE_UP_MS],
  ])("a later write is not treated as a retry if the earlier write %s", async (_name, text, silentMs) => {
    const { send, goOn, expectScore } = await start(node);
    const clients = [await send(text, silentMs), await send(ADD)];
    goOn();
    for (const client of clients) await client.expect(STORED);
    await expectScore(2);
  });

  test("a read whose client has given up gets the same reply as its retry", async () => {
    const { send, goOn } = await start(node);
    const read = command("ZINTERCARD", "2", "{b}today", "{b}today");
    const [first, second] = [await send(read, GIVE_UP_MS), await send(read)];
    goOn();
    await first.expect(STORED);
    await second.expect(STORED);
  });
});

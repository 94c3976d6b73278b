import { describe, expect, test, vi } from "vitest";
import type { WaitQuestion } from "../../../../node/calls/multi-slot/replica-waits.ts";
import { command, type RespClient } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { type Harness, type HarnessOptions, startHarness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

let harness: Harness;

/**
 * Starts two nodes with four slots. Node i reports `counts[i]` followers, and `asked[i]` records its WAIT requests.
 * `open` has the requests that are waiting. `acknowledge` ends them, as if enough followers had the writes.
 */
async function start(counts: readonly number[], server: HarnessOptions["server"] = {}) {
  const asked: WaitQuestion[][] = [[], []];
  const open = new Map<WaitQuestion, (count: number) => void>();
  const waitFollowers = (index: number) => async (question: WaitQuestion) => {
    asked[index]?.push(question);
    let count = counts[index] as number;
    if (count < question.count && !question.signal.aborted) {
      count = await new Promise<number>((resolve) => {
        open.set(question, resolve);
        question.signal.addEventListener("abort", () => resolve(count));
        if (question.timeoutMs > 0) setTimeout(() => resolve(count), question.timeoutMs);
      });
      open.delete(question);
    }
    return question.sync === undefined ? count : ([1, count] as const);
  };
  const acknowledge = () => {
    for (const [{ count }, resolve] of open) resolve(count);
  };
  harness = await startHarness({ nodeCount: 2, tables: [{ name: "default", slots: 4 }], waitFollowers, server });
  return { asked, open, acknowledge, client: await harness.client(0) };
}

/** Keys of the slots 0 to 3 of a table with four slots. */
const KEYS = ["b", "c", "d", "a"] as const;

function slotsOf(questions: readonly WaitQuestion[] | undefined): readonly number[] {
  return (questions ?? []).flatMap(({ slots }) => [...(slots ?? [])]).sort();
}

test("WAIT asks each leader about the slots that the connection wrote to, and returns the smallest follower count", async () => {
  const { asked, client } = await start([2, 1]);
  const writes = KEYS.map((key) => command("SET", key, 1)).join("");
  await client.send(writes + command("WAIT", 0, 0)).expect(`${"+OK\r\n".repeat(4)}:1\r\n`);
  expect([slotsOf(asked[0]), slotsOf(asked[1])]).toEqual([
    [0, 2],
    [1, 3],
  ]);
});

test("WAIT without an earlier write covers all slots, and is cancelled when the client disconnects", async () => {
  const { asked, client } = await start([2, 1]);
  await client.send(command("WAIT", 1, 0)).expect(":1\r\n");
  expect(asked.map((questions) => questions.map(({ slots }) => slots))).toEqual([[new Set([0, 2])], [new Set([1, 3])]]);
  await client.send(command("WAIT", 2, 20)).expect(":1\r\n");
  client.send(command("WAIT", 9, 0));
  await waitFor(() => asked[1]?.some(({ count }) => count === 9));
  const waiting = asked.flat().filter(({ count }) => count === 9);
  client.socket.destroy();
  await waitFor(() => waiting.every(({ signal }) => signal.aborted));
});

test("WAIT returns 0 after a multi-slot write while one of those slots has no leader", async () => {
  const { client } = await start([2, 1]);
  await client.send(command("MSET", "b", 1, "c", 1) + command("WAIT", 1, 20)).expect("+OK\r\n:1\r\n");
  const { topology } = harness;
  const assignments = [...topology.value.assignments].map(
    ([id, slots]) => [id, slots.map((slot, i) => (i === 1 ? { ...slot, leader: -1 } : slot))] as const,
  );
  topology.replace({ assignments: new Map(assignments) });
  await client.send(command("WAIT", 1, 20)).expect(":0\r\n");
});

async function countBlocked(client: RespClient): Promise<number> {
  return Number(/blocked_clients:(\d+)/.exec(String(await client.ask("INFO", "clients")))?.[1]);
}

// The expected replies are those of redis-server. Node 0 leads the key `b`, and node 1 the key `c`.
describe.each([
  { name: "WAIT at the leader", words: ["WAIT"], key: "b", head: "", ioThreads: 0 },
  { name: "a forwarded WAIT", words: ["WAIT"], key: "c", head: "", ioThreads: 0 },
  { name: "a forwarded WAITAOF with I/O threads", words: ["WAITAOF", 1], key: "c", head: "*2\r\n:1\r\n", ioThreads: 1 },
])("$name", ({ words, key, head, ioThreads }) => {
  const pipeline = (count: number) => command("SET", key, 1) + command(...words, count, 0) + command("SET", "later", 1);

  /** Blocks a client that has one follower and waits for five. */
  async function block() {
    const started = await start([1, 1], { ioThreads });
    const { client, open } = started;
    const id = Number(await client.ask("CLIENT", "ID"));
    await client.send(pipeline(5)).expect("+OK\r\n");
    await waitFor(() => open.size === 1);
    return { ...started, id, other: await harness.client(0) };
  }

  test("counts as blocked until it is answered", async () => {
    const { client, other, id, acknowledge } = await block();
    expect(await countBlocked(other)).toBe(1);
    expect(await other.ask("CLIENT", "LIST", "ID", id)).toContain("flags=b ");
    acknowledge();
    await client.expect(`${head}:5\r\n+OK\r\n`);
    expect([await countBlocked(other), await other.ask("CLIENT", "UNBLOCK", id)]).toEqual([0, 0]);
  });

  test.each(["end", "destroy", "resetAndDestroy", "CLIENT KILL"] as const)(
    "is dropped with the later commands, also at the leader, after %s",
    async (how) => {
      const { client, other, id, open } = await block();
      if (how === "CLIENT KILL") await other.ask("CLIENT", "KILL", "ID", id);
      else client.socket[how]();
      await client.closed();
      await waitFor(() => open.size === 0 && harness.node(0).server.clients.count === 1);
      expect([client.received, await other.ask("EXISTS", "later")]).toEqual(["", 0]);
    },
  );

  test.each([
    ["TIMEOUT", `${head}:1\r\n`],
    ["ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"],
  ])("ends with CLIENT UNBLOCK %s, and the later commands run", async (how, reply) => {
    const { client, other, id, open } = await block();
    expect(await other.ask("CLIENT", "UNBLOCK", id, how)).toBe(1);
    await client.expect(`${reply}+OK\r\n`);
    await waitFor(() => open.size === 0);
  });

  test.each([
    [1, `+OK\r\n${head}:1\r\n+OK\r\n`, 1],
    [5, "+OK\r\n", 0],
  ])("for %i followers is answered after a half-close only if it need not block", async (count, replies, exists) => {
    const { client } = await start([1, 1], { ioThreads });
    client.send(pipeline(count)).socket.end();
    await client.closed();
    expect([client.received, await (await harness.client(0)).ask("EXISTS", "later")]).toEqual([replies, exists]);
  });
});

test("a client that is killed between two attempts starts no further wait at the leader", async () => {
  const clock = new VirtualClock();
  const waitFollowers = vi.fn(() => Promise.resolve(0));
  harness = await startHarness({ nodeCount: 2, clock, waitFollowers: () => waitFollowers });
  harness.topology.replace({ leases: { granters: [], sinceEpoch: 1, bars: {}, detectionMs: 2000 } });
  const retries = vi.spyOn(harness.node(0).calls.routes, "scheduleRetry");
  const [client, other] = [await harness.client(0), await harness.client(0)];
  client.send(command("WAIT", 1, 0));
  await waitFor(() => retries.mock.calls.length > 0);
  await other.ask("CLIENT", "KILL", "SKIPME", "yes");
  waitFollowers.mockClear();
  await clock.advanceAsync(100);
  await other.ask("DBSIZE");
  expect(waitFollowers).not.toHaveBeenCalled();
});

test("a stopping node lets a WAIT finish, and answers none with too few followers", async () => {
  const { client, open, acknowledge } = await start([1, 1]);
  client.send(command("SET", "b", 1) + command("WAIT", 2, 0) + command("WAIT", 5, 0) + command("PING"));
  await waitFor(() => open.size === 1);
  const stopped = harness.node(0).server.stop();
  acknowledge();
  await Promise.all([stopped, client.closed()]);
  expect(client.received).toBe("+OK\r\n:2\r\n");
});

test("a push overtakes a blocked WAIT", async () => {
  const { client, open } = await start([0, 0]);
  await client.askAll(["HELLO 3", "SUBSCRIBE news"]);
  void client.call("WAIT 1 0");
  await waitFor(() => open.size === 2);
  client.pushes.length = 0;
  await (await harness.client(0)).ask("PUBLISH", "news", "text");
  expect(await client.takePushes(1)).toEqual([["message", "news", "text"]]);
});

test("closing a table for a restore leaves a WAIT alone", async () => {
  const { client, open, acknowledge } = await start([0, 0]);
  await client.send(command("SET", "b", 1) + command("WAIT", 1, 0)).expect("+OK\r\n");
  await waitFor(() => open.size === 1);
  harness.changeTable("default", { isRestoring: true });
  acknowledge();
  await client.expect(":1\r\n");
});

test("WAIT returns at once inside MULTI or with invalid arguments", async () => {
  const { asked, client } = await start([0, 0]);
  const batch = ["MULTI", "SET a 1", "WAIT 5 0", "EXEC"].map((line) => command(...line.split(" "))).join("");
  await client.send(batch).expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:0\r\n");
  expect(asked.flat().map(({ count }) => count)).toEqual([0]);
  await client.send(command("WAIT", "x", 0)).expect("-ERR value is not an integer or out of range\r\n");
  await client.send(command("WAIT", 1, -1)).expect("-ERR timeout is negative\r\n");
});

test("WAITAOF asks each leader whether it and its followers have synced the writes", async () => {
  const asked: unknown[] = [];
  const answers = [
    [1, 2],
    [0, 1],
  ] as const;
  const waitFollowers =
    (index: number) =>
    ({ slots, count, timeoutMs, sync }: WaitQuestion) => {
      asked.push([index, [...(slots ?? [])], sync?.leaderCount, count, timeoutMs]);
      return Promise.resolve(answers[index] ?? 0);
    };
  harness = await startHarness({ nodeCount: 2, tables: [{ name: "default", slots: 4 }], waitFollowers });
  const client = await harness.client(0);
  await client.send(command("SET", "b", 1) + command("WAITAOF", 1, 2, 0)).expect("+OK\r\n*2\r\n:1\r\n:2\r\n");
  await client.send(command("SET", "c", 1) + command("WAITAOF", 1, 1, 50)).expect("+OK\r\n*2\r\n:0\r\n:1\r\n");
  const inMulti = command("MULTI") + command("WAITAOF", 1, 9, 0) + command("EXEC");
  await client.send(inMulti).expect("+OK\r\n+QUEUED\r\n*1\r\n*2\r\n:0\r\n:1\r\n");
  expect(asked).toEqual([
    [0, [0], 1, 2, 0],
    [0, [0], 1, 1, 50],
    [1, [1], 1, 1, 50],
    [0, [0], 0, 0, 0],
    [1, [1], 0, 0, 0],
  ]);
});

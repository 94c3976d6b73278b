import { expect, test } from "vitest";
import type { WaitQuestion } from "../../../../node/calls/multi-slot/replica-waits.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { type Harness, startHarness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

let harness: Harness;

/** Starts two nodes with four slots. Node i reports `counts[i]` followers, and `asked[i]` records its WAIT requests. */
async function start(counts: readonly number[]) {
  const asked: WaitQuestion[][] = [[], []];
  const waitFollowers = (index: number) => (question: WaitQuestion) => {
    asked[index]?.push(question);
    const count = counts[index] as number;
    if (count >= question.count) return Promise.resolve(count);
    return new Promise<number>((resolve) => {
      question.signal.addEventListener("abort", () => resolve(count));
      if (question.timeoutMs > 0) setTimeout(() => resolve(count), question.timeoutMs);
    });
  };
  harness = await startHarness({ nodeCount: 2, tables: [{ name: "default", slots: 4 }], waitFollowers });
  return { asked, client: await harness.client(0) };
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

test("WAIT blocks only its own client, and returns when that client half-closes its connection", async () => {
  const { client } = await start([0, 0]);
  client.send(command("SET", "a", 1) + command("WAIT", 1, 0));
  const other = await harness.client(0);
  await other.send(command("GET", "a")).expect("$1\r\n1\r\n");
  client.socket.end();
  await client.expect("+OK\r\n:0\r\n");
  await client.closed();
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

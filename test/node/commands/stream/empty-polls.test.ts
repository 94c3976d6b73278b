/** Tests XREADGROUP calls that return nothing, in a table with `redisVersion: "7.4"`. Node 0 leads, and node 1 follows. */

import { Redis } from "ioredis";
import { afterEach, describe, expect, it } from "vitest";
import { type Clock, SystemClock } from "../../../../node/base/clock.ts";
import { EmptyPolls, MAX_POLL_BYTES, UNLOGGED_MS } from "../../../../node/commands/stream/empty-polls.ts";
import { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const START_MS = 1_800_000_000_000;
const system = new SystemClock();

describe("a consumer's poll that finds no stream entries", () => {
  let nodes: LinkedNodes;
  let nowMs = 0;
  const clock: Clock = {
    wallMs: () => START_MS + nowMs,
    monotonicMs: () => nowMs,
    after: (delayMs, run) => system.after(delayMs, run),
  };
  const clients: Redis[] = [];
  afterEach(async () => {
    for (const client of clients.splice(0)) client.disconnect();
    await nodes.stop();
    expect(nodes.complaints).toEqual([]);
  });

  const run = (client: Redis, line: string) => client.callBuffer(...(line.split(" ") as [string]));
  const entryCount = () => [...nodes.node(0).plane.executors.all()].reduce((sum, { state }) => sum + state.index, 0);
  const fieldOf = (name: string, reply: unknown) => {
    const words = [reply].flat(Number.POSITIVE_INFINITY).map(String);
    return Number(words[words.indexOf(name) + 1]);
  };

  /** Starts nodes on which the consumer `c` of the group `g` has polled the streams `a` and `b`, which are in different slots. */
  async function start(): Promise<[leader: Redis, follower: Redis]> {
    nowMs = 0;
    nodes = await new LinkedNodes({ slots: 4, cacheBytes: 1 << 20, clock, table: { redisVersion: "7.4" } }).start();
    clients.push(...[0, 1].map((node) => new Redis({ port: nodes.node(node).server.port })));
    const [leader, follower] = clients as [Redis, Redis];
    await follower.readonly();
    for (const key of ["a", "b"]) await run(leader, `XGROUP CREATE ${key} g $ MKSTREAM`);
    await run(leader, "XREADGROUP GROUP g c STREAMS a b > >");
    return [leader, follower];
  }

  /** Compares both streams on the leader and the follower. DUMP is used, because it includes the consumers' stored times. */
  async function expectEqualReplicas(leader: Redis, follower: Redis): Promise<void> {
    await nodes.caughtUp();
    for (const key of ["a", "b"]) expect(await run(follower, `DUMP ${key}`)).toEqual(await run(leader, `DUMP ${key}`));
  }

  it.each([
    "XREADGROUP GROUP g c STREAMS a >",
    "XREADGROUP GROUP g c STREAMS b a > >",
    "XREADGROUP GROUP g c BLOCK 1 STREAMS a >",
    "XAUTOCLAIM a g c 0 0",
  ])("resets the idle time in XINFO, but is only occasionally written to the binlog: %s", async (poll) => {
    const [leader, follower] = await start();
    const before = entryCount();
    for (let i = 0; i < 20; i++) {
      nowMs += 100;
      await run(leader, poll);
      nowMs += 7;
      for (const client of [leader, follower]) {
        expect(fieldOf("idle", await run(client, "XINFO CONSUMERS a g"))).toBe(7);
        expect(fieldOf("seen-time", await run(client, "XINFO STREAM a FULL"))).toBe(START_MS + nowMs - 7);
      }
    }
    expect(entryCount()).toBe(before);
    nowMs = UNLOGGED_MS;
    await run(leader, poll);
    await waitFor(() => entryCount() > before);
    await expectEqualReplicas(leader, follower);
  });

  // With 6,000 entries, the second stream is large enough to be moved in steps.
  describe.each([0, 6000])("with a second stream of %i entries", (length) => {
    it.each([
      "RENAME b a",
      "COPY b a REPLACE",
      "COPY b {a}x, RENAME {a}x a",
      "COPY b {a}x, COPY {a}x a REPLACE",
      "COPY b {a}x, DEL a, RENAMENX {a}x a",
      "COPY b a DB 1, DEL a, SELECT 1, MOVE a 0, SELECT 0",
      "COPY b a DB 1, SWAPDB 0 1",
      "RESTORE",
    ])("does not reset the idle time in a stream that then replaces the polled stream: %s", async (lines) => {
      const [leader] = await start();
      const fill = "for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], '*', 'f', ARGV[2]) end";
      await leader.eval(fill, 1, "b", length, "v".repeat(400));
      nowMs = 100;
      await run(leader, "XREADGROUP GROUP g c STREAMS a >");
      if (lines === "RESTORE") await leader.restore("a", 0, await leader.dumpBuffer("b"), "REPLACE");
      else for (const line of lines.split(", ")) await run(leader, line);
      expect(fieldOf("idle", await run(leader, "XINFO CONSUMERS a g"))).toBe(100);
    });
  });

  it("still shows in XINFO after a COPY, RENAME or SWAPDB that leaves its stream in place", async () => {
    const [leader] = await start();
    nowMs = 100;
    await run(leader, "XREADGROUP GROUP g c STREAMS a >");
    for (const line of ["COPY b a", "RENAME a a", "COPY b a DB 1", "SWAPDB 0 0", "SWAPDB 1 2"]) await run(leader, line);
    expect(fieldOf("idle", await run(leader, "XINFO CONSUMERS a g"))).toBe(0);
  });

  it("keeps the replicas identical when it is part of a command or transaction that is logged", async () => {
    const [leader, follower] = await start();
    nowMs = 100;
    await run(leader, "XADD a 1 f v");
    await run(leader, "XREADGROUP GROUP g c STREAMS a b > >");
    await expectEqualReplicas(leader, follower);
    nowMs = UNLOGGED_MS + 50;
    await run(leader, "XREADGROUP GROUP g c STREAMS a b > >");
    await expectEqualReplicas(leader, follower);
    nowMs += 20;
    await leader.multi().set("a1", 1).call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "a", ">").exec();
    await expectEqualReplicas(leader, follower);
    expect(fieldOf("idle", await run(leader, "XINFO CONSUMERS a g"))).toBe(0);
    expect(fieldOf("idle", await run(leader, "XINFO CONSUMERS b g"))).toBe(20);
  });
});

it("an empty poll that is kept in memory applies only while the consumer's stored time is unchanged", () => {
  const polls = new EmptyPolls();
  expect(polls.note("c", { table: 1, database: 0, key: "k", storedMs: 5, polledMs: 9 })).toBe(true);
  expect([polls.lastAttemptMs("c", 5), polls.lastAttemptMs("c", 3), polls.lastAttemptMs("d", 5)]).toEqual([9, 3, 5]);
});

it("one table cannot use all the memory that records empty polls", () => {
  const polls = new EmptyPolls();
  for (let i = 0; polls.note(`1 ${i}`, { table: 1, database: 0, key: "k", storedMs: 0, polledMs: 1 }); i++);
  expect(polls.note("2 consumer", { table: 2, database: 0, key: "k", storedMs: 0, polledMs: 1 })).toBe(true);
});

it("when the memory for empty polls is full, a new poll must be logged until older polls have aged out", () => {
  const polls = new EmptyPolls();
  const [first, second] = ["a", "b"].map((letter) => letter.repeat(MAX_POLL_BYTES / 2)) as [string, string];
  expect(polls.note(first, { table: 1, database: 0, key: "k", storedMs: 0, polledMs: 1 })).toBe(true);
  expect(polls.note(second, { table: 1, database: 0, key: "k", storedMs: 0, polledMs: 2 })).toBe(false);
  expect(
    polls.note(second, { table: 1, database: 0, key: "k", storedMs: UNLOGGED_MS, polledMs: UNLOGGED_MS + 1 }),
  ).toBe(true);
  expect(polls.lastAttemptMs(first, 0)).toBe(0);
});

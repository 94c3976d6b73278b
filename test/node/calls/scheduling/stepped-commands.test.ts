/** Tests commands that lock their keys, and replies that exceed the output limit, through client connections. */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { KeyLock } from "../../../../node/shard/long-runs/key-locks.ts";
import { SteppedRun } from "../../../../node/shard/long-runs/stepped-run.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";
import { elements } from "../../../support/storage/test-run.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;
const COUNT = 10_000;

/** Node 0 leads the slots of the keys `a` and `b`, and node 1 that of `c`. */
function start(): Promise<Harness> {
  return openHarness({ nodeCount: 3, tables: [{ name: "default", slots: 4 }] });
}

/** Pauses each long command on node 0 before step number `stepNumber`, until the returned `gate` is resolved. */
function holdRuns(own: Harness, stepNumber: number) {
  const [executor] = own.executors.leading(1 as never);
  if (executor === undefined) throw new Error("node 0 leads a slot");
  const beginLong = executor.beginLong.bind(executor);
  const held = { gate: Promise.withResolvers<void>(), waitingCount: 0, runCount: 0 };
  executor.beginLong = (...what) => {
    const run = beginLong(...what);
    let stepCount = 0;
    held.runCount++;
    const step = (reply: ReplyWriter) => {
      if (++stepCount !== stepNumber) return run.step(reply);
      held.waitingCount++;
      return "miss";
    };
    return { step, loaded: () => held.gate.promise, cancel: () => run.cancel() };
  };
  return held;
}

test("a command that queues for a key lock is not checked for conflicts against every earlier waiter", async () => {
  const own = await start();
  const client = await own.client(0);
  const writers = await Promise.all(Array.from({ length: 30 }, () => own.client(0)));
  await client.send(command("SADD", "b", ...elements(COUNT, (i) => [i]).map(String))).expect(`:${COUNT}\r\n`);
  const comparisons = vi.spyOn(KeyLock.prototype, "conflictsWith");
  onTestFinished(() => comparisons.mockRestore());
  // Pause the commands before their first step, because only those that start before the lock is taken queue for it.
  const held = holdRuns(own, 1);
  for (const writer of writers) writer.send(command("SDIFFSTORE", "{b}copy", "b", "b"));
  await waitFor(() => held.waitingCount > 1);
  held.gate.resolve();
  for (const writer of writers) await writer.expect(":0\r\n");
  expect(comparisons.mock.calls.length).toBeGreaterThan(0);
  expect(comparisons.mock.calls.length).toBeLessThan(2 * writers.length);
});

describe.each([0, 1])("for a client of node %i", (node) => {
  test("a long-running SUNIONSTORE delays only the writes to its own keys", async () => {
    const own = await start();
    const [client, writer, script, other] = await Promise.all([
      own.client(node),
      own.client(node),
      own.client(node),
      own.client(node),
    ]);
    await client.send(command("SADD", "b", ...elements(COUNT, (i) => [i]).map(String))).expect(`:${COUNT}\r\n`);
    const held = holdRuns(own, 2);
    client.send(command("SUNIONSTORE", "{b}copy", "b"));
    await waitFor(() => held.waitingCount === 1);
    writer.send(command("SADD", "b", "late") + command("SCARD", "{b}copy"));
    script.send(command("EVAL", "return redis.call('del', '{b}copy2')", "1", "{b}copy"));
    await other
      .send(command("SET", "{b}other", "x") + command("SCARD", "b") + command("EXISTS", "{b}copy"))
      .expect(`+OK\r\n:${COUNT}\r\n:0\r\n`);
    expect([client.received, writer.received, script.received]).toEqual(["", "", ""]);
    held.gate.resolve();
    await client.expect(`:${COUNT}\r\n`);
    await writer.expect(`:1\r\n:${COUNT}\r\n`);
    await script.expect(":0\r\n");
    expect(held.runCount).toBe(1);
  });

  test("commands on other keys, however many, overtake a long-running command and the commands that wait for it", async () => {
    const own = await start();
    const [client, other] = [await own.client(node), await own.client(node)];
    const members = elements(COUNT, (i) => [i]).map(String);
    await client.send(command("SADD", "b", ...members)).expect(`:${COUNT}\r\n`);
    const { step } = SteppedRun.prototype;
    const runs = new Set<SteppedRun>();
    let isOpen = false;
    // Pause the first long command after its first step, until `isOpen` is set.
    const spy = vi.spyOn(SteppedRun.prototype, "step").mockImplementation(function (this: SteppedRun, reply) {
      const [first] = runs;
      runs.add(this);
      spy.mockClear();
      return this === first && !isOpen ? "more" : step.call(this, reply);
    });
    onTestFinished(() => spy.mockRestore());
    const absent = (prefix: string) => elements(5000, (i) => [`{b}${prefix}${i}`]).map(String);
    client.send(command("SUNIONSTORE", "{b}copy", "b", ...absent("source")));
    await waitFor(() => runs.size === 1);
    const writer = (await own.client(node)).send(command("SADD", "b", "late"));
    const readers = await Promise.all(Array.from({ length: 5 }, () => own.client(node)));
    for (const reader of readers) reader.send(command("SINTERCARD", "2", "b", "b"));
    await waitFor(() => runs.size > 4);
    await other.send(command("MGET", ...absent("read"))).expect(`*5000\r\n${"$-1\r\n".repeat(5000)}`);
    await other.send(command("DEL", ...absent("written"))).expect(":0\r\n");
    await other.send(command("EVAL", "return redis.call('incr', KEYS[1])", "1", "{b}n")).expect(":1\r\n");
    expect([client, writer, ...readers].map(({ received }) => received).join("")).toBe("");
    isOpen = true;
    await client.expect(`:${COUNT}\r\n`);
    await writer.expect(":1\r\n");
    for (const reader of readers) await reader.expect(`:${COUNT + 1}\r\n`);
  });

  test("RENAME of a large list across slots wakes a blocked pop and invalidates a WATCH", async () => {
    const harness = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 4, leaders: "Together" }] });
    const own = harness;
    const [client, popper, watcher] = await Promise.all([own.client(node), own.client(node), own.client(node)]);
    await client.send(command("RPUSH", "a", ...elements(COUNT, (i) => [i]).map(String))).expect(`:${COUNT}\r\n`);
    await watcher.send(command("WATCH", "a")).expect("+OK\r\n");
    popper.send(command("BRPOP", "b", "0"));
    const step = vi.spyOn(SteppedRun.prototype, "step");
    onTestFinished(() => step.mockRestore());
    await client.send(command("RENAME", "a", "b")).expect("+OK\r\n");
    expect(step.mock.calls.length).toBeGreaterThan(5);
    await popper.expect(`*2\r\n$1\r\nb\r\n$4\r\n${COUNT - 1}\r\n`);
    await watcher.send("MULTI\r\nEXEC\r\n").expect("+OK\r\n*-1\r\n");
  });

  const WIDE = "x".repeat(10_000);
  const repeated = (...parts: string[]) => elements(6000, () => parts).map(String);

  test.each([
    ["SRANDMEMBER", command("SRANDMEMBER", "{b}set", "-6000")],
    ["HRANDFIELD", command("HRANDFIELD", "{b}hash", "-6000", "WITHVALUES")],
    ["ZRANDMEMBER", command("ZRANDMEMBER", "{b}zset", "-6000")],
    ["MGET", command("MGET", ...repeated("b"))],
    ["MGET over slots", command("MGET", "c", ...repeated("b"))],
    ["HMGET", command("HMGET", "{b}hash", ...repeated("f"))],
    ["SORT", command("SORT", "{b}list", ...repeated("GET", "{b}*"))],
    ["EXEC", `MULTI\r\nSET b changed\r\n${command("SRANDMEMBER", "{b}set", "-6000")}EXEC\r\n`],
  ])("a reply is not built beyond the output buffer limit of the client's node: %s", async (_name, asked) => {
    const own = await start();
    const [client, admin] = [await own.client(node), await own.client(node)];
    admin.send(
      command("SADD", "{b}set", WIDE) + command("HSET", "{b}hash", "f", WIDE) + command("ZADD", "{b}zset", "1", WIDE),
    );
    admin.send(command("RPUSH", "{b}list", "1") + command("MSET", "b", WIDE, "{b}1", WIDE));
    admin.send(command("CONFIG", "SET", "client-output-buffer-limit", "normal 5mb 0 0"));
    await admin.expect(`${":1\r\n".repeat(4)}+OK\r\n+OK\r\n`);
    const { bulk } = ReplyWriter.prototype;
    let builtBytes = 0;
    ReplyWriter.prototype.bulk = function (buf, from = 0, to = buf.length) {
      builtBytes += to - from;
      bulk.call(this, buf, from, to);
    };
    try {
      await client.send(asked).closed();
    } finally {
      ReplyWriter.prototype.bulk = bulk;
    }
    expect(builtBytes).toBeGreaterThan(5 * MIB - WIDE.length);
    expect(builtBytes).toBeLessThan(8 * MIB);
    expect(client.received).not.toContain("-ERR");
    await admin.send(command("STRLEN", "b")).expect(`:${WIDE.length}\r\n`);
  });
});

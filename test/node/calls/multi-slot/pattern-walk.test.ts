/** Tests PKPATTERNMATCHDEL in a cluster, through client connections. */

import assert from "node:assert/strict";
import { afterEach, describe, expect, test, vi } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { Parts } from "../../../../node/calls/multi-slot/parts.ts";
import { CLIENT_LEFT, PatternWalk, SHORTEST_TIMEOUT_MS } from "../../../../node/calls/multi-slot/pattern-walk.ts";
import { STOPPED } from "../../../../node/calls/multi-slot/walk-calls.ts";
import { errorReply, NO_REPLICAS, UNREPLICATED_WRITE } from "../../../../node/calls/replies/refusals.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import type { LinkedOptions } from "../../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";
import { numberedKeys, openOrdered, setKeys } from "../../../support/nodes/ordered-nodes.ts";
import { sha256 } from "../../../support/nodes/server-harness.ts";
import { budget, seedOr } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { waitFor } from "../../../support/wait-for.ts";

const SPREAD = { slots: 8, isSpread: true };
const PATTERNS = [
  ["a*", /^a/],
  ["b*7", /^b.*7$/],
  ["*1", /1$/],
  ["{t}*", /^\{t\}/],
  ["\xff*", /^\xff/],
  ["[ab]*", /^[ab]/],
] as const;
const LAST_PAGE = Buffer.from("*2\r\n$1\r\n0\r\n*1\r\n$1\r\na\r\n");
const errorWith = (text: string) => ({ error: expect.stringContaining(text) });

afterEach(() => void vi.restoreAllMocks());

async function deleteAll(client: RespClient, form: string): Promise<number> {
  for (let total = 0; ;) {
    const count = Number(await client.ask("PKPATTERNMATCHDEL", ...form.split(" ")));
    if (count === 0) return total;
    total += count;
  }
}

test.each<{ name: string; options: LinkedOptions; index?: "complete" | "partial" }>([
  { name: "a Together table", options: {} },
  { name: "a Spread table", options: SPREAD },
  { name: "a table that waits for followers", options: { ...SPREAD, table: { minInSyncReplicas: 1 } } },
  { name: "a consistent table", options: { isConsistent: true } },
  { name: "ordered keys", options: { ...SPREAD, slots: 32 }, index: "complete" },
  { name: "a slot without its index", options: SPREAD, index: "partial" },
  { name: "a Range table", options: { firstKeys: ["b", "", "a001", "c"], isSpread: true }, index: "complete" },
])(
  "PKPATTERNMATCHDEL at any node deletes the matching keys up to its limit, on all replicas: $name",
  async ({ options, index }) => {
    const ordered = index && (await openOrdered(options));
    const nodes = ordered?.nodes ?? (await openNodes(options));
    if (index === "partial") await ordered?.setIndex({ missingIn: 5 });
    const clients = [0, 1, 2].map((at) => nodes.client(at));
    const random = new RandomSource(seedOr(1));
    const names = ["a", "b", "{t}", "\xff"].flatMap((prefix) => numberedKeys(prefix, 200));
    await setKeys(nodes.client(0), names);
    for (const client of clients) await client.call("SELECT 3");
    const types = new Map<string, string>();
    for (let round = 0; round < budget(30); round++) {
      const client = random.pick(clients);
      const added = round === 0 ? names : Array.from({ length: 20 }, () => random.pick(names));
      for (const key of added) types.set(key, random.pick(["string", "set"]));
      await client.ask("DEL", ...added);
      await client.askAll(added.map((key) => [types.get(key) === "set" ? "SADD" : "SET", key, "v"]));
      if (round % 10 === 0) await nodes.flush();
      const [pattern, expression] = random.pick(PATTERNS);
      const [type, max] = [random.pick([[], ["set"]]), random.pick([1, 10, 100])];
      const isWanted = (key: string) => expression.test(key) && type.every((one) => one === types.get(key));
      const count = Math.min(max, [...types.keys()].filter(isWanted).length);
      assert.equal(await client.call(["PKPATTERNMATCHDEL", pattern, ...type, `${max}`]), count);
      const gone = [...new Set(types.keys()).difference(new Set((await client.call("KEYS *")) as string[]))];
      assert.deepEqual([gone.length, gone.every(isWanted)], [count, true]);
      for (const key of gone) types.delete(key);
    }
    expect(await nodes.client(1).call("DBSIZE")).toBe(names.length);
    const replicas = [0, 1, 2].flatMap((at) => [...nodes.node(at).plane.replicas.all()]);
    for (const copies of Map.groupBy(replicas, ({ table, slot }) => `${table} ${slot}`).values()) {
      await waitFor(() => new Set(copies.map(({ applied }) => applied.index)).size === 1);
      expect(new Set(await Promise.all(copies.map((copy) => copy.digest()))).size).toBe(1);
    }
    expect(nodes.complaints).toEqual([]);
  },
);

test("repeated PKPATTERNMATCHDEL calls resume their scan and wrap around, so they read the table at most three times", async () => {
  const client = (await openNodes({ slots: 1 })).client(2);
  const doomed = numberedKeys("a", 505);
  await setKeys(client, [...doomed, ...numberedKeys("b", 4400)]);
  const scans = vi.spyOn(commandNamed("scan"), "execute");
  expect(await deleteAll(client, "a* 10")).toBe(505);
  expect(scans.mock.results.filter(({ type }) => type === "return").length).toBeLessThanOrEqual(3 * 5);
  await setKeys(client, doomed.slice(0, 90));
  expect(await client.call("PKPATTERNMATCHDEL a* 40")).toBe(40);
  await setKeys(client, doomed.slice(0, 90));
  expect(await client.call("PKPATTERNMATCHDEL a*")).toBe(90);
});

test("PKPATTERNMATCHDEL reads only its prefix from the ordered index, and falls back to a scan if the index is dropped", async () => {
  const {
    clients: [, , client],
    takeSeekCount,
    setIndex,
  } = await openOrdered({ slots: 1 });
  await setKeys(client, [...numberedKeys("a", 1250), ...numberedKeys("b", 3000)]);
  const scans = vi.spyOn(commandNamed("scan"), "execute");
  expect(await deleteAll(client, "a*")).toBe(1250);
  expect(takeSeekCount()).toBeLessThan(12);
  expect(await client.call("PKPATTERNMATCHDEL b*")).toBe(100);
  expect(scans).not.toHaveBeenCalled();
  await setIndex({ missingIn: 0 });
  expect(await deleteAll(client, "b*")).toBe(2900);
});

test.each([0, 2])(
  "PKPATTERNMATCHDEL with a type keeps a key whose type has changed since the scan found it, at node %i",
  async (at) => {
    const client = (await openNodes({ slots: 1 })).client(at);
    await setKeys(client, ["a", "b", "c"]);
    expect(await client.call("PKPATTERNMATCHDEL * string 1")).toBe(1);
    const [key] = (await client.call("KEYS *")) as string[];
    await client.pipeline(`DEL ${key}`, `SADD ${key} m`);
    expect(await client.pipeline("PKPATTERNMATCHDEL * string", "KEYS *")).toEqual([1, [key]]);
  },
);

test.each(["a*", "a* string"])(
  "keyspace events and WATCH see ordinary deletions for PKPATTERNMATCHDEL %s",
  async (form) => {
    const nodes = await openNodes();
    const [client, watcher, listener] = [nodes.client(2), nodes.client(1), nodes.client(0)];
    await setKeys(client, ["a1", "a2", "b"]);
    await listener.pipeline("HELLO 3", "CONFIG SET notify-keyspace-events EAm");
    listener.socket.write("PSUBSCRIBE __keyevent*\r\n");
    await waitFor(() => listener.pushes.length === 1);
    await watcher.call("WATCH a1");
    expect(await client.call(`PKPATTERNMATCHDEL ${form}`)).toBe(2);
    expect(await watcher.pipeline("MULTI", "GET b", "EXEC")).toEqual(["OK", "QUEUED", null]);
    await waitFor(() => listener.pushes.length >= 3);
    expect(
      JSON.stringify(listener.pushes)
        .match(/@0__:\w+","\w+/g)
        ?.sort(),
    ).toEqual(['@0__:del","a1', '@0__:del","a2']);
  },
);

test("PKPATTERNMATCHDEL covers all slots even in a table that redirects its clients", async () => {
  const nodes = await openNodes(SPREAD);
  await setKeys(nodes.client(0), numberedKeys("a", 150));
  nodes.publish({ clientRouting: "Redirect" });
  expect(await nodes.client(1).pipeline("PKPATTERNMATCHDEL a*", "PKPATTERNMATCHDEL a* string")).toEqual([100, 50]);
});

test("PKPATTERNMATCHDEL works in a table that is above its quota", async () => {
  const nodes = await openNodes();
  const client = nodes.client(2);
  await client.askAll(numberedKeys("a", 150).map((key) => ["SET", key, "v".repeat(30_000)]));
  nodes.limit({ maxBytes: 1024 * 1024 });
  await waitFor(async () => (await client.call("SET b v")) !== "OK");
  expect(await client.pipeline("PKPATTERNMATCHDEL a* string", "PKPATTERNMATCHDEL a*")).toEqual([100, 50]);
});

test("PKPATTERNMATCHDEL requires permission for the command and write access to all keys", async () => {
  const nodes = await openNodes();
  const allowed = ["+@all ~*", "+pkpatternmatchdel %W~*"];
  const all = [...allowed, "+@all ~a*", "+@all %R~* ~a*", "+@all -@dangerous ~*", "+@all ~a* (+get ~*)"];
  nodes.publish({
    users: all.map((rules, i) => ({ name: `u${i}`, rules: `on ${rules}`, passwordHashes: [sha256("pw")] })),
  });
  for (const [i, rules] of all.entries()) {
    await nodes.client(0).call("SET a v");
    const replies = await nodes.client(2).pipeline(`AUTH default_u${i} pw`, "PKPATTERNMATCHDEL a* string");
    expect(replies, rules).toEqual(["OK", allowed.includes(rules) ? 1 : errorWith("NOPERM")]);
  }
});

test("PKPATTERNMATCHDEL is refused in MULTI, in scripts and in a read-only table", async () => {
  const nodes = await openNodes();
  const client = nodes.client(2);
  await client.call("SET a v");
  for (const settings of [{}, { redisVersion: "7.4" }] as const) {
    nodes.publish(settings);
    expect(await client.pipeline("MULTI", "PKPATTERNMATCHDEL *", "EXEC")).toEqual([
      "OK",
      errorWith("not allowed"),
      errorWith("EXECABORT"),
    ]);
    expect(await client.call(["EVAL", "return redis.call('PKPATTERNMATCHDEL', '*')", "0"])).toEqual(
      errorWith("not allowed from script"),
    );
  }
  nodes.publish({ readOnly: true });
  expect(await client.call("PKPATTERNMATCHDEL none*")).toEqual(errorWith("READONLY"));
  expect(await client.call("EXISTS a")).toBe(1);
});

test("PKPATTERNMATCHDEL returns an error instead of 0 if a slot is unreachable", async () => {
  const nodes = await openNodes(SPREAD);
  await nodes.stopNode(nodes.node(2));
  nodes.node(0).calls.routes.waitMs = 20;
  expect(await nodes.client(0).call("PKPATTERNMATCHDEL a*")).toEqual({
    error: expect.stringMatching(/^(CLUSTERDOWN|TRYAGAIN)/),
  });
});

test("other clients are served during an endless PKPATTERNMATCHDEL, and CLIENT KILL stops it", async () => {
  const nodes = await openNodes();
  const [client, other] = [nodes.client(0), nodes.client(0)];
  const id = await client.call("CLIENT ID");
  const walks = vi.spyOn(PatternWalk.prototype, "start");
  const page = Buffer.from("*2\r\n$1\r\n1\r\n*0\r\n");
  const scans = vi.spyOn(commandNamed("scan"), "execute").mockImplementation(({ reply }) => reply.raw(page));
  client.socket.write("PKPATTERNMATCHDEL a*\r\n");
  await waitFor(() => scans.mock.calls.length > 1);
  expect(await other.pipeline("SET a v", `CLIENT KILL ID ${id}`)).toEqual(["OK", 1]);
  expect(await walks.mock.results[0]?.value.reply).toBe(STOPPED);
});

describe.each([
  ["at the leader", 0],
  ["at a node that forwards", 2],
])("a PKPATTERNMATCHDEL %s, whose client stops sending,", (_, at) => {
  /**
   * Starts nodes on which PKPATTERNMATCHDEL runs until `end` is called: each SCAN finds nothing and adds 1 to its cursor.
   * `wait` advances the nodes' clock by `SHORTEST_TIMEOUT_MS`.
   */
  async function startEndless() {
    const clock = new SystemClock();
    let skippedMs = 0;
    clock.monotonicMs = () => performance.now() + skippedMs;
    const nodes = await openNodes({ slots: 1, clock });
    await nodes.client(0).call("SET a v");
    const walks = vi.spyOn(PatternWalk.prototype, "start");
    const cursors: number[] = [];
    const scans = vi.spyOn(commandNamed("scan"), "execute").mockImplementation(({ argv, reply }) => {
      const next = `${Number(argv.text(1)) + 1}`;
      cursors.push(Number(argv.text(1)));
      reply.raw(Buffer.from(`*2\r\n$${next.length}\r\n${next}\r\n*0\r\n`));
    });
    const scanOn = async (): Promise<void> => {
      const count = cursors.length;
      await waitFor(() => cursors.length > count + 10);
    };
    const call = async ({ isHalfClosed = false } = {}) => {
      const [client, count] = [nodes.client(at), walks.mock.calls.length];
      const reply = client.call("PKPATTERNMATCHDEL a*").catch(() => undefined);
      if (isHalfClosed) client.socket.end();
      await waitFor(() => walks.mock.calls.length > count);
      await scanOn();
      return { client, reply, stopped: walks.mock.results[count]?.value.reply as Promise<Buffer> };
    };
    const wait = (): void => {
      skippedMs += SHORTEST_TIMEOUT_MS;
    };
    const end = () => scans.mockImplementation(({ reply }) => reply.raw(LAST_PAGE));
    return { nodes, scans, cursors, call, scanOn, wait, end };
  }

  test.each(["destroy", "resetAndDestroy"] as const)(
    "stops after a timeout, and its retry continues at the same position (%s)",
    async (close) => {
      const { cursors, call, wait, end } = await startEndless();
      for (let i = 0; i < 3; i++) {
        const { client, stopped } = await call();
        wait();
        client.socket[close]();
        expect(await stopped).toEqual(errorReply(CLIENT_LEFT));
      }
      const { reply } = await call();
      end();
      expect(await reply).toBe(1);
      expect(cursors).toEqual([...cursors.keys()]);
    },
  );

  test("leaves the keys that it has found to its retry, which deletes them before it searches", async () => {
    const { nodes, scans, call, scanOn, wait } = await startEndless();
    const { client, stopped } = await call();
    scans.mockImplementationOnce(({ reply }) => reply.raw(Buffer.from("*2\r\n$1\r\n7\r\n*1\r\n$1\r\na\r\n")));
    await scanOn();
    wait();
    client.close();
    await stopped;
    await call();
    expect(await nodes.client(0).call("EXISTS a")).toBe(0);
  });

  test("goes on if the client has half-closed at once, until the command is repeated", async () => {
    const { call, scanOn, wait, end } = await startEndless();
    // Freeze the time, so that the node sees no delay between the command and the client's half-close.
    const now = vi.spyOn(performance, "now").mockReturnValue(performance.now());
    const first = await call({ isHalfClosed: true });
    wait();
    await scanOn();
    const second = await call({ isHalfClosed: true });
    now.mockRestore();
    expect(await first.reply).toEqual({ error: CLIENT_LEFT });
    wait();
    await scanOn();
    end();
    expect(await second.reply).toBe(1);
  });
});

test.each(["PKPATTERNMATCHDEL *", "DEL a b c d"])(
  "if slots fail with different errors, the client gets `outcome unknown`: %s",
  async (line) => {
    const client = (await openNodes(SPREAD)).client(0);
    await setKeys(client, [..."abcd"]);
    const { ask } = Parts.prototype;
    const fail = async (calls: readonly unknown[]) =>
      calls.map((_, i) => errorReply(i === 0 ? NO_REPLICAS : UNREPLICATED_WRITE));
    vi.spyOn(Parts.prototype, "run").mockImplementation(fail);
    vi.spyOn(Parts.prototype, "askInLane").mockImplementation(fail);
    vi.spyOn(Parts.prototype, "ask").mockImplementation(function (this: Parts, calls) {
      return calls[0]?.isWrite ? fail(calls) : ask.call(this, calls);
    });
    expect(await client.call(line)).toEqual({ error: UNREPLICATED_WRITE });
  },
);

test.each(["UNPAUSE", "KILL"])(
  "a PKPATTERNMATCHDEL that began before CLIENT PAUSE WRITE waits until CLIENT %s",
  async (end) => {
    const nodes = await openNodes();
    const [client, other] = [nodes.client(0), nodes.client(0)];
    const [id] = await client.pipeline("CLIENT ID", "SET a v");
    const walks = vi.spyOn(PatternWalk.prototype, "start");
    const page = Buffer.from("*2\r\n$1\r\n1\r\n*0\r\n");
    const scans = vi.spyOn(commandNamed("scan"), "execute").mockImplementation(({ reply }) => reply.raw(page));
    void client.call("PKPATTERNMATCHDEL a*").catch(() => undefined);
    await waitFor(() => scans.mock.calls.length > 1);
    await other.call("CLIENT PAUSE 600000 WRITE");
    scans.mockImplementation(({ reply }) => reply.raw(LAST_PAGE));
    await waitFor(async () => String(await other.call(`CLIENT LIST ID ${id}`)).includes("flags=b"));
    expect(await other.call("EXISTS a")).toBe(1);
    const isKilled = end === "KILL";
    await other.call(isKilled ? `CLIENT KILL ID ${id}` : "CLIENT UNPAUSE");
    expect(await walks.mock.results[0]?.value.reply).toEqual(isKilled ? STOPPED : Buffer.from(":1\r\n"));
    expect(await other.call("EXISTS a")).toBe(isKilled ? 1 : 0);
  },
);

test.each(["a*", "a* string"])(
  "a client with NOLOOP gets no invalidation for its own PKPATTERNMATCHDEL %s",
  async (form) => {
    const nodes = await openNodes({ slots: 1 });
    for (const at of [0, 2]) {
      const [client, other] = [nodes.client(at), nodes.client(1)];
      await other.call("SET a v");
      await client.pipeline("HELLO 3", "CLIENT TRACKING on NOLOOP", "GET a", "GET b");
      expect(await client.call(`PKPATTERNMATCHDEL ${form}`)).toBe(1);
      await other.call("SET b v");
      expect(await client.takePushes(1)).toEqual([["invalidate", ["b"]]]);
    }
  },
);

test("with ordered keys, the number of seeks to delete a prefix does not grow with the table", async () => {
  const { nodes, takeSeekCount } = await openOrdered({ slots: 1 });
  const client = nodes.client(0);
  const countSeeks = async (prefix: string): Promise<number> => {
    await setKeys(client, numberedKeys(prefix, 1250));
    await nodes.flush();
    takeSeekCount();
    expect(await deleteAll(client, `${prefix}* string`)).toBe(1250);
    return takeSeekCount();
  };
  const aloneCount = await countSeeks("n");
  await setKeys(client, [...numberedKeys("a", 5000), ...numberedKeys("z", 5000)]);
  expect(await countSeeks("m")).toBeLessThanOrEqual(2 * aloneCount);
});

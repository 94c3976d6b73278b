/** Tests that a table's `redisVersion` applies on every path of a command, and that the replicas' data does not depend on it. */

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import type { TopologyTable } from "../../../node/meta/topology/topology.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { LinkedNodes } from "../../support/nodes/linked-nodes.ts";

const SLOTS = 4;
const REDIS_74: Partial<TopologyTable> = { redisVersion: "7.4" };
/** Lua code that runs for 150 ms. A node runs a script uninterrupted for only a few ms, so this one is time-sliced. */
const SLOW = "local t = os.clock() while os.clock() - t < 0.15 do end";

const nodes = new LinkedNodes({ slots: SLOTS, cacheBytes: 16 << 20 });
const sockets: RespClient[] = [];

/** Sends commands, each as a line or as an array of words, and returns the reply to the last one. */
type Ask = (...commands: (string | string[])[]) => Promise<unknown>;

async function connect(node: number): Promise<Ask> {
  const socket = await RespClient.connect(nodes.node(node).server.port);
  sockets.push(socket);
  return async (...commands) => {
    return (await socket.pipeline(...commands)).at(-1);
  };
}

async function use(settings: Partial<TopologyTable>): Promise<void> {
  nodes.publish(settings);
  await nodes.caughtUp();
}

function countEntries(): number {
  return [...nodes.node(0).plane.executors.all()].reduce((sum, { state }) => sum + state.index, 0);
}

let leader: Ask;
let follower: Ask;
/** A client of node 2, which has no replica. */
let other: Ask;

beforeAll(async () => {
  await nodes.start();
  [leader, follower, other] = (await Promise.all([0, 1, 2].map(connect))) as [Ask, Ask, Ask];
  await follower("readonly");
});
beforeEach(async () => {
  await use({});
  await leader("flushall");
});
afterAll(async () => {
  for (const socket of sockets) socket.close();
  await nodes.stop();
  expect(nodes.complaints).toEqual([]);
});

describe.each([
  { settings: REDIS_74, score: "9.9", version: "7.4.1" },
  { settings: {}, score: "9.9000000000000004", version: "7.0.15" },
])("a table that emulates Redis $version", ({ settings, score, version }) => {
  beforeEach(async () => {
    await use(settings);
    await other("zadd z 9.9 m");
  });

  it("uses that version's score format at the leader, at a follower, when forwarding and in MULTI", async () => {
    await nodes.caughtUp();
    for (const ask of [leader, follower, other]) expect(await ask("zscore z m")).toBe(score);
    expect(await other("multi", "zscore z m", "zscan z 0", "exec")).toEqual([score, ["0", ["m", score]]]);
  });

  it("uses that version's score format in ZRANGE and ZUNION of large sorted sets", async () => {
    await other(["zadd", "large", ...Array.from({ length: 6000 }, (_, i) => ["9.9", `m${i}`]).flat()]);
    for (const line of ["zrange large 0 -1 withscores", "zunion 1 large withscores", "zunion 2 large z withscores"]) {
      const scores = ((await other(line)) as string[]).filter((_, i) => i % 2 === 1);
      expect([...new Set(scores)], line).toEqual([score]);
    }
  });

  it("uses that version's score format for a BZPOPMIN that had to wait", async () => {
    const watcher = await connect(2);
    const popped = other("bzpopmin queue 0");
    await expect.poll(() => watcher("info clients")).toContain("blocked_clients:1");
    // The ZADD is forwarded over the same link as the pop, so it reaches the leader after the pop.
    await watcher("zadd queue 9.9 m");
    expect(await popped).toEqual(["queue", "m", score]);
  });

  it("gives scripts that version's number format and REDIS_VERSION, even if they run for long", async () => {
    const body = `redis.call('set', 'n', 9.9)
      return {server.call('zscore', 'z', 'm'), redis.call('get', 'n'), {double = 9.9}, redis.REDIS_VERSION}`;
    const { runner } = nodes.node(0).calls.scripting;
    const { longCount } = runner;
    for (const script of [body, `${SLOW} ${body}`]) {
      expect(await other(["eval", script, "0"])).toEqual([score, score, score, version]);
    }
    expect(runner.longCount).toBeGreaterThan(longCount);
    await nodes.caughtUp();
    expect(await follower("get n")).toBe(score);
  });

  it("tracks a key that a script declares but does not read only if the version is 7.0", async () => {
    const tracker = await connect(0);
    await tracker("client tracking on", ["eval", "return redis.call('get', 'read')", "1", "declared"]);
    expect(await tracker("info stats")).toContain(`tracking_total_keys:${version === "7.4.1" ? 1 : 2}\r`);
    await tracker("client tracking off");
  });

  it("reports that version to function libraries, both while they load and when they run", async () => {
    const code = `#!lua name=lib
      local loaded = server.REDIS_VERSION
      server.register_function('f', function() return {loaded, redis.REDIS_VERSION} end)`;
    expect(await other(["function", "load", "replace", code], "fcall f 0")).toEqual([version, version]);
  });
});

describe.each([
  { kind: "Together", spread: {} },
  { kind: "Spread", spread: { leaders: undefined } },
])("a blocked consumer of a $kind table", ({ spread }) => {
  it.each(["a", "a b c"])("is listed by XINFO CONSUMERS while it waits for the streams: %s", async (keys) => {
    await use(spread);
    const names = keys.split(" ");
    await other(...names.map((key) => `xgroup create ${key} g $ mkstream`));
    const waiter = await connect(2);
    const read = waiter(`xreadgroup group g worker block 0 streams ${keys} ${names.map(() => ">").join(" ")}`);
    for (const key of names) {
      await expect.poll(() => other(`xinfo consumers ${key} g`)).toMatchObject([{ 1: "worker", 3: 0 }]);
    }
    await use({ ...spread, ...REDIS_74 });
    expect(await other("info clients")).toContain(`total_blocking_keys_on_nokey:${names.length}\r`);
    await other("xadd a 1 f v");
    expect(await read).toEqual([["a", [["1-0", ["f", "v"]]]]]);
  });
});

describe("the binlog", () => {
  const POLLS = [
    "xreadgroup group g c streams a >",
    "xreadgroup group g c streams a b > >",
    "xreadgroup group g c block 1 streams a >",
    "xautoclaim a g c 0 -",
  ];

  beforeEach(() => other("xgroup create a g $ mkstream", "xgroup create b g $ mkstream", POLLS[1] as string));

  it("gets no entry when an existing consumer polls a stream and finds nothing", async () => {
    const before = countEntries();
    await other(...POLLS, "multi", ...POLLS, "exec");
    expect(countEntries()).toBe(before);
  });

  it("omits a consumer's empty poll even from a transaction that has other writes", async () => {
    await other("xread block 2 streams none $", "multi", "set {a}x 1", POLLS[0] as string, "exec");
    await use(REDIS_74);
    expect(await follower("dump a")).toEqual(await leader("dump a"));
  });

  it("omits a write that was refused under Redis 7.4 rules, even from a transaction that has other writes", async () => {
    await use(REDIS_74);
    const refused = ["xsetid a 1", "lrem {a}l -9223372036854775808 x"];
    const replies = await other("multi", "xadd a 5 f v", "xdel a 5", "rpush {a}l x", ...refused, "exec");
    expect(replies).toMatchObject({ 3: { error: expect.any(String) }, 4: { error: expect.any(String) } });
    await nodes.caughtUp();
    expect(await follower("llen {a}l")).toBe(1);
    expect(await follower("dump a")).toEqual(await leader("dump a"));
  });

  it("replicates a consumer's timestamps when its stream is renamed into another slot", async () => {
    await use(REDIS_74);
    await other("rename a b");
    await nodes.caughtUp();
    expect(await follower("xinfo consumers b g")).toMatchObject([{ 6: "inactive", 7: -1 }]);
    expect(await follower("dump b")).toEqual(await leader("dump b"));
  });
});

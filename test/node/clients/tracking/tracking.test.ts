import { describe, expect, it } from "vitest";
import { MAX_PREFIX_BYTES } from "../../../../node/clients/tracking/trackers.ts";
import { DEFAULT_MAX_KEYS } from "../../../../node/clients/tracking/tracking.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { SteppingClock } from "../../../support/clocks/stepping-clock.ts";
import type { Harness, HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const ALL = ["invalidate", null];
const invalidate = (...keys: string[]) => ["invalidate", keys];

let cluster: Harness;
let writer: RespClient;

/** Starts the cluster, and returns a client of node 0 that tracks with these options. `writer` uses node 0 too. */
async function start(options = "", harness: HarnessOptions = {}): Promise<RespClient> {
  cluster = await startThreeNodes(harness);
  writer = await cluster.client(0, "AUTH admin root");
  return await cluster.client(0, "HELLO 3", `CLIENT TRACKING on ${options}`.trim());
}

/** Returns the push messages that the writer's commands have caused so far. `client` must be on the writer's node. */
async function pushed(client: RespClient): Promise<unknown> {
  await client.call("PING");
  return client.takePushes(0);
}

describe.each([
  ["the reader's node", "b"],
  ["another node", "c"],
])("tracking a key that %s leads", (_, key) => {
  it("the reader gets one invalidation, for the first change through any node", async () => {
    const reader = await start();
    await reader.call(`GET ${key}`);
    await cluster.client(2, `SET ${key} 1`, `SET ${key} 2`);
    expect(await reader.takePushes(1)).toEqual([invalidate(key)]);
    await writer.call(`SET ${key} 3`);
    expect(await pushed(reader)).toEqual([]);
  });

  it("a transaction that reads and changes the key gets its reply before the invalidation", async () => {
    const reader = await start();
    await reader.pipeline("MULTI", `GET ${key}`, `SET ${key} 1`, "EXEC");
    await reader.takePushes(1);
    expect(reader.history.slice(-2)).toEqual([[null, "OK"], invalidate(key)]);
  });

  it("the keys that a script reads are tracked, and so are its declared keys if it reads anything", async () => {
    const reader = await start("", { clock: new SteppingClock() });
    const [read, change] = [`redis.call('get', '{${key}}2')`, `MSET ${key} 1 {${key}}2 1`];
    await reader.call(["EVAL", "redis.call('set', KEYS[1], 1)", "1", key]);
    await writer.call(change);
    expect(await pushed(reader)).toEqual([]);
    for (const script of [read, `for i = 1, 3e6 do end ${read}`]) {
      await reader.call(["EVAL", script, "1", key]);
      await writer.call(change);
      expect(await pushed(reader)).toEqual([invalidate(key), invalidate(`{${key}}2`)]);
    }
    expect(cluster.node(key === "b" ? 0 : 1).calls.scripting.runner.longCount).toBeGreaterThan(0);
    await reader.call(["EVAL", `${read} redis.call('del', KEYS[1])`, "1", key]);
    expect(await pushed(reader)).toEqual([invalidate(key)]);
  });

  it.each(["NOLOOP", "BCAST NOLOOP"])("only the client's own writes send no invalidation with %s", async (options) => {
    const reader = await start(options);
    await reader.pipeline(`GET ${key}`, `SET ${key} 1`, `MSET ${key} 2 d 2`);
    expect(await pushed(reader)).toEqual([]);
    await writer.call(`SET ${key} 3`);
    expect(await pushed(reader)).toEqual([invalidate(key)]);
  });

  it("a blocked client gets invalidations at once, but gets that of the key it waits for after the reply", async () => {
    const reader = await start();
    await reader.call("GET a");
    const read = reader.call(`XREAD BLOCK 0 STREAMS ${key} 0`);
    await waitFor(() => cluster.node(0).server.clients.blockedCount === 1);
    await writer.call("SET a 1");
    expect(await reader.takePushes(1)).toEqual([invalidate("a")]);
    await writer.call(`XADD ${key} 1 f v`);
    await read;
    await pushed(reader);
    expect(reader.history.slice(-2)).toEqual([invalidate(key), "PONG"]);
  });

  it("a blocked BLMOVE does not delay the invalidation of its destination", async () => {
    const reader = await start();
    await reader.call(`LLEN {${key}}to`);
    void reader.call(`BLMOVE ${key} {${key}}to LEFT LEFT 0`);
    await waitFor(() => cluster.node(0).server.clients.blockedCount === 1);
    await writer.call(`RPUSH {${key}}to x`);
    expect(await reader.takePushes(1)).toEqual([invalidate(`{${key}}to`)]);
  });

  it("all keys are invalidated when the leader loses its lease, even before there is a new leader", async () => {
    const reader = await start();
    await reader.call(`GET ${key}`);
    cluster.node(key === "b" ? 0 : 1).executors.lease.set(Number.NEGATIVE_INFINITY);
    expect(await reader.takePushes(1)).toEqual([ALL]);
  });

  it("all keys are invalidated when the leader steps down, even before the reader's node gets the new topology", async () => {
    const reader = await start();
    await reader.call(`GET ${key}`);
    cluster.topology.lag(0);
    cluster.move(key === "b" ? 0 : 1, 2);
    expect(await reader.takePushes(1)).toEqual([ALL]);
  });

  it("all keys are invalidated when a hung leader is replaced", async () => {
    const reader = await start();
    await reader.call(`GET ${key}`);
    cluster.move(key === "b" ? 0 : 1, 2, "hangs");
    expect(await reader.takePushes(1)).toEqual([ALL]);
  });
});

it("BCAST invalidates the keys under its prefixes from all leaders, but only in the client's table", async () => {
  const listener = await start("BCAST PREFIX {c} PREFIX d");
  await cluster.client(0, "AUTH orders pw", "SET d 1");
  await writer.pipeline("MSET {c}2 1 {c}1 1", "SET a 1");
  await writer.call("SET d 1");
  expect(await pushed(listener)).toEqual([invalidate("{c}1", "{c}2"), invalidate("d")]);
  cluster.links.cut();
  expect((await listener.takePushes(1))[0]).toEqual(ALL);
});

it.each([
  ["OPTIN", "yes", "c"],
  ["OPTOUT", "no", "d"],
])("in %s mode, CLIENT CACHING %s applies only to the next command or transaction", async (mode, word, tracked) => {
  const reader = await start(mode);
  for (const lines of [
    [`CLIENT CACHING ${word}`, "GET c", "GET d"],
    [`CLIENT CACHING ${word}`, "MULTI", "TTL c", "GET c", "EXEC", "GET d"],
    ["MULTI", `CLIENT CACHING ${word}`, "GET c", "EXEC", "GET d"],
  ]) {
    await reader.pipeline(...lines);
    await writer.call("MSET c 1 d 1");
    expect(await pushed(reader)).toEqual([invalidate(tracked)]);
  }
});

it("FLUSHDB and a switch to another table each send one invalidation of all keys", async () => {
  const reader = await start();
  await writer.call("MSET a 1 b 1 c 1 d 1");
  await reader.call("GET c");
  await writer.call("FLUSHDB");
  expect(await pushed(reader)).toEqual([ALL]);
  await reader.pipeline("GET c", "SELECT open", "GET d");
  expect(await pushed(reader)).toEqual([ALL]);
  await writer.pipeline("MSET c 1 d 1", "SELECT open", "MSET c 1 d 1");
  expect(await pushed(reader)).toEqual([invalidate("d")]);
});

it("the oldest keys are invalidated when there are more than tracking-table-max-keys", async () => {
  const reader = await start();
  expect(await writer.call("CONFIG GET tracking-table-max-keys")).toContain(String(DEFAULT_MAX_KEYS));
  await reader.call("MGET a b c");
  await cluster.client(0, "CLIENT TRACKING on", "GET c");
  await writer.call("CONFIG SET tracking-table-max-keys 1");
  expect(await pushed(reader)).toEqual([invalidate("a"), invalidate("b")]);
  const info = (await writer.call("INFO clients stats")) as string;
  expect(info.match(/tracking_\w+:\d+/g)).toEqual([
    "tracking_clients:2",
    "tracking_total_keys:1",
    "tracking_total_items:2",
    "tracking_total_prefixes:0",
  ]);
});

it("a leader invalidates the oldest keys that it tracks for other nodes when their memory budget is full", async () => {
  const memory = { clientBytes: 8 * 1024 * 1024, limitBytes: Number.POSITIVE_INFINITY };
  const first = await start("", { server: { memory } });
  const second = await cluster.client(2, "HELLO 3", "CLIENT TRACKING on");
  const keys = Array.from({ length: 12 }, (_, i) => `{c}${i}`.padEnd(60_000, "."));
  await first.call(["MGET", ...keys]);
  expect(await pushed(first)).toEqual([]);
  await second.call(["MGET", ...keys.slice(0, 6)]);
  expect(await first.takePushes(1)).toEqual([invalidate(keys[0] as string)]);
});

it("all nodes stop listening for key changes once no client uses tracking", async () => {
  const reader = await start("BCAST");
  const listening = () => cluster.nodes.filter(({ calls }) => calls.changes.listener !== undefined).length;
  expect(listening()).toBe(3);
  await reader.call("RESET");
  await waitFor(() => listening() === 0);
  expect(await reader.call("CLIENT GETREDIR")).toBe(-1);
});

it("CLIENT TRACKING ON is refused above the size limit for prefixes", async () => {
  const reader = await start("BCAST PREFIX a");
  const refused = await reader.call(`CLIENT TRACKING on BCAST PREFIX ${"b".repeat(MAX_PREFIX_BYTES)}`);
  expect(refused).toEqual({ error: expect.stringContaining("too many prefixes") });
});

describe.each([
  ["the same node", 0],
  ["another node", 2],
])("REDIRECT to %s", (_, node) => {
  async function redirect(): Promise<{ reader: RespClient; target: RespClient; id: unknown }> {
    const reader = await start();
    const target = await cluster.client(node);
    const [id] = await target.pipeline("CLIENT ID", "SUBSCRIBE __redis__:invalidate");
    expect(await reader.call(`CLIENT TRACKING on REDIRECT ${id}`)).toBe("OK");
    return { reader, target, id };
  }

  it("delivers invalidations to a RESP2 subscriber, and sends tracking-redir-broken once that subscriber is gone", async () => {
    const { reader, target, id } = await redirect();
    await reader.call("MGET c d");
    await writer.call("SET c 1");
    expect(await target.takePushes(1)).toEqual([["message", "__redis__:invalidate", ["c"]]]);
    target.socket.destroy();
    await waitFor(() => cluster.node(node).server.clients.find(id as number) === undefined);
    await writer.call("SET d 1");
    expect(await reader.takePushes(1)).toEqual([["tracking-redir-broken", id]]);
  });

  it("sends an invalidation only after the reader has got the reply to its read", async () => {
    const { reader, target } = await redirect();
    const release = cluster.links.hold("answers");
    const reads = reader.pipeline("GET c", "GET b");
    await waitFor(() => cluster.links.arrived.includes("GET"));
    await writer.call("SET b 1");
    await cluster.client(1, "PING");
    await target.call("PING");
    expect(target.pushes).toEqual([]);
    release();
    expect(await reads).toEqual([null, null]);
    expect(await target.takePushes(1)).toEqual([["message", "__redis__:invalidate", ["b"]]]);
  });

  it("refuses the id of a connection of another table", async () => {
    const { id } = await redirect();
    const stranger = await cluster.client(0, "AUTH orders pw");
    expect(await stranger.call(`CLIENT TRACKING on REDIRECT ${id}`)).toEqual({
      error: "ERR The client ID you want redirect to does not exist",
    });
  });
});

it("the target of a REDIRECT is closed when its node loses the link to the reader's node", async () => {
  const reader = await start();
  const target = await cluster.client(2, "HELLO 3");
  expect(await reader.call(`CLIENT TRACKING on REDIRECT ${await target.call("CLIENT ID")}`)).toBe("OK");
  cluster.links.cut();
  await waitFor(() => target.socket.destroyed);
});

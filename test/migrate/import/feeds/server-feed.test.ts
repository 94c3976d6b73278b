import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import { type Clock, SystemClock } from "../../../../node/base/clock.ts";
import { startFeed } from "../../../support/backup/feed-bench.ts";
import { openEnd, startProxy, startRedis, startTable, type TestEnd } from "../../../support/backup/import-bench.ts";
import { freePort } from "../../../support/free-port.ts";
import { waitFor } from "../../../support/wait-for.ts";

const NOTHING = { keys: [], resets: [] };
const resetFor = (reason: string) => ({ resets: [expect.stringContaining(reason)] });

function fill(end: TestEnd, count: number): Promise<unknown> {
  return end.ask("MSET", ...Array.from({ length: count }, (_, index) => [`key:${index}`, "v"]).flat());
}

/** A real clock that runs `factor` times faster. */
class FastClock implements Clock {
  factor = 1;
  readonly #clock = new SystemClock();
  wallMs = () => this.#clock.wallMs();
  monotonicMs = () => this.factor * this.#clock.monotonicMs();
  after = (delayMs: number, run: () => void) => this.#clock.after(delayMs / this.factor, run);
}

/** Starts a TCP proxy that can be switched to another server, like a DNS name or a Kubernetes Service. */
async function startFront(first: TestEnd) {
  const sockets: Socket[] = [];
  let port = first.port;
  const server = createServer((client) => {
    const upstream = connect(port, "127.0.0.1");
    sockets.push(client, upstream);
    client.setNoDelay().pipe(upstream.setNoDelay()).pipe(client);
    for (const socket of [client, upstream]) socket.on("error", () => undefined);
  });
  const switchTo = (end: TestEnd) => {
    port = end.port;
    for (const socket of sockets.splice(0)) socket.destroy();
  };
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    switchTo(first);
  });
  /** Stops forwarding on the open connections without closing them. Resolves when a client opens a new connection. */
  const silence = () => {
    for (const socket of sockets) socket.unpipe();
    return once(server, "connection");
  };
  return { url: `redis://127.0.0.1:${(server.address() as AddressInfo).port}`, switchTo, silence };
}

describe("a change feed that uses CLIENT TRACKING", () => {
  it.each([
    ["Redis with I/O threads", () => startRedis("--io-threads", "2", "--io-threads-do-reads", "yes")],
    ["a table", () => startTable()],
  ])(
    "delivers each write before the next barrier, and emits one reset for a FLUSHALL or SWAPDB: %s",
    async (_, start) => {
      const source = await start();
      const { feed, take } = await startFeed(source.url);
      expect([feed.description, feed.isIntact, feed.finalPassReason]).toEqual(["CLIENT TRACKING", true, undefined]);
      for (let index = 0; index < 30; index++) {
        await source.ask("SET", `\xff\r\n${index}`, "v");
        expect(await take()).toEqual({ keys: [`\xff\r\n${index}`], resets: [] });
      }
      for (const command of [["SWAPDB", "0", "1"], ["FLUSHALL"]]) {
        await source.ask(...command);
        expect((await take()).resets).toHaveLength(1);
        expect(await take()).toEqual(NOTHING);
      }
      feed.stop();
      await expect(feed.barrier()).rejects.toMatchObject({ code: "Stopped" });
    },
  );

  it("emits a reset after a lost connection, a buffer overflow, DEBUG RELOAD, or a SWAPDB hidden by CONFIG RESETSTAT", async () => {
    const source = await startRedis("--enable-debug-command", "yes");
    await fill(source, 200);
    const { feed, take } = await startFeed(source.url);
    const causes = [
      [["CLIENT KILL TYPE pubsub"], "was lost"],
      [["CLIENT KILL TYPE normal"], "was lost"],
      [["DEBUG RELOAD"], "has run DEBUG"],
      [["MULTI", "SWAPDB 0 1", "CONFIG RESETSTAT", "EXEC"], "were reset"],
      [["MULTI", "SWAPDB 0 1", "CONFIG RESETSTAT", "EXEC"], "were reset"],
    ] as const;
    for (const [lines, reason] of causes) {
      await source.send(lines.map((line) => line.split(" ")));
      expect(await take()).toMatchObject(resetFor(reason));
      await source.ask("SET", "after", "v");
      expect(await take()).toEqual({ keys: ["after"], resets: [] });
    }
    await source.ask("CONFIG", "SET", "client-output-buffer-limit", "pubsub 64kb 0 0");
    await fill(source, 20_000);
    expect(await take()).toMatchObject(resetFor("was lost"));
    expect(feed.isIntact).toBe(true);
  });

  it("keeps its connections while the source answers BUSY because of a long script", async () => {
    const source = await startRedis("--busy-reply-threshold", "1");
    const { feed, take } = await startFeed(source.url);
    const other = await openEnd(source.port);
    const script = source.ask("EVAL", "while true do end", "0");
    await waitFor(async () => (await other.ask("PING")) !== "PONG");
    const taken = take();
    await waitFor(() => feed.problem?.includes("BUSY"));
    await other.ask("SCRIPT", "KILL");
    await script;
    expect(await taken).toEqual(NOTHING);
  });

  it("reconnects and emits a reset if its connections go silent", async () => {
    const clock = new FastClock();
    const source = await startRedis();
    const front = await startFront(source);
    const { feed, take } = await startFeed(front.url, clock);
    const reconnected = front.silence();
    await source.ask("SET", "unheard", "v");
    clock.factor = 200;
    await reconnected;
    clock.factor = 1;
    expect(feed.isIntact).toBe(false);
    expect((await take()).resets).toHaveLength(1);
  });

  it("requires a final full pass if INFO commandstats is unavailable, because a SWAPDB would go unnoticed", async () => {
    const url = await startProxy(await startRedis(), (command) =>
      command[1] === "commandstats" ? ["INFO", "none"] : command,
    );
    expect((await startFeed(url)).feed.finalPassReason).toContain("SWAPDB would go unnoticed");
  });
});

describe("when the server at the source's address changes", () => {
  it("the feed waits while the new server is the source's replica, and emits a reset once it is promoted", async () => {
    const source = await startRedis("--repl-diskless-sync-delay", "0");
    await fill(source, 200);
    const replica = await startRedis("--replicaof", "127.0.0.1", String(source.port));
    await waitFor(async () => (await replica.ask("DBSIZE")) === 200);
    await expect(startFeed(replica.url)).rejects.toThrow("--follow needs the address of the master");
    const front = await startFront(source);
    const { feed, take } = await startFeed(front.url);
    front.switchTo(replica);
    const taken = take();
    await waitFor(() => feed.problem?.includes("is a replica of"));
    await replica.ask("REPLICAOF", "NO", "ONE");
    expect(await taken).toMatchObject(resetFor("restarted or failed over"));
  });

  it("the feed fails if the source becomes a replica and stays one", async () => {
    const clock = new FastClock();
    const source = await startRedis();
    const { feed, take } = await startFeed(source.url, clock);
    await source.ask("REPLICAOF", "127.0.0.1", String(await freePort()));
    const taken = take();
    await waitFor(() => feed.problem?.includes("is a replica of"));
    clock.monotonicMs = () => Number.MAX_SAFE_INTEGER;
    await expect(taken).rejects.toThrow("--follow needs the address of the master");
  });
});

describe("a change feed that may not use CLIENT TRACKING", () => {
  const startWithoutTracking = (flags: string) =>
    startRedis(
      "--notify-keyspace-events",
      flags,
      "--user",
      ...["default", "on", "nopass", "~*", "&*", "+@all", "-client"],
    );

  it.each(["KAm", "EA"])("falls back on keyspace events if notify-keyspace-events is %s", async (flags) => {
    const source = await startWithoutTracking(flags);
    const { feed, take } = await startFeed(source.url);
    await source.send([
      ["SELECT", "3"],
      ["SET", "a:b", "v", "EX", "100"],
      ["GET", "missing"],
      ["HSET", "h", "f", "v"],
    ]);
    expect(await take()).toEqual({ keys: ["3/a:b", "3/h"], resets: [] });
    expect([feed.description, feed.finalPassReason]).toEqual(["keyspace events", undefined]);
    await source.ask("FLUSHDB");
    expect(await take()).toMatchObject(resetFor("has run FLUSHDB"));
    await source.ask("CONFIG", "SET", "notify-keyspace-events", "");
    await take();
    expect(feed.finalPassReason).toContain("CONFIG SET");
  });

  it("requires a final full pass if a needed class of keyspace events is disabled", async () => {
    const source = await startWithoutTracking("Kg$");
    const { feed, take } = await startFeed(source.url);
    await source.send([
      ["SET", "s", "v", "EX", "100"],
      ["HSET", "h", "f", "v"],
    ]);
    await take();
    expect(feed.finalPassReason).toContain('class "h" has arrived, which HSET needs');
  });

  it("fails if keyspace events are turned off", async () => {
    const source = await startWithoutTracking("");
    const { take } = await startFeed(source.url);
    await source.send(Array.from({ length: 1000 }, () => ["INCR", "n"]));
    await expect(take()).rejects.toThrow("set notify-keyspace-events to KA");
  });
});

it("the change feed waits until a Redis Cluster has finished resharding, and then follows the new master", async () => {
  const start = async () => {
    const bus = String(await freePort());
    const end = await startRedis("--cluster-enabled", "yes", "--cluster-port", bus);
    return { ...end, bus, id: String(await end.ask("CLUSTER", "MYID")) };
  };
  const [old, added] = [await start(), await start()];
  await old.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383");
  await old.ask("CLUSTER", "MEET", "127.0.0.1", String(added.port), added.bus);
  for (const { ask } of [old, added]) {
    await waitFor(async () => /state:ok.*known_nodes:2/s.test(String(await ask("CLUSTER", "INFO"))));
  }
  await old.ask("SET", "a", "v");
  const { feed, take } = await startFeed(old.url);
  const slot = String(await old.ask("CLUSTER", "KEYSLOT", "a"));
  await added.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", old.id);
  await old.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", added.id);
  await old.ask("MIGRATE", "127.0.0.1", String(added.port), "a", "0", "5000");
  const taken = take();
  await waitFor(() => feed.problem?.includes(`slot ${slot} is being migrated`));
  for (const { ask } of [added, old]) await ask("CLUSTER", "SETSLOT", slot, "NODE", added.id);
  expect((await taken).resets).toHaveLength(1);
  await added.ask("SET", "a", "w");
  await old.ask("SET", "b", "w");
  expect([(await take()).keys, feed.description]).toEqual([["a", "b"], "CLIENT TRACKING on 2 masters"]);
});

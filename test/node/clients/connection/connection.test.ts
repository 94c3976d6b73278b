import { Redis } from "ioredis";
import { describe, expect, it, onTestFinished } from "vitest";
import { type Logger, silentLogger } from "../../../../node/base/log.ts";
import { commandLimit } from "../../../../node/resp/limits.ts";
import { command, RespClient } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

it("invalid RESP gets a protocol error after the earlier replies, and the connection is closed", async () => {
  const client = await (await openHarness()).client();
  client.send(`${command("SET", "a", 1)}*1\r\n:1\r\n${command("GET", "a")}`);
  await client.expect("+OK\r\n-ERR Protocol error: expected '$', got ':'\r\n");
  await client.closed();
  expect(client.received).toBe("");
});

it("the node closes a connection after invalid RESP, even if the client keeps sending", async () => {
  const own = await openHarness();
  const client = new RespClient(own.port, { allowHalfOpen: true });
  const { socket } = client;
  const garbage = "A".repeat(64 * 1024);
  const send = () => {
    if (!socket.destroyed) socket.write(garbage, () => setImmediate(send));
  };
  send();
  await client.closed();
  expect(client.received).toBe("-ERR Protocol error: too big inline request\r\n");
  await (await own.client()).send(command("PING")).expect("+PONG\r\n");
});

it("an unauthenticated client that announces a long argument gets a protocol error", async () => {
  const own = await openHarness({ tables: [{ name: "default", slots: 1, password: "pw" }] });
  const client = await own.client();
  await client
    .send("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100000\r\n")
    .expect("-ERR Protocol error: unauthenticated bulk length\r\n");
  await client.closed();
});

it("a client that sends and half-closes gets its replies", async () => {
  const own = await openHarness({ nodeCount: 2 });
  const client = await own.client(1);
  client.send(command("SET", "a", 1) + command("MGET", "a", "b", "c") + command("PING"));
  client.socket.end();
  await client.expect("+OK\r\n*3\r\n$1\r\n1\r\n$-1\r\n$-1\r\n+PONG\r\n");
  await client.closed();
});

it.each([0, 1])(
  "a client that half-closes after sending a blocking command gets the replies to its earlier commands (node %i)",
  async (n) => {
    const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
    const client = await own.client(n);
    client.send(command("SET", "a", 1).repeat(100) + command("BLPOP", "none", 0) + command("SET", "a", 2));
    client.socket.end();
    await client.expect("+OK\r\n".repeat(100));
    await client.closed();
    expect(client.received).toBe("");
    expect(own.nodes[n]?.server.clients.blockedCount).toBe(0);
    await (await own.client()).send(command("GET", "a")).expect("$1\r\n1\r\n");
  },
);

it.each([0, 1])("a blocked client that half-closes is disconnected and pops nothing (node %i)", async (n) => {
  const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
  const client = await own.client(n);
  await client.send(command("SET", "a", 1) + command("BLPOP", "list", 0)).expect("+OK\r\n");
  const other = await own.client();
  await waitFor(() => own.nodes[n]?.server.clients.blockedCount === 1);
  client.socket.end();
  await client.closed();
  expect(client.received).toBe("");
  await other.send(command("RPUSH", "list", "v") + command("LLEN", "list")).expect(":1\r\n:1\r\n");
});

it.each([0, 1])(
  "after a half-close, commands that follow a BLPOP still run if the BLPOP finds an element (node %i)",
  async (n) => {
    const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
    const other = await own.client();
    for (const [i, missNext] of [0, 1].entries()) {
      await other.send(command("RPUSH", "list", "v")).expect(":1\r\n");
      // With a cache miss, the leader learns of the client's half-close while it is still loading the list.
      const disk = Promise.withResolvers<void>();
      Object.assign(own.executors.find(1 as never, 0) ?? {}, { missNext, loaded: () => disk.promise });
      const client = await own.client(n);
      client.socket.end(command("BLPOP", "list", 0) + command("INCR", "done"));
      for (let round = 0; round < 20; round++) await other.send(command("PING")).expect("+PONG\r\n");
      disk.resolve();
      await client.expect(`*2\r\n$4\r\nlist\r\n$1\r\nv\r\n:${i + 1}\r\n`);
      await client.closed();
    }
  },
);

it("an oversized command gets an error that states its size and aborts its transaction, but the connection stays open", async () => {
  const before = commandLimit.bytes;
  onTestFinished(() => {
    commandLimit.bytes = before;
  });
  commandLimit.bytes = 1_000_000;
  const client = await (await openHarness()).client();
  const large = command("SET", "a", "x".repeat(20_000_000));
  const error = `-ERR the command has ${large.length} bytes, and this node's memory allows 1000000: send the data in smaller commands, or give the nodes more memory\r\n`;
  client.send(command("MULTI") + command("SET", "a", 1) + large + command("EXEC") + command("GET", "a"));
  await client.expect(
    `+OK\r\n+QUEUED\r\n${error}-EXECABORT Transaction discarded because of previous errors.\r\n$-1\r\n`,
  );
});

it("a protocol error reaches a client that reads only after it has sent everything", async () => {
  const client = await (await openHarness({ tables: [{ name: "default", slots: 1, password: "pw" }] })).client();
  client.socket.pause();
  const sent = new Promise((resolve) => client.socket.write(command("SET", "a", "x".repeat(12_000_000)), resolve));
  expect(await sent).toBeFalsy();
  client.socket.resume();
  await client.expect("-ERR Protocol error: unauthenticated bulk length\r\n");
  await client.closed();
});

it("a command may have more than 1,048,576 arguments", async () => {
  const own = await openHarness({ tables: [{ name: "default", slots: 1 }] });
  const client = await own.client();
  const many = `*1100001\r\n$4\r\nPING\r\n${"$0\r\n\r\n".repeat(1_100_000)}`;
  await client.send(many).expect("-ERR wrong number of arguments for 'ping' command\r\n");
});

it("a write that waits a long time for the disk is executed even after its client has reset the connection", async () => {
  const clock = new VirtualClock();
  const own = await openHarness({ clock, tables: [{ name: "default", slots: 1 }] });
  const [client, other] = [await own.client(), await own.client()];
  const disk = Promise.withResolvers<void>();
  Object.assign(own.executors.find(1 as never, 0) ?? {}, { missNext: 1, loaded: () => disk.promise });
  await client.send(command("PING") + command("INCR", "n")).expect("+PONG\r\n");
  client.socket.resetAndDestroy();
  for (let round = 0; round < 20; round++) {
    await other.send(command("PING")).expect("+PONG\r\n");
    await clock.advanceAsync(1000);
  }
  disk.resolve();
  await waitFor(() => own.nodes[0]?.server.clients.count === 1);
  await other.send(command("GET", "n")).expect("$1\r\n1\r\n");
});

it("QUIT closes the connection after its reply, and later pipelined commands do not run", async () => {
  const client = await (await openHarness()).client();
  await client.send(command("QUIT") + command("PING")).expect("+OK\r\n");
  await client.closed();
  expect(client.received).toBe("");
});

it("connections beyond maxclients are refused until the limit is raised", async () => {
  const own = await openHarness({ server: { maxClients: 1 } });
  const first = await own.client();
  await first.send(command("PING")).expect("+PONG\r\n");
  const second = await own.client();
  await second.expect("-ERR max number of clients reached\r\n");
  await second.closed();
  await first.send(command("CONFIG", "SET", "maxclients", 2)).expect("+OK\r\n");
  await (await own.client()).send(command("PING")).expect("+PONG\r\n");
});

it("a slow reader that exceeds the hard output limit is closed, and the node logs it", async () => {
  const lines: string[] = [];
  const log: Logger = { ...silentLogger, warn: (_fields, message) => lines.push(message) };
  const limits = { hardBytes: 3_000_000, softBytes: 0, softSeconds: 0 };
  const own = await openHarness({ log, server: { outputLimits: limits } });
  const client = await own.client();
  const big = "x".repeat(2_000_000);
  await client.send(command("SET", "a", big)).expect("+OK\r\n");
  client.socket.pause();
  client.send(command("MGET", ...Array.from({ length: 10 }, () => "a")));
  await waitFor(() => own.nodes[0]?.server.clients.count === 0);
  expect(lines).toEqual(["closed client"]);
});

it("a pipelining client that pauses reading gets all its replies once it resumes", async () => {
  const own = await openHarness();
  const client = await own.client();
  await client.send(command("SET", "a", "x".repeat(300_000))).expect("+OK\r\n");
  client.socket.pause();
  client.send(command("GET", "a").repeat(60));
  const other = await own.client();
  await other.send(command("PING")).expect("+PONG\r\n");
  client.socket.resume();
  await client.expect(`$300000\r\n${"x".repeat(300_000)}\r\n`.repeat(60));
});

describe("CLIENT", () => {
  it("REPLY OFF suppresses replies until REPLY ON, and REPLY SKIP suppresses the next reply", async () => {
    const client = await (await openHarness()).client();
    client.send(
      command("CLIENT", "REPLY", "OFF") +
        command("PING") +
        command("MGET", "a", "b") +
        command("CLIENT", "REPLY", "ON"),
    );
    await client.expect("+OK\r\n");
    client.send(command("CLIENT", "REPLY", "SKIP") + command("PING") + command("ECHO", "x"));
    await client.expect("$1\r\nx\r\n");
  });

  it("KILL closes another connection, or the caller's own with SKIPME no", async () => {
    const own = await openHarness();
    const first = await own.client();
    const second = await own.client();
    await first.send(command("CLIENT", "ID")).expect(":1\r\n");
    await second.send(command("CLIENT", "KILL", "ID", 1)).expect(":1\r\n");
    await first.closed();
    await second.send(command("CLIENT", "KILL", "ID", 2, "SKIPME", "no")).expect(":1\r\n");
    await second.closed();
  });

  it("PAUSE WRITE delays writes until UNPAUSE", async () => {
    const own = await openHarness();
    const client = await own.client();
    const other = await own.client();
    await other.send(command("CLIENT", "PAUSE", 100_000, "WRITE")).expect("+OK\r\n");
    await client.send(command("GET", "a") + command("SET", "a", 1)).expect("$-1\r\n");
    await other.send(command("GET", "a") + command("CLIENT", "UNPAUSE")).expect("$-1\r\n+OK\r\n");
    await client.expect("+OK\r\n");
  });

  it.each(["before", "while"])("PAUSE drops the commands of a client that closes %s it is paused", async (when) => {
    const own = await openHarness();
    const client = await own.client();
    const other = await own.client(0, "CLIENT PAUSE 100000 WRITE");
    // The sleep makes the node see the close before it reaches the SET.
    client.send(command("DEBUG", "SLEEP", when === "before" ? 0.05 : 0) + command("SET", "a", 1) + command("PING"));
    if (when === "while") await waitFor(() => own.node(0).server.clients.blockedCount === 1);
    client.socket.end();
    await client.closed();
    expect(await other.askAll(["CLIENT UNPAUSE", "EXISTS a"])).toEqual(["OK", 0]);
    expect(client.received).toBe("+OK\r\n");
  });

  it("PAUSE WRITE delays an EXEC only if it writes, and counts its client as blocked", async () => {
    const own = await openHarness({ tables: [{ name: "default", slots: 1 }] });
    const [admin, reader, writer, leaver] = [
      await own.client(),
      await own.client(),
      await own.client(),
      await own.client(),
    ];
    const countBlocked = async () => {
      admin.send(command("INFO", "clients"));
      await admin.until(() => admin.received.includes("tracking_clients"));
      const count = Number(/blocked_clients:(\d+)/.exec(admin.received)?.[1]);
      admin.received = "";
      return count;
    };
    await admin.send(command("CLIENT", "PAUSE", 100_000, "WRITE")).expect("+OK\r\n");
    reader.send(command("MULTI") + command("GET", "a") + command("EXEC"));
    await reader.expect("+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n");
    await writer.send(command("MULTI") + command("SET", "a", 1)).expect("+OK\r\n+QUEUED\r\n");
    writer.send(command("EXEC"));
    leaver.send(command("SET", "b", 1));
    await waitFor(async () => (await countBlocked()) === 2);
    await admin.send(command("CLIENT", "LIST", "ID", 3)).expect("$");
    await admin.until(() => admin.received.endsWith("\n\r\n"));
    expect(admin.received).toContain("flags=bx");
    admin.received = "";
    leaver.socket.resetAndDestroy();
    await waitFor(async () => (await countBlocked()) === 1);
    await admin.send(command("CLIENT", "UNPAUSE")).expect("+OK\r\n");
    await writer.expect("*1\r\n+OK\r\n");
    expect(await countBlocked()).toBe(0);
  });

  it("REPLY SKIP and REPLY OFF take effect even directly after a REPLY SKIP", async () => {
    const client = await (await openHarness()).client();
    const [skip, off, on] = ["SKIP", "OFF", "ON"].map((mode) => command("CLIENT", "REPLY", mode)) as [
      string,
      string,
      string,
    ];
    client.send(skip + skip + command("ECHO", "a") + command("ECHO", "b"));
    await client.expect("$1\r\nb\r\n");
    client.send(skip + off + command("ECHO", "c") + command("ECHO", "d") + on);
    await client.expect("+OK\r\n");
  });

  it("REPLY ON is answered even directly after a REPLY SKIP", async () => {
    const client = await (await openHarness()).client();
    client.send(command("CLIENT", "REPLY", "SKIP") + command("CLIENT", "REPLY", "ON") + command("PING"));
    await client.expect("+OK\r\n+PONG\r\n");
    client.send(command("CLIENT", "REPLY", "SKIP") + command("PING") + command("ECHO", "a"));
    await client.expect("$1\r\na\r\n");
  });
});

it("ioredis can run commands, a pipeline and HELLO 3", async () => {
  const own = await openHarness();
  const redis = new Redis({ port: own.port, host: "127.0.0.1", lazyConnect: true });
  try {
    await redis.connect();
    expect(await redis.set("k", "v")).toBe("OK");
    const results = await redis.pipeline().get("k").incr("n").hset("h", "f", "1").hgetall("h").exec();
    expect(results?.map(([, value]) => value)).toEqual(["v", 1, 1, { f: "1" }]);
    expect(await redis.call("HELLO", "3")).toBeTruthy();
  } finally {
    redis.disconnect();
  }
});

it("a half-closed client is disconnected when its pipeline reaches a command that would block", async () => {
  const own = await openHarness();
  const client = await own.client();
  client.socket.write(command("KEYS", "*") + command("PING") + command("BLPOP", "nothing", "0"));
  client.socket.end();
  await client.closed();
  expect(own.nodes[0]?.server.clients.blockedCount).toBe(0);
});

it("a push message is sent at once to an idle client, and otherwise after the pending replies", async () => {
  const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
  const client = await own.client(1);
  await client.send(command("PING")).expect("+PONG\r\n");
  const [connection] = own.nodes[1]?.server.clients.all() ?? [];
  const notify = (text: string) => connection?.queue.add().answer([Buffer.from(text)]);
  notify("+first\r\n");
  await client.expect("+first\r\n");
  const release = own.links.hold("answers");
  client.send(command("INCR", "a"));
  await waitFor(() => own.links.arrived.length === 1);
  notify("+second\r\n");
  release();
  await client.expect(":1\r\n+second\r\n");
});

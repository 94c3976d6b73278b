/** Tests each limit on the memory of clients, and the behavior when it is reached (docs/reference/limits.md). */

import { connect } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import type { Client } from "../../../node/clients/client.ts";
import { OutputGuard } from "../../../node/clients/connection/output-limits.ts";
import { commandLimit } from "../../../node/resp/limits.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import { command } from "../../support/clients/resp-client.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { openHarness } from "../../support/nodes/open-nodes.ts";
import type { Harness } from "../../support/nodes/server-harness.ts";
import { waitFor } from "../../support/wait-for.ts";

const MIB = 1024 * 1024;
const ONE_SLOT = { tables: [{ name: "default", slots: 1 }] };

/** Returns the server's side of the `id`-th connection to `node`. */
function clientOf(own: Harness, id: number, node = 0): Client | undefined {
  return [...(own.nodes[node]?.server.clients.all() ?? [])].find(
    ({ session }) => session.id === own.clientId(node, id),
  );
}

async function isServed(own: Harness, node = 0): Promise<void> {
  const other = await own.client(node);
  await other.send(command("PING")).expect("+PONG\r\n");
}

/**
 * Waits until the node has stalled on client `id`: its unsent output and `progress` stay the same for
 * 50 round trips of another client.
 * Returns the peak of the unsent output, in bytes. The final amount varies with how much the kernel took from the last write.
 */
async function untilStalled(
  own: Harness,
  where: { id: number; node: number },
  progress: () => number,
): Promise<number> {
  const other = await own.client(where.node);
  let highest = 0;
  let before = "";
  for (let quiet = 0; quiet < 50;) {
    const outputBytes = clientOf(own, where.id, where.node)?.bufferUse.outputBytes ?? 0;
    const now = `${progress()} ${outputBytes}`;
    highest = Math.max(highest, outputBytes);
    quiet = now === before && outputBytes > 0 ? quiet + 1 : 0;
    before = now;
    await other.send(command("PING")).expect("+PONG\r\n");
  }
  return highest;
}

/**
 * Writes `piece` repeatedly, as fast as the socket accepts it, up to `totalBytes`.
 * Returns a function that reports how many bytes the kernel has accepted.
 */
function writeMuch(client: RespClient, piece: Buffer, totalBytes: number): () => number {
  const { socket } = client;
  let written = 0;
  const go = (): void => {
    while (written < totalBytes && !socket.destroyed) {
      written += piece.length;
      if (!socket.write(piece)) {
        socket.once("drain", go);
        return;
      }
    }
  };
  go();
  return () => written - socket.writableLength;
}

it("input after a blocked command is buffered only up to a limit, and all of it runs once the command is served", async () => {
  const own = await openHarness(ONE_SLOT);
  const blocked = await own.client();
  blocked.send(command("BLPOP", "list", 0));
  await waitFor(() => own.nodes[0]?.server.clients.blockedCount === 1);
  const set = Buffer.from(command("SET", "a", "x".repeat(100_000)));
  const count = 400;
  const taken = writeMuch(blocked, set, count * set.length);
  let before = -1;
  // Wait until the node has stopped reading, which shows in the kernel accepting no more bytes between two polls.
  await waitFor(async () => {
    const now = taken();
    const isAtRest = now === before && (clientOf(own, 1)?.bufferUse.inputBytes ?? 0) > MIB;
    before = now;
    return isAtRest;
  });
  expect(clientOf(own, 1)?.bufferUse.inputBytes).toBeLessThan(2 * MIB);
  expect(taken()).toBeLessThan(count * set.length);
  const other = await own.client();
  await other.send(command("RPUSH", "list", "v")).expect(":1\r\n");
  await blocked.expect(`*2\r\n$4\r\nlist\r\n$1\r\nv\r\n${"+OK\r\n".repeat(count)}`);
});

it("a pipeline of large replies produces a bounded amount of output per event-loop iteration", async () => {
  const own = await openHarness(ONE_SLOT);
  const [first, second] = [await own.client(), await own.client()];
  await first.send(command("SET", "a", "x".repeat(300_000))).expect("+OK\r\n");
  const statistics = own.nodes[0]?.server.statistics ?? { outputBytes: 0 };
  const { executors } = own;
  const endTurn = executors.endTurn.bind(executors);
  const shares: number[] = [];
  let before = statistics.outputBytes;
  executors.endTurn = () => {
    shares.push(statistics.outputBytes - before);
    before = statistics.outputBytes;
    return endTurn();
  };
  const reply = `$300000\r\n${"x".repeat(300_000)}\r\n`;
  for (const client of [first, second]) client.send(command("GET", "a").repeat(40));
  await Promise.all([first.expect(reply.repeat(40)), second.expect(reply.repeat(40))]);
  // Each of the two connections may produce 1 MiB, plus the reply that crosses that limit.
  expect(Math.max(...shares)).toBeLessThanOrEqual(2 * (MIB + reply.length));
  expect(Math.max(...shares)).toBeGreaterThan(MIB);
});

it("the node buffers a bounded amount of output for a client that pipelines commands and never reads", async () => {
  const own = await openHarness(ONE_SLOT);
  const client = await own.client();
  await client.send(command("SET", "a", "x".repeat(100_000))).expect("+OK\r\n");
  client.socket.pause();
  const taken = writeMuch(client, Buffer.from(command("GET", "a").repeat(1000)), MIB / 2);
  expect(await untilStalled(own, { id: 1, node: 0 }, taken)).toBeLessThan(3 * MIB);
  expect(clientOf(own, 1)?.bufferUse.inputBytes).toBeGreaterThan(0);
  client.socket.destroy();
  await waitFor(() => clientOf(own, 1) === undefined);
});

it("the node stops forwarding a client's commands while the client does not read its replies", async () => {
  const limits = { hardBytes: 8 * MIB, softBytes: 0, softSeconds: 0 };
  const own = await openHarness({ ...ONE_SLOT, nodeCount: 2, server: { outputLimits: limits } });
  const client = await own.client(1);
  await client.send(command("SET", "a", "x".repeat(100_000))).expect("+OK\r\n");
  client.socket.pause();
  client.send(command("GET", "a").repeat(1000));
  await untilStalled(own, { id: 1, node: 1 }, () => own.links.arrived.length);
  expect(own.links.arrived.length).toBeLessThan(200);
  client.socket.resume();
  await client.until(() => client.received.length === 1000 * (100_000 + 11));
}, 30_000);

it("only a few large local and forwarded replies are buffered for a client that does not read", async () => {
  const own = await openHarness({ tables: [{ name: "default", slots: 2 }], nodeCount: 2 });
  const client = await own.client();
  const value = "x".repeat(MIB);
  // The key "b" is in slot 0, which this node leads. The key "a" is in slot 1, which the other node leads.
  await client.send(command("SET", "a", value) + command("SET", "b", value)).expect("+OK\r\n+OK\r\n");
  client.socket.pause();
  const count = 100;
  client.send((command("GET", "a") + command("GET", "a") + command("GET", "b")).repeat(count));
  expect(await untilStalled(own, { id: 1, node: 0 }, () => own.links.arrived.length)).toBeLessThan(24 * MIB);
  expect(own.links.arrived.length).toBeLessThan(40);
  client.socket.resume();
  await client.until(() => client.received.length === 3 * count * (value.length + 12));
}, 40_000);

it("a client is closed if the forwarded replies that queue behind a slow reply exceed its output limit", async () => {
  const limits = { hardBytes: 4 * MIB, softBytes: 0, softSeconds: 0 };
  const own = await openHarness({
    tables: [{ name: "default", slots: 4 }],
    nodeCount: 4,
    server: { outputLimits: limits },
  });
  const client = await own.client();
  await client.send(command("SET", "a", "x".repeat(MIB))).expect("+OK\r\n");
  // The reply to the first GET never arrives, so all later replies queue behind it.
  Object.assign(own.nodes[1]?.executors.find(1 as never, 1) ?? {}, {
    missNext: 1,
    loaded: () => new Promise(() => undefined),
  });
  client.send(command("GET", "c") + command("GET", "a").repeat(12));
  await client.closed();
  await isServed(own);
});

it("the idle timeout does not close a client that is waiting for a reply", async () => {
  const clock = new VirtualClock();
  const own = await openHarness({ clock, server: { idleSeconds: 5 } });
  onTestFinished(() => own.stop());
  const client = await own.client();
  await client.send(command("PING") + command("DEBUG", "SLEEP", 10)).expect("+PONG\r\n");
  await clock.advanceAsync(11_000);
  await client.expect("+OK\r\n");
  await clock.advanceAsync(6000);
  await client.closed();
});

it("the idle timeout does not close a client whose command is delayed by CLIENT PAUSE", async () => {
  const clock = new VirtualClock();
  const own = await openHarness({ clock, server: { idleSeconds: 5 } });
  const client = await own.client();
  await client.send(command("CLIENT", "PAUSE", 10_000, "WRITE") + command("SET", "a", 1)).expect("+OK\r\n");
  await clock.advanceAsync(11_000);
  await client.expect("+OK\r\n");
  await clock.advanceAsync(6000);
  await client.closed();
});

it("the soft output limit triggers only if the output stays above it for the whole configured time", () => {
  const limits = { hardBytes: 1000, softBytes: 100, softSeconds: 2 };
  const guard = new OutputGuard();
  const at = (nowMs: number) => ({ monotonicMs: () => nowMs });
  expect(guard.check(101, limits, at(0))).toBeUndefined();
  expect(guard.check(500, limits, at(1999))).toBeUndefined();
  expect(guard.check(100, limits, at(1999))).toBeUndefined();
  expect(guard.check(101, limits, at(2000))).toBeUndefined();
  expect(guard.check(101, limits, at(3999))).toBeUndefined();
  expect(guard.check(101, limits, at(4000))).toMatch(/soft limit/);
  expect(guard.check(1001, limits, at(4000))).toMatch(/hard limit/);
  expect(guard.check(10_000, { hardBytes: 0, softBytes: 0, softSeconds: 0 }, at(9000))).toBeUndefined();
});

it("a soft output limit from CONFIG SET also closes an existing client that does not read", async () => {
  const own = await openHarness(ONE_SLOT);
  const [client, admin] = [await own.client(), await own.client()];
  await client.send(command("SET", "a", "x".repeat(5 * MIB))).expect("+OK\r\n");
  client.socket.pause();
  client.send(command("GET", "a").repeat(3));
  await waitFor(() => (clientOf(own, 1)?.bufferUse.outputBytes ?? 0) > MIB);
  await admin.send(command("CONFIG", "SET", "client-output-buffer-limit", "normal 0 1000000 1")).expect("+OK\r\n");
  await waitFor(() => clientOf(own, 1) === undefined);
  await admin.send(command("PING")).expect("+PONG\r\n");
});

it("clients that stop in the middle of a command or a transaction block nobody, and are closed at the idle timeout", async () => {
  const own = await openHarness(ONE_SLOT);
  const admin = await own.client();
  const halves = ["*3\r\n$3\r\nSET\r\n$1\r\na\r\n$5\r\nab", "PI", command("MULTI") + command("SET", "a", 1)];
  const clients = await Promise.all(halves.map(async (bytes) => (await own.client()).send(bytes)));
  await waitFor(() => own.nodes[0]?.server.clients.count === 4);
  await admin.send(command("SET", "b", 1)).expect("+OK\r\n");
  await admin.send(command("CONFIG", "SET", "timeout", 1)).expect("+OK\r\n");
  await waitFor(() => {
    admin.send(command("PING"));
    return clients.every(({ isClosed }) => isClosed);
  });
  expect(admin.isClosed).toBe(false);
  await (await own.client()).send(command("GET", "a")).expect("$-1\r\n");
});

it("an unauthenticated client can neither send many arguments nor make the node buffer much data", async () => {
  const own = await openHarness({ tables: [{ name: "default", slots: 1, password: "pw" }] });
  const words = await own.client();
  await words.send("*11\r\n").expect("-ERR Protocol error: unauthenticated multibulk length\r\n");
  await words.closed();
  const silent = await own.client();
  silent.socket.pause();
  const commands = Buffer.from(command(...Array.from({ length: 10 }, () => "x".repeat(16_000))));
  const taken = writeMuch(silent, commands, 400 * commands.length);
  await waitFor(() => taken() > 8 * MIB);
  const use = clientOf(own, 2)?.bufferUse ?? { inputBytes: 0, outputBytes: 0 };
  expect(use.inputBytes + use.outputBytes).toBeLessThan(3 * MIB);
  const user = await own.client();
  await user.send(command("AUTH", "pw") + command("PING")).expect("+OK\r\n+PONG\r\n");
});

it("maxclients counts half-open connections too, and admits a new client once another leaves", async () => {
  const own = await openHarness({ server: { maxClients: 2 } });
  const halfOpen = connect({ host: "127.0.0.1", port: own.port, allowHalfOpen: true });
  halfOpen.write("*2\r\n$3\r\nGET\r\n");
  const second = await own.client();
  await second.send(command("PING")).expect("+PONG\r\n");
  await waitFor(() => own.nodes[0]?.server.clients.count === 2);
  const countSockets = () => process.getActiveResourcesInfo().filter((name) => name === "TCPSocketWrap").length;
  const before = countSockets();
  const third = await own.client();
  await third.send(command("PING")).expect("-ERR max number of clients reached\r\n");
  await third.closed();
  // The node must close its socket too, even though the refused client has sent input that was never read.
  await waitFor(() => countSockets() === before);
  halfOpen.end();
  await waitFor(() => own.nodes[0]?.server.clients.count === 1);
  await isServed(own);
  halfOpen.destroy();
});

it("a connection has 16 forwarded commands in flight at first, and up to 1,024 once its replies prove small", async () => {
  const own = await openHarness({ ...ONE_SLOT, nodeCount: 2 });
  const client = await own.client(1);
  const numbers = (from: number, count: number) => Array.from({ length: count }, (_, i) => `:${from + i}\r\n`).join("");
  for (const [round, count] of [16, 1024].entries()) {
    const release = own.links.hold("answers");
    own.links.arrived = [];
    client.send(command("INCR", "a").repeat(3000));
    await waitFor(() => own.links.arrived.length >= count);
    await isServed(own, 1);
    expect(own.nodes[1]?.calls.forwardingClient.inFlightCount).toBe(count);
    release();
    await client.expect(numbers(1 + 3000 * round, 3000));
  }
});

it("MULTI can queue a command of nearly the maximum size after a small command", async () => {
  const before = { ...commandLimit };
  onTestFinished(() => void Object.assign(commandLimit, before));
  commandLimit.bytes = 7.5 * MIB;
  const client = await (await openHarness(ONE_SLOT)).client();
  await client
    .send(command("MULTI") + command("DEL", "a") + command("SET", "a", "x".repeat(7 * MIB)) + command("EXEC"))
    .expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:0\r\n+OK\r\n");
});

it("a transaction is aborted if its queued commands exceed four fifths of the maximum command size", async () => {
  const before = { ...commandLimit };
  onTestFinished(() => void Object.assign(commandLimit, before));
  commandLimit.bytes = 7.5 * MIB;
  const own = await openHarness(ONE_SLOT);
  const client = await own.client();
  await client.send(command("MULTI")).expect("+OK\r\n");
  // Each SET counts as exactly 1 MiB, including its name, its key and 128 bytes of overhead.
  const set = command("SET", "a", "x".repeat(MIB - 132));
  for (let i = 0; i < 6; i++) await client.send(set).expect("+QUEUED\r\n");
  const reason = `this node's memory allows ${6 * MIB} bytes; split it, or use a pipeline without MULTI`;
  await client.send(command("SET", "a", 1)).expect(`-ERR the transaction is too large to be queued: ${reason}\r\n`);
  const queuedCount = () => clientOf(own, 1)?.session.transaction.queuedCount;
  expect(queuedCount()).toBe(0);
  await client.send(command("SET", "b", 1)).expect("+QUEUED\r\n");
  expect(queuedCount()).toBe(0);
  await client.send(command("EXEC")).expect("-EXECABORT");
  await (await own.client()).send(command("EXISTS", "a")).expect(":0\r\n");
});

it("SLOWLOG keeps 128 entries of at most 32 arguments of 128 bytes", async () => {
  const own = await openHarness({ ...ONE_SLOT, server: { slowLogMicros: 0 } });
  const client = await own.client();
  await client.send(command("PING", "x").repeat(200)).expect("$1\r\nx\r\n".repeat(200));
  await client.send(command("SLOWLOG", "LEN")).expect(":128\r\n");
  await client.send(command("SLOWLOG", "RESET")).expect("+OK\r\n");
  await client.send(command("MSET", ...Array.from({ length: 40 }, () => "y".repeat(500)))).expect("+OK\r\n");
  client.send(command("SLOWLOG", "GET", 1) + command("ECHO", "end"));
  await client.until(() => client.received.endsWith("$3\r\nend\r\n"));
  expect(client.received).toContain(`*32\r\n$4\r\nMSET\r\n`);
  expect(client.received).toContain(`${"y".repeat(128)}... (372 more bytes)`);
  expect(client.received).toContain("... (10 more arguments)");
  expect(client.received).not.toContain("y".repeat(129));
});

/** Tests the `ClientSocket` contract for both implementations, with and without TLS. */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import type { Worker } from "node:worker_threads";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { createServerCredentials, type TlsSource } from "../../../../node/base/tls/credentials.ts";
import { type ClientSocket, type SocketHost, writeShort } from "../../../../node/clients/connection/client-socket.ts";
import { LocalSockets } from "../../../../node/clients/connection/local-sockets.ts";
import { RING_BYTES } from "../../../../node/clients/io/protocol.ts";
import { ThreadSockets } from "../../../../node/clients/io/thread-sockets.ts";
import { TestCa } from "../../../support/network/certificates.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;
/** More data than the kernel's socket buffers hold. */
const MUCH = randomBytes(24 * MIB);

let ca: string;
let tls: TlsSource;
beforeAll(async () => {
  const authority = await TestCa.create("authority");
  ca = authority.ca;
  tls = { current: createServerCredentials(await authority.issue("node")), onRenewed: () => () => {} };
});

function createHost(threadCount: number, fatal: (error: unknown) => void = expect.unreachable as never): SocketHost {
  const onHandshakeFailed = () => {};
  if (threadCount === 0) return new LocalSockets(tls, onHandshakeFailed);
  return new ThreadSockets({ threadCount, maxSockets: 100 }, { tls, onHandshakeFailed, fatal });
}

/** Collects the data and the events that one end of a connection receives. */
function observe(socket: ClientSocket) {
  const chunks: Buffer[] = [];
  const seen = { sizeBytes: 0, events: [] as string[], bytes: () => Buffer.concat(chunks) };
  socket.on("data", (chunk) => {
    chunks.push(chunk);
    seen.sizeBytes += chunk.length;
  });
  socket.on("error", () => {});
  for (const event of ["end", "close"] as const) socket.on(event, () => seen.events.push(event));
  return seen;
}

async function connectTo(host: SocketHost, isEncrypted = false, localPort?: number) {
  type Served = { socket: ClientSocket; atServer: ReturnType<typeof observe> };
  const served = Promise.withResolvers<Served>();
  const onPassed = (socket: ClientSocket) => served.resolve({ socket, atServer: observe(socket) });
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (accepted) => {
    if (isEncrypted) host.screen(accepted, { onPassed, onClosed: () => served.reject(new Error("closed")) });
    else onPassed(host.adopt(accepted));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port, allowHalfOpen: true };
  const plain = connect({ ...address, ...(localPort && { localAddress: address.host, localPort }) });
  const client: Socket = isEncrypted ? connectTls({ ...address, socket: plain, ca }) : plain;
  const atClient = observe(client);
  const { socket, atServer } = await served.promise;
  server.close();
  onTestFinished(() => {
    client.destroy();
    socket.destroy();
  });
  return { client, atClient, socket, atServer };
}

test("two concurrent TLS handshakes from the same source port to different ports both succeed", async () => {
  const host = createHost(0);
  onTestFinished(() => host.stop());
  const spare = createServer();
  await once(spare.listen(0, "127.0.0.1"), "listening");
  const { port } = spare.address() as AddressInfo;
  await once(spare.close(), "close");
  const pairs = await Promise.all([connectTo(host, true, port), connectTo(host, true, port)]);
  expect(pairs.map(({ socket }) => socket.remotePort)).toEqual([port, port]);
});

describe.each([
  { threadCount: 0, isEncrypted: false },
  { threadCount: 0, isEncrypted: true },
  { threadCount: 1, isEncrypted: false },
  { threadCount: 2, isEncrypted: true },
])("a socket with $threadCount I/O threads, encrypted: $isEncrypted", ({ threadCount, isEncrypted }) => {
  let host: SocketHost;
  beforeAll(async () => {
    host = createHost(threadCount);
    await host.start();
  });
  afterAll(() => host.stop());
  const open = () => connectTo(host, isEncrypted);

  /** Makes a round trip on a new connection, which also shows that the I/O threads are not stuck. */
  async function echo(): Promise<void> {
    const { client, atClient, socket } = await open();
    socket.on("data", (chunk) => socket.write(chunk));
    client.write("ping");
    await waitFor(() => atClient.sizeBytes === 4);
  }

  test("keeps its addresses and stays writable after the client half-closes", async () => {
    const { client, atClient, socket, atServer } = await open();
    client.end("question");
    await waitFor(() => atServer.events.includes("end"));
    expect([socket.remotePort, socket.localPort]).toEqual([client.localPort, client.remotePort]);
    expect([socket.encrypted === true, String(atServer.bytes())]).toEqual([isEncrypted, "question"]);
    socket.write("answer \xff", "latin1");
    socket.destroySoon();
    await waitFor(() => atClient.events.includes("end") && atServer.events.includes("close"));
    expect([atClient.bytes().toString("latin1"), atServer.events]).toEqual(["answer \xff", ["end", "close"]]);
  });

  test("applies backpressure while it is paused, and delivers all data before `end` once it is resumed", async () => {
    const { client, socket, atServer } = await open();
    socket.pause();
    client.end(MUCH);
    await waitFor(() => socket.bytesRead > 0);
    await echo();
    expect([atServer.sizeBytes, atServer.events]).toEqual([0, []]);
    expect(socket.bytesRead).toBeLessThan(MIB / 2);
    socket.unshift(Buffer.from("first"));
    socket.resume();
    expect(atServer.sizeBytes).toBe(0);
    await waitFor(() => atServer.events.includes("end"));
    expect(atServer.bytes()).toEqual(Buffer.concat([Buffer.from("first"), MUCH]));
  });

  test("buffers output for a slow reader without blocking other sockets, and ends only after the last byte", async () => {
    const { client, atClient, socket } = await open();
    client.pause();
    const events: string[] = [];
    socket.write("first", "latin1");
    socket.write(MUCH, () => events.push("written"));
    writeShort(socket, Buffer.from("last"), 0, 4);
    socket.end(() => events.push("ended"));
    await echo();
    expect(events).toEqual([]);
    expect(socket.writableLength).toBeGreaterThan(MUCH.length / 2);
    client.resume();
    await waitFor(() => atClient.events.includes("end") && events.length === 2);
    expect([events, socket.writableLength]).toEqual([["written", "ended"], 0]);
    expect(atClient.bytes()).toEqual(Buffer.concat([Buffer.from("first"), MUCH, Buffer.from("last")]));
  });

  test("buffers small writes that the kernel does not accept, and emits `drain` once they are sent", async () => {
    const { client, atClient, socket } = await open();
    client.pause();
    const reused = Buffer.alloc(5002);
    let sentBytes = 0;
    for (; socket.writableLength < MIB; sentBytes += 5000) {
      MUCH.copy(reused, 1, sentBytes);
      writeShort(socket, reused, 1, 5001);
      await nextTurn();
    }
    expect(socket.writableNeedDrain).toBe(true);
    const drained = new Promise<void>((resolve) => socket.on("drain", resolve));
    client.resume();
    await drained;
    await waitFor(() => atClient.sizeBytes === sentBytes && socket.writableLength === 0);
    expect(atClient.bytes()).toEqual(MUCH.subarray(0, sentBytes));
  });

  test("keeps its bytes in order when the traffic of all connections exceeds the threads' ring buffers", async () => {
    const pairs = await Promise.all(Array.from({ length: 24 }, open));
    const bytesOf = (index: number) => MUCH.subarray(1001 * index, 1001 * index + RING_BYTES / 2);
    for (const [index, { client, socket }] of pairs.entries()) {
      client.write(bytesOf(index));
      socket.write(bytesOf(index + 1));
    }
    await waitFor(() => pairs.every((pair) => pair.atClient.sizeBytes + pair.atServer.sizeBytes === RING_BYTES));
    for (const [index, { atClient, atServer }] of pairs.entries()) {
      expect([atServer.bytes(), atClient.bytes()]).toEqual([bytesOf(index), bytesOf(index + 1)]);
    }
  });

  test("still sends a small write that precedes destroy(), and then emits `close` exactly once", async () => {
    const { atClient, socket, atServer } = await open();
    await echo();
    socket.write("bye", "latin1");
    socket.destroy();
    socket.destroy();
    expect([socket.destroyed, atServer.events]).toEqual([true, []]);
    await waitFor(() => atClient.events.length > 0 && atServer.events.length > 0);
    expect([String(atClient.bytes()), atServer.events]).toEqual(["bye", ["close"]]);
  });

  test("drops a write after destroy(), since another connection may have reused the file descriptor", async () => {
    const { socket, atServer } = await open();
    socket.destroy();
    await waitFor(() => atServer.events.includes("close"));
    const next = await open();
    writeShort(socket, Buffer.from("stray"), 0, 5);
    next.socket.end();
    await waitFor(() => next.atClient.events.includes("end"));
    expect([next.atClient.sizeBytes, next.atServer.sizeBytes]).toEqual([0, 0]);
  });

  test("closes when its client disconnects without reading", async () => {
    const { client, socket, atServer } = await open();
    client.pause();
    socket.write(MUCH);
    await echo();
    client.destroy();
    await waitFor(() => atServer.events.includes("close"));
    expect(socket.destroyed).toBe(true);
  });
});

describe("I/O threads", () => {
  test("send pending output before they stop", async () => {
    const host = createHost(2);
    await host.start();
    const pairs = await Promise.all([connectTo(host), connectTo(host, true)]);
    for (const { socket } of pairs) socket.write("last", "latin1");
    await host.stop();
    await waitFor(() => pairs.every(({ atClient }) => atClient.events.includes("end")));
    expect(pairs.map(({ atClient }) => String(atClient.bytes()))).toEqual(["last", "last"]);
  });

  test("count buffered input in heldInputBytes until it is delivered", async () => {
    const host = createHost(1);
    await host.start();
    onTestFinished(() => host.stop());
    const { client, socket, atServer } = await connectTo(host, true);
    socket.pause();
    client.write(MUCH.subarray(0, 200_000));
    await waitFor(() => (socket.heldInputBytes ?? 0) > socket.bytesRead);
    const held: (number | undefined)[] = [];
    socket.on("data", () => held.push(socket.heldInputBytes));
    socket.resume();
    await waitFor(() => atServer.sizeBytes === 200_000);
    // If the client still seemed to hold memory, it would keep its permission to be read while other clients wait.
    expect(held.at(-1)).toBe(0);
  });

  test("count a destroyed socket against the open-file limit until they have closed it", async () => {
    const host = new ThreadSockets({ threadCount: 1, maxSockets: 1 }, { tls, onHandshakeFailed() {}, fatal() {} });
    await host.start();
    onTestFinished(() => host.stop());
    (await connectTo(host)).socket.destroy();
    expect(host.isFull).toBe(true);
    await waitFor(() => !host.isFull);
  });

  test("cause a fatal error and close their sockets if they exit unexpectedly", async () => {
    const failure = Promise.withResolvers<unknown>();
    const host = createHost(1, failure.resolve);
    const spawned = new Promise<Worker>((resolve) => process.once("worker", resolve));
    await host.start();
    const { atClient, atServer } = await connectTo(host);
    await (await spawned).terminate();
    expect(await failure.promise).toMatchObject({
      code: "IoThreadFailed",
      message: "an I/O thread has ended (exit code 1); --io-threads 0 runs the node without I/O threads",
    });
    await waitFor(() => atServer.events.includes("close") && atClient.events.length > 0);
    const late = await connectTo(host);
    await waitFor(() => late.atServer.events.includes("close"));
    await host.stop();
  });
});

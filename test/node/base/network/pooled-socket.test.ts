import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { poolReads } from "../../../../node/base/network/pooled-socket.ts";
import type { ClientSocket } from "../../../../node/clients/connection/client-socket.ts";

async function connectPair(): Promise<{ client: Socket; served: Socket }> {
  const accepted = Promise.withResolvers<Socket>();
  const server = createServer({ allowHalfOpen: true }, (socket) => accepted.resolve(poolReads(socket)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const served = await accepted.promise;
  onTestFinished(() => {
    for (const socket of [client, served]) socket.destroy();
    server.close();
  });
  return { client, served };
}

test("small socket reads share a pooled buffer without overwriting each other", async () => {
  const { client, served } = await connectPair();
  const chunks: Buffer[] = [];
  for (const word of ["one", "two", "three"]) {
    client.write(word);
    chunks.push((await once(served, "data"))[0]);
  }
  expect(chunks.map(String)).toEqual(["one", "two", "three"]);
  expect(new Set(chunks.map(({ buffer }) => buffer)).size).toBeLessThan(3);
  expect(served.remoteAddress).toBe("127.0.0.1");
});

test("a socket that is repeatedly paused delivers all bytes in order, and can reply after the client half-closes", async () => {
  const { client, served } = await connectPair();
  const sent = randomBytes(3_000_000);
  const chunks: Buffer[] = [];
  let isPaused = false;
  served.on("data", (chunk: Buffer) => {
    expect(isPaused).toBe(false);
    chunks.push(chunk);
    if (chunks.length % 3 > 0) return;
    isPaused = true;
    served.pause();
    setImmediate(() => {
      isPaused = false;
      served.resume();
    });
  });
  client.end(sent);
  await once(served, "end");
  expect(Buffer.concat(chunks).equals(sent)).toBe(true);
  served.end("thanks");
  expect(String((await once(client, "data"))[0])).toBe("thanks");
});

test("a paused socket detects a connection reset", async () => {
  const { client, served } = await connectPair();
  client.write("first");
  await once(served, "data");
  served.pause();
  client.resetAndDestroy();
  expect((await once(served, "error"))[0]).toMatchObject({ code: "ECONNRESET" });
});

test("tryWrite writes immediately, unless earlier output is still buffered", async () => {
  const { client, served } = await connectPair();
  const socket: ClientSocket = served;
  expect(socket.tryWrite?.(Buffer.from("(one)"), 1, 4)).toBe(3);
  expect(String((await once(client, "data"))[0])).toBe("one");
  socket.cork();
  socket.write("two", "latin1");
  expect(socket.tryWrite?.(Buffer.from("three"), 0, 5)).toBe(0);
});

test("tryWrite on a reset connection returns 0 and does not throw", async () => {
  const { client, served } = await connectPair();
  const socket: ClientSocket = served.on("error", () => {});
  client.resetAndDestroy();
  let takenBytes: number | undefined;
  // The event loop does not run meanwhile, so the socket has not noticed the reset.
  do takenBytes = socket.tryWrite?.(Buffer.alloc(4096), 0, 4096);
  while (takenBytes);
  expect([takenBytes, socket.destroyed]).toEqual([0, false]);
});

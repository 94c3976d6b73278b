/**
 * Sends malformed RESP over real sockets to a node. Use `TEST_BUDGET=20` for a long run.
 * The node must send only well-formed replies, release every connection, and keep serving other clients.
 * It must not allocate memory for lengths that a request merely declares.
 */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ReplySplitter } from "../support/clients/reply-splitter.ts";
import { encode, RespClient } from "../support/clients/resp-client.ts";
import { measureHeldBuffers } from "../support/limits/held-buffers.ts";
import { LiveNode } from "../support/nodes/live-node.ts";
import { seeds } from "../support/random-budget.ts";
import { RandomSource } from "../support/random-commands/family.ts";
import { hostileCommand } from "../support/random-commands/hostile.ts";
import { waitFor } from "../support/wait-for.ts";

const CONNECTIONS = 60;
const MIB = 1024 * 1024;
const LONGEST_PIECES = 300;

let node: LiveNode;
let control: RespClient;
beforeAll(async () => {
  node = await LiveNode.start();
  control = await RespClient.connect(node.port, { protocol: 2 });
});
afterAll(() => node.stop());

const HEADERS = [
  "*1\r\n$536870912\r\n",
  "*1048576\r\n",
  "*1048577\r\n$1\r\n",
  "*-1\r\n*0\r\n",
  "*2\r\n$-1\r\n",
  "*9999999999999999999999\r\n",
  "$5\r\nhello\r\n",
  "*1\r\n:1\r\n",
  "GET a\nSET 'a\r\n",
  'set a "\\x4',
  '"a" "b"c\r\n',
  "\r\n\r\n\n",
  "*1\n$4\nPING\n",
  "x".repeat(70_000),
  `*${"1".repeat(70_000)}`,
];

function randomBytes(random: RandomSource, sizeBytes: number): Buffer {
  return Buffer.from(Array.from({ length: sizeBytes }, () => random.integer(0, 255)));
}

function hostileBytes(random: RandomSource): Buffer {
  const valid = Buffer.concat(
    Array.from({ length: random.integer(1, 10) }, () =>
      encode(hostileCommand(random).map((word) => word.slice(0, 500))),
    ),
  );
  const kind = random.integer(0, 4);
  if (kind === 0) return randomBytes(random, random.integer(1, 2000));
  if (kind === 1) return Buffer.concat([valid, Buffer.from(random.pick(HEADERS), "latin1"), valid]);
  if (kind === 2) return valid.subarray(0, random.integer(0, valid.length));
  for (let flips = random.integer(0, 5); flips > 0; flips--) {
    valid[random.integer(0, valid.length - 1)] = random.pick([0, 10, 13, 36, 42, 48, 57, random.integer(0, 255)]);
  }
  return valid;
}

/** Sends hostile bytes in pieces, and then destroys or half-closes the socket. Throws if the node's replies are malformed. */
async function attack(random: RandomSource): Promise<void> {
  const socket = connect({ host: "127.0.0.1", port: node.port, allowHalfOpen: true });
  let wasReset = false;
  socket.on("error", () => {
    wasReset = true;
  });
  const splitter = new ReplySplitter(random.chance(0.5) ? 2 : 3);
  let failure: unknown;
  socket.on("data", (chunk: Buffer) => {
    try {
      splitter.feed(chunk);
    } catch (error) {
      failure ??= error;
    }
  });
  // A socket error does not fail the test, because the connection is reset if the node closes it while bytes are in flight.
  const ended = new Promise<void>((resolve) => socket.once("close", () => resolve()));
  await new Promise<void>((resolve) => socket.once("connect", resolve));
  const bytes = hostileBytes(random);
  await sendInPieces(socket, bytes, random);
  const isCut = random.chance(0.3);
  if (isCut) socket.destroy();
  else socket.end();
  if (!isCut) {
    if (socket.readableEnded) socket.destroy();
    else socket.once("end", () => socket.destroy());
    const helper = setInterval(unblockAll, 50);
    await ended.finally(() => clearInterval(helper));
    if (failure === undefined && !wasReset && !splitter.isAtEnd) failure = new Error("the last reply is not whole");
  }
  if (failure !== undefined && !String(failure).includes("RESP2")) {
    throw new Error(`${failure}, after ${JSON.stringify(bytes.toString("latin1")).slice(0, 2000)}`);
  }
}

async function sendInPieces(socket: Socket, bytes: Buffer, random: RandomSource): Promise<void> {
  const size = random.chance(0.3) ? Math.max(1, Math.ceil(bytes.length / LONGEST_PIECES)) : random.integer(50, 5000);
  for (let at = 0; at < bytes.length && !socket.destroyed; at += size) {
    socket.write(bytes.subarray(at, at + size));
    if (random.chance(0.5)) await new Promise<void>((resolve) => setImmediate(resolve));
  }
}

/**
 * Ends any CLIENT PAUSE, which would keep half-closed connections open.
 * The node itself closes those that wait in a blocking command.
 */
function unblockAll(): void {
  void control.call(["client", "unpause"]);
}

for (const seed of seeds({ first: 1, count: 4 })) {
  test(`a node survives malformed RESP input, and leaks no connection (seed ${seed})`, async () => {
    const random = new RandomSource(seed);
    for (let done = 0; done < CONNECTIONS; done += 10) {
      await Promise.all(Array.from({ length: 10 }, () => attack(new RandomSource(random.integer(0, 2 ** 31)))));
    }
    await waitFor(() => node.server.clients.count === 1, { what: "all connections to be let go" });
    expect(await control.call(["echo", "here"])).toBe("here");
    expect(node.complaints).toEqual([]);
  });
}

test("a node does not preallocate memory for the declared size of a bulk string that has only partly arrived", async () => {
  const before = measureHeldBuffers();
  const sockets = await Promise.all(
    Array.from({ length: 200 }, async () => {
      const socket = connect({ host: "127.0.0.1", port: node.port });
      await once(socket, "connect");
      socket.write("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$536870912\r\nab");
      return socket;
    }),
  );
  await waitFor(() => node.server.clients.count === 201);
  expect(await control.call(["echo", "here"])).toBe("here");
  expect(measureHeldBuffers() - before).toBeLessThan(64 * MIB);
  for (const socket of sockets) socket.destroy();
  await waitFor(() => node.server.clients.count === 1, { what: "all connections to be let go" });
});

/** Clients that send a whole pipeline before they read anything, as redis-py does. */

import { setImmediate } from "node:timers/promises";
import { afterEach, expect, it } from "vitest";
import { type Logger, silentLogger } from "../../../../node/base/log.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { Harness, type HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;
const SMALL_NODE = { memory: { clientBytes: 4 * MIB, limitBytes: 100 * MIB } };
const VALUE = "x".repeat(10_000);
const PAIR = command("SET", "a", VALUE) + command("GET", "a");
const PAIR_REPLY = `+OK\r\n$${VALUE.length}\r\n${VALUE}\r\n`;
/** Enough commands to exceed the kernel's socket buffers by far. */
const PAIR_COUNT = 3000;

const { tryMakeRoom } = testMemory;
let harness: Harness;
afterEach(async () => {
  testMemory.tryMakeRoom = tryMakeRoom;
  for (const { server } of harness.nodes) for (const client of [...server.clients.all()]) client.close();
  await harness.stop();
});

async function start(options: HarnessOptions = {}): Promise<Harness["nodes"][number]["server"]> {
  harness = await new Harness({ tables: [{ name: "default", slots: 1 }], ...options }).start();
  return (harness.nodes.at(-1) as Harness["nodes"][number]).server;
}

/** Sends `bytes` without reading replies, and waits until the kernel has accepted them. Calls `meanwhile` at each poll. */
async function sendUnread(client: RespClient, bytes: string, meanwhile?: () => Promise<void>): Promise<void> {
  client.socket.pause();
  client.send(bytes);
  const isSent = async () => {
    await meanwhile?.();
    return client.socket.writableLength === 0;
  };
  await waitFor(isSent, { what: "the end of the pipeline" });
}

async function expectPairs(client: RespClient): Promise<void> {
  await sendUnread(client, PAIR.repeat(PAIR_COUNT));
  client.socket.resume();
  await client.expect(PAIR_REPLY.repeat(PAIR_COUNT));
}

it.each([1, 2])(
  "a pipeline of large commands with large replies completes without a deadlock (%i nodes)",
  async (nodeCount) => {
    await start({ nodeCount });
    await expectPairs(await harness.client(nodeCount - 1));
  },
);

it("two concurrent pipelines both complete, although each is larger than the memory for client buffers", async () => {
  await start({ server: SMALL_NODE });
  await Promise.all([expectPairs(await harness.client()), expectPairs(await harness.client())]);
});

it("for a client that does not read, the node buffers small commands instead of their large replies", async () => {
  const server = await start();
  const client = await harness.client();
  const key = "k".repeat(1000);
  await client.send(command("SET", key, "x".repeat(100_000))).expect("+OK\r\n");
  // These 12 MB of commands would produce 1.2 GB of replies.
  await sendUnread(client, command("GET", key).repeat(12_000));
  expect(server.clients.count).toBe(1);
  expect(server.memory.usedBytes).toBeLessThan(32 * MIB);
});

it("the node keeps reading from a client that reads most of a large reply and then only sends", async () => {
  const server = await start();
  const client = await harness.client();
  await client.send(command("SET", "large", "x".repeat(20 * MIB))).expect("+OK\r\n");
  const [connection] = server.clients.all();
  const outputBytes = () => connection?.bufferUse.outputBytes ?? 0;
  client.socket.pause();
  client.send(command("GET", "large"));
  await waitFor(() => outputBytes() > MIB);
  while (outputBytes() > MIB) {
    client.socket.read();
    await setImmediate();
  }
  await sendUnread(client, PAIR.repeat(PAIR_COUNT));
  expect(server.clients.count).toBe(1);
});

it("once a pipeline outgrows the node's memory, its remaining commands get errors and the connection is closed", async () => {
  const lines: string[] = [];
  const log: Logger = { ...silentLogger, warn: (_fields, message) => lines.push(message) };
  const clock = new VirtualClock();
  const server = await start({ clock, log, server: SMALL_NODE });
  testMemory.tryMakeRoom = (sizeBytes) => sizeBytes < 2 * MIB;
  const client = await harness.client();
  const bytes = (PAIR + command("INCR", "n")).repeat(PAIR_COUNT);
  await sendUnread(client, bytes, async () => {
    if (lines.length === 0) await clock.advanceAsync(200);
  });
  expect(server.memory.usedBytes).toBeLessThan(8 * MIB);
  testMemory.tryMakeRoom = tryMakeRoom;
  client.socket.resume();
  await client.closed();
  expect(lines).toEqual(["closing client"]);
  const replies = client.received.replaceAll(`\r\n${VALUE}`, "").split("\r\n").slice(0, -1);
  const executed = replies.slice(
    0,
    replies.findIndex((reply) => reply.startsWith("-")),
  );
  const errors = replies.slice(executed.length);
  expect(errors[0]).toMatch(/^-OOM the pipeline holds \d+ bytes .* send shorter pipelines/);
  expect(new Set(errors).size).toBe(1);
  const count = Math.floor(executed.length / 3);
  await (await harness.client()).send(command("INCR", "n")).expect(`:${count + 1}\r\n`);
});

it("a client that keeps sending and never reads is closed when memory runs out", async () => {
  const clock = new VirtualClock();
  const server = await start({ clock, server: SMALL_NODE });
  testMemory.tryMakeRoom = (sizeBytes) => sizeBytes < 2 * MIB;
  const client = await harness.client();
  client.socket.pause();
  client.send(PAIR.repeat(PAIR_COUNT));
  await waitFor(() => server.memory.usedBytes > 0);
  await waitFor(async () => {
    await clock.advanceAsync(500);
    return server.clients.count === 0;
  });
  expect(server.memory.usedBytes).toBe(0);
});

/**
 * Tests large values in a cluster of two nodes.
 * A 100 MB value is written and read both on its leader and through the other node, while other clients are still served.
 * A value above 512 MiB is refused as in Redis, without allocating memory.
 * test/node/peers/peer-link.test.ts tests, with a fake clock, how long a peer may stay silent during such a transfer.
 */

import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { RespClient } from "../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";

const MIB = 1024 * 1024;
const VALUE_BYTES = 100_000_000;
const TOO_LONG = { error: "ERR string exceeds maximum allowed size (proto-max-bulk-len)" };
const NODES = [0, 1] as const;

let cluster: LocalClusterProcess;
/** A key that node 0 leads. */
let key: string;
const clients: RespClient[] = [];

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("large", 2);
  const file = cluster.writeManifest(
    `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: large}
spec: {nodes: {replicas: 2}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: large}, slots: 8, replicas: 1}
`,
  );
  expect(await cluster.up(file)).toMatchObject({ code: 0, stderr: "" });
  await cluster.ready();
  [key] = (await cluster.keysLedBy(0, 1)) as [string];
});
afterAll(async () => {
  for (const client of clients) client.socket.destroy();
  await cluster.remove();
});

function open(node: number): RespClient {
  const client = new RespClient(cluster.clientPort(node));
  clients.push(client);
  return client;
}

function allocatedMib(node: number): number {
  const status = readFileSync(`/proc/${cluster.pidOf(`node-${node}`)}/status`, "utf8");
  return Number(/^VmData:\s+(\d+) kB/m.exec(status)?.[1]) / 1024;
}

/** Pings both nodes until `work` is done, and returns the number of rounds that both answered. */
async function pingedDuring(work: Promise<void>): Promise<number> {
  let isDone = false;
  const finished = work.finally(() => {
    isDone = true;
  });
  const pingers = NODES.map((node) => open(node));
  let count = 0;
  try {
    do {
      for (const reply of await Promise.all(pingers.map((pinger) => pinger.call("PING")))) expect(reply).toBe("PONG");
      count++;
    } while (!isDone);
  } finally {
    await finished;
  }
  return count;
}

test.each([
  ["on the key's leader", 0],
  ["through another node", 1],
])("other clients are served while a 100 MB value is written and read: %s", async (_where, node) => {
  const value = Buffer.alloc(VALUE_BYTES, `of node ${node}, `);
  const client = open(node);
  const pingCount = await pingedDuring(
    (async () => {
      expect(await client.call(["SET", key, value])).toBe("OK");
      const [reply] = await client.exchange([["GET", key]]);
      expect(reply?.subarray(`$${VALUE_BYTES}\r\n`.length, -2).equals(value)).toBe(true);
    })(),
  );
  expect(pingCount).toBeGreaterThan(1);
  expect(await client.call(["DEL", key])).toBe(1);
});

test.each(NODES)("a bulk string above 512 MiB is refused as soon as its length arrives (node %i)", async (node) => {
  const before = allocatedMib(node);
  const client = open(node);
  client.send(`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${512 * MIB + 1}\r\n`);
  await client.expect("-ERR Protocol error: invalid bulk length\r\n");
  await client.closed();
  // For a value of exactly 512 MiB, the node allocates memory as the bytes arrive, and not in advance.
  const other = open(node);
  other.send("PING\r\n");
  other.send(`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${512 * MIB}\r\nbegun`);
  await other.expect("+PONG\r\n");
  expect(allocatedMib(node) - before).toBeLessThan(100);
  other.socket.destroy();
});

test.each(NODES)("SETRANGE cannot grow a string beyond 512 MiB (node %i)", async (node) => {
  const client = open(node);
  const before = allocatedMib(0);
  expect(await client.call(["SETRANGE", key, `${512 * MIB}`, "x"])).toEqual(TOO_LONG);
  expect(await client.call(["SETRANGE", key, `${512 * MIB - 3}`, "four"])).toEqual(TOO_LONG);
  expect(await client.call(["EXISTS", key])).toBe(0);
  expect(allocatedMib(0) - before).toBeLessThan(100);
});

/**
 * The memory of a node's process, with a data set many times its cache. Two figures are bounded:
 * - RssAnon, which is what the kernel counts, and which includes RocksDB's memory.
 * - Live memory, which is the heap and the buffers after a full collection. It has little noise, so its bounds are tight.
 * A burst is compared with what the node had just before it.
 */

import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Prng } from "../../node/base/prng.ts";
import { readInfoNumber, sendLoad, sendMany } from "../support/clients/common-calls.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import type { PikaProcess } from "../support/processes/pika-process.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const MIB = 1024 * 1024;
const CACHE_BYTES = 32 * MIB;
/**
 * The limit for RssAnon.
 * It allows about 70 MiB for Node.js, 60 for RocksDB and 48 for V8's young generation, plus the cache and the temporary data
 * of one event-loop iteration. The measured value is 240 to 260 MiB.
 */
const BOUND_MIB = 320;
/** How much the node's live memory may grow after its start, not counting the cache. */
const LIVE_BESIDE_CACHE_MIB = 32;
/** How much more live memory and RssAnon the node may use after a burst than before it. */
const LEFT_LIVE_MIB = 16;
const LEFT_ANON_MIB = 64;
/** The resident size to which the node must return by itself after a burst, before the test makes it collect garbage. */
const AFTER_BURST_MIB = 450;
const SEED = 20_260_102;
const SMALL = "s".repeat(100);
const LARGE = "l".repeat(10_000);

const cluster = new ProcessCluster();
const random = new Prng(SEED);
let node: PikaProcess;
let port: number;
let client: RespClient;

beforeAll(async () => {
  // The launcher configures the allocator and the V8 heap.
  ({ process: node, port } = await cluster.startAlone({
    flags: ["--standalone-slots", "16", "--cache-bytes", String(CACHE_BYTES), "--fsync", "no"],
    environment: { NODE_OPTIONS: `--import=${new URL("../support/processes/memory-probe.ts", import.meta.url)}` },
  }));
  client = await RespClient.connect(port);
});
afterAll(async () => {
  client?.close();
  await cluster.remove();
});

function listLiveMib(): number[] {
  return [...node.output.matchAll(/live bytes (\d+), /g)].map(([, bytes]) => Number(bytes) / MIB);
}

function anonMib(): number {
  const status = readFileSync(`/proc/${node.pid}/status`, "utf8");
  return Number(/^RssAnon:\s+(\d+) kB/m.exec(status)?.[1]) / 1024;
}

/** Sends `count` commands, and then checks that the node's memory and cache are within their limits. */
async function load(count: number, make: (index: number) => readonly (string | number)[]): Promise<void> {
  await sendLoad(client, count, make);
  expect(anonMib()).toBeLessThan(BOUND_MIB);
  const cached = await readInfoNumber(client, "cache_used_bytes");
  expect(cached).toBeLessThanOrEqual(1.05 * CACHE_BYTES);
}

interface Memory {
  readonly liveMib: number;
  readonly anonMib: number;
}

/** Makes the node run a full garbage collection, and returns its memory use afterwards. */
async function measure(): Promise<Memory> {
  const count = listLiveMib().length;
  node.signal("SIGUSR2");
  const liveMib = await waitFor(() => listLiveMib()[count], { what: "the node to measure its memory" });
  return { liveMib, anonMib: anonMib() };
}

async function expectBackAt(before: Memory): Promise<void> {
  const polling = { timeout: 60_000, interval: 500 };
  await expect.poll(anonMib, polling).toBeLessThan(AFTER_BURST_MIB);
  const left = (figure: keyof Memory) => async () => (await measure())[figure] - before[figure];
  await expect.poll(left("liveMib"), polling).toBeLessThan(LEFT_LIVE_MIB);
  await expect.poll(left("anonMib"), polling).toBeLessThan(LEFT_ANON_MIB);
}

test("a node's memory stays bounded under small and large strings, hashes and large collections", async () => {
  const start = await measure();
  const small = () => ["EXISTS", `s${random.nextBelow(250_000)}`];
  await load(250_000, (i) => ["SET", `s${i}`, SMALL]);
  await load(20_000, small);
  // All cache chunks belong to the small size class by now.
  // The next loads make the slab allocator move them to the large class and back.
  await load(10_000, (i) => ["SET", `l${i}`, LARGE]);
  await load(5_000, () => ["STRLEN", `l${random.nextBelow(10_000)}`]);
  await load(20_000, small);
  await load(20_000, (i) => ["HSET", `h${i}`, "name", SMALL, "number", i]);
  await load(10_000, (i) => ["RPUSH", "list", ...Array.from({ length: 100 }, (_, j) => `e${i}.${j}`)]);
  await load(1_000, (i) => [
    "ZADD",
    "zset",
    ...Array.from({ length: 100 }, (_, j) => [100 * i + j, `m${i}.${j}`]).flat(),
  ]);
  await load(5_000, () => ["LSET", "list", random.nextBelow(1_000_000), "changed"]);
  await load(5_000, () => ["ZRANK", "zset", `m${random.nextBelow(1_000)}.${random.nextBelow(100)}`]);
  const { liveMib } = await measure();
  expect(liveMib - start.liveMib).toBeLessThan(CACHE_BYTES / MIB + LIVE_BESIDE_CACHE_MIB);
});

test("a node's memory returns to its earlier level after a 100 MiB value, a long pipeline and 1,000 clients", async () => {
  const before = await measure();
  await client.ask("SET", "huge", Buffer.alloc(100 * MIB, "h"));
  expect(String(await client.ask("GET", "huge")).length).toBe(100 * MIB);
  await client.ask("DEL", "huge");
  await expectBackAt(before);
  const other = await RespClient.connect(port);
  await sendMany(other, 10_000, (i) => ["SET", `s${i}`, SMALL]);
  other.close();
  const sockets: Socket[] = [];
  for (let i = 0; i < 1000; i++) {
    const socket = connect({ host: "127.0.0.1", port });
    socket.on("error", () => {});
    socket.write("*2\r\n$3\r\nGET\r\n$2\r\nl1\r\n");
    sockets.push(socket);
  }
  await waitFor(async () => (await readInfoNumber(client, "connected_clients")) > 1000);
  for (const socket of sockets) socket.destroy();
  await waitFor(async () => (await readInfoNumber(client, "connected_clients")) === 1);
  expect(((await client.ask("KEYS", "*")) as string[]).length).toBeGreaterThan(250_000);
  await expectBackAt(before);
});

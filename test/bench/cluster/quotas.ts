/**
 * Measures how precisely a local three-node cluster enforces quotas, and compares its cache hit rate with redis-server's.
 *
 *   node test/bench/cluster/quotas.ts [--part bytes|ops|hits|sketch] [--seconds 5] [--keys 10000]
 *
 * All load goes to loopback and ends by itself. The results are counts and ratios, which do not depend on the machine's speed.
 */

import { parseArgs } from "node:util";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { Prng } from "../../../node/base/prng.ts";
import type { TableQuota } from "../../../node/meta/tables/table-quota.ts";
import { RecencySketch } from "../../../node/quota/core/recency-sketch.ts";
import { VictimPool } from "../../../node/quota/core/victim-pool.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";

const { values: given } = parseArgs({
  options: {
    part: { type: "string" },
    seconds: { type: "string", default: "5" },
    keys: { type: "string", default: "5000" },
  },
});
const clock = new SystemClock({ keepsAlive: true });
const SECONDS = Number(given.seconds);
/** The number of keys that fit in the cache. The load requests ten times as many distinct keys. */
const CACHE_KEYS = Number(given.keys);
const MAX_BYTES = 16 * 1024 * 1024;
const MAX_OPS = 2000;
const LARGE_VALUE = "v".repeat(1000);
const SMALL_VALUE = "v".repeat(100);
const ZIPF_EXPONENTS = [0.8, 0.99, 1.2];
const cacheKey = (rank: number) => `k${String(rank).padStart(9, "0")}`;
/** A string's record takes one byte in addition to its key and value. */
const cacheBytes = CACHE_KEYS * (cacheKey(0).length + 1 + SMALL_VALUE.length);

const QUOTAS: Readonly<Record<string, TableQuota>> = {
  sized: { maxBytes: MAX_BYTES },
  cache: { maxBytes: MAX_BYTES, evictionPolicy: "allkeys-lru" },
  slowed: { maxOpsPerSecond: MAX_OPS },
  lru: { maxBytes: cacheBytes, evictionPolicy: "allkeys-lru" },
  lfu: { maxBytes: cacheBytes, evictionPolicy: "allkeys-lfu" },
};

type Command = readonly string[];
type Server = Pick<RespClient, "exchange">;

const percent = (share: number) => `${(100 * share).toFixed(1)} %`;
const printRow = (...cells: readonly (string | number)[]): void => {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
};
const times = <Item>(count: number, make: (i: number) => Item) => Array.from({ length: count }, (_, i) => make(i));
const isError = (reply: Buffer) => reply[0] === 45;

async function countKeys(server: Server): Promise<number> {
  return Number(String((await server.exchange([["DBSIZE"]]))[0]).slice(1));
}

class Bench {
  readonly cluster = new BenchCluster({ nodeCount: 3, slotCount: 32, replicaCount: 2, quotas: QUOTAS });
  readonly #sockets: RespClient[] = [];

  async connect(node: number, table: string): Promise<RespClient> {
    const socket = await RespClient.connect(this.cluster.nodes[node]?.port ?? 0);
    this.#sockets.push(socket);
    await socket.exchange([["SELECT", table]]);
    return socket;
  }

  async withoutManager(work: () => Promise<void>): Promise<void> {
    process.kill(this.cluster.managerPid, "SIGSTOP");
    try {
      await work();
    } finally {
      process.kill(this.cluster.managerPid, "SIGCONT");
    }
  }

  async remove(): Promise<void> {
    for (const socket of this.#sockets) socket.close();
    await this.cluster.remove();
  }
}

/**
 * Tries to write 1.5 times `MAX_BYTES` from twelve pipelining clients.
 * Returns the table's peak and final size as percentages of that limit, and the number of errors. Sizes are computed from DBSIZE.
 */
async function measureFill(
  bench: Bench,
  what: { table: string; tag?: string; nodes?: number[]; halfway?: () => void },
) {
  const { table, tag = "", nodes = [0, 1, 2] } = what;
  const keyOf = (number: number) => tag + cacheKey(number);
  const recordBytes = keyOf(0).length + 1 + LARGE_VALUE.length;
  const observer = await bench.connect(nodes[0] ?? 0, table);
  await observer.exchange([["FLUSHALL"]]);
  await delay(clock, 300);
  const total = (1.5 * MAX_BYTES) / recordBytes;
  let [next, errorCount, peakCount, halfway] = [0, 0, 0, what.halfway];
  const write = async (writer: number) => {
    const socket = await bench.connect(nodes[writer % nodes.length] ?? 0, table);
    while (next < total) {
      const replies = await socket.exchange(times(64, () => ["SET", keyOf(next++), LARGE_VALUE]));
      errorCount += replies.filter(isError).length;
      if (next < total / 3) continue;
      halfway?.();
      halfway = undefined;
    }
  };
  let isWriting = true;
  const writing = Promise.all(times(12, write)).finally(() => (isWriting = false));
  while (isWriting) peakCount = Math.max(peakCount, (await countKeys(observer)) || 0);
  await writing;
  await delay(clock, 500);
  const endCount = await countKeys(observer);
  return [Math.max(peakCount, endCount), endCount]
    .map((count) => percent((count * recordBytes) / MAX_BYTES))
    .concat(String(errorCount));
}

async function benchBytes(bench: Bench): Promise<void> {
  printRow("writers", "peak size / limit", "final size / limit", "errors");
  printRow("all slots", ...(await measureFill(bench, { table: "sized" })));
  printRow("one slot", ...(await measureFill(bench, { table: "sized", tag: "{a}" })));
  printRow("allkeys-lru, all slots", ...(await measureFill(bench, { table: "cache" })));
  printRow("allkeys-lru, one slot", ...(await measureFill(bench, { table: "cache", tag: "{a}" })));
  const halfway = () => process.kill(bench.cluster.nodes[2]?.pid ?? Number.NaN, "SIGKILL");
  await bench.withoutManager(async () => printRow("no manager", ...(await measureFill(bench, { table: "sized" }))));
  printRow(
    "a node is killed at half the limit",
    ...(await measureFill(bench, { table: "sized", nodes: [0, 1], halfway })),
  );
}

interface Load {
  readonly node: number;
  readonly commands: readonly Command[];
  /** The number of operations that `commands` count as against the quota. */
  readonly opCount: number;
}

/**
 * Runs the loads for `SECONDS` on an idle table. Returns the achieved rate as a percentage of the limit, the slowest and fastest
 * connection's rate relative to the mean, and the number of errors.
 */
async function measureRate(bench: Bench, loads: readonly Load[]): Promise<readonly string[]> {
  const sockets = await Promise.all(loads.map(({ node }) => bench.connect(node, "slowed")));
  await delay(clock, 1000);
  const endMs = clock.monotonicMs() + 1000 * SECONDS;
  let errorCount = 0;
  const counts = await Promise.all(
    loads.map(async ({ commands, opCount }, i) => {
      let count = 0;
      while (clock.monotonicMs() < endMs) {
        errorCount += (await (sockets[i] as RespClient).exchange(commands)).filter(isError).length;
        if (clock.monotonicMs() < endMs) count += opCount;
      }
      return count;
    }),
  );
  const sum = counts.reduce((all, count) => all + count, 0);
  const [least, most] = [Math.min(...counts), Math.max(...counts)].map((count) =>
    ((count * counts.length) / sum).toFixed(2),
  );
  return [percent(sum / SECONDS / MAX_OPS), `${least} to ${most}`, String(errorCount)];
}

async function benchOps(bench: Bench): Promise<void> {
  const gets = (node: number, depth: number): Load => ({
    node,
    commands: times(depth, (i) => ["GET", `k${i}`]),
    opCount: depth,
  });
  const multi = (node: number): Load => ({
    node,
    commands: [["MULTI"], ...times(10, () => ["INCR", "n"]), ["EXEC"]],
    opCount: 10,
  });
  const script = ["EVAL", "for i = 1, 19 do redis.call('GET', KEYS[1]) end", "1", "k"];
  const cases: Readonly<Record<string, readonly Load[]>> = {
    "12 connections at one node": times(12, () => gets(0, 1)),
    "12 connections at three nodes": times(12, (i) => gets(i % 3, 1)),
    "10, 1 and 1 connections": times(12, (i) => gets(Math.max(0, i - 9), 1)),
    "pipelines of 1 and of 32": times(12, (i) => gets(i % 3, i < 6 ? 1 : 32)),
    "MULTI of 10 commands": times(6, (i) => multi(i % 3)),
    "scripts of 19 calls": times(6, (i) => ({ node: i % 3, commands: [script], opCount: 20 })),
  };
  // Warm up the JIT first. On a busy machine, unoptimized code could not reach the rate limit.
  const warmUp = async (node: number) => {
    const socket = await bench.connect(node, "default");
    for (let i = 0; i < 2000; i++) await socket.exchange(gets(node, 2).commands);
  };
  await Promise.all([0, 1, 2].map(warmUp));
  printRow("load", "rate / limit", "connection / mean", "errors");
  for (const [name, loads] of Object.entries(cases)) printRow(name, ...(await measureRate(bench, loads)));
}

/** Returns a function that draws Zipf-distributed ranks from 0 to `count` - 1. */
function zipf(count: number, exponent: number): () => number {
  const random = new Prng(1);
  const sums = new Float64Array(count);
  for (let i = 0; i < count; i++) sums[i] = (sums[i - 1] ?? 0) + (i + 1) ** -exponent;
  return () => {
    const point = random.nextFloat() * (sums[count - 1] as number);
    let low = 0;
    for (let high = count - 1; low < high;) {
      const middle = (low + high) >> 1;
      if ((sums[middle] as number) < point) low = middle + 1;
      else high = middle;
    }
    return low;
  };
}

class ExactLru {
  readonly #keys = new Set<number>();
  readonly #oldest = this.#keys.values();
  readonly #capacity: number;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  /** Records an access to the key, and returns whether it was a cache hit. */
  use(key: number): boolean {
    const isHit = this.#keys.delete(key);
    this.#keys.add(key);
    if (this.#keys.size > this.#capacity) this.#keys.delete(this.#oldest.next().value as number);
    return isHit;
  }
}

/** Reads the keys, and sets those that are missing. Returns the number of hits. */
async function readThrough(server: Server, ranks: readonly number[]): Promise<number> {
  const replies = await server.exchange(ranks.map((rank) => ["GET", cacheKey(rank)]));
  const missed = ranks.filter((_, i) => (replies[i] as Buffer).length < SMALL_VALUE.length);
  const stored =
    missed.length === 0 ? [] : await server.exchange(missed.map((rank) => ["SET", cacheKey(rank), SMALL_VALUE]));
  if ([...replies, ...stored].some(isError)) throw new Error("a cache has answered with an error");
  return ranks.length - missed.length;
}

/** Starts a redis-server whose `maxmemory` equals its memory use with `CACHE_KEYS` keys. */
async function startRedis(): Promise<RedisServer> {
  const redis = await RedisServer.start();
  for (let from = 0; from < CACHE_KEYS; from += 100)
    await readThrough(
      redis,
      times(100, (i) => from + i),
    );
  const usedBytes = /used_memory:(\d+)/.exec(String((await redis.exchange([["INFO", "memory"]]))[0]))?.[1] ?? "";
  await redis.exchange([["FLUSHALL"], ["CONFIG", "SET", "maxmemory", usedBytes, "maxmemory-policy", "allkeys-lru"]]);
  return redis;
}

/** Adjusts `maxmemory` so that Redis holds `CACHE_KEYS` keys. Its buffers also count against that limit. */
async function adjustRedis(redis: RedisServer): Promise<void> {
  const info = String((await redis.exchange([["INFO"]]))[0]);
  const field = (name: string) => Number(new RegExp(`\\b${name}[:=](\\d+)`).exec(info)?.[1] ?? 0);
  if (field("evicted_keys") === 0) return;
  const limitBytes = field("maxmemory") + (CACHE_KEYS - field("keys")) * SMALL_VALUE.length;
  await redis.exchange([
    ["CONFIG", "SET", "maxmemory", String(limitBytes)],
    ["CONFIG", "RESETSTAT"],
  ]);
}

/** Compares hit rates. All caches get the same requests at the same pace, and the first half of the requests is a warm-up. */
async function benchHits(bench: Bench): Promise<void> {
  printRow("Zipf exponent", "allkeys-lru", "allkeys-lfu", "redis-server", "exact LRU", "keys at the end");
  for (const exponent of ZIPF_EXPONENTS) {
    const redis = await startRedis();
    try {
      const servers = [await bench.connect(0, "lru"), await bench.connect(1, "lfu"), redis];
      for (const server of servers) await server.exchange([["FLUSHALL"]]);
      const [draw, exact] = [zipf(10 * CACHE_KEYS, exponent), new ExactLru(CACHE_KEYS)];
      const batchCount = Math.round((CACHE_KEYS * (exponent > 1 ? 60 : 16)) / 200);
      let sums = [0, 0, 0, 0];
      for (let batch = 0; batch < 2 * batchCount; batch++) {
        if (batch % 20 === 0) await adjustRedis(redis);
        const ranks = times(100, draw);
        const hits = await Promise.all(servers.map((server) => readThrough(server, ranks)));
        hits.push(ranks.filter((rank) => exact.use(rank)).length);
        if (batch >= batchCount) sums = sums.map((sum, i) => sum + (hits[i] as number));
      }
      const keyCounts = await Promise.all(servers.map(countKeys));
      printRow(exponent, ...sums.map((sum) => percent(sum / (100 * batchCount))), keyCounts.join(", "));
    } finally {
      await redis.stop();
    }
  }
}

/**
 * Simulates eviction with `RecencySketch` and `VictimPool` but no node, to test caches with more keys than the sketch has bytes.
 * Returns the simulated hit rate and that of an exact LRU.
 */
function simulateSketch(capacity: number, sketchBytes: number): readonly string[] {
  const [draw, exact, random] = [zipf(10 * capacity, 0.99), new ExactLru(capacity), new Prng(2)];
  const hashes = Uint32Array.from({ length: 10 * capacity }, () => random.nextUint32());
  const [sketch, pool, held] = [new RecencySketch(0), new VictimPool(), new Set<number>()];
  const places: number[] = [];
  const candidateAt = (slot: number) => {
    const rank = places[slot] as number;
    return { slot, database: 0, key: String(rank), hash: hashes[rank] as number, expireAtMs: 0, sizeBytes: 1 };
  };
  const evict = (): number => {
    for (;;) {
      const isStill = ({ slot, key, hash, rank }: ReturnType<VictimPool["take"]>[number]) =>
        places[slot] === Number(key) && sketch.rankOf(hash) <= rank;
      const [victim] = pool.take(1, 1, isStill);
      if (victim !== undefined && held.delete(Number(victim.key))) return victim.slot;
      pool.refill(
        times(640, () => candidateAt(random.nextBelow(capacity))),
        ({ hash }) => sketch.rankOf(hash),
        true,
      );
    }
  };
  sketch.fit(capacity, sketchBytes);
  const count = 5 * capacity;
  let [hitCount, exactCount] = [0, 0];
  for (let i = -count; i < count; i++) {
    const rank = draw();
    const [isHit, isExactHit] = [held.has(rank), exact.use(rank)];
    sketch.touch(hashes[rank] as number, i + count);
    if (!isHit) places[places.length < capacity ? places.length : evict()] = rank;
    held.add(rank);
    if (i < 0) continue;
    hitCount += Number(isHit);
    exactCount += Number(isExactHit);
  }
  return [percent(hitCount / count), percent(exactCount / count)];
}

function benchSketch(): void {
  const capacity = 128 * 1024;
  printRow("bytes of the sketch for each key", "hit rate", "exact LRU");
  for (const bytes of [8, 1, 0.25]) printRow(bytes, ...simulateSketch(capacity, bytes * capacity));
}

// `bytes` must run last, because it kills a node.
const parts = Object.entries({ hits: benchHits, ops: benchOps, bytes: benchBytes }).filter(
  ([name]) => name === (given.part ?? name),
);
if ((given.part ?? "sketch") === "sketch") benchSketch();
if (parts.length > 0) {
  const bench = new Bench();
  try {
    await bench.cluster.start();
    for (const [, run] of parts) await run(bench);
  } finally {
    await bench.remove();
  }
}

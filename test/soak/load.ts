/**
 * The clients of a soak test. Their rate is fixed and their data set is bounded, so any growth is caused by the product.
 * Names of expiring keys, fields, channels and clients are never reused, which exposes any state that leaks for each name.
 * Errors are expected during faults. They are counted, and every activity must succeed again afterwards.
 */

import { randomBytes } from "node:crypto";
import { type ChainableCommander, Redis } from "ioredis";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { Prng } from "../../node/base/prng.ts";
import { waitFor } from "../support/wait-for.ts";

/** The value size. It is too small for RocksDB's blob files, whose garbage would take hours to level off at this write rate. */
const VALUE_BYTES = 1800;
/** This many consecutive keys share a hash tag, so that one MSET can fill them. */
const KEYS_PER_TAG = 64;
const TICK_MS = 200;
/** After a delay, an activity catches up on at most this much time, so that its rate does not depend on the machine's load. */
const CATCH_UP_MS = 2000;
const LIFETIME_MS = 20_000;
const clock = new SystemClock();

const keyOf = (index: number) => `{${Math.floor(index / KEYS_PER_TAG)}}:${index}`;

/** Creates an incompressible value that begins with its own key, so that a read can verify it. */
function createValue(index: number): Buffer {
  const value = randomBytes(VALUE_BYTES);
  value.write(`${keyOf(index)} `);
  return value;
}

async function send(pipeline: ChainableCommander): Promise<void> {
  for (const [error] of (await pipeline.exec()) ?? []) if (error) throw error;
}

export class Load {
  readonly #ports: readonly number[];
  readonly #keyCount: number;
  readonly #random: Prng;
  readonly #clients: Redis[] = [];
  readonly #byTable = new Map<string, Redis>();
  #isStopped = false;
  #nameCount = 0;
  /** The number of successful runs of each activity, by its name. */
  readonly #successCounts = new Map<string, number>();
  /** The number of errors, by their message. */
  readonly errorCounts = new Map<string, number>();
  /** The keys of the table `default` that a read found missing, or holding another key's value. */
  readonly wrongKeys = new Set<string>();

  constructor(ports: readonly number[], bulkBytes: number, random: Prng) {
    this.#ports = ports;
    this.#keyCount = KEYS_PER_TAG * Math.ceil(bulkBytes / VALUE_BYTES / KEYS_PER_TAG);
    this.#random = random;
  }

  /** Opens a client that reconnects after a fault, and stays open until `stop`. */
  connect(node: number, table = "default"): Redis {
    const redis = this.#open(this.#ports[node] as number, table);
    this.#clients.push(redis);
    return redis;
  }

  /** Returns a shared client for the table, for use in checks. */
  clientOf(table: string): Redis {
    return this.#byTable.getOrInsertComputed(table, () => this.connect(0, table));
  }

  async fill(signal: AbortSignal): Promise<void> {
    let next = 0;
    const fillThrough = async (redis: Redis) => {
      while (next < this.#keyCount) {
        signal.throwIfAborted();
        const indexes = Array.from({ length: KEYS_PER_TAG }, () => next++);
        const values = new Map(indexes.map((index) => [keyOf(index), createValue(index)]));
        await waitFor(() => redis.mset(values), { timeoutMs: 60_000, what: "a write of the fill" });
      }
    };
    await Promise.all(this.#ports.map((_, node) => fillThrough(this.connect(node))));
  }

  /** Reads and verifies a random key of the table `default`. That table is so large that the key is rarely cached. */
  async read(redis: Redis): Promise<void> {
    const key = keyOf(this.#random.nextBelow(this.#keyCount));
    const value = await redis.getBuffer(key);
    if (value?.length !== VALUE_BYTES || value.indexOf(`${key} `) !== 0) this.wrongKeys.add(key);
  }

  async start(): Promise<void> {
    for (const [node, port] of this.#ports.entries()) {
      const [bulk, app] = [this.connect(node), this.connect(node, "app")];
      const [worker, reader] = [this.connect(node, "app"), this.connect(node, "app")];
      const [queue, stream] = [`queue:${node}`, `stream:${node}`];
      await app.xgroup("CREATE", stream, "readers", "$", "MKSTREAM");
      this.#repeat(`overwrites via node-${node}`, () => this.#overwrite(bulk));
      this.#repeat(`producer via node-${node}`, () => this.#produce(app, queue, stream));
      this.#repeat(`queue via node-${node}`, () => worker.blmpop(1, 1, queue, "RIGHT", "COUNT", 100));
      this.#repeat(`stream via node-${node}`, () => this.#consume(reader, stream));
      this.#repeat(`short connections via node-${node}`, () => this.#visit(port), 4 * TICK_MS);
    }
  }

  /** Resolves once every activity has succeeded again. */
  async advanced(): Promise<void> {
    for (const [name, count] of [...this.#successCounts])
      await waitFor(() => this.#successCounts.get(name) !== count, { timeoutMs: 60_000, what: name });
  }

  stop(): void {
    this.#isStopped = true;
    for (const redis of this.#clients) redis.disconnect();
  }

  #open(port: number, table: string): Redis {
    const login = table === "default" ? {} : { username: table, password: "" };
    const redis = new Redis({ host: "127.0.0.1", port, ...login, maxRetriesPerRequest: 0, retryStrategy: () => 200 });
    return redis.on("error", () => undefined);
  }

  #repeat(name: string, act: () => Promise<unknown>, periodMs = TICK_MS): void {
    const count = (counts: Map<string, number>, key: string) => counts.set(key, (counts.get(key) ?? 0) + 1);
    const onError = ({ message }: Error) => count(this.errorCounts, message.replace(/\d+/g, "N").slice(0, 100));
    this.#successCounts.set(name, 0);
    const run = async () => {
      let dueMs = clock.monotonicMs();
      while (!this.#isStopped) {
        await act().then(() => count(this.#successCounts, name), onError);
        dueMs = Math.max(dueMs + periodMs, clock.monotonicMs() - CATCH_UP_MS);
        await delay(clock, Math.max(0, dueMs - clock.monotonicMs()));
      }
    };
    void run();
  }

  #newName(): string {
    return `name:${this.#nameCount++}`;
  }

  #overwrite(redis: Redis): Promise<void> {
    const pipeline = redis.pipeline();
    for (let i = 0; i < 10; i++) {
      const index = this.#random.nextBelow(this.#keyCount);
      pipeline.set(keyOf(index), createValue(index));
    }
    return send(pipeline);
  }

  #produce(redis: Redis, queue: string, stream: string): Promise<unknown> {
    const [value, field] = [randomBytes(200), this.#newName()];
    const pipeline = redis.pipeline();
    for (let i = 0; i < 4; i++) pipeline.set(this.#newName(), value, "PX", LIFETIME_MS);
    const hash = `fields:${queue}`;
    // Use a transaction, so that no fault can leave a field without its expiry.
    const expiring = redis.multi().hset(hash, field, value).call("HPEXPIRE", hash, LIFETIME_MS, "FIELDS", 1, field);
    pipeline.lpush(queue, value, value).xadd(stream, "MAXLEN", "~", 200, "*", "value", value);
    return Promise.all([send(pipeline), send(expiring)]);
  }

  async #consume(redis: Redis, stream: string): Promise<void> {
    await redis.xreadgroup("GROUP", "readers", "reader", "BLOCK", 1000, "STREAMS", stream, ">");
    const pending = (await redis.xpending(stream, "readers", "-", "+", 100)) as [id: string][];
    if (pending.length > 0) await redis.xack(stream, "readers", ...pending.map(([id]) => id));
  }

  /** Opens a short connection, which either sends QUIT or disconnects abruptly while it is subscribed, watching or blocked. */
  async #visit(port: number): Promise<void> {
    const [redis, name] = [this.#open(port, "app"), this.#newName()];
    try {
      await redis.client("SETNAME", name);
      const ending = this.#random.nextBelow(4);
      if (ending === 0) await redis.quit();
      else if (ending === 1) await redis.subscribe(name);
      else if (ending === 2) await redis.watch(name);
      else await Promise.race([redis.blpop(name, 0), delay(clock, 50)]);
    } finally {
      redis.disconnect();
    }
  }
}

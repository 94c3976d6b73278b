/** The tables, data and traffic of the shop in the manual's pictures. A few keys of each table get most of its reads. */

import { randomBytes, randomInt } from "node:crypto";
import type { ChainableCommander, Redis } from "ioredis";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { ConsoleGround } from "./console-ground.ts";

const clock = new SystemClock();
/** Values are slices of this random text, so compression cannot shrink the data on disk much. */
const TEXT = Buffer.from(randomBytes(12 * 2 ** 20).toString("base64"));
const FILL_BATCH_KEYS = 64;
/** Each client sends one pipeline in each interval, unless its previous pipeline took longer. */
const INTERVAL_MS = 20;
const SESSION_SECONDS = 3600;

interface ShopTable {
  readonly spec: object;
  /** The number of keys at scale 1. */
  readonly keyCount: number;
  /** The mean rate of the table's traffic, over all nodes. */
  readonly commandsPerSecond: number;
  /** The fraction of the commands that write. */
  readonly writeShare: number;
  write(pipeline: ChainableCommander, id: number): void;
  read(pipeline: ChainableCommander, id: number): void;
}

/** Returns a value of between half and one and a half times `meanBytes`. */
function drawValue(meanBytes: number): Buffer {
  const start = randomInt(TEXT.length - 2 * meanBytes);
  return TEXT.subarray(start, start + meanBytes / 2 + randomInt(meanBytes));
}

export const SHOP_TABLES: Readonly<Record<string, ShopTable>> = {
  products: {
    spec: {},
    keyCount: 120_000,
    commandsPerSecond: 700,
    writeShare: 0.01,
    write: (pipeline, id) => pipeline.set(`product:${id}:page`, drawValue(24_000)),
    read: (pipeline, id) => pipeline.get(`product:${id}:page`),
  },
  orders: {
    spec: { quota: { maxBytes: "1Gi", maxOpsPerSecond: 20_000 } },
    keyCount: 100_000,
    commandsPerSecond: 1000,
    writeShare: 0.1,
    write: (pipeline, id) => pipeline.set(`order:${id}`, drawValue(2000)),
    read: (pipeline, id) => pipeline.get(`order:${id}`),
  },
  sessions: {
    spec: { slots: 16, quota: { maxBytes: "64Mi", evictionPolicy: "allkeys-lru" } },
    keyCount: 30_000,
    commandsPerSecond: 500,
    writeShare: 0.2,
    write: (pipeline, id) => pipeline.setex(`session:${id}`, SESSION_SECONDS, drawValue(600)),
    read: (pipeline, id) => pipeline.get(`session:${id}`),
  },
  carts: {
    spec: { slots: 16 },
    keyCount: 10_000,
    commandsPerSecond: 250,
    writeShare: 0.3,
    write: (pipeline, id) => pipeline.hincrby(`cart:${id}`, `product:${randomInt(20)}`, 1),
    read: (pipeline, id) => pipeline.hgetall(`cart:${id}`),
  },
  stock: {
    spec: { slots: 4, consistency: "Consistent" },
    keyCount: 5000,
    commandsPerSecond: 100,
    writeShare: 0.1,
    write: (pipeline, id) => pipeline.incr(`reserved:${id}`),
    read: (pipeline, id) => pipeline.get(`reserved:${id}`),
  },
};

/** Throws the first error among the pipeline's replies. */
async function send(pipeline: ChainableCommander): Promise<void> {
  for (const [error] of (await pipeline.exec()) ?? []) if (error) throw error;
}

export class ManualLoad {
  readonly #scale: number;
  /** Each table has one connection to each node. */
  readonly #tables: readonly { readonly table: ShopTable; readonly clients: readonly Redis[] }[];

  /** @param options.scale multiplies the number of keys. At 1, the tables hold about 2.9 GiB. */
  constructor(ground: ConsoleGround, options: { readonly nodeCount: number; readonly scale: number }) {
    this.#scale = options.scale;
    this.#tables = Object.entries(SHOP_TABLES).map(([name, table]) => ({
      table,
      clients: Array.from({ length: options.nodeCount }, (_, node) => ground.connect(name, node)),
    }));
  }

  /** Writes every key once. @throws if a write fails. */
  async fill(): Promise<void> {
    for (const { table, clients } of this.#tables) {
      const keyCount = this.#countKeys(table);
      let nextId = 0;
      const fillThrough = async (redis: Redis) => {
        while (nextId < keyCount) {
          const pipeline = redis.pipeline();
          while (nextId < keyCount && pipeline.length < FILL_BATCH_KEYS) table.write(pipeline, nextId++);
          await send(pipeline);
        }
      };
      await Promise.all(clients.map(fillThrough));
    }
  }

  /** Sends traffic until the signal aborts. Errors are ignored, because the script kills a node and the console counts them. */
  async run(signal: AbortSignal): Promise<void> {
    const running = this.#tables.flatMap(({ table, clients }) =>
      clients.map(async (redis) => {
        const meanCount = (table.commandsPerSecond / clients.length) * (INTERVAL_MS / 1000);
        while (!signal.aborted) {
          const pipeline = redis.pipeline();
          const count = Math.floor(meanCount + Math.random());
          for (let index = 0; index < count; index++) this.#addCommand(pipeline, table);
          await Promise.all([pipeline.exec().catch(() => {}), delay(clock, INTERVAL_MS)]);
        }
      }),
    );
    await Promise.all(running);
  }

  /** Writes choose any key. Half of the reads go to the 3 % of the keys with the highest ids. */
  #addCommand(pipeline: ChainableCommander, table: ShopTable): void {
    const keyCount = this.#countKeys(table);
    if (Math.random() < table.writeShare) table.write(pipeline, randomInt(keyCount));
    else table.read(pipeline, keyCount - 1 - Math.floor(keyCount * Math.random() ** 5));
  }

  #countKeys(table: ShopTable): number {
    return Math.ceil(table.keyCount * this.#scale);
  }
}

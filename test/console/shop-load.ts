/** Generates data and traffic, so that each part of the console has something to show. */

import type { Redis } from "ioredis";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { ConsoleGround } from "./console-ground.ts";

const clock = new SystemClock();
const ORDERS = 30_000;
const ROUND_MS = 50;
const MAX_ROUNDS = 12_000;
const HOT_KEYS = [
  "stock:sku-1042",
  "stock:sku-77",
  "promo:winter",
  "<b>banner</b>",
  Buffer.from("lock:\0\xff", "latin1"),
];

export async function fillOrders(redis: Redis): Promise<void> {
  for (let first = 0; first < ORDERS; first += 1000) {
    const pipeline = redis.pipeline();
    for (let id = first; id < first + 1000; id++)
      pipeline.set(`order:${id}`, "o".repeat(100 + ((id * 7919) % 100) ** 4 / 20_000));
    await pipeline.exec();
  }
  const members = (count: number) => Array.from({ length: count }, (_, index) => [index, `customer:${index}`]).flat();
  await redis.zadd("ranking:customers", ...members(2500));
  await redis.hset("catalog:prices", ...members(1500));
  await redis.rpush("queue:invoices", ...members(1000));
  await redis.set("report:2026-12", "r".repeat(40_000));
  for (const turns of [3e6, 1e6])
    await redis.eval("for i = 1, ARGV[1] do end return redis.call('zcard', KEYS[1])", 1, "ranking:customers", turns);
}

/**
 * Sends commands to the tables until the signal aborts, or for at most MAX_ROUNDS rounds. A few keys are hot.
 * The first table gets most of the commands, through all three nodes. Each other table has a single client.
 */
export async function sendTraffic(
  ground: ConsoleGround,
  tables: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const send = async (redis: Redis, rank: number) => {
    for (let round = 0; round < MAX_ROUNDS && !signal.aborted; round++) {
      const pipeline = redis.pipeline();
      const count = Math.ceil((15 + 5 * Math.sin(round / 60)) / (rank + 1));
      for (let index = 0; index < count; index++) {
        const id = (round * 131 + index * 7919) % ORDERS;
        if (index % 5 === 4) pipeline.set(`cart:${id % 2000}`, "c".repeat(200));
        else if (index % 5 === 3) pipeline.get(HOT_KEYS[Math.floor(((id % 97) / 97) ** 2 * HOT_KEYS.length)] ?? "");
        else pipeline.get(`order:${id}`);
      }
      await pipeline.exec().catch(() => {});
      await delay(clock, ROUND_MS * (rank === 0 ? 1 : 4));
    }
  };
  const clientsOf = (rank: number) => (rank === 0 ? [0, 1, 2] : [rank % 3]);
  await Promise.all(
    tables.flatMap((table, rank) => clientsOf(rank).map((node) => send(ground.connect(table, node), rank))),
  );
}

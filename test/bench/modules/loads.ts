/** The data and the six loads of the benchmark `modules`. */

import { randomBytes } from "node:crypto";
import type { RespClient, Word } from "../../support/clients/resp-client.ts";
import type { ReplyCheck, RequestMaker } from "../harness/own-load.ts";

export interface ModuleLoad {
  readonly name: string;
  readonly makeRequest: RequestMaker;
  readonly isRight: ReplyCheck;
  /** The floor and the goal are for Pika's rate divided by Kvrocks's. */
  readonly floor: number;
  readonly goal: number;
}

export interface Sizes {
  /** The number of 1 kB documents, and also the number of 10 kB documents. */
  readonly documentCount: number;
  readonly itemCount: number;
}

export const FILTER = "filter";
/** Items per BF.MADD in the fill. The batches are large, because Kvrocks rewrites the whole filter for each command. */
const FILL_ITEMS = 100_000;
const FILL_DOCUMENTS = 100;
const VARIANTS = 64;
/** The array index that the JSON paths select. It is in the middle of a 10 kB document. */
const MIDDLE = 50;

const below = (limit: number) => Math.floor(Math.random() * limit);
const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;

/** Builds a JSON document with 100 bytes per order. Its object keys are sorted, because Kvrocks returns them sorted. */
export function makeDocument(orderCount: number): string {
  const orders = Array.from({ length: orderCount }, (_, index) => ({
    count: 1 + below(9),
    id: 100_000 + index,
    note: randomBytes(11).toString("hex"),
    paid: index % 2 === 0,
    price: 10.5 + below(80),
    tags: ["new", "gift"],
  }));
  return JSON.stringify({ orders });
}

const SMALL = Array.from({ length: VARIANTS }, () => makeDocument(10));
const MEDIUM = Array.from({ length: VARIANTS }, () => makeDocument(100));

/** Writes the documents, and adds items to the Bloom filter until BF.CARD reaches `itemCount`, two thirds of its capacity. */
export async function fill(client: RespClient, { documentCount, itemCount }: Sizes): Promise<void> {
  for (let from = 0; from < documentCount; from += FILL_DOCUMENTS) {
    const ids = Array.from({ length: FILL_DOCUMENTS }, (_, index) => from + index);
    await client.askAll(ids.map((id) => ["JSON.SET", `small:${id}`, "$", SMALL[id % VARIANTS] as string]));
    await client.askAll(ids.map((id) => ["JSON.SET", `medium:${id}`, "$", MEDIUM[id % VARIANTS] as string]));
  }
  await client.ask("BF.RESERVE", FILTER, 0.01, 1.5 * itemCount);
  for (let from = 0; Number(await client.ask("BF.CARD", FILTER)) < itemCount; from += FILL_ITEMS) {
    if (from > 1.1 * itemCount) throw new Error(`the filter counts fewer than ${itemCount} of ${from} items`);
    const items = Array.from({ length: FILL_ITEMS }, (_, index) => `item:${from + index}`);
    await client.askAll([["BF.MADD", FILTER, ...items]]);
  }
}

/** Lists the loads in the order in which they run. BF.ADD comes last, because it grows the filter. */
export function listLoads({ documentCount, itemCount }: Sizes): ModuleLoad[] {
  const load = (name: string, make: () => Word[], isRight: ReplyCheck) => ({
    name,
    makeRequest: () => [make()],
    isRight,
  });
  const smallReplies = new Set(SMALL.map((text) => bulk(`[${text}]`)));
  const idReply = bulk(`[${100_000 + MIDDLE}]`);
  let addedCount = 0;
  const atRoot = [
    load(
      "JSON.SET of 1 kB",
      () => ["JSON.SET", `small:${below(documentCount)}`, "$", SMALL[below(VARIANTS)] as string],
      (reply) => reply === "+OK\r\n",
    ),
    load(
      "JSON.GET of 1 kB",
      () => ["JSON.GET", `small:${below(documentCount)}`, "$"],
      (reply) => smallReplies.has(reply),
    ),
  ];
  const atPath = [
    load(
      "JSON.GET of a path in 10 kB",
      () => ["JSON.GET", `medium:${below(documentCount)}`, `$.orders[${MIDDLE}].id`],
      (reply) => reply === idReply,
    ),
    load(
      "JSON.NUMINCRBY of a path in 10 kB",
      () => ["JSON.NUMINCRBY", `medium:${below(documentCount)}`, `$.orders[${MIDDLE}].count`, 1],
      (reply) => /\n\[\d+\]\r\n$/.test(reply),
    ),
  ];
  const ofFilter = [
    load(
      "BF.EXISTS of a present item",
      () => ["BF.EXISTS", FILTER, `item:${below(itemCount)}`],
      (reply) => reply === ":1\r\n",
    ),
    load(
      "BF.ADD of a new item",
      () => ["BF.ADD", FILTER, `new:${addedCount++}`],
      (reply) => reply === ":1\r\n" || reply === ":0\r\n",
    ),
  ];
  return [
    ...atRoot.map((one) => ({ ...one, floor: 0.8, goal: 1.5 })),
    ...atPath.map((one) => ({ ...one, floor: 0.6, goal: 1.2 })),
    ...ofFilter.map((one) => ({ ...one, floor: 0.8, goal: 1.5 })),
  ];
}

/** The workloads that keep their sequence in a JSON document or beside a Bloom filter. */

import { createHash } from "node:crypto";
import type { Decoded } from "../../support/clients/reply-decoder.ts";
import { type RespClient, WrongReply } from "../../support/clients/resp-client.ts";
import { demand, numbers, transact, unless, type Workload } from "./workload.ts";

/** 80 kB of text that follows the array in the JSON document, so every append shifts it. It spans many storage pages. */
const LARGE_TAIL = createHash("shake128", { outputLength: 40_000 }).update("tail").digest("hex");

interface Document {
  readonly numbers: number[];
  readonly count?: number;
  readonly tail?: string;
}

async function readDocument(connection: RespClient, key: string): Promise<Document | undefined> {
  const reply = await connection.ask("JSON.GET", key, "$");
  return reply === null ? undefined : parseMatches<Document>(reply)[0];
}

function parseMatches<Match>(reply: Decoded): Match[] {
  try {
    return JSON.parse(`${reply ?? "[]"}`) as Match[];
  } catch {
    throw new WrongReply(`a reply is not JSON: ${JSON.stringify(reply).slice(0, 80)}`);
  }
}

const readLast: Workload["readLast"] = async (connection, { key }) =>
  parseMatches<number>(await connection.ask("JSON.GET", key, "$.numbers[-1]"))[0] ?? 0;

/** Each write is a transaction that creates a small document if needed, appends to its array, and increments its `count`. */
const json: Workload = {
  async append(connection, { key }, value) {
    const [, lengths] = await transact(
      connection,
      ["JSON.SET", key, "$", '{"numbers":[],"count":0}', "NX"],
      ["JSON.ARRAPPEND", key, "$.numbers", value],
      ["JSON.NUMINCRBY", key, "$.count", 1],
    );
    return numbers(lengths)[0];
  },
  readLast,
  async readAll(connection, { key }) {
    const { numbers: all, count } = (await readDocument(connection, key)) ?? { numbers: [], count: 0 };
    demand(count === all.length, `a document has ${all.length} numbers and counts ${count}`);
    return all;
  },
  isCacheable: true,
};

/**
 * Edits a large document outside a transaction, so that the node can execute each command in several steps. If the document does
 * not exist, an append only creates it and adds no number.
 */
const largeJson: Workload = {
  async append(connection, { key }, value) {
    const lengths = await unless("key that doesn't exist", connection.ask("JSON.ARRAPPEND", key, "$.numbers", value));
    if (lengths !== undefined) return numbers(lengths)[0];
    await connection.ask("JSON.SET", key, "$", JSON.stringify({ numbers: [], tail: LARGE_TAIL }), "NX");
    return undefined;
  },
  readLast,
  async readAll(connection, { key }) {
    const { numbers: all, tail } = (await readDocument(connection, key)) ?? { numbers: [], tail: LARGE_TAIL };
    demand(tail === LARGE_TAIL, "the text behind the numbers is not what was written");
    return all;
  },
  isCacheable: true,
};

/**
 * Adds a number to a Bloom filter and to a list. The filter starts tiny, so that it grows by two layers within a seed. After a
 * false positive the script adds to neither, so the filter's count always equals the list's length.
 */
const INSERT_SCRIPT = `local added = redis.call('BF.INSERT', KEYS[1], 'CAPACITY', 4, 'ERROR', '0.000001', 'EXPANSION', 32, 'ITEMS', ARGV[1])[1]
if added == 0 then return 0 end
return redis.call('RPUSH', KEYS[2], ARGV[1])`;

const itemsOf = (key: string) => `${key}:items`;

/**
 * A Bloom filter cannot list its items, so each item is also appended to a list. The filter must hold exactly the list's items.
 */
const bloom: Workload = {
  append: async (connection, { key }, value) =>
    Number(await connection.ask("EVAL", INSERT_SCRIPT, 2, key, itemsOf(key), value)) || undefined,
  async readLast(connection, { key }) {
    const list = itemsOf(key);
    const [last, length, count] = await transact(connection, ["LINDEX", list, -1], ["LLEN", list], ["BF.CARD", key]);
    demand(count === length, `a filter counts ${count} items, and ${length} were added`);
    return Number(last);
  },
  async readAll(connection, { key }) {
    const all = numbers(await connection.ask("LRANGE", itemsOf(key), 0, -1));
    const count = await connection.ask("BF.CARD", key);
    demand(count === all.length, `a filter counts ${count} items, and ${all.length} were added`);
    const found = all.length === 0 ? [] : numbers(await connection.ask("BF.MEXISTS", key, ...all));
    const missing = all.filter((_, index) => found[index] !== 1);
    demand(missing.length === 0, `a filter lacks ${missing.length} of its items: ${missing.slice(0, 5).join(", ")}`);
    return all;
  },
};

export const MODULE_WORKLOADS = { json, "large-json": largeJson, bloom } as const;

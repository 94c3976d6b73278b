/**
 * A write load for tables with `keyCount: Approximate`. Step n is a transaction that replaces one of many keys and stores n in
 * the key `progress`. After a crash, that number determines the expected value of every key.
 */

import { isDeepStrictEqual } from "node:util";
import { LONG_RECORD_BYTES } from "../../../node/engine/long-records/head.ts";
import type { Decoded } from "./reply-decoder.ts";
import { RespClient, type Words } from "./resp-client.ts";

/** The overwriter has this database to itself, so that it knows the right DBSIZE. */
const DATABASE = 3;
const PROGRESS = "progress";
const PIPELINE = 8;
const TREE_BYTES = 17_000;

interface Change {
  write(key: string, text: string): Words[];
  /** Returns the key's value after the write: a string, a list, or null if the key no longer exists. */
  result(text: string): string | string[] | null;
}

function setTo(sizeBytes: number, ...options: Words): Change {
  const result = (text: string) => text.padEnd(sizeBytes, ".");
  return { write: (key, text) => [["SET", key, result(text), ...options]], result };
}

const longList = (text: string) => [text, text.padEnd(TREE_BYTES, ".")];
const CHANGES: readonly Change[] = [
  setTo(0),
  setTo(LONG_RECORD_BYTES + 100),
  setTo(300, "EX", 86_400),
  {
    write: (key, text) => [
      ["SET", key, text],
      ["DEL", key],
    ],
    result: () => null,
  },
  setTo(0),
  { ...setTo(0, "PXAT", 1000), result: () => null },
  {
    write: (key, text) => [
      ["DEL", key],
      ["RPUSH", key, ...longList(text)],
    ],
    result: longList,
  },
];
/** Coprime with `CHANGES.length`, so that every key goes through every kind of change. */
const KEY_COUNT = 1500;

const keyOf = (step: number) => `over:${step % KEY_COUNT}`;
const changeOf = (step: number) => CHANGES[step % CHANGES.length] as Change;
const resultOf = (step: number) => (step < 1 ? null : changeOf(step).result(`${step}`));
/** Returns the most recent step that wrote each key, given that `last` is the last step that ran. */
const lastSteps = (last: number) => Array.from({ length: KEY_COUNT }, (_, i) => last - i).filter((step) => step > 0);

export class Overwriter {
  /** The number of steps that increased the excess of DBSIZE over the true key count. Each of them was a blind write. */
  blindCount = 0;
  readonly #port: number;
  readonly #faults: string[] = [];
  #acknowledged = 0;

  constructor(port: number) {
    this.#port = port;
  }

  /** Writes until the connection to the node fails. */
  async run(): Promise<void> {
    const client = await this.#connect();
    let step = Number(await client.ask("GET", PROGRESS));
    let keyCount = lastSteps(step).filter((one) => resultOf(one) !== null).length + 1;
    let excess = Number.POSITIVE_INFINITY;
    for (;;) {
      const steps = Array.from({ length: PIPELINE }, (_, i) => step + 1 + i);
      const commands = steps.flatMap((one) => [
        ["MULTI"],
        ...changeOf(one).write(keyOf(one), `${one}`),
        ["SET", PROGRESS, one],
        ["DBSIZE"],
        ["EXEC"],
      ]);
      const replies = await client.pipeline(...commands).catch(() => undefined);
      if (replies === undefined) return;
      const sizes = replies.flatMap((reply) => (Array.isArray(reply) ? [Number(reply.at(-1))] : []));
      if (sizes.length !== PIPELINE) this.#faults.push(`a transaction failed: ${JSON.stringify(replies)}`);
      for (const size of sizes) {
        step++;
        keyCount += Number(resultOf(step) !== null) - Number(resultOf(step - KEY_COUNT) !== null);
        if (size < keyCount) this.#faults.push(`DBSIZE is ${size} after step ${step}, with ${keyCount} keys`);
        if (size - keyCount > excess) this.blindCount++;
        excess = size - keyCount;
      }
      this.#acknowledged = step;
    }
  }

  /**
   * Returns a message for each fault found so far. Call it only while no writes are running.
   * @param readEvery reads only every n-th value, because a read loads its key into the cache. KEYS still checks all key names.
   */
  async findFaults(readEvery = 1): Promise<string[]> {
    const client = await this.#connect();
    const last = Number(await client.ask("GET", PROGRESS));
    const faults = [...this.#faults];
    if (last < this.#acknowledged) faults.push(`step ${this.#acknowledged} was acknowledged, but ${last} is the last`);
    const steps = lastSteps(last);
    const wanted = new Set(steps.filter((step) => resultOf(step) !== null).map(keyOf));
    const found = new Set((await client.ask("KEYS", "over:*")) as string[]);
    for (const key of wanted.symmetricDifference(found)) faults.push(`${key} is ${found.has(key) ? "back" : "lost"}`);
    const read = steps.filter((step) => step % readEvery === 0);
    const values: Decoded[] = await client.pipeline(
      ...read.map((step) => (Array.isArray(resultOf(step)) ? ["LRANGE", keyOf(step), 0, -1] : ["GET", keyOf(step)])),
    );
    client.close();
    const wrong = read.filter((step, i) => !isDeepStrictEqual(values[i], resultOf(step)));
    return [...faults, ...wrong.map((step) => `${keyOf(step)} lacks the value of step ${step}`)];
  }

  /** Returns whether INFO reports the key counts as exact. Records a fault if INFO does so although DBSIZE is wrong. */
  async hasExactCounts(): Promise<boolean> {
    const client = await this.#connect();
    const [info, size, keys] = await client.askAll([["INFO", "stats"], ["DBSIZE"], ["KEYS", "*"]]);
    client.close();
    const [isExact, { length }] = [`${info}`.includes("key_counts_exact:1"), keys as string[]];
    if (isExact && size !== length) this.#faults.push(`the exact DBSIZE is ${size}, with ${length} keys`);
    return isExact;
  }

  async #connect(): Promise<RespClient> {
    const client = await RespClient.connect(this.#port);
    await client.ask("SELECT", DATABASE);
    return client;
  }
}

/**
 * Tests eviction on an extra table with a small quota. A client overfills it in every step, and its size is checked afterwards.
 */

import { createHash } from "node:crypto";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import type { Decoded } from "../../support/clients/reply-decoder.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import { logIn } from "../clients/connection-kinds.ts";
import { scan } from "../clients/workload.ts";
import { clientPortOf } from "../cluster/ports.ts";
import { CACHE } from "../plan/fields.ts";
import { type Spec, tableSettings, withSpec } from "../plan/setup.ts";
import type { Ground } from "./final-checks.ts";

const clock = new SystemClock();
const VALUE_BYTES = 1000;
const KEYS_PER_WRITE = 20;
const PAUSE_MS = 200;
/** A TTL that is longer than any simulated clock jump. The keys need one, because `volatile-*` policies evict no other keys. */
const EXPIRY_SECONDS = 24 * 3600;

export const cachedValueOf = (key: string) =>
  createHash("shake128", { outputLength: VALUE_BYTES / 2 })
    .update(key)
    .digest("hex");

/**
 * Checks the size and the values of a cache table that has just been overfilled.
 * @param values all keys with their values. The value is null if the key was evicted between SCAN and GET.
 */
export function findCacheProblems(values: ReadonlyMap<string, Decoded>): string[] {
  const share = (values.size * VALUE_BYTES) / CACHE.maxBytes;
  const damaged = [...values].filter(([key, value]) => value !== null && value !== cachedValueOf(key));
  return [
    ...(share > 0.5 && share <= 1.1 ? [] : [`the cache holds ${Math.round(100 * share)} % of its quota`]),
    ...damaged.map(([key]) => `${key} is not what was written`),
  ];
}

export class Cache {
  readonly #ground: Ground;
  readonly #spec: Spec;
  #keyCount = 0;
  #isWriting = false;

  constructor(ground: Ground, spec: Spec) {
    this.#ground = ground;
    this.#spec = spec;
  }

  /** Keeps writing until `check` is called. Errors are ignored, because a step guarantees nothing for the cache table. */
  async overfill(): Promise<void> {
    for (this.#isWriting = true; this.#isWriting; await delay(clock, PAUSE_MS))
      await this.#withConnection((connection) => this.#write(connection, KEYS_PER_WRITE)).catch(() => undefined);
  }

  /**
   * Checks that eviction keeps the table near its quota. Call it after the cluster has healed. It first refills the table,
   * because the fault may have emptied it.
   */
  async check(): Promise<void> {
    const { verdict } = this.#ground;
    this.#isWriting = false;
    await verdict.expect("write to the cache", () =>
      this.#withConnection((connection) => this.#write(connection, CACHE.maxBytes / VALUE_BYTES)).then(() => []),
    );
    await verdict.expect("eviction", () =>
      this.#withConnection(async (connection) => {
        const keys = await scan(connection, ["SCAN"], "COUNT", 1000);
        const values = await connection.askAll(keys.map((key) => ["GET", key]));
        return findCacheProblems(new Map(keys.map((key, at) => [key, values[at] ?? null])));
      }),
    );
  }

  #write(connection: RespClient, count: number): Promise<unknown> {
    const keys = Array.from({ length: count }, () => `key-${this.#keyCount++}`);
    return connection.askAll(keys.map((key) => ["SET", key, cachedValueOf(key), "EX", EXPIRY_SECONDS]));
  }

  async #withConnection<Result>(work: (connection: RespClient) => Promise<Result>): Promise<Result> {
    const table = tableSettings(withSpec(this.#ground.cluster.setup, CACHE.table, this.#spec), CACHE.table);
    const connection = await logIn(clientPortOf(0), { table, database: 0, kinds: [] });
    return await work(connection).finally(() => connection.close());
  }
}

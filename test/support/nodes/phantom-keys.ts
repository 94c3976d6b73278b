/** Inflates the key count of a table with `keyCount: Approximate` through real blind writes, and delays its correction. */

import { expect, vi } from "vitest";
import { RespClient } from "../clients/resp-client.ts";
import type { LiveNode, LiveNodeOptions } from "./live-node.ts";

/** Options for a node with approximate key counts, and a cache too small for the keys that `addPhantomKeys` writes. */
export const APPROXIMATE = { cacheBytes: 256 * 1024, table: { keyCount: "Approximate" } } satisfies LiveNodeOptions;

const KEYS = Array.from({ length: 800 }, (_, index) => `phantom:${index}`);

/** Suspends the node's background sweeps, which would correct the key counts. Returns a function that resumes them. */
export function holdSweeps({ plane }: LiveNode): () => Promise<void> {
  const sweeper = plane.engine.sweeper as unknown as { turn(): Promise<boolean> };
  const spy = vi.spyOn(sweeper, "turn").mockResolvedValue(false);
  return async () => {
    await plane.engine.flusher.flushAll();
    spy.mockRestore();
  };
}

/** Makes DBSIZE at least 300 too high, without changing the database's keys. Call `holdSweeps` first. */
export async function addPhantomKeys({ plane, port }: LiveNode, database = 0): Promise<void> {
  const client = new RespClient(port);
  const [, before] = await client.askAll([["SELECT", database], ["DBSIZE"]]);
  for (let round = 0; round < 2; round++) {
    await client.askAll(KEYS.map((key) => ["SET", key, "v".repeat(1000)]));
    await plane.engine.flusher.flushAll();
  }
  await client.askAll(KEYS.map((key) => ["DEL", key]));
  await plane.engine.flusher.flushAll();
  expect(await client.ask("DBSIZE")).toBeGreaterThan(Number(before) + 300);
  client.close();
}

/** Three `LinkedNodes` whose table has ordered keys, and helpers for tests of scans on that table. */

import assert from "node:assert/strict";
import { expect, onTestFinished, vi } from "vitest";
import type { Calls } from "../../../node/calls/calls.ts";
import { keyPieceCommand } from "../../../node/commands/keys/key-piece.ts";
import { tableId } from "../../../node/meta/ids.ts";
import type { RespClient } from "../clients/resp-client.ts";
import { waitFor } from "../wait-for.ts";
import type { LinkedNodes, LinkedOptions } from "./linked-nodes.ts";
import { openNodes } from "./open-nodes.ts";

const TABLE = tableId(1);

export interface OrderedNodes {
  readonly nodes: LinkedNodes;
  /** One client for each node. */
  readonly clients: readonly [RespClient, RespClient, RespClient];
  /** Returns how many times a scan has fetched keys from a slot since the last call. Fetches in transactions do not count. */
  takeSeekCount(): number;
  /** Builds the ordered index on all replicas, or removes it from the replicas of the slot `missingIn`. */
  setIndex(state: "complete" | { readonly missingIn: number }): Promise<void>;
}

export async function openOrdered(options: LinkedOptions): Promise<OrderedNodes> {
  const nodes = await openNodes(options);
  const calls = [0, 1, 2].map((index) => nodes.node(index).calls);
  const isLinked = (one: Calls) =>
    calls.every((other) => other === one || one.forwardingClient.find(other.routes.self));
  await waitFor(() => calls.every(isLinked), { what: "links between all nodes" });
  const engines = [0, 1, 2].map((index) => nodes.node(index).plane.engine);
  const seeks = vi.spyOn(keyPieceCommand, "execute");
  onTestFinished(() => {
    vi.restoreAllMocks();
    expect(nodes.complaints).toEqual([]);
  });
  const setIndex: OrderedNodes["setIndex"] = async (state) => {
    if (state === "complete") nodes.publish({ orderedKeys: true });
    for (const engine of engines) {
      const space = state === "complete" ? undefined : engine.slot(TABLE, state.missingIn);
      if (space !== undefined) engine.indexes.set(space, false);
      await engine.flusher.flushAll();
      while (!(await engine.indexBuilder.runRound()));
    }
  };
  await setIndex("complete");
  const takeSeekCount = () => {
    // Count only the calls that returned. A call that misses the cache throws, and is repeated.
    const count = seeks.mock.results.filter(({ type }) => type === "return").length;
    seeks.mockClear();
    return count;
  };
  return { nodes, clients: [nodes.client(0), nodes.client(1), nodes.client(2)], takeSeekCount, setIndex };
}

export function numberedKeys(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${String(i).padStart(5, "0")}`);
}

export async function setKeys(client: RespClient, keys: readonly string[]): Promise<void> {
  assert.equal(await client.call(["MSET", ...keys.flatMap((key) => [key, `of ${key}`])]), "OK");
}

export type ScanPage = [cursor: string, keys: string[]];

/** Follows a scan from `cursor` until the cursor is 0 again, and returns the reply to each call. */
export async function scanPages(
  call: (cursor: string, index: number) => Promise<unknown>,
  cursor = "0",
): Promise<ScanPage[]> {
  const pages: ScanPage[] = [];
  do {
    const page = await call(pages.at(-1)?.[0] ?? cursor, pages.length);
    assert.ok(Array.isArray(page), JSON.stringify(page));
    assert.ok(pages.push(page as ScanPage) < 1000, "the walk ends");
  } while (pages.at(-1)?.[0] !== "0");
  return pages;
}

export function keysOf(pages: readonly ScanPage[]): string[] {
  return pages.flatMap(([, keys]) => keys);
}

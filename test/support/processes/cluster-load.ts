/** Writes to every slot of a ProcessCluster's table `default`, and checks that no write is lost. */

import { expect } from "vitest";
import type { TableMode } from "../../../node/meta/api/manager-api.ts";
import { ListWriter } from "../clients/list-writers.ts";
import { keysOf } from "../clients/slot-keys.ts";
import { waitFor } from "../wait-for.ts";
import type { ProcessCluster } from "./process-cluster.ts";

/** The table that these functions expect. */
export const LOADED_TABLE = { slots: 16, replicas: 2 };
/** One in each slot. */
export const SLOT_KEYS = keysOf("default", LOADED_TABLE.slots);

export interface LoadOptions {
  /** Between two pipelines of a writer. */
  readonly pauseMs: number;
  /** The default is `default` alone. */
  readonly tables?: readonly string[];
  /** Each append also changes values that swing between the stored forms. The lists then lie in arbitrary slots. */
  readonly hasShadows?: boolean;
}

let writerCount = 0;

/**
 * Takes the steps while each table is written at each node, and expects no append lost, doubled or out of order.
 * Returns the error replies. The lists' keys begin with `w`, a number and a colon.
 */
export async function underLoad(
  cluster: ProcessCluster,
  steps: readonly (() => Promise<unknown>)[],
  { pauseMs, tables = ["default"], hasShadows = false }: LoadOptions,
): Promise<string[]> {
  const ports = cluster.nodes.map(({ port }) => port);
  const lists = hasShadows ? { hasShadows, listCount: 3 } : { tags: SLOT_KEYS };
  const writers = ports.flatMap((port) =>
    tables.map((table) => {
      const login = table === "default" ? {} : { table };
      return new ListWriter({ name: `w${writerCount++}`, port, pauseMs, ...lists, ...login });
    }),
  );
  const advance = () => Promise.all(writers.map((writer) => writer.advanced(hasShadows ? 1 : 50)));
  try {
    for (const writer of writers) writer.start();
    await advance();
    for (const step of steps) await step().then(advance);
    await Promise.all(writers.map((writer) => writer.stop()));
    for (const writer of writers) expect(await writer.faults(ports[0] as number)).toEqual([]);
    return writers.flatMap(({ errorReplies }) => [...errorReplies]);
  } finally {
    for (const writer of writers) writer.close();
  }
}

/** Waits until the table keeps the promise of this mode, and the cluster is ready. */
export async function awaitMode(cluster: ProcessCluster, table: string, mode: TableMode): Promise<void> {
  const hasMode = async () => (await cluster.ask((client) => client.table(table))).mode === mode;
  await waitFor(hasMode, { what: `the mode ${mode}`, timeoutMs: 60_000 });
  await cluster.whenReady();
}

/** Sets a key in every slot, and waits until the followers have all that was written so far. */
export function fillSlots(cluster: ProcessCluster, value: string): Promise<void> {
  return cluster.at(cluster.nodes[0]?.name as string, async (redis) => {
    for (const key of SLOT_KEYS) await redis.set(key, value);
    expect(await redis.wait(1, 60_000)).toBe(1);
  });
}

/** Expects every slot to have the value and to take a write, at this node. */
export async function expectServed(cluster: ProcessCluster, name: string, value: string): Promise<void> {
  const read = () => cluster.at(name, (redis) => redis.mget(SLOT_KEYS));
  expect(await waitFor(read, { timeoutMs: 60_000 })).toEqual(SLOT_KEYS.map(() => value));
  await cluster.at(name, (redis) => Promise.all(SLOT_KEYS.map((key) => redis.incr(`{${key}} served`))));
}

/** Those of SLOT_KEYS whose slots the node says that it leads. */
export function keysLedBy(cluster: ProcessCluster, name: string): Promise<string[]> {
  return cluster.at(name, async (redis) => {
    const ranges = (await redis.cluster("SLOTS")).filter(([, , leader]) => leader?.[1] === cluster.portOf(name));
    const slots = await Promise.all(SLOT_KEYS.map((key) => redis.cluster("KEYSLOT", key)));
    const isLed = (slot = -1) => ranges.some(([first, last]) => first <= slot && slot <= last);
    return SLOT_KEYS.filter((_, index) => isLed(slots[index]));
  });
}

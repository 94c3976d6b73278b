/** The data sets and loads of the `beyond-memory` benchmarks. Each load's floor and goal are ratios to Kvrocks's rate. */

import type { Judged } from "../harness/judgement.ts";

export type Limits = Pick<Judged, "floor" | "goal">;

export interface Load {
  /** The load's name in load.go. */
  readonly name: string;
  readonly title: string;
  readonly limits: Limits;
}

/** A load on collections. The load `fill-NAME` in load.go creates its data. */
export interface CollectionLoad extends Load {
  /** The number of commands that the fill sends, and the bytes that each command adds. */
  readonly itemCount: number;
  readonly itemBytes: number;
  /** Describes, for the report, the data that a fill of `itemCount` commands creates. */
  readonly describe: (itemCount: number) => string;
}

export interface DataSet {
  readonly stringCount: number;
  readonly valueBytes: number;
  readonly fillLimits: Limits;
  readonly stringLoads: readonly Load[];
  readonly collectionLoads: readonly CollectionLoad[];
  /** Whether the benchmark ends by restarting the node with a quarter of the memory and repeating the string loads. */
  readonly hasSmallMemoryRun: boolean;
}

const READS = { floor: 0.75, goal: 1.3 };
const LARGE_VALUES = { floor: 0.7, goal: 1.3 };

function stringLoads(floors: { readonly get: number; readonly set: number }): Load[] {
  return [
    { name: "get", title: "GET, uniform", limits: { floor: floors.get, goal: 1.3 } },
    { name: "get-pipeline", title: "GET, uniform, pipelined", limits: { goal: 1.3 } },
    { name: "get-zipf", title: "GET, Zipf", limits: READS },
    { name: "mixed-zipf", title: "half GET, half SET, Zipf", limits: READS },
    { name: "set", title: "SET over existing keys, pipelined", limits: { floor: floors.set, goal: 0.8 } },
  ];
}

export const USUAL_DATA: DataSet = {
  stringCount: 6_000_000,
  valueBytes: 500,
  fillLimits: { floor: 0.8, goal: 1.3 },
  stringLoads: stringLoads({ get: 0.8, set: 0.44 }),
  collectionLoads: [
    {
      name: "hashes",
      title: "half HGETALL, half HSET",
      limits: READS,
      itemCount: 300_000,
      itemBytes: 1000,
      describe: (count) => `${count.toLocaleString("en")} hashes of ten fields of 100 B`,
    },
    {
      name: "sorted-sets",
      title: "half ZRANGEBYSCORE, half ZADD",
      limits: READS,
      itemCount: 10_000,
      itemBytes: 6000,
      describe: (count) => `${count.toLocaleString("en")} sorted sets of 200 members`,
    },
  ],
  hasSmallMemoryRun: false,
};

/**
 * Ten times the bytes of `USUAL_DATA`. Longer values make the fill faster.
 * The values stay below 2 KiB, because larger ones would go to blob files, which have no indexes.
 */
export const TENFOLD_DATA: DataSet = {
  ...USUAL_DATA,
  stringCount: 16_000_000,
  valueBytes: 1900,
  stringLoads: stringLoads({ get: 0.75, set: 0.37 }),
  collectionLoads: [],
  hasSmallMemoryRun: true,
};

/** Strings and collections that are large enough for a node to store them in blob files. */
export const LARGE_DATA: DataSet = {
  stringCount: 400_000,
  valueBytes: 8000,
  fillLimits: LARGE_VALUES,
  stringLoads: [
    { name: "get", title: "GET, uniform", limits: LARGE_VALUES },
    { name: "get-zipf", title: "GET, Zipf", limits: { goal: 1.3 } },
  ],
  collectionLoads: [
    {
      name: "large-hashes",
      title: "large hashes: half HGET, half HSET",
      limits: { floor: 0.85, goal: 1.3 },
      itemCount: 30_000,
      itemBytes: 12_000,
      describe: (count) => `16 hashes with ${(100 * count).toLocaleString("en")} fields of 100 B in all`,
    },
    {
      name: "large-sorted-sets",
      title: "large sorted sets: half ZRANGEBYSCORE, half ZADD",
      limits: { floor: 0.75, goal: 1.3 },
      itemCount: 30_000,
      itemBytes: 3000,
      describe: (count) => `16 sorted sets with ${(100 * count).toLocaleString("en")} members in all`,
    },
  ],
  hasSmallMemoryRun: false,
};

/** Returns the same data set with `scale` times as many strings and elements. */
export function scaleData(data: DataSet, scale: number): DataSet {
  if (!(scale > 0 && Number.isFinite(scale))) throw new Error("--data-scale takes a number above 0, such as 0.1");
  return {
    ...data,
    stringCount: Math.ceil(scale * data.stringCount),
    collectionLoads: data.collectionLoads.map((load) => ({ ...load, itemCount: Math.ceil(scale * load.itemCount) })),
  };
}

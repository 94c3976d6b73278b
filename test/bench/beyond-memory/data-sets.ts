/** The data sets of the benchmark beyond memory, and their loads with floors and goals as ratios to Kvrocks's rate. */

import type { Judged } from "../harness/judgement.ts";

export type Limits = Pick<Judged, "floor" | "goal">;

export interface Load {
  /** Its name in load.go. */
  readonly name: string;
  readonly title: string;
  readonly limits: Limits;
}

/** It has a fill of its own, `fill-NAME`. */
export interface CollectionLoad extends Load {
  /** The commands of that fill, and the bytes that each adds. */
  readonly itemCount: number;
  readonly itemBytes: number;
  /** What the fill adds, for a number of items. */
  readonly describe: (itemCount: number) => string;
}

export interface DataSet {
  readonly stringCount: number;
  readonly valueBytes: number;
  readonly fillLimits: Limits;
  readonly stringLoads: readonly Load[];
  readonly collectionLoads: readonly CollectionLoad[];
  /** Whether the node then restarts with a quarter of the memory. */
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

/** Longer values keep the fills shorter. Values of 2 KiB would go to blob files, which have no indexes. */
export const TENFOLD_DATA: DataSet = {
  ...USUAL_DATA,
  stringCount: 16_000_000,
  valueBytes: 1900,
  stringLoads: stringLoads({ get: 0.75, set: 0.37 }),
  collectionLoads: [],
  hasSmallMemoryRun: true,
};

/** A node keeps these strings, and the pages of these collections, in blob files. */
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

/** The same data set with `scale` times as many strings and elements. */
export function scaleData(data: DataSet, scale: number): DataSet {
  if (!(scale > 0 && Number.isFinite(scale))) throw new Error("--data-scale takes a number above 0, such as 0.1");
  return {
    ...data,
    stringCount: Math.ceil(scale * data.stringCount),
    collectionLoads: data.collectionLoads.map((load) => ({ ...load, itemCount: Math.ceil(scale * load.itemCount) })),
  };
}

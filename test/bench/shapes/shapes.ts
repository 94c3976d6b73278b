/** The data shapes of ordinary applications. ../beyond-memory/shapes.go has their commands. */

import type { LoadFlags } from "../beyond-memory/load.ts";

export interface Shape {
  readonly name: string;
  /** The data, the write and the read. */
  readonly about: string;
  /** The size of one key's data. The members of a sorted set count twice, as Kvrocks stores them. */
  readonly keyBytes: number;
}

const SHAPES: readonly Shape[] = [
  { name: "profiles", about: "hashes of 50 × 100 B: HSET; HGETALL", keyBytes: 5250 },
  { name: "timelines", about: "sorted sets of 200: ZADD and ZREMRANGEBYRANK; the newest 20", keyBytes: 24_000 },
  { name: "feeds", about: "lists of 100 × 100 B: LPUSH and LTRIM; the first 20", keyBytes: 10_000 },
  { name: "records", about: "hashes of 10 × 100 B: HSET; HGETALL", keyBytes: 1050 },
  { name: "sessions", about: "strings of 500 B: SETEX; GET", keyBytes: 520 },
  { name: "pages", about: "strings of 8 kB: EXPIRE; GET", keyBytes: 8000 },
  { name: "mixed", about: "sessions, of which a hundredth have 8 kB: SETEX; GET", keyBytes: 595 },
  { name: "tags", about: "sets of 200 × 48 B: SREM and SADD; SMEMBERS", keyBytes: 9600 },
];

export const DEFAULT_SHAPES = "profiles,timelines,feeds,records,sessions,pages,mixed";
/** A fill ends when it has written its keys, long before this limit. */
export const FILL_SECONDS = 24 * 3600;

/** @param list names with commas between them. */
export function parseShapes(list: string): Shape[] {
  return list.split(",").map((name) => {
    const shape = SHAPES.find((one) => one.name === name);
    if (shape !== undefined) return shape;
    throw new Error(`There is no shape "${name}". --shapes takes ${SHAPES.map((one) => one.name).join(",")}.`);
  });
}

export function fillOf({ name, keyBytes }: Shape, megabytes: number): LoadFlags {
  return {
    load: `${name}:fill`,
    keys: Math.ceil((1e6 * megabytes) / keyBytes),
    bytes: keyBytes,
    seconds: FILL_SECONDS,
  };
}

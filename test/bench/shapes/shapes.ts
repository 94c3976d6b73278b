/** The data shapes of typical applications, such as sessions and feeds. ../beyond-memory/shapes.go implements their commands. */

import type { LoadFlags } from "../beyond-memory/load.ts";

export interface Shape {
  readonly name: string;
  /** Describes the shape for the report, in the form "data: write command; read command". */
  readonly about: string;
  /** The size of one key's data. A sorted set's members count twice, because Kvrocks stores them twice. */
  readonly keyBytes: number;
  /**
   * A node stores a long record as a body plus a small head that collects recent changes.
   * It rewrites the body after about this many writes. Unset if this shape's writes do not make the head grow.
   */
  readonly writesPerBody?: number;
}

const SHAPES: readonly Shape[] = [
  { name: "profiles", about: "hashes of 50 × 100 B: HSET; HGETALL", keyBytes: 5250, writesPerBody: 6 },
  {
    name: "timelines",
    about: "sorted sets of 200: ZADD and ZREMRANGEBYRANK; the newest 20",
    keyBytes: 24_000,
    writesPerBody: 17,
  },
  { name: "feeds", about: "lists of 100 × 100 B: LPUSH and LTRIM; the first 20", keyBytes: 10_000, writesPerBody: 11 },
  { name: "records", about: "hashes of 10 × 100 B: HSET; HGETALL", keyBytes: 1050 },
  { name: "sessions", about: "strings of 500 B: SETEX; GET", keyBytes: 520 },
  { name: "pages", about: "strings of 8 kB: EXPIRE; GET", keyBytes: 8000 },
  { name: "mixed", about: "sessions, of which a hundredth have 8 kB: SETEX; GET", keyBytes: 595 },
  { name: "tags", about: "sets of 200 × 48 B: SREM and SADD; SMEMBERS", keyBytes: 9600 },
];

export const DEFAULT_SHAPES = "profiles,timelines,feeds,records,sessions,pages,mixed";
/** The time limit of a fill. It is never reached, because a fill ends once it has written its keys. */
export const FILL_SECONDS = 24 * 3600;
/**
 * Must match `writesPerPass` in shapes.go. With more writes to a key between two flushes, a node would rewrite its body early.
 */
const WRITES_PER_PASS = 4;

/** @param list comma-separated shape names. */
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

/**
 * Returns the loads that bring a node's long records to their steady state, which random writes would take many minutes to reach
 * on gp3. In that state, the records' heads (their recent changes) range evenly from empty to full, so later writes cause body
 * rewrites at the long-term rate.
 */
export function agingOf(shape: Shape, megabytes: number): LoadFlags[] {
  const { name, writesPerBody: period = 1 } = shape;
  const length = Math.ceil((period - 1) / WRITES_PER_PASS);
  return Array.from({ length }, (_, pass) => ({ ...fillOf(shape, megabytes), load: `${name}:age`, period, pass }));
}

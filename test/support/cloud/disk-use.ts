/** Measures a running server's files, and judges whether they keep growing. */

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

const BLOCK_BYTES = 512;
/** Compactions move the mean size of a steady database by less than this share. */
export const LEVEL_GROWTH = 0.1;

/** Returns the space that a database's files take, without write-ahead logs. A file that is deleted meanwhile counts as empty. */
export function measureDatabaseBytes(directory: string): number {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((name) => !name.endsWith(".log"))
    .map((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0)
    .reduce((sum, blocks) => sum + BLOCK_BYTES * blocks, 0);
}

export function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

/** Returns the share by which the mean of the last third of the sizes exceeds that of the third before it. */
export function measureGrowth(sizes: readonly number[]): number {
  const third = Math.floor(sizes.length / 3);
  return meanOf(sizes.slice(-third)) / meanOf(sizes.slice(-2 * third, -third)) - 1;
}

/** Measures the disk usage of a running server, and whether that usage keeps growing. */

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

const BLOCK_BYTES = 512;
/**
 * The growth below which a database's size counts as stable. Compactions alone change the mean size by less than this fraction.
 */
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

/** Returns the relative growth from the mean of the middle third of `sizes` to the mean of the last third. 0.1 means 10%. */
export function measureGrowth(sizes: readonly number[]): number {
  const third = Math.floor(sizes.length / 3);
  return meanOf(sizes.slice(-third)) / meanOf(sizes.slice(-2 * third, -third)) - 1;
}

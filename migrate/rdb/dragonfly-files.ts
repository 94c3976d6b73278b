/**
 * Recognizes the files of Dragonfly (docs/formats/rdb-file.md, "KeyDB and Dragonfly").
 *
 * Only the single file that `SAVE RDB` writes can be imported. By default, Dragonfly saves a .dfs snapshot instead, which has a
 * summary file without keys and one file for each thread. Each has the header of an RDB file, and could pass for a whole data set.
 */

import { readdirSync } from "node:fs";
import { basename } from "node:path";
import { OperatingError, unlessDiskFails } from "../../node/base/errors.ts";

/**
 * `certain`: the file has the auxiliary field `df-ver`, which Dragonfly has written since November 2024.
 * `possible`: the file lacks it, but states a Redis version that earlier releases of Dragonfly stated.
 */
export type DragonflyOrigin = "certain" | "possible";

export const DRAGONFLY_REMEDY = "run SAVE RDB on Dragonfly, and import the .rdb file that it writes";
export const SNAPSHOT_PART: string = `is one part of a .dfs snapshot of Dragonfly, which cannot be imported: ${DRAGONFLY_REMEDY}`;

const STATED_REDIS_VERSIONS = ["6.2.11", "999.999.999"];
const SNAPSHOT_NAME = /-(?:summary|\d{4})\.dfs(?:\.tmp)?(?:\.gz)?$/;
/** Dragonfly writes a local file in whole blocks. The rest of the last block keeps whatever was in its buffer. */
const BLOCK_BYTES = 4096;

/** @param aux the auxiliary fields at the start of a file. */
export function findDragonflyOrigin(aux: ReadonlyMap<string, string>): DragonflyOrigin | undefined {
  if (aux.has("df-ver")) return "certain";
  // Dragonfly always writes `aof-preamble` as 0. In a file of Redis 6.2.11 with a 1, commands follow the checksum.
  const isPossible = STATED_REDIS_VERSIONS.includes(aux.get("redis-ver") ?? "") && aux.get("aof-preamble") === "0";
  return isPossible ? "possible" : undefined;
}

/** Whether the bytes from `offset` on only fill the last block of a file that Dragonfly has saved. */
export function isBlockPadding(offset: number, fileBytes: number): boolean {
  return fileBytes % BLOCK_BYTES === 0 && fileBytes - offset < BLOCK_BYTES;
}

/**
 * Refuses a file of a .dfs snapshot, or a directory with one, by its name. Before July 2025, nothing else set such a file apart.
 * @throws OperatingError `Unreadable`
 */
export function refuseSnapshotPath(path: string): void {
  const names = unlessDiskFails(() => readdirSync(path));
  if (!(names ?? [basename(path)]).some((name) => SNAPSHOT_NAME.test(name))) return;
  const asDirectory = `is a directory with a .dfs snapshot of Dragonfly, which cannot be imported: ${DRAGONFLY_REMEDY}`;
  throw new OperatingError("Unreadable", `${path} ${names === undefined ? SNAPSHOT_PART : asDirectory}`);
}

/**
 * Converts a node's database to the other storage engine by copying it, while the node is not using it.
 * Invariant: the source is not changed, and remains the active database until the copy is complete and durable.
 */

import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { OperatingError } from "../base/errors.ts";
import { measureFileSystem } from "../base/files/file-system-space.ts";
import { formatBytes } from "../base/text/format-bytes.ts";
import type { DataDirectory } from "../engine/data-directory.ts";
import type { DiskStore } from "../engine/store/disk-store.ts";
import type { StoreEntry, StoreRange } from "../engine/store/store.ts";
import type { StorageEngine } from "../meta/storage-engine.ts";
import { BatchMarks } from "./batch-marks.ts";

const MIB = 1024 * 1024;
/** A range that covers all keys. Every key begins with a 64-bit generation far below 2^56, so its first byte is 0. */
export const ALL_KEYS: StoreRange = { gte: Buffer.of(0), lt: Buffer.of(0xff) };
const SLICE_ENTRIES = 8192;
const SLICE_BYTES = 2 * MIB;
/**
 * A conversion needs more free space than the database's size,
 * because the engines compress differently and the copy has a write-ahead log.
 */
const ROOM_FACTOR = 1.25;
const ROOM_MARGIN_BYTES = 128 * MIB;

export interface ConversionDeps {
  readonly directory: DataDirectory;
  readonly createStore: (engine: StorageEngine, location: string) => DiskStore;
  readonly signal?: AbortSignal | undefined;
  /** @param share how much is done, from 0 to 1. */
  readonly onProgress?: (share: number) => void;
}

/** Returns a message with a remedy if the disk has no room for a copy of the database. Otherwise returns undefined. */
export async function refuseForRoom({ databasePath }: DataDirectory): Promise<string | undefined> {
  const neededBytes = ROOM_FACTOR * (await sizeOfFiles(databasePath)) + ROOM_MARGIN_BYTES;
  const { availableBytes } = measureFileSystem(databasePath);
  if (availableBytes >= neededBytes) return undefined;
  const [needed, free] = [neededBytes, availableBytes].map(formatBytes);
  return `the conversion needs ${needed} of free disk space, and ${free} are free: enlarge the volume, then restart the node`;
}

/**
 * Converts the database to `engine`. If the copy fails, the directory keeps its old database.
 * @throws the stores' errors, and OperatingError `Stopping`.
 */
export async function convertDatabase(engine: StorageEngine, deps: ConversionDeps): Promise<void> {
  const { directory, createStore } = deps;
  const source = createStore(directory.identity.engine, directory.databasePath);
  const target = createStore(engine, directory.nextDatabasePath);
  try {
    await source.open();
    await BatchMarks.verify(source, directory.databasePath);
    await target.open();
    // Check a LevelDB source first. It does not verify its reads, so the copy would give damaged data a valid checksum.
    if (directory.identity.engine === "LevelDB") await checkAll(source, deps);
    await copyAll(source, target, deps);
    await target.close();
    await source.close();
  } catch (error) {
    await Promise.allSettled([source.close(), target.close()]);
    directory.dropNextDatabase();
    throw error;
  }
  await directory.switchDatabase(engine);
}

async function checkAll(source: DiskStore, deps: ConversionDeps): Promise<void> {
  for (let step = await source.check(undefined); step.next !== undefined; step = await source.check(step.next)) {
    refuseIfStopped(deps);
  }
}

/** Copies all entries. It reads the next slice while the previous slice is being written. */
async function copyAll(source: DiskStore, target: DiskStore, deps: ConversionDeps): Promise<void> {
  const iterator = source.iterate(ALL_KEYS);
  const totalBytes = Math.max(1, await source.approximateSize(ALL_KEYS));
  for (let entries = await iterator.next(SLICE_ENTRIES, SLICE_BYTES); entries.length > 0; ) {
    refuseIfStopped(deps);
    const batch = target.newBatch();
    for (const { key, value } of entries) batch.put(key, value);
    const copied = source.approximateSize({ gte: ALL_KEYS.gte, lt: (entries.at(-1) as StoreEntry).key });
    let copiedBytes: number;
    [entries, copiedBytes] = await Promise.all([
      iterator.next(SLICE_ENTRIES, SLICE_BYTES),
      copied,
      target.write(batch, { sync: true, mayBeSplit: true }),
    ]);
    deps.onProgress?.(Math.min(1, copiedBytes / totalBytes));
  }
  await iterator.close();
}

function refuseIfStopped({ signal }: ConversionDeps): void {
  if (signal?.aborted) throw new OperatingError("Stopping", "the node was stopped while it converted its database");
}

async function sizeOfFiles(folder: string): Promise<number> {
  let sizeBytes = 0;
  for (const name of await readdir(folder)) sizeBytes += (await stat(join(folder, name))).size;
  return sizeBytes;
}

/** Makes LevelDB databases and data directories, as releases up to 0.7.0 wrote them. */

import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createLevelDatabase } from "../../../node/base/files/level-database.ts";
import type { StoreEntry } from "../../../node/engine/store/store.ts";
import { LAST_BATCH_FILE } from "../../../node/storage/batch-marks.ts";
import { ALL_KEYS } from "../../../node/storage/conversion.ts";
import { createDiskStore } from "./disk-stores.ts";

/** Writes the entries in batches of 100. The last batches stay in the write-ahead log, and the others reach SST files. */
export async function writeLevelDatabase(location: string, entries: readonly StoreEntry[]): Promise<void> {
  const database = createLevelDatabase(location, { writeBufferSize: 1024 * 1024 });
  await database.open();
  for (let at = 0; at < entries.length; at += 100)
    await database.batch(entries.slice(at, at + 100).map(({ key, value }) => ({ type: "put", key, value })));
  await database.close();
}

/** Returns all entries of a RocksDB database that is not open. */
export async function readEntries(location: string): Promise<readonly StoreEntry[]> {
  const store = createDiskStore(location);
  await store.open();
  return await store
    .iterate(ALL_KEYS)
    .next(Number.MAX_SAFE_INTEGER)
    .finally(() => store.close());
}

/** Turns the data directory of a stopped node into one of format version 1, which has LevelDB. */
export async function changeToLevelDb(path: string): Promise<void> {
  const [database, next] = [join(path, "database"), join(path, "level")];
  await writeLevelDatabase(next, await readEntries(database));
  cpSync(join(database, LAST_BATCH_FILE), join(next, LAST_BATCH_FILE));
  rmSync(database, { recursive: true });
  renameSync(next, database);
  editIdentity(path, { formatVersion: 1, engine: undefined });
}

export function readIdentityFile(path: string): Readonly<Record<string, unknown>> {
  return JSON.parse(readFileSync(join(path, "identity.json"), "utf8"));
}

export function editIdentity(path: string, fields: Readonly<Record<string, unknown>>): void {
  writeFileSync(join(path, "identity.json"), JSON.stringify({ ...readIdentityFile(path), ...fields }));
}

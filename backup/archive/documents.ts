/** Finds the clusters, tables, base copies and named backups of an archive, and reads their JSON documents. */

import type { ZodType } from "zod";
import { OperatingError } from "../../node/base/errors.ts";
import { clusterIdSchema } from "../../node/meta/schemas.ts";
import type { ListedObject, ObjectStore, StoreCall } from "../store/object-store.ts";
import { damagedObject, type StoredObject, unpackDocument, unpackWithLevel } from "./container.ts";
import type { StoredBase } from "./core/chain.ts";
import {
  baseDoneKey,
  baseFolder,
  basesFolder,
  namedBackupsFolder,
  parseStamp,
  type Stamp,
  settingsFolder,
  settingsKey,
  slotFolder,
  tableFolder,
  tableKey,
} from "./names.ts";
import {
  type ArchivedTable,
  archivedTableSchema,
  baseCopySchema,
  type NamedBackup,
  namedBackupSchema,
} from "./objects.ts";
import { readAhead } from "./read-ahead.ts";

/** How many headers, documents or listings are fetched at once. */
export const SMALL_READS = 32;
const TABLE_FOLDER = /^\d+-[0-9a-f]{16}$/;

/** The folder of a base copy, which may be incomplete. */
export interface ListedBase {
  readonly slot: number;
  readonly timeMs: number;
  readonly folder: string;
}

export function missingObject(key: string): OperatingError {
  const remedy = "run 'pika backup verify' to see which moments can still be restored";
  return new OperatingError("ArchiveDamaged", `the archive's object ${key} is missing; ${remedy}`, {
    data: { key, problem: "it is missing" },
  });
}

/** Returns an ArchiveDamaged error as a value, for callers that can continue without the object. Other errors are thrown. */
export async function orDamage<T>(reading: Promise<T>): Promise<T | OperatingError> {
  try {
    return await reading;
  } catch (error) {
    if (error instanceof OperatingError && error.code === "ArchiveDamaged") return error;
    throw error;
  }
}

/** @throws OperatingError ArchiveDamaged if the object is missing. */
export async function readObject(store: ObjectStore, key: string, call?: StoreCall): Promise<StoredObject> {
  const bytes = await store.get(key, call);
  if (bytes === undefined) throw missingObject(key);
  return { key, bytes };
}

async function readDocument<T>(
  store: ObjectStore,
  { key, schema }: { readonly key: string; readonly schema: ZodType<T> },
  call: StoreCall | undefined,
): Promise<T | undefined> {
  const bytes = await store.get(key, call);
  return bytes === undefined ? undefined : unpackDocument(schema, { key, bytes });
}

export async function listClusters(store: ObjectStore, call?: StoreCall): Promise<string[]> {
  return (await store.listFolders("", call)).filter((name) => clusterIdSchema.safeParse(name).success);
}

export async function listTableFolders(store: ObjectStore, clusterId: string, call?: StoreCall): Promise<string[]> {
  const names = await store.listFolders(`${clusterId}/`, call);
  return names.filter((name) => TABLE_FOLDER.test(name)).map((name) => `${clusterId}/${name}/`);
}

/**
 * Reads table.json or a later description of the table. Like all document readers here, it returns undefined for a missing
 * document and throws for a damaged one.
 */
export async function readDescription(
  store: ObjectStore,
  { folder, key }: { readonly folder: string; readonly key: string },
  call?: StoreCall,
): Promise<ArchivedTable | undefined> {
  const table = await readDocument(store, { key, schema: archivedTableSchema }, call);
  if (table !== undefined && tableFolder(table.clusterId, table) !== folder) {
    throw damagedObject(key, `it belongs in ${tableFolder(table.clusterId, table)}`);
  }
  return table;
}

/** Lists the table's descriptions that were stored after table.json, oldest first. */
export async function listSettings(
  store: ObjectStore,
  folder: string,
  call?: StoreCall,
): Promise<(ListedObject & Stamp)[]> {
  const objects = await Array.fromAsync(store.list(settingsFolder(folder), call));
  return objects.flatMap((object) => {
    const stamp = parseStamp(object.key.slice(0, -".json".length));
    return stamp !== undefined && settingsKey(folder, stamp) === object.key ? { ...object, ...stamp } : [];
  });
}

/**
 * Returns the table's newest readable description, or undefined if table.json is missing.
 * Damaged later descriptions are skipped, because replaying the log does not need them.
 */
export async function readTable(
  store: ObjectStore,
  folder: string,
  call?: StoreCall,
): Promise<ArchivedTable | undefined> {
  const first = await readDescription(store, { folder, key: tableKey(folder) }, call);
  if (first === undefined) return undefined;
  for (const { key } of (await listSettings(store, folder, call)).reverse()) {
    const later = await orDamage(readDescription(store, { folder, key }, call));
    if (later !== undefined && !(later instanceof OperatingError)) return later;
  }
  return first;
}

export async function listNamedBackupKeys(store: ObjectStore, clusterId: string, call?: StoreCall): Promise<string[]> {
  const folder = namedBackupsFolder(clusterId);
  const keys: string[] = [];
  for await (const { key } of store.list(folder, call)) {
    if (/^[0-9a-z][0-9a-z.-]*\.json$/.test(key.slice(folder.length))) keys.push(key);
  }
  return keys;
}

export function readNamedBackup(store: ObjectStore, key: string, call?: StoreCall): Promise<NamedBackup | undefined> {
  return readDocument(store, { key, schema: namedBackupSchema }, call);
}

/** Lists the base copies of one slot, oldest first. */
export async function listBasesOfSlot(
  store: ObjectStore,
  { table, slot }: { readonly table: string; readonly slot: number },
  call?: StoreCall,
): Promise<ListedBase[]> {
  const stamps = (await store.listFolders(slotFolder(table, slot), call)).flatMap((one) => parseStamp(one) ?? []);
  return stamps.map((stamp) => ({ slot, timeMs: stamp.timeMs, folder: baseFolder(table, slot, stamp) }));
}

/**
 * Lists a table's base copies, without their parts. Returns a map from each slot to its copies, oldest first.
 * @param table the table's folder.
 */
export async function listBases(
  store: ObjectStore,
  table: string,
  call?: StoreCall,
): Promise<Map<number, ListedBase[]>> {
  const names = (await store.listFolders(basesFolder(table), call)).filter((name) => /^\d{5}$/.test(name));
  const listSlot = async (name: string): Promise<[number, ListedBase[]]> => {
    const slot = Number(name);
    return [slot, await listBasesOfSlot(store, { table, slot }, call)];
  };
  return new Map(await Array.fromAsync(readAhead(names, SMALL_READS, listSlot)));
}

/**
 * Reads a base copy's done.json. Returns undefined if the copy is incomplete: it is being written,
 * is being deleted, or was abandoned.
 */
export async function readBase(
  store: ObjectStore,
  listed: ListedBase,
  call?: StoreCall,
): Promise<StoredBase | undefined> {
  const key = baseDoneKey(listed.folder);
  const bytes = await store.get(key, call);
  if (bytes === undefined) return undefined;
  const { content: copy, level } = unpackWithLevel(baseCopySchema, { key, bytes });
  if (copy.slot !== listed.slot || copy.timeMs !== listed.timeMs)
    throw damagedObject(key, "it belongs to another base copy");
  return { folder: listed.folder, copy, level };
}

/**
 * Lists all base copies of a table with their objects. This takes one request for each 1,000 objects, and downloads nothing.
 * To find just one copy of a large table, use `listBases` instead, which takes one request for each slot.
 */

import type { ListedObject, ObjectStore, StoreCall } from "../store/object-store.ts";
import type { ListedBase } from "./documents.ts";
import { baseDoneKey, basePartKey, basesFolder, parseStamp } from "./names.ts";

const BASE_OBJECT = /^(\d{5})\/([^/]+)\/(\d{6}|done\.json)$/;

export interface ScannedBase extends ListedBase {
  /** The run id of the archiver process that wrote the copy. */
  readonly run: string;
  /** The size of done.json. Undefined for an incomplete copy. */
  doneBytes: number | undefined;
  /**
   * The parts' sizes, indexed by part number. The array is sparse if parts are missing.
   * The parts' keys are not stored, because they would take ten times the memory.
   */
  readonly partBytes: number[];
}

/** Returns the table's base copies, sorted by slot and then oldest first. Skips files that do not belong to the archive. */
export async function scanBases(store: ObjectStore, table: string, call?: StoreCall): Promise<ScannedBase[]> {
  const prefix = basesFolder(table);
  const bases = new Map<string, ScannedBase>();
  for await (const { key, sizeBytes } of store.list(prefix, call)) {
    const [, slot = "", stampName = "", name = ""] = BASE_OBJECT.exec(key.slice(prefix.length)) ?? [];
    const stamp = parseStamp(stampName);
    if (stamp === undefined) continue;
    const folder = key.slice(0, -name.length);
    const base = bases.getOrInsertComputed(folder, () => ({
      ...stamp,
      slot: Number(slot),
      folder,
      doneBytes: undefined,
      partBytes: [],
    }));
    if (key === baseDoneKey(folder)) base.doneBytes = sizeBytes;
    else base.partBytes[Number(name)] = sizeBytes;
  }
  return [...bases.values()];
}

/** Returns the key and size of each part of the base copy that `scanBases` found. */
export function partsOf({ folder, partBytes }: ScannedBase): Pick<ListedObject, "key" | "sizeBytes">[] {
  return partBytes.flatMap((sizeBytes, part) => ({ key: basePartKey(folder, part), sizeBytes }));
}

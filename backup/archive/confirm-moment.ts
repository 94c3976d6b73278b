/** Checks that all objects needed to restore one moment exist. It reads only listings, JSON documents and log headers. */

import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type MomentPlace, walkChains } from "./chains.ts";
import { damagedObject } from "./container.ts";
import type { Chains, StoredBase } from "./core/chain.ts";
import { missingObject, readTable, SMALL_READS } from "./documents.ts";
import { baseDoneKey, basePartKey, tableKey } from "./names.ts";
import { readAhead } from "./read-ahead.ts";

/**
 * Checks by a listing that all parts of a base copy exist, and that their total size matches done.json.
 * @throws OperatingError ArchiveDamaged if not.
 */
export async function confirmParts(store: ObjectStore, { folder, copy }: StoredBase, call?: StoreCall): Promise<void> {
  if (copy.partCount === 0) return;
  const sizes = new Map(await Array.fromAsync(store.list(folder, call), ({ key, sizeBytes }) => [key, sizeBytes]));
  let storedBytes = 0;
  for (let part = 0; part < copy.partCount; part++) {
    const sizeBytes = sizes.get(basePartKey(folder, part));
    if (sizeBytes === undefined) throw missingObject(basePartKey(folder, part));
    storedBytes += sizeBytes;
  }
  if (storedBytes !== copy.storedBytes) {
    throw damagedObject(baseDoneKey(folder), `it counts ${copy.storedBytes} bytes, and the parts have ${storedBytes}`);
  }
}

/**
 * Resolves if the store has table.json, the log objects and every part of the base copies that a restore would read.
 * It costs a GET for each log object since the base copies, and a few requests for each slot.
 * @throws OperatingError ArchiveDamaged if one is missing, ArchiveTooNew, or an error of the store.
 */
export async function confirmMoment(store: ObjectStore, moment: MomentPlace, call?: StoreCall): Promise<Chains> {
  if ((await readTable(store, moment.folder, call)) === undefined) throw missingObject(tableKey(moment.folder));
  const chains = await walkChains(store, moment, call);
  for await (const _ of readAhead(chains.bases, SMALL_READS, (base) => confirmParts(store, base, call)));
  return chains;
}

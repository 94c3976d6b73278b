/** Deletes an archive's objects in an order that is safe to interrupt, and counts them. */

import { codeOf } from "../../node/base/errors.ts";
import type { ListedObject, ObjectStore, StoreCall } from "../store/object-store.ts";
import { partsOf, type ScannedBase } from "./base-scan.ts";
import { baseDoneKey } from "./names.ts";
import { readAhead } from "./read-ahead.ts";

const PARALLEL_DELETES = 8;

type Doomed = Pick<ListedObject, "key" | "sizeBytes">;

export interface Pruned {
  deletedObjects: number;
  deletedBytes: number;
}

/**
 * Awaits a put or delete. Returns true if the bucket's object lock refused it, and false if it succeeded.
 * Other errors are thrown.
 */
export async function isRefusedByLock(work: Promise<unknown>): Promise<boolean> {
  try {
    await work;
    return false;
  } catch (error) {
    if (codeOf(error) === "ObjectLocked") return true;
    throw error;
  }
}

/** Deletes objects, and counts them in `pruned`. Every method stops at its first failed delete. */
export class Deleter {
  readonly pruned: Pruned = { deletedObjects: 0, deletedBytes: 0 };
  readonly #store: ObjectStore;
  readonly #call: StoreCall;

  constructor(store: ObjectStore, call: StoreCall) {
    this.#store = store;
    this.#call = call;
  }

  /**
   * Deletes base copies oldest first, because a bucket's locks expire in that order.
   * A copy's done.json is deleted before its parts.
   */
  async deleteBases(bases: readonly ScannedBase[]): Promise<void> {
    for (const base of bases.toSorted((a, b) => a.timeMs - b.timeMs)) {
      if (base.doneBytes !== undefined) await this.delete({ key: baseDoneKey(base.folder), sizeBytes: base.doneBytes });
      await this.deleteAll(partsOf(base));
    }
  }

  async deleteDocument(key: string): Promise<void> {
    const bytes = await this.#store.get(key, this.#call);
    if (bytes !== undefined) await this.delete({ key, sizeBytes: bytes.length });
  }

  /** Deletes the objects, several in parallel. */
  async deleteAll(objects: Iterable<Doomed> | AsyncIterable<Doomed>): Promise<void> {
    for await (const _ of readAhead(objects, PARALLEL_DELETES, (object) => this.delete(object)));
  }

  async delete({ key, sizeBytes }: Doomed): Promise<void> {
    await this.#store.delete(key, this.#call);
    this.pruned.deletedObjects++;
    this.pruned.deletedBytes += sizeBytes;
  }
}

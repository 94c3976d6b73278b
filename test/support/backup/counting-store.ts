/** Wraps an object store, and counts the requests that its calls would send to S3. A listing counts once for each page read. */

import type { ListCall, ListedObject, ObjectStore, StoreCall } from "../../../backup/store/object-store.ts";
import type { StoreOperation } from "./memory-object-store.ts";

const PAGE_KEYS = 1000;

export type RequestCounts = Record<StoreOperation, number>;

export class CountingStore implements ObjectStore {
  readonly label: string;
  readonly #store: ObjectStore;
  #counts: RequestCounts = { put: 0, get: 0, list: 0, delete: 0 };

  constructor(store: ObjectStore) {
    this.#store = store;
    this.label = store.label;
  }

  /** Returns the request counts since the last call, and resets them. */
  takeCounts(): RequestCounts {
    const counts = this.#counts;
    this.#counts = { put: 0, get: 0, list: 0, delete: 0 };
    return counts;
  }

  put(key: string, bytes: Buffer, call?: StoreCall): Promise<void> {
    this.#counts.put++;
    return this.#store.put(key, bytes, call);
  }

  get(key: string, call?: StoreCall & { readonly maxBytes?: number }): Promise<Buffer | undefined> {
    this.#counts.get++;
    return this.#store.get(key, call);
  }

  async *list(folder: string, call?: ListCall): AsyncGenerator<ListedObject> {
    this.#counts.list++;
    let index = 0;
    for await (const object of this.#store.list(folder, call)) {
      if (index > 0 && index % Math.min(call?.pageSize ?? PAGE_KEYS, PAGE_KEYS) === 0) this.#counts.list++;
      index++;
      yield object;
    }
  }

  async listFolders(folder: string, call?: StoreCall): Promise<string[]> {
    const names = await this.#store.listFolders(folder, call);
    this.#counts.list += Math.max(1, Math.ceil(names.length / PAGE_KEYS));
    return names;
  }

  delete(key: string, call?: StoreCall): Promise<void> {
    this.#counts.delete++;
    return this.#store.delete(key, call);
  }

  close(): void {
    this.#store.close();
  }
}

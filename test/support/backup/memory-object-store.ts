/** An object store in memory. It passes the same contract suite as the real ones. */

import type { ListCall, ListedObject, ObjectStore, PutCall, StoreCall } from "../../../backup/store/object-store.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";

export type StoreOperation = "put" | "get" | "list" | "delete";

/**
 * The time at which each object was stored. The key is the object's buffer, so stores that share `objects` also share the times.
 * An object that a test put directly into `objects` has no time.
 */
const storedTimes = new WeakMap<Buffer, number>();

export class MemoryObjectStore implements ObjectStore {
  readonly label = "memory://archive";
  /** Tests may read, damage and delete objects here. */
  readonly objects: Map<string, Buffer>;
  /** Runs before each call. The hook can throw to fail the call, or return a promise to delay it. */
  before: (operation: StoreOperation, key: string, maxBytes?: number) => unknown = () => undefined;
  clock: Pick<Clock, "wallMs"> = new SystemClock();

  constructor(objects: Iterable<readonly [string, Buffer]> = []) {
    this.objects = new Map(objects);
  }

  async put(key: string, bytes: Buffer, call?: PutCall): Promise<void> {
    await this.#begin("put", key, call);
    const stored = Buffer.from(bytes);
    storedTimes.set(stored, this.clock.wallMs());
    this.objects.set(key, stored);
    call?.onStored?.(this.clock.wallMs());
  }

  async get(key: string, call?: StoreCall & { readonly maxBytes?: number }): Promise<Buffer | undefined> {
    await this.#begin("get", key, call);
    const bytes = this.objects.get(key);
    return bytes === undefined ? undefined : Buffer.from(bytes.subarray(0, call?.maxBytes));
  }

  async *list(folder: string, call?: ListCall): AsyncGenerator<ListedObject> {
    await this.#begin("list", folder, call);
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(folder) && key > (call?.after ?? ""));
    for (const key of keys.sort()) {
      const bytes = this.objects.get(key);
      if (bytes !== undefined) yield { key, sizeBytes: bytes.length, storedMs: storedTimes.get(bytes) };
    }
  }

  async listFolders(folder: string, call?: StoreCall): Promise<string[]> {
    await this.#begin("list", folder, call);
    const below = [...this.objects.keys()].filter((key) => key.startsWith(folder) && key.includes("/", folder.length));
    return [...new Set(below.map((key) => key.slice(folder.length, key.indexOf("/", folder.length))))].sort();
  }

  async delete(key: string, call?: StoreCall): Promise<void> {
    await this.#begin("delete", key, call);
    this.objects.delete(key);
  }

  close(): void {}

  async #begin(operation: StoreOperation, key: string, call?: StoreCall & { maxBytes?: number }): Promise<void> {
    call?.signal?.throwIfAborted();
    await this.before(operation, key, call?.maxBytes);
    call?.signal?.throwIfAborted();
  }
}

/**
 * The objects of one resource in memory, with indexes. A reflector fills it; our own writes are put in at once, so that
 * what was written is read.
 * Invariants: an object is never replaced by an older version of itself, and a deleted one never comes back, however
 * late, twice or out of order the events come: nothing of its UID is newer than its end. One that only left what is
 * selected, which is reported in the same way, comes back in a newer version. Ends are remembered up to a limit.
 * Objects are shared with all readers: nobody changes them.
 */

import { isOlderVersion, type KubeObject, keyOf, objectKey, trimObject } from "./core/api-object.ts";

export interface StoreChange<T> {
  readonly kind: "added" | "updated" | "deleted";
  readonly key: string;
  /** The new one; of a deleted object the last one known, which may be older than its end. */
  readonly object: T;
  readonly before: T | undefined;
}

/** The values under which an object is found. */
export type IndexFunction<T> = (object: T) => readonly string[];

export interface ObjectStoreOptions<T> {
  readonly indexes?: Readonly<Record<string, IndexFunction<T>>>;
  /** What is kept of an object, apart from what `trimObject` drops; absent: all of it. */
  readonly trim?: (object: T) => T;
}

/** Late events come within seconds; this many deletions within them are an extreme. */
export const MAX_TOMBSTONES = 10_000;

interface Tombstone {
  readonly uid: string | undefined;
  /** The version at deletion. Undefined if it was never reported; the UID then never comes back. */
  readonly resourceVersion: string | undefined;
}

/** A list under way: what is put is seen at once, what is missing is removed when it is finished. */
export interface Listing<T> {
  put(object: T): void;
  /** @param resourceVersion of the list: what we wrote after it stays. */
  finish(resourceVersion: string): void;
}

export class ObjectStore<T extends KubeObject = KubeObject> {
  readonly #objects = new Map<string, T>();
  readonly #indexes: readonly {
    readonly name: string;
    readonly values: IndexFunction<T>;
    readonly keys: Map<string, Set<string>>;
  }[];
  readonly #trim: (object: T) => T;
  readonly #tombstones = new Map<string, Tombstone>();
  readonly #listeners = new Set<(change: StoreChange<T>) => void>();
  readonly #synced = Promise.withResolvers<void>();
  readonly #settled = Promise.withResolvers<void>();
  #hasSynced = false;
  #forbidden: string | undefined;
  #isUndefined = false;
  #wasUndefined = false;

  constructor(options: ObjectStoreOptions<T> = {}) {
    const indexes = Object.entries(options.indexes ?? {});
    const { trim = (object) => object } = options;
    this.#trim = (object) => trim(trimObject(object));
    this.#indexes = indexes.map(([name, values]) => ({ name, values, keys: new Map() }));
  }

  /** Whether a whole list was taken in: before, what is missing here may still exist. */
  get hasSynced(): boolean {
    return this.#hasSynced;
  }

  /** Resolves when `hasSynced` becomes true. */
  get synced(): Promise<void> {
    return this.#synced.promise;
  }

  /**
   * Why what is here may be old, or be missing: the API server does not let us list or watch it. Whoever must be sure
   * asks by name (ObjectReader), or says that it does not know. Undefined where that is not so.
   */
  get forbidden(): string | undefined {
    return this.#forbidden;
  }

  /** Whether the API server has no such kind, because its CustomResourceDefinition is missing. Only of optional kinds. */
  get isUndefined(): boolean {
    return this.#isUndefined;
  }

  /** Whether it is known what is here, or that this may not be known. Stays true. */
  get isSettled(): boolean {
    return this.#hasSynced || this.#forbidden !== undefined || this.#wasUndefined;
  }

  /** Resolves when `isSettled` becomes true. */
  get settled(): Promise<void> {
    return this.#settled.promise;
  }

  /** @param why the server's words; undefined: it may be read again. */
  forbid(why: string | undefined): void {
    this.#forbidden = why;
    this.#isUndefined = false;
    if (why !== undefined) this.#settled.resolve();
  }

  /** Lasts until the next `forbid`. */
  markUndefined(): void {
    this.#forbidden = undefined;
    this.#isUndefined = true;
    this.#wasUndefined = true;
    this.#settled.resolve();
  }

  get count(): number {
    return this.#objects.size;
  }

  get(namespace: string | undefined, name: string): T | undefined {
    return this.#objects.get(objectKey(namespace, name));
  }

  byKey(key: string): T | undefined {
    return this.#objects.get(key);
  }

  keys(): IterableIterator<string> {
    return this.#objects.keys();
  }

  all(): readonly T[] {
    return [...this.#objects.values()];
  }

  /** The objects that the index has under the value, in the order of their names. */
  byIndex(index: string, value: string): readonly T[] {
    const keys = this.#indexes.find(({ name }) => name === index)?.keys.get(value);
    if (!keys) return [];
    return [...keys].sort().flatMap((key) => this.#objects.get(key) ?? []);
  }

  /** Calls `listener` at each change, from inside of it; the result ends that. */
  onChange(listener: (change: StoreChange<T>) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Takes an object in; false where it is not newer than what is known. Keeps what `trim` leaves. */
  put(object: T): boolean {
    const key = keyOf(object);
    const { uid, resourceVersion } = object.metadata;
    const tombstone = this.#tombstones.get(key);
    if (tombstone) {
      const isSame = uid !== undefined && uid === tombstone.uid;
      if (isSame && !isOlderVersion(tombstone.resourceVersion, resourceVersion)) return false;
      if (isOlderVersion(resourceVersion, tombstone.resourceVersion)) return false;
    }
    const before = this.#objects.get(key);
    if (before) {
      const known = before.metadata.resourceVersion;
      if (uid === before.metadata.uid && resourceVersion !== undefined && resourceVersion === known) return false;
      if (isOlderVersion(resourceVersion, known)) return false;
    }
    this.#set(key, object, before);
    return true;
  }

  /** Takes a deletion in; `object` is its last state in the version of its end. False where what is known is newer. */
  remove(object: T): boolean {
    const key = keyOf(object);
    const { uid, resourceVersion } = object.metadata;
    const before = this.#objects.get(key);
    if (isOlderVersion(resourceVersion, before?.metadata.resourceVersion)) return false;
    this.#bury(key, { uid, resourceVersion });
    if (!before) return false;
    this.#delete(key, before, object);
    return true;
  }

  /**
   * Begins to take in a list.
   * @param options.isRollback the server went back in time (restored from a backup): its versions count, not ours.
   */
  beginList(options: { readonly isRollback: boolean }): Listing<T> {
    const seen = new Set<string>();
    if (options.isRollback) this.#tombstones.clear();
    return {
      put: (object) => {
        const key = keyOf(object);
        seen.add(key);
        const before = this.#objects.get(key);
        const isSame = before?.metadata.resourceVersion === object.metadata.resourceVersion;
        if (options.isRollback && !isSame) this.#set(key, object, before);
        else this.put(object);
      },
      finish: (resourceVersion) => {
        for (const [key, object] of this.#objects) {
          const isNewer = isOlderVersion(resourceVersion, object.metadata.resourceVersion);
          if (seen.has(key) || (isNewer && !options.isRollback)) continue;
          this.#bury(key, { uid: object.metadata.uid, resourceVersion });
          this.#delete(key, object, object);
        }
        this.#hasSynced = true;
        this.#synced.resolve();
        this.#settled.resolve();
      },
    };
  }

  #set(key: string, whole: T, before: T | undefined): void {
    const object = this.#trim(whole);
    this.#tombstones.delete(key);
    for (const index of this.#indexes) {
      if (before) forget(index.keys, index.values(before), key);
      for (const value of index.values(object)) {
        const keys = index.keys.get(value);
        if (keys) keys.add(key);
        else index.keys.set(value, new Set([key]));
      }
    }
    this.#objects.set(key, object);
    this.#notify({ kind: before ? "updated" : "added", key, object, before });
  }

  #delete(key: string, before: T, last: T): void {
    for (const index of this.#indexes) forget(index.keys, index.values(before), key);
    this.#objects.delete(key);
    this.#notify({ kind: "deleted", key, object: this.#trim(last), before });
  }

  #bury(key: string, tombstone: Tombstone): void {
    // The end of an earlier object of that name, heard late.
    if (isOlderVersion(tombstone.resourceVersion, this.#tombstones.get(key)?.resourceVersion)) return;
    this.#tombstones.delete(key);
    this.#tombstones.set(key, tombstone);
    if (this.#tombstones.size <= MAX_TOMBSTONES) return;
    const oldest = this.#tombstones.keys().next();
    if (!oldest.done) this.#tombstones.delete(oldest.value);
  }

  #notify(change: StoreChange<T>): void {
    for (const listener of this.#listeners) listener(change);
  }
}

function forget(keys: Map<string, Set<string>>, values: readonly string[], key: string): void {
  for (const value of values) {
    const found = keys.get(value);
    found?.delete(key);
    if (found?.size === 0) keys.delete(value);
  }
}

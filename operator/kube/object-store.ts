/**
 * An indexed in-memory cache of the Kubernetes objects of one resource type. A reflector fills it by listing and watching.
 * The operator's own writes are added at once, so that the next read sees them.
 * Invariants:
 * - An object is never replaced by an older version of itself.
 * - A deleted object never reappears, even if events are late, duplicated or reordered.
 *   For that, the cache keeps a limited number of tombstones, and ignores any version that is not newer than the deletion.
 * - A watch also reports a deletion when an object stops matching the selector. Such an object can return, with a newer version.
 *
 * Objects are shared between all readers, and must not be modified.
 */

import { isOlderVersion, type KubeObject, keyOf, objectKey, trimObject } from "./core/api-object.ts";

export interface StoreChange<T> {
  readonly kind: "added" | "updated" | "deleted";
  readonly key: string;
  /** The object's new state. For a deletion it is the last known state, which may be stale. */
  readonly object: T;
  readonly before: T | undefined;
}

/** Returns the index values under which an object can be looked up. */
export type IndexFunction<T> = (object: T) => readonly string[];

export interface ObjectStoreOptions<T> {
  readonly indexes?: Readonly<Record<string, IndexFunction<T>>>;
  /** Removes further fields from an object before it is cached, after `trimObject`. By default, nothing more is removed. */
  readonly trim?: (object: T) => T;
}

/**
 * The maximum number of tombstones, which remember deleted objects.
 * This is ample, because a tombstone is needed only for the few seconds in which late events can arrive.
 */
export const MAX_TOMBSTONES = 10_000;

interface Tombstone {
  readonly uid: string | undefined;
  /** The resourceVersion at which the object was deleted. If that is unknown, the cache ignores all later events with this UID. */
  readonly resourceVersion: string | undefined;
}

/**
 * Loads the result of a list request into the cache. Call `put` for each listed object, which is visible at once.
 * Then call `finish`, which removes the cached objects that were not listed.
 */
export interface Listing<T> {
  put(object: T): void;
  /**
   * Ends the list, and removes the cached objects that it did not contain.
   * @param resourceVersion the list's version.
   * Cached objects with a newer version are kept, because we wrote them after the list was taken.
   */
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

  /** Whether a complete list has been stored. Until then, an object that is missing from the cache may still exist. */
  get hasSynced(): boolean {
    return this.#hasSynced;
  }

  /** Resolves when `hasSynced` becomes true. */
  get synced(): Promise<void> {
    return this.#synced.promise;
  }

  /**
   * Set to the API server's error message while the operator may not list or watch this resource type.
   * The cache may then be stale or incomplete.
   * Callers must fetch each object through `ObjectReader`, or report its state as unknown.
   */
  get forbidden(): string | undefined {
    return this.#forbidden;
  }

  /** Whether the CRD of this resource type is not installed. It can be true only for types that the operator can run without. */
  get isUndefined(): boolean {
    return this.#isUndefined;
  }

  /**
   * True once callers can stop waiting for the cache to fill. Either the cache has synced, or it cannot sync because access is
   * forbidden or the CRD is missing.
   */
  get isSettled(): boolean {
    return this.#hasSynced || this.#forbidden !== undefined || this.#wasUndefined;
  }

  /** Resolves when `isSettled` becomes true. */
  get settled(): Promise<void> {
    return this.#settled.promise;
  }

  /** Sets or clears `forbidden`. @param why the server's error message, or undefined once access is allowed. */
  forbid(why: string | undefined): void {
    this.#forbidden = why;
    this.#isUndefined = false;
    if (why !== undefined) this.#settled.resolve();
  }

  /**
   * Records that the resource's CRD is not installed, by setting `isUndefined`.
   * Any later call of `forbid` clears the flag, including `forbid(undefined)` after a successful request.
   */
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

  /** Returns the cached version of `object`. Returns undefined if it was deleted, even if another object has taken its name. */
  latest(object: KubeObject): T | undefined {
    const cached = this.#objects.get(keyOf(object));
    return cached?.metadata.uid === object.metadata.uid ? cached : undefined;
  }

  keys(): IterableIterator<string> {
    return this.#objects.keys();
  }

  all(): readonly T[] {
    return [...this.#objects.values()];
  }

  /** Returns the objects that are filed under `value` in the named index, sorted by name. */
  byIndex(index: string, value: string): readonly T[] {
    const keys = this.#indexes.find(({ name }) => name === index)?.keys.get(value);
    if (!keys) return [];
    return [...keys].sort().flatMap((key) => this.#objects.get(key) ?? []);
  }

  /** Calls `listener` synchronously on each change. Returns a function that unsubscribes it. */
  onChange(listener: (change: StoreChange<T>) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Caches the object, without the fields that the operator does not need.
   * Returns false and ignores the object if the cache already has this version or a newer one,
   * or knows that it was deleted since.
   */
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

  /**
   * Removes a deleted object from the cache. Returns false if the object was not cached, or if the cache has a newer version,
   * which it keeps.
   * @param object the object as in a DELETED watch event, with the resourceVersion of the deletion.
   */
  remove(object: T): boolean {
    const key = keyOf(object);
    const { uid, resourceVersion } = object.metadata;
    const before = this.#objects.get(key);
    if (isOlderVersion(resourceVersion, before?.metadata.resourceVersion)) return false;
    this.#addTombstone(key, { uid, resourceVersion });
    if (!before) return false;
    this.#delete(key, before, object);
    return true;
  }

  /**
   * Starts replacing the cache's contents with a list.
   * @param options.isRollback true if the API server was restored from a backup.
   * Listed objects then replace cached ones even if their versions are older.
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
          this.#addTombstone(key, { uid: object.metadata.uid, resourceVersion });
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

  #addTombstone(key: string, tombstone: Tombstone): void {
    // Ignore a late deletion event for an earlier object of the same name.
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

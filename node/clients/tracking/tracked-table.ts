/**
 * Tracks what this node's clients may have cached of one table: the readers of each key, and the listeners of each BCAST prefix.
 * As in Redis, a key is identified by its name alone, regardless of its database.
 */

import type { RouteTable } from "../../calls/core/route.ts";
import type { TableView } from "../../calls/tables.ts";
import { Guest } from "./guest.ts";
import { KEY_BYTES } from "./invalidation.ts";
import { PrefixIndex } from "./prefix-index.ts";
import type { Tracker } from "./tracker.ts";

/** The memory counted for each reader of a key after the first. Such readers need a Set. */
const READER_BYTES = 96;

/**
 * The readers of a key. Most keys have only one, which needs no Set.
 * A tracker that has ended stays listed until the key is invalidated.
 */
type Readers = Tracker | Set<Tracker>;

export type Listener = Tracker | Guest;

export class TrackedTable {
  readonly view: TableView;
  readonly trackers = new Set<Listener>();
  readonly prefixes = new PrefixIndex<Set<Listener>>();
  /**
   * The routes by which the tracked keys were registered with their leaders.
   * If newer routes have other leaders, all keys are invalidated.
   */
  routes: RouteTable | undefined;
  /** Resolves once the peers have been informed of the BCAST prefixes that this node tracks in the table. */
  announced: Promise<unknown> = Promise.resolve();
  readerCount = 0;
  sizeBytes = 0;
  prefixBytes = 0;
  /** The readers of each tracked key, ordered by the key's first read. */
  readonly #keys = new Map<string, Readers>();

  constructor(view: TableView, routes: RouteTable | undefined) {
    this.view = view;
    this.routes = routes;
  }

  get keyCount(): number {
    return this.#keys.size;
  }

  wants(name: string): boolean {
    return this.#keys.has(name) || this.prefixes.covers(name);
  }

  /** Adds a reader of a key. Returns true if the key was not tracked yet, in which case its leader must be notified. */
  add(name: string, tracker: Tracker): boolean {
    const readers = this.#keys.get(name);
    if (readers === tracker || (readers instanceof Set && readers.has(tracker))) return false;
    this.readerCount++;
    this.sizeBytes += readers === undefined ? name.length + KEY_BYTES : READER_BYTES;
    if (readers instanceof Set) readers.add(tracker);
    else this.#keys.set(name, readers === undefined ? tracker : new Set([readers, tracker]));
    return readers === undefined;
  }

  /** Adds a listener of a prefix. Returns true if the prefix is new to the table. */
  listen(prefix: string, tracker: Listener): boolean {
    const listeners = this.prefixes.get(prefix);
    this.prefixes.set(prefix, (listeners ?? new Set<Listener>()).add(tracker));
    if (listeners === undefined) this.prefixBytes += prefix.length + KEY_BYTES;
    return listeners === undefined;
  }

  /** Removes a listener. Returns true if any prefix has lost its last listener. */
  remove(tracker: Listener): boolean {
    const countBefore = this.prefixes.size;
    this.trackers.delete(tracker);
    for (const prefix of tracker.prefixes) {
      const listeners = this.prefixes.get(prefix);
      if (!listeners?.delete(tracker) || listeners.size > 0) continue;
      this.prefixes.delete(prefix);
      this.prefixBytes -= prefix.length + KEY_BYTES;
    }
    return this.prefixes.size < countBefore;
  }

  /** Notifies readers and listeners of keys that have changed. @param writer made the change, where that is known. */
  noteChanged(names: readonly string[], writer: Tracker | undefined): void {
    const spared = writer?.isNoLoop ? writer : undefined;
    for (const name of names) this.invalidate(name, spared);
    if (this.prefixes.size === 0) return;
    const byPrefix = new Map<Set<Listener>, string[]>();
    for (const name of [...new Set(names)].sort()) {
      for (const listeners of this.prefixes.matching(name)) {
        const keys = byPrefix.get(listeners);
        if (keys === undefined) byPrefix.set(listeners, [name]);
        else keys.push(name);
      }
    }
    for (const [listeners, keys] of byPrefix) {
      for (const one of listeners) if ((one instanceof Guest ? one.owner : one) !== spared) one.invalidate(keys);
    }
  }

  /**
   * Sends an invalidation to the readers of a key.
   * @param spared The writer, if it uses NOLOOP. It gets no invalidation and stays a reader, because it may have read the key
   * again after its write.
   */
  invalidate(name: string, spared?: Tracker): void {
    const found = this.#keys.get(name);
    if (found === undefined) return;
    const readers = found instanceof Set ? [...found] : [found];
    this.#keys.delete(name);
    this.readerCount -= readers.length;
    this.sizeBytes -= name.length + KEY_BYTES + (readers.length - 1) * READER_BYTES;
    for (const reader of readers) {
      if (reader === spared) this.add(name, reader);
      else reader.invalidate([name]);
    }
  }

  invalidateOldest(count: number): void {
    for (const name of this.#keys.keys().take(count).toArray()) this.invalidate(name);
  }

  /**
   * Invalidates all keys for every client that may have cached any. As in Redis, a flush is also reported to tracking clients
   * that have cached nothing.
   */
  invalidateAll(why: "flushed" | "lost"): void {
    this.#keys.clear();
    this.readerCount = 0;
    this.sizeBytes = 0;
    for (const tracker of this.trackers) {
      // A FLUSHALL is reported once per slot. `hasSpoken` suppresses the repeats: it is false if the client has sent no command
      // since its last full invalidation.
      if (
        tracker instanceof Guest ||
        tracker.isBroadcast ||
        tracker.mayCache ||
        (why === "flushed" && tracker.hasSpoken)
      )
        tracker.invalidate("all");
    }
  }
}

/**
 * Who waits for changes of keys of one slot: version numbers for WATCH, hooks for blocked clients.
 * Costs nothing while nobody watches: `isActive` is false then, and a commit does not look for the keys it touched.
 *
 * Invariants
 * 1. A key's version is never given twice: whatever happens to the key between two questions, their answers differ.
 *    The other way round an answer may differ without a change (when versions were forgotten): EXEC then answers nil.
 * 2. A hook is called at most once.
 * 3. A version is remembered only until all who asked for it have released it, so the limits of watches bound the memory.
 */

import { type DatabaseKey, nameOf, type ReplacedDatabases } from "../../meta/tables/databases.ts";

/** A version that was not asked for this long is forgotten, so that a WATCH without an end costs nothing for ever. */
const FORGET_AFTER_MS = 10 * 60 * 1000;
const SWEEP_EVERY_MS = 60 * 1000;

/** When a key changes without a command. Milliseconds since 1970, and 0 for never. */
export interface KeyExpiry {
  /** When its record ends. */
  readonly endMs: number;
  /** For a hash: the next expiry of a field, and the latest one that has passed. */
  readonly nextFieldMs?: number;
  readonly lastFieldMs?: number;
}

interface Version {
  version: number;
  /** The version that it began with. */
  readonly firstVersion: number;
  /** How often it was asked for and not released. */
  holdCount: number;
  /** The version is forgotten then, because a field expires. 0 never. */
  readonly nextFieldMs: number;
  /** When the record expires, 0 never; what is expired already when it is first asked for counts as absent. */
  readonly expireAtMs: number;
  hasExpired: boolean;
  /** There was no record, or an expired one. */
  readonly wasAbsent: boolean;
  askedMs: number;
}

export class KeyWatchers {
  #counter = 0;
  readonly #versions = new Map<string, Version>();
  readonly #hooks = new Map<string, Set<() => void>>();
  #due: (() => void)[] = [];
  #sweptMs = 0;

  get isActive(): boolean {
    return this.#versions.size > 0 || this.#hooks.size > 0;
  }

  /**
   * The key's version, which the caller must `release`.
   * `readExpiry` answers undefined where there is no record. It is called when that is not known yet.
   */
  versionOf(key: DatabaseKey, nowMs: number, readExpiry: () => KeyExpiry | undefined): number {
    const name = nameOf(key);
    let known = this.#versions.get(name);
    if (known === undefined || (known.nextFieldMs !== 0 && known.nextFieldMs <= nowMs)) {
      const expiry = readExpiry();
      const at = expiry?.endMs;
      const hasExpired = at !== undefined && at !== 0 && at <= nowMs;
      known = {
        version: ++this.#counter,
        firstVersion: this.#counter,
        holdCount: 0,
        nextFieldMs: expiry?.nextFieldMs ?? 0,
        expireAtMs: at ?? 0,
        hasExpired,
        wasAbsent: at === undefined || hasExpired,
        askedMs: nowMs,
      };
      this.#versions.set(name, known);
    } else if (known.expireAtMs !== 0 && known.expireAtMs <= nowMs && !known.hasExpired) {
      known.hasExpired = true;
      known.version = ++this.#counter;
    }
    known.askedMs = nowMs;
    known.holdCount++;
    return known.version;
  }

  /** Gives back one answer of `versionOf`. */
  release(key: DatabaseKey, version: number): void {
    const name = nameOf(key);
    const known = this.#versions.get(name);
    if (known !== undefined && version >= known.firstVersion && --known.holdCount === 0) this.#versions.delete(name);
  }

  /** Calls `changed` once, after the next change of the key. */
  onTouched(key: DatabaseKey, changed: () => void): () => void {
    const name = nameOf(key);
    const hooks = this.#hooks.getOrInsertComputed(name, () => new Set());
    // A hook of its own for each call, so that forgetting one leaves another of the same function.
    const hook = () => changed();
    hooks.add(hook);
    return () => {
      const current = this.#hooks.get(name);
      if (current?.delete(hook) && current.size === 0) this.#hooks.delete(name);
    };
  }

  /**
   * The key of that `nameOf` is being changed: its hooks fall due. Removing a record that had expired changes nothing.
   * @param isAbsent is asked once the change is committed.
   */
  touch(name: string, isAbsent?: (key: DatabaseKey) => boolean): void {
    if (isAbsent !== undefined && this.#versions.get(name)?.hasExpired) this.#keepIfAbsent(name, isAbsent);
    else this.#versions.delete(name);
    const hooks = this.#hooks.get(name);
    if (hooks === undefined) return;
    this.#hooks.delete(name);
    for (const hook of hooks) this.#due.push(hook);
  }

  /** All keys may have changed. */
  touchAll(): void {
    this.#versions.clear();
    for (const name of this.#hooks.keys()) this.touch(name);
  }

  /**
   * Databases are being flushed or swapped. A key that is absent before and after that has not changed.
   * @param isAbsent is asked once the change is committed.
   */
  replace({ flushed, swapped }: ReplacedDatabases, isAbsent: (key: DatabaseKey) => boolean): void {
    for (const [name, { wasAbsent, hasExpired }] of this.#versions) {
      const database = name.charCodeAt(0);
      if (!wasAbsent && !hasExpired && (flushed | swapped) & (1 << database)) this.#versions.delete(name);
      else if (swapped & (1 << database)) this.#keepIfAbsent(name, isAbsent);
    }
    for (const [name, hooks] of this.#hooks) {
      if (((flushed | swapped) & (1 << name.charCodeAt(0))) === 0) continue;
      this.#hooks.delete(name);
      for (const hook of hooks) this.#due.push(hook);
    }
  }

  #keepIfAbsent(name: string, isAbsent: (key: DatabaseKey) => boolean): void {
    const key = { database: name.charCodeAt(0), key: Buffer.from(name.slice(1), "latin1") };
    this.#due.push(() => {
      if (!isAbsent(key)) this.#versions.delete(name);
    });
  }

  /** Calls the hooks that fell due, once the change is committed. */
  notify(): void {
    if (this.#due.length === 0) return;
    const due = this.#due;
    this.#due = [];
    for (const hook of due) hook();
  }

  /** Forgets versions that nobody has asked for in a long time. */
  sweep(nowMs: number): void {
    if (nowMs - this.#sweptMs < SWEEP_EVERY_MS) return;
    this.#sweptMs = nowMs;
    for (const [name, { askedMs }] of this.#versions) {
      if (nowMs - askedMs > FORGET_AFTER_MS) this.#versions.delete(name);
    }
  }
}

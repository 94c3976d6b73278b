/**
 * Tracks changes to the keys of one slot, with version numbers for WATCH and hooks for blocked clients.
 * While no key is watched, `isActive` is false, and a commit does not collect the keys that it touched.
 *
 * Invariants
 * 1. A version number is never reused: if a key changes between two calls of `versionOf`, the results differ.
 *    They may also differ without a change, if the version was forgotten. EXEC then replies nil.
 * 2. A hook is called at most once.
 * 3. A version is kept only until all its holders have released it, so the limits on watches bound the memory.
 */

import { type DatabaseKey, nameOf, type ReplacedDatabases } from "../../meta/tables/databases.ts";

/** A version that has not been requested for this long is forgotten, so that an abandoned WATCH does not hold memory forever. */
const FORGET_AFTER_MS = 10 * 60 * 1000;
const SWEEP_EVERY_MS = 60 * 1000;

/** The times at which a key changes by expiry, in milliseconds since 1970. 0 means never. */
export interface KeyExpiry {
  /** When the whole key expires. */
  readonly endMs: number;
  /** For a hash: the next expiry of a field, and the latest one that has passed. */
  readonly nextFieldMs?: number;
  readonly lastFieldMs?: number;
}

interface Version {
  version: number;
  /**
   * The initial value of `version`.
   * `release` ignores lower versions, which date from an earlier `Version` object of the same key.
   */
  readonly firstVersion: number;
  /** The number of `versionOf` calls that have not been released yet. */
  holdCount: number;
  /** When the next hash field expires, which invalidates this version. 0 means never. */
  readonly nextFieldMs: number;
  /** When the record expires, or 0 for never. A record that has already expired at the first `versionOf` counts as absent. */
  readonly expireAtMs: number;
  hasExpired: boolean;
  /** Whether the key was missing or already expired when this version was created. */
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
   * Returns the key's version, which the caller must `release`.
   * `readExpiry` is called if the key's expiry is not known yet. It returns undefined if the key has no record.
   */
  versionOf(key: DatabaseKey, nowMs: number, readExpiry: () => KeyExpiry | undefined): number {
    const name = nameOf(key);
    let known = this.#versions.get(name);
    if (known === undefined || hasPassed(known.nextFieldMs, nowMs)) {
      const expiry = readExpiry();
      const at = expiry?.endMs;
      const hasExpired = at !== undefined && hasPassed(at, nowMs);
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
    } else if (hasPassed(known.expireAtMs, nowMs) && !known.hasExpired) {
      known.hasExpired = true;
      known.version = ++this.#counter;
    }
    known.askedMs = nowMs;
    known.holdCount++;
    return known.version;
  }

  /** Whether `versionOf` would return `version`. */
  hasVersion(key: DatabaseKey, nowMs: number, version: number): boolean {
    const known = this.#versions.get(nameOf(key));
    if (known?.version !== version || hasPassed(known.nextFieldMs, nowMs)) return false;
    known.askedMs = nowMs;
    return known.hasExpired || !hasPassed(known.expireAtMs, nowMs);
  }

  /** Releases a version that `versionOf` has returned. */
  release(key: DatabaseKey, version: number): void {
    const name = nameOf(key);
    const known = this.#versions.get(name);
    if (known !== undefined && version >= known.firstVersion && --known.holdCount === 0) this.#versions.delete(name);
  }

  /** Calls `changed` once, after the next change of the key. */
  onTouched(key: DatabaseKey, changed: () => void): () => void {
    const name = nameOf(key);
    const hooks = this.#hooks.getOrInsertComputed(name, () => new Set());
    // Wrap the callback, so that two registrations of the same function can be removed separately.
    const hook = () => changed();
    hooks.add(hook);
    return () => {
      const current = this.#hooks.get(name);
      if (current?.delete(hook) && current.size === 0) this.#hooks.delete(name);
    };
  }

  /**
   * Records a change of the key `name` (see `nameOf`), and queues the key's callbacks for `notify`.
   * @param isAbsent is called after the commit. If the key had already expired and is absent then, the change only removed its
   * record, so the key keeps its version.
   */
  touch(name: string, isAbsent?: (key: DatabaseKey) => boolean): void {
    if (isAbsent !== undefined && this.#versions.get(name)?.hasExpired) this.#keepIfAbsent(name, isAbsent);
    else this.#versions.delete(name);
    const hooks = this.#hooks.get(name);
    if (hooks === undefined) return;
    this.#hooks.delete(name);
    for (const hook of hooks) this.#due.push(hook);
  }

  /** Marks all watched keys as changed, and queues their callbacks for `notify`. */
  touchAll(): void {
    this.#versions.clear();
    for (const name of this.#hooks.keys()) this.touch(name);
  }

  /**
   * Marks the watched keys of flushed or swapped databases as changed, except keys that are absent both before and after.
   * @param isAbsent is called after the change is committed.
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

  /** Runs the callbacks that were queued for changed keys. Call it after the change is committed. */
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

function hasPassed(expireAtMs: number, nowMs: number): boolean {
  return expireAtMs !== 0 && expireAtMs <= nowMs;
}

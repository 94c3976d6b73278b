/**
 * The keys of commands that run in steps on a leader (stepped-run.ts). Writes to these keys wait until the command ends. All
 * other commands go on, and so do reads of these keys.
 *
 * Invariants
 * 1. Correctness does not depend on the waiting. A commit that touches a locked key all the same marks the lock as broken.
 * 2. Locks that overlap are held one after the other, in the order of their arrival. Waiting writes run between two of them.
 * 3. While a write waits, no further lock of its table is taken. So it waits only for the commands that run already.
 * 4. A lock covers its names in all databases.
 */

import type { Argv } from "../../base/argv.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import { findKeyPrefixes } from "../../commands/table/key-slots.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import type { TableId } from "../../meta/ids.ts";
import type { SlotData } from "../slot-data.ts";

/** A command with more keys counts as one over the whole table, so that comparing it takes no time. */
const MAX_LISTED_KEYS = 1024;

interface KeyedCommand {
  readonly command: DataCommand;
  readonly argv: Argv;
}

/** The keys that a command may read or write. */
class KeySet {
  readonly #names: ReadonlySet<string>;
  /** The prefixes of SORT's patterns. The empty prefix stands for the whole table. */
  readonly #prefixes: readonly string[];

  constructor({ command, argv }: KeyedCommand) {
    const positions = command.program === undefined ? findKeyPositions(command.keys, argv) : undefined;
    const isListed = positions !== undefined && positions.length > 0 && positions.length <= MAX_LISTED_KEYS;
    const prefixes = isListed ? findKeyPrefixes(command.keys, argv) : undefined;
    this.#names = new Set(isListed ? positions.map((at) => argv.text(at)) : []);
    this.#prefixes =
      prefixes && prefixes.length <= MAX_LISTED_KEYS ? prefixes.map((one) => one.toString("latin1")) : [""];
  }

  has(name: string): boolean {
    return this.#names.has(name) || this.#prefixes.some((prefix) => name.startsWith(prefix));
  }

  overlaps(other: KeySet): boolean {
    return this.#reaches(other) || other.#reaches(this);
  }

  #reaches(other: KeySet): boolean {
    return [...this.#names, ...this.#prefixes].some((name) => other.has(name));
  }
}

export class KeyLock {
  readonly table: TableId;
  readonly keys: KeySet;
  /** Set by its owner, once the earlier locks are released. */
  isHeld = false;
  /** One of its keys has changed while it was held. */
  isBroken = false;
  /** A write waits for it. */
  isAwaited = false;
  readonly #released = Promise.withResolvers<void>();
  readonly #forget: () => void;

  constructor(table: TableId, step: KeyedCommand, forget: () => void) {
    this.table = table;
    this.keys = new KeySet(step);
    this.#forget = forget;
  }

  get released(): Promise<void> {
    return this.#released.promise;
  }

  release(): void {
    this.#forget();
    this.#released.resolve();
  }
}

export class KeyLocks {
  /** In the order of their arrival. The number of long runs bounds them. */
  #locks: readonly KeyLock[] = [];

  /** The one test that every write pays for. */
  get isAny(): boolean {
    return this.#locks.length > 0;
  }

  /** Queues a lock on the command's keys. It must be released. */
  enter(table: TableId, step: KeyedCommand): KeyLock {
    const lock: KeyLock = new KeyLock(table, step, () => {
      this.#locks = this.#locks.filter((other) => other !== lock);
    });
    this.#locks = [...this.#locks, lock];
    return lock;
  }

  /** The locks that came before this one and are not released yet: all of them, or those that overlap it. */
  before(lock: KeyLock, which: "all" | "overlapping"): KeyLock[] {
    const earlier = this.#locks.slice(0, this.#locks.indexOf(lock));
    return which === "all"
      ? earlier
      : earlier.filter(({ table, keys }) => table === lock.table && keys.overlaps(lock.keys));
  }

  /** A lock of the table that a write waits for. It must be released before another one is taken. */
  findAwaited(table: TableId): KeyLock | undefined {
    return this.#locks.find((lock) => lock.isAwaited && lock.table === table);
  }

  /** Whether a command in steps holds the key. One character of the name is a byte. */
  isLocked(table: TableId, name: string): boolean {
    return this.#locks.some((lock) => lock.isHeld && lock.table === table && lock.keys.has(name));
  }

  /** A lock that one of these commands would break. The caller is to wait for it. */
  findBlocking(table: TableId, steps: readonly KeyedCommand[]): KeyLock | undefined {
    const held = this.#locks.filter((lock) => lock.isHeld && lock.table === table);
    for (const step of held.length > 0 ? steps : []) {
      if (!step.command.flags.includes("write")) continue;
      const keys = new KeySet(step);
      const blocking = held.find((lock) => lock.keys.overlaps(keys));
      if (blocking === undefined) continue;
      blocking.isAwaited = true;
      return blocking;
    }
    return undefined;
  }

  /** To be called before the slot's open transaction is committed. */
  noteCommit(table: TableId, data: SlotData): void {
    for (const lock of this.#locks) {
      if (!lock.isHeld || lock.table !== table) continue;
      const areListed = data.visitTouched((buf, start, end) => {
        lock.isBroken ||= lock.keys.has(buf.toString("latin1", start, end));
      });
      lock.isBroken ||= !areListed;
    }
  }
}

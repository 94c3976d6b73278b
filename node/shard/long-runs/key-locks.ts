/**
 * Locks on the keys of long commands on a leader (stepped-run.ts). Writes to these keys wait until the long command ends.
 * Reads of these keys, and all other commands, continue.
 *
 * Invariants
 * 1. A write that bypasses a lock is safe. Its commit marks the lock as broken, and the long command restarts.
 * 2. Two locks conflict if their keys overlap and one of the commands writes.
 *    They are then granted in the order of their arrival, and waiting writes run between them.
 * 3. While a write waits, no further lock on its keys is granted. So it waits only for commands that are already running.
 * 4. A lock covers its key names in all databases.
 * 5. A script normally waits only for locks on its declared keys. If it declares none, it waits for all locks of its table.
 *    It also waits for the lock of any command that has had to restart.
 */

import type { TableId } from "../../meta/ids.ts";
import type { SlotData } from "../slot-data.ts";
import { type KeyedCommand, KeySet } from "./key-set.ts";

export interface LockRequest extends KeyedCommand {
  /** The command has had to start again, perhaps because a script wrote a key that it had not declared. */
  readonly isRestart: boolean;
}

export class KeyLock {
  readonly table: TableId;
  readonly keys: KeySet;
  /** Set by the lock's owner, once the earlier conflicting locks are released. */
  isHeld = false;
  /** Whether a locked key has changed while the lock was held. */
  isBroken = false;
  readonly #request: LockRequest;
  /** The commands of each call that waits for this lock. */
  readonly #waiters: (readonly KeyedCommand[])[] = [];
  readonly #released = Promise.withResolvers<void>();
  readonly #forget: () => void;

  constructor(table: TableId, request: LockRequest, forget: () => void) {
    this.table = table;
    this.keys = new KeySet(request);
    this.#request = request;
    this.#forget = forget;
  }

  get released(): Promise<void> {
    return this.#released.promise;
  }

  /** Resolves when this lock is released. Until then, no later lock is taken on the keys of `steps`. */
  wait(steps: readonly KeyedCommand[]): Promise<void> {
    this.#waiters.push(steps);
    return this.released;
  }

  conflictsWith(other: KeyLock): boolean {
    const isWritten = mayWrite(this.#request) || mayWrite(other.#request);
    return isWritten && this.table === other.table && this.keys.overlaps(other.keys);
  }

  /** Whether any of the commands may write a key of this lock. */
  blocks(steps: readonly KeyedCommand[]): boolean {
    const { isRestart } = this.#request;
    const isDistrusted = ({ command }: KeyedCommand) => isRestart && command.program !== undefined;
    return steps.some((step) => mayWrite(step) && (isDistrusted(step) || this.keys.overlaps(new KeySet(step))));
  }

  /** Whether `other` would also block any of the calls that are waiting for this lock. */
  hasWaiterFor(other: KeyLock): boolean {
    return this.table === other.table && this.#waiters.some((steps) => other.blocks(steps));
  }

  release(): void {
    this.#forget();
    this.#released.resolve();
  }
}

export class KeyLocks {
  /** The unreleased locks, in order of arrival. A lane has at most one. */
  #locks: readonly KeyLock[] = [];

  /** Whether any lock exists. Without locks, this check is the only cost for a write. */
  get isAny(): boolean {
    return this.#locks.length > 0;
  }

  /** Queues a lock on the command's keys. It must be released. */
  enter(table: TableId, request: LockRequest): KeyLock {
    const lock: KeyLock = new KeyLock(table, request, () => {
      this.#locks = this.#locks.filter((other) => other !== lock);
    });
    this.#locks = [...this.#locks, lock];
    return lock;
  }

  /**
   * Returns the nearest unreleased lock that was queued before `lock`.
   * With `conflicting`, only locks that conflict with `lock` count.
   */
  lastBefore(lock: KeyLock, which: "all" | "conflicting"): KeyLock | undefined {
    for (let at = this.#locks.indexOf(lock) - 1; at >= 0; at--) {
      const other = this.#locks[at] as KeyLock;
      if (which === "all" || other.conflictsWith(lock)) return other;
    }
    return undefined;
  }

  /**
   * Looks for a waiting write that `lock` would block, and returns the other lock for which that write is waiting.
   * The caller must wait for that lock's release before it takes `lock`, so that the write does not starve.
   */
  findAwaited(lock: KeyLock): KeyLock | undefined {
    return this.#locks.find((other) => other.hasWaiterFor(lock));
  }

  /** Whether a long command holds a lock on the key. `name` is the key decoded as Latin-1. */
  isLocked(table: TableId, name: string): boolean {
    if (!this.isAny) return false;
    const key = Buffer.from(name, "latin1");
    return this.#locks.some((lock) => lock.isHeld && lock.table === table && lock.keys.has(key, 0, key.length));
  }

  /** Returns a held lock on a key that one of these commands may write, if any. The caller must `wait` for it. */
  findBlocking(table: TableId, steps: readonly KeyedCommand[]): KeyLock | undefined {
    return this.#locks.find((lock) => lock.isHeld && lock.table === table && lock.blocks(steps));
  }

  /** Marks as broken the held locks whose keys the slot's open transaction has touched. Call it before the commit. */
  noteCommit(table: TableId, data: SlotData): void {
    for (const lock of this.#locks) {
      if (!lock.isHeld || lock.table !== table) continue;
      const areListed = data.visitTouched((buf, start, end) => {
        lock.isBroken ||= lock.keys.has(buf, start, end);
      });
      lock.isBroken ||= !areListed;
    }
  }
}

function mayWrite({ command }: KeyedCommand): boolean {
  return command.flags.includes("write");
}

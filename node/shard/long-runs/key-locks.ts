/**
 * Locks on the keys of commands that run in steps on a leader (stepped-run.ts). Writes to these keys wait until the command ends.
 * Reads of these keys, and all other commands, continue.
 *
 * Invariants
 * 1. Correctness does not depend on the waiting. If a commit touches a locked key anyway, the lock is marked as broken.
 * 2. Two locks conflict if their keys overlap and one of the commands writes.
 *    They are then held in the order of their arrival, and waiting writes run between them.
 * 3. While a write waits, no further lock on its keys is taken. So it waits only for the commands that already run.
 * 4. A lock covers its key names in all databases.
 * 5. A script is assumed to touch only its declared keys. It is assumed to touch any key if it declares none, or if the lock's
 *    command has been restarted.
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

  /** Whether a call that waits for this lock would have to wait for the other one, too. */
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

  /** Returns a lock on which a write to the keys of `lock` is waiting, if any. It must be released before `lock` is taken. */
  findAwaited(lock: KeyLock): KeyLock | undefined {
    return this.#locks.find((other) => other.hasWaiterFor(lock));
  }

  /** Whether a command in steps holds a lock on the key. `name` has one character per byte. */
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

/** Records who reads from the database. A reader is one kind of work of one table, such as its commands or its replay. */

import type { TableShare } from "../../base/time/table-shares.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import { WORK_KINDS, type WorkKind } from "../../base/time/work-kinds.ts";

/**
 * The weight of a table's replay and eviction, relative to its commands. A leader does not slow down for a follower that lags,
 * and a node replays several writes for each one that it leads.
 */
const UPKEEP_WEIGHT = 8;

export class Reader {
  readonly kind: WorkKind;
  readonly isMaintenance: boolean;
  /**
   * The summed duration of the reader's reads, without their time in the node's queue. On a saturated disk every operation takes
   * about equally long, so this measures disk operations, and hardly counts reads from the page cache.
   */
  readMs = 0;
  /** The part of `readMs` that blocked the command thread. */
  blockedMs = 0;
  /** The reader's point reads, and those of them that only served SET, SETEX or MSET to replace a record. */
  readCount = 0;
  overwriteCount = 0;
  readonly #share: TableShare | undefined;

  constructor(kind: WorkKind, share?: TableShare) {
    this.kind = kind;
    this.isMaintenance = WORK_KINDS[kind].priority === "low";
    this.#share = share;
  }

  /** Undefined for background work that reads ranges. */
  get table(): number | undefined {
    return this.#share?.id;
  }

  get weight(): number {
    return (this.#share?.weight ?? 1) * (this.kind === "command" || this.isMaintenance ? 1 : UPKEEP_WEIGHT);
  }
}

export class Readers {
  readonly #account: TimeAccount;
  readonly #byTable = new Map<number | undefined, Partial<Record<WorkKind, Reader>>>();

  constructor(account: TimeAccount) {
    this.#account = account;
  }

  of(kind: WorkKind, table?: number): Reader {
    let readers = this.#byTable.get(table);
    if (readers === undefined) {
      this.#forgetDeleted();
      readers = {};
      this.#byTable.set(table, readers);
    }
    readers[kind] ??= new Reader(kind, table === undefined ? undefined : this.#account.shares.of(table));
    return readers[kind];
  }

  all(): Reader[] {
    return [...this.#byTable.values()].flatMap((readers) => Object.values(readers));
  }

  #forgetDeleted(): void {
    for (const table of this.#byTable.keys()) {
      if (table !== undefined && !this.#account.shares.has(table)) this.#byTable.delete(table);
    }
  }
}

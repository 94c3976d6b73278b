/**
 * Manages the stages of the slots that this node leads. A stage is a temporary record that collects a large value from another
 * slot (commands/multi-slot/staged-pages.ts). A long command logs the value into the stage, with one entry for each piece.
 * The command's last entry turns the stage into the target key's value.
 *
 * Invariants
 * 1. One command at a time uses a slot's stage. The others wait in order.
 * 2. A leftover stage is deleted by a logged DEL, but not while the table is read-only.
 *    Leftovers come from an abandoned command, an earlier leader, or the source of a promoted standby.
 * 3. On a leader, the stage does not count towards the table's quota.
 */

import { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { type Clock, delay, type Timer } from "../../base/clock.ts";
import type { Binlog } from "../../binlog/binlog.ts";
import { RUN_STAGE, stagedBytesOf } from "../../commands/multi-slot/staged-pages.ts";
import { WHOLE_REPLY } from "../../commands/steps/reply-part.ts";
import type { Command } from "../../commands/table/command.ts";
import { recordPayloadStart } from "../../engine/format/record-format.ts";
import { MISS } from "../../engine/transaction.ts";
import type { TableId } from "../../meta/ids.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { NamedQueues, type QueuePlace } from "../named-queues.ts";
import { copyRecord, type TransactionStamp } from "../slot-data.ts";
import type { RunSlot } from "../transactions/run-slot.ts";

const SWEEP_MS = 200;
/** After this many loads in vain, a stage's record is read on this thread, which also reveals any damage. */
const MAX_LOADS = 3;
/** The most bytes that a stage's record adds to its slot's size. */
const RECORD_BYTES = 128;
/**
 * Unless its table is asynchronous, a long command that stages a value waits while more than this many entries are uncommitted.
 * At this limit, all such commands together use at most half of the table's allowance for uncommitted data.
 */
const MAX_UNCOMMITTED_ENTRIES = 8;
const COMMIT_POLL_MS = 2;

/** The parts of ShardNode that Stages uses. */
interface StagesNode {
  readonly deps: {
    readonly clock: Clock;
    readonly memory: WorkingMemory;
    readonly resolve: (argv: Argv) => Command<never> | string;
    readonly level: () => number;
    readonly onCommandFailed: (error: unknown) => void;
  };
  readonly log: Binlog;
  readonly stamp: TransactionStamp;
  readonly heldTables: ReadonlySet<TableId>;
  readonly readOnlyTables: ReadonlySet<TableId>;
  readonly requestEnd: () => void;
}

export class Stages {
  readonly #node: StagesNode;
  readonly #queues = new NamedQueues();
  /** The slots that may have a stage. */
  readonly #slots = new Set<RunSlot>();
  readonly #reply: ReplyWriter;
  #timer: Timer | undefined;

  constructor(node: StagesNode) {
    this.#node = node;
    this.#reply = new ReplyWriter(node.deps.memory, { isLimited: false });
  }

  /** Joins the queue for the slot's stage. The caller must call `leave` on the result. */
  enter(slot: RunSlot): QueuePlace {
    return this.#queues.enter(nameOf(slot));
  }

  /**
   * Adds one piece of a large value to the slot's stage, by executing and logging the PUTPAGES command `piece`.
   * The slot must be serving, and no script may hold its table.
   * @throws MISS
   */
  put(slot: RunSlot, piece: Argv): void {
    this.#write(slot, piece, RECORD_BYTES + Number(piece.text(2)) + piece.lengthOf(4));
    this.#watch(slot);
  }

  /**
   * In a consistent or synchronous table, resolves when all but the last MAX_UNCOMMITTED_ENTRIES entries are committed.
   * A consistent slot must also serve again. Returns undefined if there is nothing to wait for.
   * The wait also ends when a consistent leader steps down, or a synchronous one stalls.
   */
  awaitCommit(slot: RunSlot): Promise<void> | undefined {
    if (slot.finalIndex === Number.POSITIVE_INFINITY) return undefined;
    const index = slot.log.index - MAX_UNCOMMITTED_ENTRIES;
    const mustWait = () =>
      slot.isLeading && !slot.isStalled && (slot.finalIndex < index || (slot.isConsistent && !slot.isServing));
    return mustWait() ? this.#pollWhile(mustWait) : undefined;
  }

  /** Stops tracking a slot whose stage is gone, or that this node no longer leads. */
  forget(slot: RunSlot): void {
    slot.data.discountStage(0);
    this.#slots.delete(slot);
  }

  /** Looks for a leftover stage when a replica becomes the leader, or its table is promoted. No transaction may be open. */
  adopt(slot: RunSlot, missCount = 0): void {
    this.forget(slot);
    if (slot.standby !== undefined || !slot.data.hasInternalRecords) return;
    const { data } = slot;
    data.begin({ nowMs: 0, seed: 0, level: 1, mayMiss: missCount < MAX_LOADS });
    try {
      data.tx.database = INTERNAL_DATABASE;
      const value = copyRecord(data.tx, RUN_STAGE);
      if (value) data.discountStage(RECORD_BYTES + stagedBytesOf(value.subarray(recordPayloadStart(value, 0))));
      data.rollback();
      if (value === undefined) return;
    } catch (thrown) {
      if (thrown === MISS) {
        const loaded = data.rollbackMiss();
        // A command that has begun to use the stage meanwhile tracks the slot itself.
        void loaded.then(() => slot.isLeading && !this.#slots.has(slot) && this.adopt(slot, missCount + 1));
        return;
      }
      // The stage's record could not be read. The sweep reads it again, and reports any failure.
      data.rollback();
    }
    this.#watch(slot);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #pollWhile(isTrue: () => boolean): Promise<void> {
    while (isTrue()) await delay(this.#node.deps.clock, COMMIT_POLL_MS);
  }

  #watch(slot: RunSlot): void {
    this.#slots.add(slot);
    this.#timer ??= this.#node.deps.clock.after(SWEEP_MS, () => {
      this.#timer = undefined;
      for (const watched of [...this.#slots]) {
        if (this.#sweep(watched)) this.forget(watched);
        else this.#watch(watched);
      }
    });
  }

  /** Deletes the slot's stage if no command is using it. Returns false if the caller must try again later. */
  #sweep(slot: RunSlot): boolean {
    const { heldTables, readOnlyTables, deps } = this.#node;
    const { table } = slot.log;
    if (!slot.isLeading || slot.standby !== undefined) return true;
    if (this.#queues.has(nameOf(slot)) || !slot.isServing || heldTables.has(table) || readOnlyTables.has(table))
      return false;
    const removal = Argv.of("DEL", RUN_STAGE);
    removal.database = INTERNAL_DATABASE;
    try {
      this.#write(slot, removal, 0);
    } catch (thrown) {
      if (thrown === MISS) return false;
      deps.onCommandFailed(thrown);
    }
    return true;
  }

  /** Executes and logs a command on the stage. `stagedBytes` is the stage's size after the command. */
  #write(slot: RunSlot, argv: Argv, stagedBytes: number): void {
    const { deps, log, stamp } = this.#node;
    const { data } = slot;
    const command = deps.resolve(argv);
    assert(typeof command !== "string" && command.scope === "data", "a stage is written by commands over data");
    Object.assign(stamp, { nowMs: slot.nowMs(), seed: 0, level: deps.level(), mayMiss: false });
    data.begin(stamp);
    try {
      data.tx.database = INTERNAL_DATABASE;
      this.#reply.rewind(0);
      command.execute({ argv, reply: this.#reply, tx: data.tx, part: WHOLE_REPLY, stamp });
      if (data.hasChanges()) log.writer.append(slot.log, stamp, argv);
    } catch (thrown) {
      data.rollback();
      throw thrown;
    }
    data.discountStage(stagedBytes);
    if (data.hasChanges()) slot.keepChanges();
    else data.rollback();
    this.#node.requestEnd();
  }
}

function nameOf({ log }: RunSlot): string {
  return `${log.table}/${log.slot}`;
}

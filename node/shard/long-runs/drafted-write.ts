/**
 * DraftedWrite: builds the value of a large write in a draft beside the slot, a few slices a step, so that the transaction
 * that commits it has little left to do. A leader and a replay use it alike.
 * Invariant: `execute` always has the effect and the reply of the command. Where the draft was given up, it is the command.
 */

import type { Argv } from "../../base/argv.ts";
import { type Clock, nextTurn } from "../../base/clock.ts";
import type { WriteSlices } from "../../commands/steps/write-slices.ts";
import type { DataCommand, DataContext } from "../../commands/table/command.ts";
import { levelOf } from "../../commands/table/levels.ts";
import { isRecordExpired } from "../../engine/format/record-format.ts";
import { MISS, type Transaction } from "../../engine/transaction.ts";
import type { ValueDraft } from "../../engine/transactions/value-draft.ts";
import { copyRecord, MAX_MISSES, peekRecord, type SlotData } from "../slot-data.ts";

/** A step ends after this time or this many slices, whichever comes first. */
const STEP_MS = 2;
const STEP_SLICES = 16;
const NO_HEAD = Buffer.alloc(0);

export interface SlicedCommand {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly slices: WriteSlices;
  /** The feature level that its entry has, or is expected to get. */
  readonly level: number;
}

export class DraftedWrite {
  /** Resolves when the next step can go on after a miss. */
  loading: Promise<void> = Promise.resolve();
  readonly #command: DataCommand;
  readonly #slices: WriteSlices;
  readonly #level: number;
  readonly #key: Buffer;
  /** In the slot. The draft has one record, which is in its database 0. */
  readonly #database: number;
  readonly #data: SlotData;
  readonly #clock: Clock;
  #draft: ValueDraft | undefined;
  #phase: "new" | "slicing" | "ready" = "new";
  /** The live record that the slices began with, and the one that they ended with. */
  #oldValue: Buffer | undefined;
  #newValue: Buffer | undefined;
  #isChanged = false;
  #isAdopted = false;
  #missCount = 0;

  constructor({ command, argv, slices, level }: SlicedCommand, data: SlotData, clock: Clock) {
    this.#command = command;
    this.#slices = slices;
    this.#level = level;
    this.#key = Buffer.from(argv.view(1));
    this.#database = argv.database;
    this.#data = data;
    this.#clock = clock;
    this.#draft = data.openDraft();
  }

  /** `ready`: this step did nothing, and `execute` may follow at the same `nowMs`. */
  step(nowMs: number): "more" | "miss" | "ready" {
    if (this.#phase === "new" && this.#slices.needsOldValue) this.#readOldValue(nowMs);
    if (this.#oldValue !== undefined && isRecordExpired(this.#oldValue, 0, nowMs)) this.close();
    const untilMs = this.#clock.monotonicMs() + STEP_MS;
    for (let count = 0; count < STEP_SLICES; count++) {
      if (this.#draft === undefined || this.#phase === "ready") return count === 0 ? "ready" : "more";
      if (!this.#transact(this.#draft, nowMs)) return "miss";
      if (this.#clock.monotonicMs() >= untilMs) break;
    }
    return "more";
  }

  /** Runs in the slot's transaction in place of the command. */
  execute(context: DataContext): void {
    const draft = this.#draft;
    this.#isAdopted = false;
    // The pages depend on the level, which may have been raised meanwhile.
    if (draft === undefined || levelOf(context) !== this.#level) {
      this.#command.execute(context);
      return;
    }
    const adoptTrees = (descriptors: Buffer) => {
      this.#isAdopted = true;
      return draft.adoptTrees(context.tx, descriptors);
    };
    this.#slices.finish(context, { value: this.#newValue, isChanged: this.#isChanged, adoptTrees });
  }

  /** The transaction of `execute` is about to commit. */
  beforeCommit(): void {
    if (this.#isAdopted) this.#draft?.moveToSlot(this.#oldValue === undefined);
  }

  /** Gives the draft up, because the write has ended or the key has changed under it. Not within a transaction. */
  close(): void {
    this.#draft?.close();
    this.#draft = undefined;
  }

  #readOldValue(nowMs: number): void {
    const value = peekRecord(this.#data, { database: this.#database, key: this.#key }, nowMs);
    if (value === MISS) this.close();
    else this.#oldValue = value !== undefined && !isRecordExpired(value, 0, nowMs) ? value : undefined;
  }

  /** Does the next piece of work in a transaction of the draft. False after a miss. */
  #transact(draft: ValueDraft, nowMs: number): boolean {
    const isSlice = this.#phase === "slicing" && !this.#slices.isDone;
    const tx = draft.begin(nowMs);
    if (this.#missCount >= MAX_MISSES) tx.readSynchronously();
    let isRight = true;
    try {
      if (isSlice) isRight = this.#slices.executeNext(tx, this.#level);
      else if (this.#phase === "new") this.#putOldValue(tx);
      else this.#takeNewValue(tx);
    } catch (thrown) {
      tx.rollback();
      if (thrown !== MISS) throw thrown;
      this.#missCount++;
      this.loading = tx.loadMissed().catch(nextTurn);
      return false;
    }
    this.#missCount = 0;
    if (tx.commit() && isSlice) this.#isChanged = true;
    if (!isRight) this.close();
    return true;
  }

  #putOldValue(tx: Transaction): void {
    const value = this.#oldValue;
    const key = { buf: this.#key, start: 0, end: this.#key.length };
    if (value !== undefined) tx.writeRecord(key, NO_HEAD, value, 0, value.length);
    this.#phase = "slicing";
  }

  #takeNewValue(tx: Transaction): void {
    this.#newValue = copyRecord(tx, this.#key);
    tx.deleteRecord(this.#key, 0, this.#key.length);
    this.#phase = "ready";
  }
}

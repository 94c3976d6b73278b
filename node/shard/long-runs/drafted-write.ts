/**
 * Builds the value of a large write in a draft outside the slot, a few slices per step.
 * The transaction that commits it then has little left to do. Both leaders and replays use it.
 * Invariant: `execute` always has the command's effect and reply. If the draft was abandoned, `execute` runs the whole command.
 */

import type { Argv } from "../../base/argv.ts";
import { type Clock, nextTurn } from "../../base/clock.ts";
import type { WorkKind } from "../../base/time/work-kinds.ts";
import type { WriteSlices } from "../../commands/steps/write-slices.ts";
import type { DataCommand, DataContext } from "../../commands/table/command.ts";
import { levelOf } from "../../commands/table/levels.ts";
import { isRecordExpired } from "../../engine/format/record-format.ts";
import { RecentPins } from "../../engine/pins/recent-pins.ts";
import { MISS, type Transaction } from "../../engine/transaction.ts";
import { Loads } from "../../engine/transactions/loads.ts";
import type { OverlayTransaction } from "../../engine/transactions/overlay-transaction.ts";
import type { ValueDraft } from "../../engine/transactions/value-draft.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { copyRecord, MAX_MISSES, peekRecord, type SlotData } from "../slot-data.ts";

/** A step ends after STEP_MS, or after executing STEP_SLICES slices of the large write, whichever comes first. */
const STEP_MS = 2;
const STEP_SLICES = 16;
/** If a slice misses fewer pages than this, the write also loads pages for its later slices. */
const FEW_PAGES = 8;
const NO_HEAD = Buffer.alloc(0);

export interface SlicedCommand {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly slices: WriteSlices;
  /** The feature level that the command's log entry has, or is expected to get. */
  readonly level: number;
  /** The kind of work for which the reads are counted. */
  readonly kind: WorkKind;
}

export class DraftedWrite {
  /** Resolves when the next step can go on after a miss. */
  loading: Promise<void> = Promise.resolve();
  readonly #command: DataCommand;
  readonly #slices: WriteSlices;
  readonly #level: number;
  readonly #key: Buffer;
  /** The key's database in the slot. The draft keeps its single record in its own database 0. */
  readonly #database: number;
  readonly #data: SlotData;
  readonly #clock: Clock;
  #draft: ValueDraft | undefined;
  #phase: "new" | "slicing" | "ready" = "new";
  /** The key's live record before the first slice. `#newValue` is the record after the last slice. */
  #oldValue: Buffer | undefined;
  #newValue: Buffer | undefined;
  #isChanged = false;
  #isAdopted = false;
  /** How many misses of the current slice have pinned nothing new. */
  #missCount = 0;
  #hasRehearsed = false;
  readonly #pins: RecentPins;
  readonly #loads: Loads;
  readonly #memory: WorkingMemory;

  constructor(
    { command, argv, slices, level, kind }: SlicedCommand,
    data: SlotData,
    { clock, memory }: { readonly clock: Clock; readonly memory: WorkingMemory },
  ) {
    this.#memory = memory;
    this.#command = command;
    this.#slices = slices;
    this.#level = level;
    this.#key = Buffer.from(argv.view(1));
    this.#database = argv.database;
    this.#data = data;
    this.#clock = clock;
    this.#pins = new RecentPins(data);
    this.#loads = new Loads(kind);
    this.#draft = data.openDraft();
  }

  /**
   * Executes the write's next slices in the draft. The step that executes the last slice still returns `more`, and the next one
   * returns `ready`. After `ready`, call `execute` with the same `nowMs`.
   */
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

  /** Stores the drafted value in the slot's transaction, and writes the reply. Without a usable draft, executes the whole command. */
  execute(context: DataContext): void {
    const draft = this.#draft;
    this.#isAdopted = false;
    // Do not use the draft if the feature level has been raised meanwhile, because its pages depend on the level.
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

  /** Moves the draft's pages into the slot, if `execute` used them. Call it just before that transaction commits. */
  beforeCommit(): void {
    if (this.#isAdopted) this.#draft?.moveToSlot(this.#oldValue === undefined);
  }

  /**
   * Abandons the draft, because the write has ended or another command has changed the key.
   * Do not call this inside a transaction.
   */
  close(): void {
    this.#pins.release();
    this.#draft?.close();
    this.#draft = undefined;
  }

  #readOldValue(nowMs: number): void {
    const value = peekRecord(this.#data, { database: this.#database, key: this.#key }, { nowMs, loads: this.#loads });
    if (value === MISS) this.close();
    else this.#oldValue = value !== undefined && !isRecordExpired(value, 0, nowMs) ? value : undefined;
  }

  /**
   * Runs one transaction on the draft: it copies the old value in, executes the next slice, or takes the new value out.
   * Returns false after a cache miss.
   */
  #transact(draft: ValueDraft, nowMs: number): boolean {
    const isSlice = this.#phase === "slicing" && !this.#slices.isDone;
    const tx = draft.begin(nowMs, this.#loads);
    if (this.#missCount >= MAX_MISSES) tx.readSynchronously();
    let isRight = true;
    try {
      if (isSlice) isRight = this.#slices.executeNext(tx, this.#level, this.#memory);
      else if (this.#phase === "new") this.#putOldValue(tx);
      else this.#takeNewValue(tx);
    } catch (thrown) {
      tx.rollback();
      if (thrown !== MISS) throw thrown;
      const pins = this.#pins.newest;
      const { missedCount } = pins;
      this.loading = this.#loadMissed(tx);
      if (pins.missedCount === missedCount) this.#missCount++;
      if (isSlice && pins.missedCount - missedCount < FEW_PAGES) this.#readAhead(draft, nowMs);
      return false;
    }
    this.#missCount = 0;
    this.#hasRehearsed = false;
    this.#pins.releaseOld();
    if (tx.commit() && isSlice) this.#isChanged = true;
    if (!isRight) this.close();
    return true;
  }

  #loadMissed(tx: OverlayTransaction): Promise<void> {
    return tx.loadMissed(this.#pins.newest).catch(nextTurn);
  }

  /** Starts loading pages for later slices. Neighbouring elements share their pages, so each slice alone may miss only one. */
  #readAhead(draft: ValueDraft, nowMs: number): void {
    if (this.#hasRehearsed || !this.#data.isDiskRemote) return;
    this.#hasRehearsed = true;
    const tx = draft.begin(nowMs, this.#loads);
    try {
      this.#slices.rehearse?.(tx, this.#level, this.#memory);
    } catch (thrown) {
      tx.rollback();
      if (thrown !== MISS) throw thrown;
      void this.#loadMissed(tx);
      return;
    }
    tx.rollback();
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

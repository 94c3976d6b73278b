/** What a command over many slots works with inside a transaction, and how it waits for the disk there. */

import type { Steps } from "../../base/steps.ts";
import type { ScanCursors } from "../../commands/keys/scan-cursors.ts";
import type { TableReach } from "../../commands/table/key-slots.ts";
import { MISS, type Transaction } from "../../engine/transaction.ts";
import { type Protocol, ReplyWriter } from "../../resp/reply.ts";
import type { BatchStep } from "../executor.ts";

/** Pauses of a generator that one step passes: one or two milliseconds. */
const STEP_PAUSES = 16;

/** The open run (table-run.ts). */
export interface TableSlots {
  readonly table: number;
  readonly reach: TableReach;
  /** Undefined where the node has no clients. */
  readonly cursors: ScanCursors | undefined;
  transactionOf(slot: number): Transaction;
  runIn(slot: number, step: BatchStep, reply: ReplyWriter): unknown;
  /** A random slot, another one at each call. */
  drawSlot(database: number): number;
  /** The slot that was read last has thrown MISS. */
  noteMiss(): void;
}

export type Answer = (reply: ReplyWriter) => void;
/** After each yield it goes on once all that was noted as missed has been read. It returns what writes the reply. */
export type TableWalk<Result = Answer> = Generator<undefined, Result>;

const slotReply = new ReplyWriter();

export function enterSlot(run: TableSlots, slot: number, database: number): Transaction {
  const tx = run.transactionOf(slot);
  tx.database = database;
  return tx;
}

/** Repeats `read`, which must change nothing, until it does not miss. */
export function* untilRead<Result>(run: TableSlots, read: () => Result, onMiss?: () => unknown): TableWalk<Result> {
  for (;;) {
    try {
      return read();
    } catch (thrown) {
      if (thrown !== MISS) throw thrown;
      run.noteMiss();
      onMiss?.();
    }
    yield;
  }
}

/** The reply of a read in one slot. */
export function askSlot(
  run: TableSlots,
  { slot, protocol }: { readonly slot: number; readonly protocol: Protocol },
  step: BatchStep,
): TableWalk<Buffer> {
  return untilRead(run, () => render(protocol, (reply) => run.runIn(slot, step, reply)));
}

/** Does work that pauses often, and yields only when it has done a step's worth. */
export function* walkSteps<Result>(steps: Steps<Result>): TableWalk<Result> {
  for (let count = 1; ; count++) {
    const next = steps.next();
    if (next.done) return next.value;
    if (count % STEP_PAUSES === 0) yield;
  }
}

export function render(protocol: Protocol, write: (reply: ReplyWriter) => unknown): Buffer {
  slotReply.clear();
  slotReply.protocol = protocol;
  write(slotReply);
  return Buffer.from(slotReply.buf.subarray(0, slotReply.length));
}

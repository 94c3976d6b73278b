/** Commands without keys (DBSIZE, KEYS, SCAN, FLUSHDB) within a transaction over all slots of a table. */

import type { Argv } from "../base/argv.ts";
import type { TableReach } from "../commands/key-slots.ts";
import { joinLeaders } from "../commands/leader-join.ts";
import { ScanJoin } from "../commands/scan-join.ts";
import { MISS, type Transaction } from "../engine/transaction.ts";
import { ReplyWriter } from "../resp/reply.ts";
import { isNilReply } from "../resp/reply-scan.ts";
import type { BatchStep } from "./executor.ts";

/** A transaction needs all that it scans in memory at once, and the engine keeps some 65,000 scanned records. */
const MAX_SCANNED_KEYS = 50_000;
const TOO_MANY_KEYS = `ERR KEYS in a transaction or script takes databases of at most ${MAX_SCANNED_KEYS} keys: use SCAN, or send KEYS alone`;
const IN_STEPS = "ERR this command reads all slots in steps, so it cannot be part of a transaction or script";

/** The open run (table-run.ts). */
export interface TableSlots {
  readonly reach: TableReach;
  readonly seed: number;
  transactionOf(slot: number): Transaction;
  runIn(slot: number, step: BatchStep, reply: ReplyWriter): unknown;
  /** The slot that was read last has thrown MISS. */
  noteMiss(): void;
}

const slotReply = new ReplyWriter();

export function runOverTable(run: TableSlots, step: BatchStep, reply: ReplyWriter): void {
  const { fanOut } = step.command;
  const ask = (slot: number, argv = step.argv) => {
    slotReply.clear();
    slotReply.protocol = reply.protocol;
    run.runIn(slot, { command: step.command, argv }, slotReply);
    return Buffer.from(slotReply.buf.subarray(0, slotReply.length));
  };
  if (fanOut?.over !== "leaders") scan(run, step.argv, ask).write(reply);
  else if (fanOut.join === "keyRange") reply.error(IN_STEPS);
  else if (fanOut.join === "anyValue") reply.raw(findAny(run, ask));
  else if (fanOut.join === "arrays" && countKeys(run, step.argv) > MAX_SCANNED_KEYS) reply.error(TOO_MANY_KEYS);
  else joinLeaders({ join: fanOut.join, pick: 0 }, askAll(run, ask), reply);
}

/** It goes on after a miss, so that what all slots lack is read at once. */
function askAll(run: TableSlots, ask: (slot: number) => Buffer): Buffer[] {
  const replies: Buffer[] = [];
  let missedSlot: number | undefined;
  for (let slot = 0; slot < run.reach.slots; slot++) {
    try {
      replies.push(ask(slot));
    } catch (thrown) {
      if (thrown !== MISS) throw thrown;
      run.noteMiss();
      missedSlot = slot;
    }
  }
  if (missedSlot === undefined) return replies;
  // Whoever catches a MISS takes it for one of the slot that was read last.
  run.transactionOf(missedSlot);
  throw MISS;
}

function findAny({ reach: { slots }, seed }: TableSlots, ask: (slot: number) => Buffer): Buffer {
  for (let i = 0; ; i++) {
    const found = ask((seed + i) % slots);
    if (!isNilReply(found) || i === slots - 1) return found;
  }
}

function scan(run: TableSlots, argv: Argv, ask: (slot: number, question: Argv) => Buffer): ScanJoin {
  const join = new ScanJoin(argv, run.reach.slots);
  for (let keyCount = 0, isFirst = true; !join.isDone; isFirst = false) {
    keyCount += countIn(run, join.slot, argv);
    if (keyCount > MAX_SCANNED_KEYS && !isFirst) join.stop();
    else join.add(ask(join.slot, join.question()));
  }
  return join;
}

function countKeys(run: TableSlots, argv: Argv): number {
  let count = 0;
  for (let slot = 0; slot < run.reach.slots; slot++) count += countIn(run, slot, argv);
  return count;
}

function countIn(run: TableSlots, slot: number, { database }: Argv): number {
  const tx = run.transactionOf(slot);
  tx.database = database;
  return tx.recordCount();
}

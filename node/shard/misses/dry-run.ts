/**
 * Finds a command's uncached data by executing it without effect. A lasting transaction cannot undo half of a write, so the write
 * itself must read synchronously. On a remote disk, dry runs come first, until one of them has no miss.
 */

import { Prng } from "../../base/prng.ts";
import { WHOLE_REPLY } from "../../commands/steps/reply-part.ts";
import { keyUses } from "../../commands/table/keys.ts";
import { descriptorsOffset, isRecordTree, recordPayloadStart, recordType } from "../../engine/format/record-format.ts";
import { MISS, type Transaction, View } from "../../engine/transaction.ts";
import { type SlotTransactions, TrialTransaction } from "../../engine/transactions/trial-transaction.ts";
import { walkPages } from "../../engine/trees/page-walk.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { KeyedCommand } from "../long-runs/key-set.ts";
import type { SlotData, TransactionStamp } from "../slot-data.ts";

/** A quick command with at most this many arguments reads only a few records and pages. An XADD that trims has more. */
const FEW_ARGUMENTS = 6;
/** A value of at most this size has only a few pages. */
const SMALL_VALUE_BYTES = 16 * 1024;

interface DryRunPlace {
  /** The transaction of the command's slot. */
  readonly tx: Transaction;
  /** The transactions of all slots, if the keys may be in several. */
  readonly slots?: SlotTransactions;
  /** Whether the keys are in several slots, so that the changed values may be logged whole. */
  readonly isAcross?: boolean;
  /** The stamp, with the seed that the real execution will have. */
  readonly stamp: TransactionStamp;
  /** The writer whose limits apply. Its contents do not change. */
  readonly reply: ReplyWriter;
}

/** Whether a write may need more than a few disk reads. A quick write may if it returns data, as GETDEL and LPOP do. */
export function mayReadMuch({ command, argv }: KeyedCommand): boolean {
  if (!command.isQuick || argv.count > FEW_ARGUMENTS) return true;
  return keyUses(command, argv)?.some(({ access }) => access.needsRead) === true;
}

/** Whether a write within one slot needs no dry run, because the whole slot is cached, or its only key is cached and small. */
export function isInMemory({ command: { hasOneKey, keys }, argv }: KeyedCommand, data: SlotData): boolean {
  if (data.space.isComplete) return true;
  if (!hasOneKey || keys.kind !== "range" || keys.first >= argv.count) return false;
  const key = { buf: argv.buf, start: argv.start(keys.first), end: argv.end(keys.first) };
  const sizeBytes = data.peekBytes(argv.database, key);
  return sizeBytes > 0 && sizeBytes <= SMALL_VALUE_BYTES;
}

/** Returns false after a MISS. Other errors are left to the real execution. */
export function dryRun({ command, argv }: KeyedCommand, { tx, slots, isAcross, stamp, reply }: DryRunPlace): boolean {
  const below = slots ?? { slotOf: () => 0, transactionOf: () => tx };
  const { nowMs, hashKey, loads } = tx;
  const trial = new TrialTransaction(below, { nowMs, hashKey, loads, random: new Prng(stamp.seed) });
  const mark = reply.mark();
  trial.database = argv.database;
  try {
    command.execute({ argv, reply, tx: trial, part: WHOLE_REPLY, stamp });
    if (isAcross && command.effects === undefined) readChangedPages(trial);
    return true;
  } catch (thrown) {
    return thrown !== MISS;
  } finally {
    reply.rewind(mark);
  }
}

/** Reads every page of the changed values. A RENAME itself reads none, but logging its value in another slot does. */
function readChangedPages(trial: TrialTransaction): void {
  const page = new View();
  for (const { value: buf } of trial.changes) {
    if (buf === undefined || !isRecordTree(buf, 0)) continue;
    const first = recordPayloadStart(buf, 0) + descriptorsOffset(recordType(buf, 0));
    for (let at = first; at < buf.length; at += DESCRIPTOR_BYTES) for (const _ of walkPages(trial, { buf, at }, page));
  }
}

/**
 * Turns a write over several slots into single-key commands. This is needed because each slot's log is replayed on its own.
 * The original command first runs as a trial, which is not committed. The trial gives the reply and the changed keys.
 * The single-key commands then make the same changes, and only they are logged.
 *
 * By default, each changed value is logged whole: as a RESTORE or, if it is large, as its pages (staged-pages.ts).
 * That is expensive for a small change to a large collection. So a command such as SMOVE needs an `effects` rule in its row.
 */

import type { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { descriptorsOffset } from "../../engine/format/record-format.ts";
import type { TrialChange } from "../../engine/transactions/trial-transaction.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import { dumpAsRdb } from "../keys/dump-rdb.ts";
import { moduleTypeOf } from "../keys/module-types.ts";
import { finishUnlessLong } from "../steps/in-steps.ts";
import { requireMemory } from "../steps/work-memory.ts";
import type { EffectRule, Trial } from "../table/command.ts";
import { PagedValue, PIECE_BYTES, pageBytesOf } from "./paged-value.ts";

/** The offsets of the element count and of the size in a tree descriptor (docs/formats/keys.md). */
const COUNT_OFFSET = 16;
const SIZE_OFFSET = 24;
/** A restored value is in memory four times: as the payload, the RESTORE command, the new value and the log entry. */
const COPIES = 4;

export const blockingPopEffects: EffectRule = ({ command, argv, tx }) =>
  tx.changes.map(({ key }) => present(command.overKey, "the pop of one key")(argv, key));

/** The effect rule of LMPOP and ZMPOP: the same command with the same options, for only the key that changed. */
export const numberedPopEffects: EffectRule = ({ argv, tx }) =>
  tx.changes.map(({ key }) =>
    argv.derive(argv.view(0), 1, key, ...viewsOf(argv, 2 + Number(argv.text(1)), argv.count)),
  );

export interface Effects {
  /** The single-key commands. Each owns its buffer. */
  readonly commands: readonly Argv[];
  /**
   * A large value that is logged as pages, and whose PUTPAGES and SETPAGES commands are not built yet.
   * They must come before `commands`, because building them reads the data as the trial run left it.
   */
  readonly paged?: PagedValue | undefined;
}

/**
 * Returns single-key commands that make the same changes as the trial run of a multi-slot command.
 * @throws MISS if data is not cached, LONG if the work needs several turns, or `CommandRefused` if memory is short.
 */
export function findEffects(trial: Trial): Effects {
  const commands = trial.command.effects?.(trial);
  return commands === undefined ? finishUnlessLong(replaceValues(trial)) : { commands };
}

/**
 * Returns commands that replace each key that the trial run changed. This is the default for a command without an `effects` rule.
 * A deleted key gets a DEL, and any other key a RESTORE. One large value may be logged as pages instead (`paged`).
 */
export function* replaceValues(trial: Omit<Trial, "mark">): Steps<Effects> {
  const commands: Argv[] = [];
  let paged: PagedValue | undefined;
  for (const change of trial.tx.changes) {
    const { value } = change;
    // Transfer at most one value per command as pages. Each slot has only one stage to receive pages, so two commands that each
    // needed two stages could deadlock.
    if (paged === undefined && value !== undefined && pageBytesOf(value) >= PIECE_BYTES) {
      paged = new PagedValue(trial.tx, { ...change, value });
    } else commands.push(yield* replaceValue(trial, change));
  }
  return { commands, paged };
}

function* replaceValue(trial: Omit<Trial, "mark">, { database, key }: TrialChange): Steps<Argv> {
  const { command, argv, tx, reply } = trial;
  const record = new LiveRecord();
  const removal = argv.derive("DEL", key);
  // Use the changed key's database. With COPY … DB, it is not the database that the client has selected.
  removal.database = database;
  tx.database = database;
  if (!record.findArgument(tx, removal, 1)) return removal;
  requireMemory(reply, command.name, COPIES * estimateBytes(record));
  const { expireAtMs } = record;
  return removal.derive(
    "RESTORE",
    key,
    expireAtMs,
    yield* dumpAsRdb({ tx, argv: removal, record, hasActiveTimes: reply.isRedis74 }),
    "REPLACE",
    "ABSTTL",
  );
}

/**
 * Estimates the size of the DUMP payload of `record`.
 * A sparse string is dumped with all its zero bytes, so its length (the tree's count) is used where that exceeds its stored size.
 */
function estimateBytes(record: LiveRecord): number {
  if (!record.isTree) return record.payloadSize;
  const moduleType = moduleTypeOf(record);
  if (moduleType !== undefined) return moduleType.payloadBytes(record);
  const at = record.payloadStart + descriptorsOffset(record.type);
  const descriptor = record.buf.subarray(at, at + DESCRIPTOR_BYTES);
  return Math.max(Number(descriptor.readBigUInt64BE(COUNT_OFFSET)), Number(descriptor.readBigUInt64BE(SIZE_OFFSET)));
}

export function viewsOf(argv: Argv, from: number, to: number): Buffer[] {
  return Array.from({ length: to - from }, (_, i) => argv.view(from + i));
}

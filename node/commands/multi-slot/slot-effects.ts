/**
 * Expresses the effects of a multi-slot command as single-key commands. Those commands are executed and logged, because each
 * slot's log is replayed independently. The original command first runs in a trial, which yields its reply and the keys that it
 * changes.
 *
 * By default, a changed value is written whole: with RESTORE, or as its stored pages if it is large (staged-pages.ts). A command
 * that changes only part of a collection needs an `effects` rule in its row. Otherwise its cost would grow with the collection.
 */

import type { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { descriptorsOffset } from "../../engine/format/record-format.ts";
import type { TrialChange } from "../../engine/transactions/trial-transaction.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import { levelTooLowText } from "../../meta/protocol-version.ts";
import { dumpAsRdb, restoreLevelOf } from "../keys/dump-rdb.ts";
import { moduleTypeOf } from "../keys/module-types.ts";
import { finishUnlessLong } from "../steps/in-steps.ts";
import { refuseWork, requireMemory } from "../steps/work-memory.ts";
import type { EffectRule, Trial } from "../table/command.ts";
import { PagedValue, PIECE_BYTES, pageBytesOf } from "./paged-value.ts";
import { STAGED_PAGES_LEVEL } from "./staged-pages.ts";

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
  /** A large value whose commands are not built yet. Building them reads the trial's state, so they must come before `commands`. */
  readonly paged?: PagedValue | undefined;
}

/** Returns the commands that reproduce the trial's changes. @throws MISS, LONG, or `CommandRefused` if memory is short. */
export function findEffects(trial: Trial): Effects {
  const commands = trial.command.effects?.(trial);
  return commands === undefined ? finishUnlessLong(replaceValues(trial)) : { commands };
}

/** Returns the default effects, for a command without an `effects` rule: staged pages, a DEL or a RESTORE for each changed key. */
export function* replaceValues(trial: Omit<Trial, "mark">): Steps<Effects> {
  const mayPage = (trial.stamp?.level ?? STAGED_PAGES_LEVEL) >= STAGED_PAGES_LEVEL;
  const commands: Argv[] = [];
  let paged: PagedValue | undefined;
  for (const change of trial.tx.changes) {
    const { value } = change;
    // Stage at most one value per command, so that two commands can never wait for each other's stage.
    if (mayPage && paged === undefined && value !== undefined && pageBytesOf(value) >= PIECE_BYTES) {
      paged = new PagedValue(trial.tx, { ...change, value });
    } else commands.push(yield* replaceValue(trial, change));
  }
  return { commands, paged };
}

function* replaceValue(trial: Omit<Trial, "mark">, { database, key }: TrialChange): Steps<Argv> {
  const { command, argv, tx, reply, stamp } = trial;
  const record = new LiveRecord();
  const removal = argv.derive("DEL", key);
  // COPY may write to another database than its own.
  removal.database = database;
  tx.database = database;
  if (!record.findArgument(tx, removal, 1)) return removal;
  // A new leader can briefly hold a value whose feature level it has not yet learned of.
  // Refuse the command, as the RESTORE would fail.
  const level = restoreLevelOf(record);
  if (level > (stamp?.level ?? level)) refuseWork(reply, levelTooLowText(command.name, level));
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
 * Estimates the size of the DUMP payload of `record`. For a string, the tree's count includes the holes, which the payload spells
 * out.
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

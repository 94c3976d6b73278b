/**
 * What a command over keys of several slots does, as commands of one key each. Each slot's log is replayed by itself, so
 * these are what is executed and logged. The command itself has run in a trial before, which gave its reply and the keys
 * that it changes.
 *
 * A value that is replaced goes whole: by RESTORE, or as its stored pages if it is large (staged-pages.ts). Commands that change
 * a part of a collection need `effects` in their row, or their cost would grow with the collection.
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

/** Where a descriptor has its count of elements and its size (docs/formats/keys.md). */
const COUNT_OFFSET = 16;
const SIZE_OFFSET = 24;
/** The payload, its command, the new value and the log's entry. */
const COPIES = 4;

export const blockingPopEffects: EffectRule = ({ command, argv, tx }) =>
  tx.changes.map(({ key }) => present(command.overKey, "the pop of one key")(argv, key));

/** LMPOP and ZMPOP, whose options stand behind their keys. */
export const numberedPopEffects: EffectRule = ({ argv, tx }) =>
  tx.changes.map(({ key }) =>
    argv.derive(argv.view(0), 1, key, ...viewsOf(argv, 2 + Number(argv.text(1)), argv.count)),
  );

export interface Effects {
  /** In memory of their own. */
  readonly commands: readonly Argv[];
  /** One more key, whose commands are still to be made. They read the trial, so they come first. */
  readonly paged?: PagedValue | undefined;
}

/** What has the trial's effect. @throws MISS, LONG, or `CommandRefused` for want of memory. */
export function findEffects(trial: Trial): Effects {
  const commands = trial.command.effects?.(trial);
  return commands === undefined ? finishUnlessLong(replaceValues(trial)) : { commands };
}

/** The effects of a command that has no rule: pages, a DEL or a RESTORE for each key that it has changed. */
export function* replaceValues(trial: Omit<Trial, "mark">): Steps<Effects> {
  const mayPage = (trial.stamp?.level ?? STAGED_PAGES_LEVEL) >= STAGED_PAGES_LEVEL;
  const commands: Argv[] = [];
  let paged: PagedValue | undefined;
  for (const change of trial.tx.changes) {
    const { value } = change;
    // A command needs one stage at most, so two commands never wait for each other's.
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
  // A new leader can hold a value a moment before it hears of the level that brought it. The RESTORE would then fail.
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

/** Estimates the size of the value that `record` stands at. The count of a string's tree includes its holes, which a payload fills. */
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

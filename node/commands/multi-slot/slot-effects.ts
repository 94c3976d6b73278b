/**
 * What a command over keys of several slots does, as commands of one key each. Each slot's log is replayed by itself, so
 * these are what is executed and logged. The command itself has run in a trial before, which gave its reply and the keys
 * that it changes.
 *
 * A value that is replaced goes whole, by RESTORE. Commands that change a part of a collection need a rule here, or
 * their cost would grow with the collection.
 */

import type { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { descriptorsOffset } from "../../engine/record-format.ts";
import { DESCRIPTOR_BYTES } from "../../engine/tree-pages.ts";
import type { TrialChange, TrialTransaction } from "../../engine/trial-transaction.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { lineEnd } from "../../resp/reply-scan.ts";
import { dumpAsRdb } from "../keys/dump-rdb.ts";
import { finishUnlessLong } from "../steps/in-steps.ts";
import { requireMemory } from "../steps/work-memory.ts";
import { readRequest } from "../stream/stream-read-request.ts";
import type { DataCommand } from "../table/command.ts";

/** A command that has run in a trial and has changed something there. */
export interface Trial {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly tx: TrialTransaction;
  /** Its reply begins at `mark`. */
  readonly reply: ReplyWriter;
  readonly mark: number;
}

type Rule = (trial: Trial) => Argv[];

/** Where a descriptor has its count of elements and its size (docs/formats/keys.md). */
const COUNT_OFFSET = 16;
const SIZE_OFFSET = 24;
/** The payload, its command, the new value and the log's entry. */
const COPIES = 4;

const setPairs: Rule = ({ argv }) =>
  Array.from({ length: argv.count >>> 1 }, (_, i) => argv.derive("SET", argv.view(2 * i + 1), argv.view(2 * i + 2)));

const popWaiting: Rule = ({ command, argv, tx }) =>
  tx.changes.map(({ key }) => present(command.overKey, "the pop of one key")(argv, key));

/** LMPOP and ZMPOP, whose options stand behind their keys. */
const popNumbered: Rule = ({ argv, tx }) =>
  tx.changes.map(({ key }) =>
    argv.derive(argv.view(0), 1, key, ...viewsOf(argv, 2 + Number(argv.text(1)), argv.count)),
  );

const moveElement: Rule = ({ argv, reply, mark }) => {
  const [from, to] = argv.count >= 5 ? [argv.text(3), argv.text(4)] : ["RIGHT", "LEFT"];
  const element = reply.buf.subarray(lineEnd(reply.buf, mark), reply.length - 2);
  return [argv.derive(`${from[0]}POP`, argv.view(1)), argv.derive(`${to[0]}PUSH`, argv.view(2), element)];
};

const moveMember: Rule = ({ argv }) => [
  argv.derive("SREM", argv.view(1), argv.view(3)),
  argv.derive("SADD", argv.view(2), argv.view(3)),
];

const readGroups: Rule = ({ argv, tx }) => {
  const request = readRequest(argv, true);
  if (typeof request === "string") return [];
  const { firstKey, keyCount } = request;
  const changed = new Set(tx.changes.map(({ key }) => key.toString("latin1")));
  return viewsOf(argv, firstKey, firstKey + keyCount).flatMap((key, i) =>
    changed.has(key.toString("latin1"))
      ? [argv.derive(...viewsOf(argv, 0, firstKey), key, argv.view(firstKey + keyCount + i))]
      : [],
  );
};

const RULES: Readonly<Record<string, Rule>> = {
  mset: setPairs,
  msetnx: setPairs,
  blpop: popWaiting,
  brpop: popWaiting,
  blmpop: popWaiting,
  bzpopmin: popWaiting,
  bzpopmax: popWaiting,
  bzmpop: popWaiting,
  lmpop: popNumbered,
  zmpop: popNumbered,
  lmove: moveElement,
  blmove: moveElement,
  rpoplpush: moveElement,
  brpoplpush: moveElement,
  smove: moveMember,
  xreadgroup: readGroups,
};

/** The commands that have the trial's effect, in memory of their own. @throws MISS, LONG, or `ReplyTooLong` for want of memory. */
export function findEffects(trial: Trial): readonly Argv[] {
  return RULES[trial.command.name]?.(trial) ?? finishUnlessLong(replaceValues(trial));
}

/** The effects of a command that has no rule: a DEL or a RESTORE for each key that it has changed. */
export function* replaceValues(trial: Omit<Trial, "mark">): Steps<Argv[]> {
  const effects: Argv[] = [];
  for (const change of trial.tx.changes) effects.push(yield* replaceValue(trial, change));
  return effects;
}

function* replaceValue({ command, argv, tx, reply }: Omit<Trial, "mark">, { database, key }: TrialChange): Steps<Argv> {
  const record = new LiveRecord();
  const removal = argv.derive("DEL", key);
  // COPY may write to another database than its own.
  removal.database = database;
  tx.database = database;
  if (!record.findArgument(tx, removal, 1)) return removal;
  requireMemory(reply, command.name, COPIES * estimateBytes(record));
  const { expireAtMs } = record;
  return removal.derive(
    "RESTORE",
    key,
    expireAtMs,
    yield* dumpAsRdb({ tx, argv: removal, record }),
    "REPLACE",
    "ABSTTL",
  );
}

/** Of the value that `record` stands at. The count of a string's tree includes its holes, which a payload fills. */
function estimateBytes(record: LiveRecord): number {
  if (!record.isTree) return record.payloadSize;
  const at = record.payloadStart + descriptorsOffset(record.type);
  const descriptor = record.buf.subarray(at, at + DESCRIPTOR_BYTES);
  return Math.max(Number(descriptor.readBigUInt64BE(COUNT_OFFSET)), Number(descriptor.readBigUInt64BE(SIZE_OFFSET)));
}

function viewsOf(argv: Argv, from: number, to: number): Buffer[] {
  return Array.from({ length: to - from }, (_, i) => argv.view(from + i));
}

/**
 * Records a consumer's attempts to read or claim. Even an attempt that gets no entries creates the consumer.
 *
 * Only Redis 7.4's replies show when an existing consumer last tried.
 * So its empty polls are written only in tables that act as Redis 7.4, and even there only rarely (empty-polls.ts).
 */

import type { Argv } from "../../base/argv.ts";
import type { Consumer, StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import type { Stream } from "../../datatypes/stream/stream.ts";
import { noteVisit, type Visit } from "../../datatypes/stream/visits.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";

/** Records an attempt of the consumer in argument `nameIndex`, creating the consumer if needed. Returns the consumer's number. */
export function visit(
  context: DataContext,
  group: StreamGroup,
  { nameIndex, outcome }: { readonly nameIndex: number; readonly outcome: Visit["outcome"] },
): number {
  const name = context.argv.view(nameIndex);
  return noteVisit(group, { name, nowMs: context.tx.nowMs, level: levelOf(context), outcome });
}

/**
 * Refuses a client's command for a consumer that does not exist yet, if the table is above its hard ceiling.
 * @param groupIndex the argument that names a group of the open stream. The next one names the consumer.
 */
export function admitConsumer({ argv, reply, checkCeiling }: DataContext, stream: Stream, groupIndex: number): void {
  if (!reply.isLimited) return;
  checkCeiling?.(() => stream.findGroup(argv.view(groupIndex))?.findConsumer(argv.view(groupIndex + 1)) === undefined);
}

/** The indexes of the arguments that hold a stream's key and a consumer's name. */
interface ConsumerArguments {
  readonly keyIndex: number;
  readonly nameIndex: number;
}

/**
 * Whether an empty attempt must be written, because clients would notice its absence.
 * If only the times in XINFO are affected, it tries to remember the attempt in `emptyPolls` instead.
 */
export function showsEmptyVisit(context: DataContext, group: StreamGroup, at: ConsumerArguments): boolean {
  const { argv, reply, tx, emptyPolls } = context;
  const consumer = group.findConsumer(argv.view(at.nameIndex));
  if (consumer === undefined) return true;
  if (!reply.isRedis74) return false;
  const name = pollNameOf(context, at.keyIndex, [group.name, argv.view(at.nameIndex)]);
  const place = { table: context.table ?? 0, database: argv.database, key: argv.text(at.keyIndex) };
  return !emptyPolls?.note(name, { ...place, storedMs: consumer.triedMs, polledMs: tx.nowMs });
}

/** Returns when a consumer last tried to read or claim, including unlogged polls. The key must be argument 2, as in XINFO. */
export function lastAttemptMs(context: DataContext, group: StreamGroup, { name, triedMs }: Consumer): number {
  return context.emptyPolls?.lastAttemptMs(pollNameOf(context, 2, [group.name, name]), triedMs) ?? triedMs;
}

function pollNameOf({ table, argv }: DataContext, keyIndex: number, names: readonly Buffer[]): string {
  const texts = [argv.text(keyIndex), ...names.map((name) => name.toString("latin1"))];
  return [table, argv.database, ...texts.map(({ length }) => length), ...texts].join(" ");
}

/** Builds the write that records an empty XREADGROUP on one key. It is an XCLAIM of the id 0-0, which no entry has. */
export function emptyClaimOf(argv: Argv, groupIndex: number, keyIndex: number): Argv {
  return argv.derive("XCLAIM", argv.view(keyIndex), argv.view(groupIndex), argv.view(groupIndex + 1), 0, "0-0");
}

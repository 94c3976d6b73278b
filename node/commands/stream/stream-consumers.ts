/**
 * Records when a stream consumer tries to read or claim entries. An attempt creates the consumer even if it finds no entries.
 *
 * For an existing consumer, the time of such an empty attempt is visible only in the replies of Redis 7.4.
 * So it is stored only in tables that act as Redis 7.4. Even they usually keep it just in memory (empty-polls.ts).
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
 * Whether a consumer's read or claim that found no entries must still be stored and logged. It must if it creates the consumer.
 * Otherwise it only changes a time that XINFO shows in Redis 7.4. This function then tries to record the time in `emptyPolls`,
 * and returns true only if that fails.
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

/**
 * Builds the command that is logged when an XREADGROUP finds no entries in a stream.
 * It is an XCLAIM of the id 0-0, which cannot exist. So it claims nothing, and only records that the consumer was seen.
 */
export function emptyClaimOf(argv: Argv, groupIndex: number, keyIndex: number): Argv {
  return argv.derive("XCLAIM", argv.view(keyIndex), argv.view(groupIndex), argv.view(groupIndex + 1), 0, "0-0");
}

/**
 * How reads and claims note their consumer. An attempt that gets nothing creates it too. Only Redis 7.4's replies show
 * when a known consumer last tried, so in other tables its polling writes nothing. In those of 7.4 it writes rarely (empty-polls.ts).
 */

import type { Argv } from "../../base/argv.ts";
import type { Consumer, StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import type { Stream } from "../../datatypes/stream/stream.ts";
import { noteVisit, type Visit } from "../../datatypes/stream/visits.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";

/** Answers the number of the consumer that is named in argument `nameIndex`. */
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

/** Where a command has the key of a stream and the name of a consumer. */
interface ConsumerArguments {
  readonly keyIndex: number;
  readonly nameIndex: number;
}

/** Whether clients could tell that an empty attempt was not written. If only XINFO could, it is remembered for that. */
export function showsEmptyVisit(context: DataContext, group: StreamGroup, at: ConsumerArguments): boolean {
  const { argv, reply, tx, emptyPolls } = context;
  const consumer = group.findConsumer(argv.view(at.nameIndex));
  if (consumer === undefined) return true;
  if (!reply.isRedis74) return false;
  const name = pollNameOf(context, at.keyIndex, [group.name, argv.view(at.nameIndex)]);
  const place = { table: context.table ?? 0, database: argv.database, key: argv.text(at.keyIndex) };
  return !emptyPolls?.note(name, { ...place, storedMs: consumer.triedMs, polledMs: tx.nowMs });
}

/** When a consumer of the stream in argument 2, as XINFO has it, last tried to read or claim. */
export function lastAttemptMs(context: DataContext, group: StreamGroup, { name, triedMs }: Consumer): number {
  return context.emptyPolls?.lastAttemptMs(pollNameOf(context, 2, [group.name, name]), triedMs) ?? triedMs;
}

function pollNameOf({ table, argv }: DataContext, keyIndex: number, names: readonly Buffer[]): string {
  const texts = [argv.text(keyIndex), ...names.map((name) => name.toString("latin1"))];
  return [table, argv.database, ...texts.map(({ length }) => length), ...texts].join(" ");
}

/** The write that notes an empty attempt of XREADGROUP on one of its keys: a claim of an id that no entry has. */
export function emptyClaimOf(argv: Argv, groupIndex: number, keyIndex: number): Argv {
  return argv.derive("XCLAIM", argv.view(keyIndex), argv.view(groupIndex), argv.view(groupIndex + 1), 0, "0-0");
}

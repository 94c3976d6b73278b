/**
 * How reads and claims note their consumer. An attempt that gets nothing creates it too. Only Redis 7.4's replies show
 * when a known consumer last tried, so in other tables its polling writes nothing.
 */

import type { Argv } from "../../base/argv.ts";
import type { StreamGroup } from "../../datatypes/stream-group.ts";
import { noteVisit, type Visit } from "../../datatypes/stream-visits.ts";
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

/** Whether this table's clients could tell that an empty attempt was not noted. */
export function showsEmptyVisit({ argv, reply }: DataContext, group: StreamGroup, nameIndex: number): boolean {
  return reply.isRedis74 || group.findConsumer(argv.view(nameIndex)) === undefined;
}

/** The write that notes an empty attempt of XREADGROUP on one of its keys: a claim of an id that no entry has. */
export function emptyClaimOf(argv: Argv, groupIndex: number, keyIndex: number): Argv {
  return argv.derive("XCLAIM", argv.view(keyIndex), argv.view(groupIndex), argv.view(groupIndex + 1), 0, "0-0");
}

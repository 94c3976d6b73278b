/**
 * `pika accept-loss`: brings a table's slots back into service after a permanent loss of replicas.
 * - A slot whose data no node has any more is recreated empty.
 * - A slot of a consistent table that has lost most of its voters gets a new majority. Acknowledged writes may be lost.
 * With `--archive`, it only ends the backup's problem `ArchiveLost`.
 */

import { countOf, pluralize } from "../../../node/base/text/count-of.ts";
import type { ArchiveLossReply } from "../../../node/meta/api/backup-api.ts";
import type { StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { AcceptLossRequest } from "../../../node/meta/api/node-steps-api.ts";
import type { Output } from "../output.ts";
import { atEpoch } from "./at-epoch.ts";

export interface LossSource {
  status(): Promise<StatusReply>;
  table(name: string): Promise<TableReply>;
  acceptLoss(name: string, request: AcceptLossRequest): Promise<{ readonly epoch: number }>;
}

/** Runs `pika accept-loss`, and prints what changed. @throws OperatingError if the manager refuses the request. */
export async function runAcceptLoss(source: LossSource, table: string, output: Output): Promise<void> {
  const {
    total,
    withLeader,
    lost,
    withoutMajority = 0,
    isChanged,
  } = await atEpoch(source, async (expectedEpoch) => {
    const { slots } = await source.table(table);
    const isNeeded = slots.lost > 0 || (slots.withoutMajority ?? 0) > 0;
    return {
      ...slots,
      isChanged: isNeeded && (await source.acceptLoss(table, { expectedEpoch })).epoch !== expectedEpoch,
    };
  });
  // The manager leaves a slot without a majority if one of its nodes is down, and does not say so in its reply.
  // So read the table again to count those slots.
  const stuck =
    isChanged && withoutMajority > 0 ? ((await source.table(table)).slots.withoutMajority ?? 0) : withoutMajority;
  const recreated = isChanged ? lost : 0;
  // Count the slots that got a new majority from their surviving replicas. Start from all slots that had no majority.
  // Subtract those that still have none (`stuck`), and those that had lost every replica and are now empty (`recreated`).
  const replaced = Math.max(0, withoutMajority - stuck - recreated);
  if (recreated > 0)
    output.line(
      `${recreated} of ${countOf(total, "slot")} of ${table} ${pluralize(recreated, "was", "were")} recreated empty`,
    );
  if (replaced > 0)
    output.line(
      `the lost majority of ${replaced} of ${countOf(total, "slot")} of ${table} was replaced: acknowledged writes may be lost`,
    );
  if (recreated + replaced === 0) output.line(`no slot of ${table} is known to be lost: nothing was changed`);
  if (stuck > 0)
    output.line(
      `${countOf(stuck, "slot still has", "slots still have")} no majority: \`pika status\` names the nodes and the remedy`,
    );
  const waiting = total - withLeader - recreated - replaced - stuck;
  if (waiting > 0)
    output.line(
      `${countOf(waiting, "slot without a leader is", "slots without a leader are")} unchanged: a node may still have the data`,
    );
}

/** Runs `pika accept-loss --archive`. Errors of the manager client are passed on. */
export async function runAcceptArchiveLoss(
  source: { acceptArchiveLoss(): Promise<ArchiveLossReply> },
  output: Output,
): Promise<void> {
  const { tables } = await source.acceptArchiveLoss();
  if (tables.length === 0) output.line("the archive is not known to have lost its history: nothing was changed");
  for (const table of tables) output.line(`the loss of the earlier history of table ${table} is accepted`);
}

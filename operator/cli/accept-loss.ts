/** `pika accept-loss`: recreates, as empty slots, those slots of a table whose data is on no node. */

import type { AcceptLossRequest, StatusReply, TableReply } from "../../node/meta/manager-api.ts";
import { atEpoch } from "./at-epoch.ts";
import type { Output } from "./output.ts";

export interface LossSource {
  status(): Promise<StatusReply>;
  table(name: string): Promise<TableReply>;
  acceptLoss(name: string, request: AcceptLossRequest): Promise<{ readonly epoch: number }>;
}

/** @throws the client's OperatingError where the step is refused. */
export async function runAcceptLoss(source: LossSource, table: string, output: Output): Promise<void> {
  const { total, withLeader, lost, isChanged } = await atEpoch(source, async (expectedEpoch) => {
    const { slots } = await source.table(table);
    return {
      ...slots,
      isChanged: slots.lost > 0 && (await source.acceptLoss(table, { expectedEpoch })).epoch !== expectedEpoch,
    };
  });
  if (isChanged) output.line(`${lost} of ${total} slots of ${table} were recreated empty`);
  else output.line(`no slot of ${table} is known to be lost: nothing was changed`);
  const waiting = total - withLeader - (isChanged ? lost : 0);
  if (waiting > 0) output.line(`${waiting} slots without a leader are unchanged: a node may still have their data`);
}

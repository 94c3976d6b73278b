/** Decides whether the default clients of the simulation may get `outcome unknown` for a write. */

import { GAP_MARK_NAME } from "../../../../node/binlog/receipts/gap-mark.ts";
import type { CallTarget } from "../../../../node/calls/slot-call.ts";
import { MIN_TERM_LEAP } from "../../../../node/meta/topology/voters.ts";
import type { Machine, NodeProcess } from "../machine.ts";

/** Call this when the write is sent, and the returned function with its reply. That fails the run for a doubt without an excuse. */
export function watchOutcome(node: NodeProcess, target: CallTarget): (reply: string) => void {
  const { world, machines } = node.machine.around;
  const { table, slot } = target;
  const { calls, process } = node;
  const [sentMs, hadReceipts] = [process.monotonicMs(), table.hasReceipts];
  const term = calls?.routes.termOf(table.id, slot) ?? 0;
  const shardOn = (machine: Machine) => machine.node?.plane?.replicas.find(table.id, slot)?.shard;
  const cannotProve = (machine: Machine) =>
    machine.node?.calls?.tables.get(table.id)?.hasReceipts === false ||
    (shardOn(machine)?.log.leadTerm ?? 0) - term >= MIN_TERM_LEAP ||
    shardOn(machine)?.leadership?.findWriteStop?.(slot, false) === "stalled" ||
    machine.data.disk.files.files.keys().some((path) => path.endsWith(GAP_MARK_NAME));
  return (reply) => {
    if (!hadReceipts || calls === undefined || !reply.startsWith("-ERR outcome unknown")) return;
    const { routes } = calls;
    const mayHaveRunHere = (shardOn(node.machine)?.log.leadTerm ?? -1) >= term;
    const isLate = process.monotonicMs() - sentMs >= routes.waitMs;
    const isCutOff = routes.isCutOff(target, routes.table?.peerOf(table.id, slot));
    if (mayHaveRunHere || isLate || isCutOff || machines.some(cannotProve)) world.count("doubts excused");
    else world.fail(`needless doubt: ${node.machine.host} gave ${reply.trim()} in slot ${slot}`);
  };
}

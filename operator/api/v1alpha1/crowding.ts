/** Whether a table with `leaders: Together` is about to outgrow the one node that leads it, and the way out. Pure. */

import { formatBytes } from "../../../node/base/format-bytes.ts";
import type { NodeLoad, NodeReply, TableReply } from "../../../node/meta/manager-api.ts";

export interface Crowding {
  readonly reason: "DiskNearlyFull" | "ThreadNearlyFull";
  /** How the message begins. It changes only with the node, or with a step of the disk. */
  readonly head: string;
  readonly message: string;
}

/** Of the room on the disk, and of the thread's time. The rest is the time that one has to act in. */
const FULL_PERCENT = 80;
/** What was told holds until it is so much less, so that a load near the line is not told again and again. */
const RELIEF_PERCENT = 10;
const STEP_PERCENT = 5;
/** A table that is less of what its node stores is not what fills it. The log alone takes gigabytes. */
const LEAST_SHARE = 0.1;

/** @param told the reason that was told last, if it still stands. */
export function findCrowding(table: TableReply, nodes: readonly NodeReply[], told?: string): Crowding | undefined {
  const leader = findSoleLeader(table, nodes);
  if (leader === undefined) return undefined;
  const lineOf = (reason: Crowding["reason"]) => FULL_PERCENT - (reason === told ? RELIEF_PERCENT : 0);
  const { name, load } = leader;
  const { diskBytes, roomBytes = Number.POSITIVE_INFINITY, thread } = load;
  const usedPercent = (100 * diskBytes) / (diskBytes + roomBytes);
  if (usedPercent >= lineOf("DiskNearlyFull") && table.bytes >= LEAST_SHARE * diskBytes) {
    const head = `${name} leads all slots, and has used ${usedPercent - (usedPercent % STEP_PERCENT)} % of its disk`;
    const when = roomBytes === 0 ? "now" : `after ${formatBytes(roomBytes)} more`;
    const sizes = `the table has ${formatBytes(table.bytes)}, and writes are refused ${when}`;
    const message = `${head}: ${sizes}. Enlarge the volumes (spec.nodes.storage.size), or set leaders: Spread`;
    return { reason: "DiskNearlyFull", head, message };
  }
  if (thread?.mainTable !== table.id || thread.busyPercent < lineOf("ThreadNearlyFull")) return undefined;
  const head = `${name} leads all slots, and its one thread is busy`;
  const message = `${head} ${thread.busyPercent} % of the time, mostly with this table. Set leaders: Spread to use all nodes`;
  return { reason: "ThreadNearlyFull", head, message };
}

/** Undefined too while the slots gather, and while no living node says that it leads them. */
export function findSoleLeader(
  { id, isTogether }: TableReply,
  nodes: readonly NodeReply[],
): { readonly name: string; readonly load: NodeLoad } | undefined {
  if (isTogether !== true) return undefined;
  const leader = nodes.find(({ isAlive, load }) => isAlive && load?.tables.some(([table]) => table === id));
  return leader?.load ? { name: leader.name, load: leader.load } : undefined;
}

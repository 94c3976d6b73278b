/**
 * Which nodes are short of disk space or cannot write, for the manager's status, the conditions and `pika status`. Pure.
 * The messages contain no figure that changes with each write, so a condition that quotes them is written once.
 */

import { lowRoomBytes } from "../../../node/meta/disk-report.ts";
import type { NodeLoad, NodeReply } from "../../../node/meta/manager-api.ts";

/** The worst first. */
export const DISK_REASONS = ["DiskFull", "DiskWriteFailed", "DiskSpaceLow"] as const;
export type DiskReason = (typeof DISK_REASONS)[number];

export interface DiskFault {
  readonly reason: DiskReason;
  readonly nodes: readonly NodeReply[];
  /** One of these nodes leads slots and refuses their writes. */
  readonly refusesWrites: boolean;
  readonly message: string;
}

const REASON_OF_STATE: ReadonlyMap<string, DiskReason> = new Map([
  ["Full", "DiskFull"],
  ["WriteFailed", "DiskWriteFailed"],
  ["Low", "DiskSpaceLow"],
]);
const MAX_NAMES = 5;
const MORE_SPACE = "Raise spec.nodes.storage.size, add nodes or delete data";

/**
 * One fault for each reason, the worst first. Nodes that are down are left out.
 * @param previous the reason that was reported last. It provides the hysteresis for nodes that report no state themselves.
 */
export function findDiskFaults(nodes: readonly NodeReply[], previous?: string): DiskFault[] {
  const members = nodes.filter(({ state, isAlive }) => state !== "retired" && isAlive);
  return DISK_REASONS.flatMap((reason) => {
    const found = members.filter(({ load }) => load && reasonOf(load, previous) === reason);
    if (found.length === 0) return [];
    const refusesWrites = reason !== "DiskSpaceLow" && found.some(({ leads }) => leads > 0);
    return [{ reason, nodes: found, refusesWrites, message: describe(reason, found, refusesWrites) }];
  });
}

function reasonOf({ disk, roomBytes, diskBytes }: NodeLoad, previous: string | undefined): DiskReason | undefined {
  if (disk !== undefined) return REASON_OF_STATE.get(disk.state);
  if (roomBytes === undefined) return undefined;
  // The node or its manager runs 0.2.0: only the room is known.
  const lowBytes = lowRoomBytes(diskBytes, 0);
  if (roomBytes <= (previous === "DiskFull" ? lowBytes / 10 : 0)) return "DiskFull";
  return roomBytes < (previous === undefined ? 1 : 1.5) * lowBytes ? "DiskSpaceLow" : undefined;
}

function describe(reason: DiskReason, nodes: readonly NodeReply[], refusesWrites: boolean): string {
  const shown = nodes.slice(0, MAX_NAMES).map(({ name, load }) => {
    const errorCode = load?.disk?.errorCode;
    return errorCode === undefined || errorCode === "ENOSPC" ? name : `${name} (${errorCode})`;
  });
  const names = `${shown.join(", ")}${nodes.length > MAX_NAMES ? ` and ${nodes.length - MAX_NAMES} more` : ""}`;
  if (reason === "DiskSpaceLow") return `disk space is low on ${names}. ${MORE_SPACE}`;
  const spared = "no slot is led there, so clients can still write, but replicas there can fall behind";
  if (reason === "DiskFull") {
    return `the disk is full on ${names}: ${refusesWrites ? "writes to the slots led there are refused" : spared}. ${MORE_SPACE}`;
  }
  const effect = refusesWrites ? "writes to the slots led there fail" : spared;
  return `the disk fails writes on ${names}: ${effect}. Check the volume and the kernel log`;
}

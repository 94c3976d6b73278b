/** A table's quota as calls and connections see it. node/quota implements it, and only a table with a quota has one. */

import type { DataCommand } from "../commands/table/command.ts";
import type { EvictionPolicy } from "../meta/tables/table-quota.ts";

/** A connection, as the limit on commands sees it. */
export interface ThrottledClient {
  wake(): void;
}

export interface TableLimits {
  readonly maxBytes: number | undefined;
  readonly policy: EvictionPolicy;
  /** The size of all slots, as far as this node knows. */
  readonly usedBytes: number;
  /** By all nodes, since this one started or its statistics were reset. */
  readonly evictedKeys: number;
  /** Set while the restore of the table's `spec.restore` runs. The limit on commands and the hard ceiling do not apply then. */
  hasDeclaredRestore: boolean;
  /** Whether the client's next command may run. After false, the client is woken when it may. */
  admits(client: ThrottledClient): boolean;
  /** A command that was admitted has been dispatched. */
  charge(client: ThrottledClient): void;
  /** Scripts have called so many commands. */
  noteScriptCalls(count: number): void;
  /** The error for a command that grows the table, which counts as refused. Undefined while there is room. */
  refuseGrowth(): string | undefined;
  /** Whether the verified size is above the hard ceiling, also in a cache that is shrinking. */
  readonly exceedsCeiling: boolean;
  /** Whether writes that grow the table must wait: for eviction, or until the other leaders know of its growth. */
  readonly delaysGrowth: boolean;
  /** Calls `again` once, when such a write may no longer have to wait. */
  whenRoom(again: () => void): void;
}

/** The parts of a SlotCall that say whether it may grow its table. */
interface GrowingCall {
  readonly isWrite: boolean;
  readonly command?: DataCommand;
  readonly steps?: readonly { readonly command: DataCommand }[];
}

/** Whether a call has to wait for its table's quota. Deletions never do, unless they are split over several slots. */
export function waitsForRoom({ isWrite, command, steps }: GrowingCall, limits: TableLimits): boolean {
  if (!isWrite || !limits.delaysGrowth) return false;
  if (steps !== undefined) return steps.some((step) => mayGrow(step.command, limits));
  return command === undefined || mayGrow(command, limits);
}

function mayGrow(command: DataCommand, limits: TableLimits): boolean {
  // A script may write anything. DELOFTYPE is a program too, but it only deletes.
  if (command.isLimited || (command.isProgram && command.group === "scripting")) return true;
  // The ceiling refuses nothing while a cache can evict, so these commands must not outrun eviction either.
  return limits.exceedsCeiling && (command.canGrow || command.traits.includes("addsConsumer"));
}

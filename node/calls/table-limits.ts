/** A table's quota as calls and connections see it. node/quota implements it, and only a table with a quota has one. */

import type { DataCommand } from "../commands/table/command.ts";
import type { EvictionPolicy } from "../meta/tables/table-quota.ts";

/** A client connection that may have to wait for its table's quota of commands per second. */
export interface ThrottledClient {
  wake(): void;
}

export interface TableLimits {
  readonly maxBytes: number | undefined;
  readonly policy: EvictionPolicy;
  /** The size of all slots, as far as this node knows. */
  readonly usedBytes: number;
  /** False while `usedBytes` lacks a slot whose leader this node has not heard from. */
  readonly isSizeKnown: boolean;
  /** The number of keys that all nodes have evicted since this node started or reset its statistics. */
  readonly evictedKeys: number;
  /** Set while the restore of the table's `spec.restore` runs. The limit on commands and the hard ceiling do not apply then. */
  hasDeclaredRestore: boolean;
  /**
   * Returns whether the quota of commands per second lets the client's next command run now.
   * If not, `client.wake` is called once the command may run.
   */
  admits(client: ThrottledClient): boolean;
  /** Counts one command against the quota of commands per second. Call it after dispatching a command that `admits` has allowed. */
  charge(client: ThrottledClient): void;
  /** Counts commands that scripts have called. */
  noteScriptCalls(count: number): void;
  /**
   * Returns the error for a command that would grow a full table, and counts the refusal.
   * Returns undefined while the table has room.
   */
  refuseGrowth(): string | undefined;
  /**
   * Whether the table's size is known to exceed its hard ceiling, a second limit well above `maxBytes`
   * (docs/operations/quotas.md). Only verified slot sizes count. It stays true while eviction is still working the size down.
   */
  readonly exceedsCeiling: boolean;
  /** Whether writes that grow the table must wait: for eviction, or until the other leaders know of its growth. */
  readonly delaysGrowth: boolean;
  /** Calls `again` once, when a write that `delaysGrowth` has held back may be able to run. */
  whenRoom(again: () => void): void;
}

/** The parts of a SlotCall that say whether it may grow its table. */
interface GrowingCall {
  readonly isWrite: boolean;
  readonly command?: DataCommand;
  readonly steps?: readonly { readonly command: DataCommand }[];
}

/**
 * Whether a write must wait until its table has room under the size quota. A deletion in one slot never waits.
 * A command that is split over several slots is always treated as one that may add data.
 */
export function waitsForRoom({ isWrite, command, steps }: GrowingCall, limits: TableLimits): boolean {
  if (!isWrite || !limits.delaysGrowth) return false;
  if (steps !== undefined) return steps.some((step) => mayGrow(step.command, limits));
  return command === undefined || mayGrow(command, limits);
}

function mayGrow(command: DataCommand, limits: TableLimits): boolean {
  // Assume that every script may grow the table. `isProgram` alone does not identify a script: the internal DELOFTYPE also has
  // that flag, but only deletes.
  if (command.isLimited || (command.isProgram && command.group === "scripting")) return true;
  // Some commands that add data are normally exempt from the quota. Above the hard ceiling, they must wait too.
  // A table that can still evict keys does not refuse them, so they could otherwise add data faster than eviction removes it.
  return limits.exceedsCeiling && (command.canGrow || command.traits.includes("addsConsumer"));
}

/** The checks (gates) that can delay or refuse a call on a slot that this node serves. To add a gate, add a row to `passGates`. */

import { assert } from "../base/assert.ts";
import type { RefusalReply } from "../resp/memory-shortage.ts";
import type { Executors } from "../shard/executor.ts";
import type { KeyLock } from "../shard/long-runs/key-locks.ts";
import type { WriteStop } from "../shard/replica/leaderships.ts";
import type { ReservedKeys } from "./blocking/reserved-keys.ts";
import { requireCallMemory, UNMEASURED_CALL_BYTES } from "./call-memory.ts";
import type { RecentWrites } from "./core/recent-writes.ts";
import type { WriteThrottle } from "./core/write-throttle.ts";
import type { Backlog } from "./scheduling/backlog.ts";
import type { Turn } from "./scheduling/turn.ts";
import { stepsOf } from "./scripts/sliced-call.ts";
import type { TableHolds } from "./scripts/table-holds.ts";
import { isQuick, mayLeaveSlot, type SlotCall } from "./slot-call.ts";
import { waitsForRoom } from "./table-limits.ts";

/**
 * The largest `weightBytes` at which a quick command counts as light.
 * A light command is not timed, and is exempt from the turn's time budget for slow commands.
 */
const LIGHT_BYTES = 16 * 1024;

/** Why a call cannot run now. `passGates` explains each reason. */
export type GateWait = "held" | "locked" | "reserved" | WriteStop | "turnFull" | "delayed" | "overQuota" | "overShare";
type Stop = GateWait | RefusalReply;

export interface GatePace {
  /**
   * Whether the lane's calls wait for the next turn once this turn has reached its size limit.
   * False for the per-slot calls of a multi-slot command, because the command as a whole has already waited.
   */
  readonly takesTurns: boolean;
  /**
   * False in a lane of calls that a peer has forwarded. Only for such a lane does `passGates` enforce the table's share of the
   * thread on small commands. For a local client, the connection does that.
   */
  readonly mayForward?: boolean;
  /** Delays the lane's writes while the database is behind. Absent if the lane's writes are never delayed. */
  readonly throttle?: WriteThrottle | undefined;
}

export interface GateDeps {
  readonly executors: Executors;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly holds: Pick<TableHolds, "isAny" | "check" | "find">;
  /** Returns how many ms to delay the next write because the database is behind. */
  readonly writeDelayMs: () => number;
  readonly reserved: ReservedKeys;
  readonly recentWrites: RecentWrites;
}

/**
 * Runs the checks that can delay or refuse a call. Returns the result of the first check that stops the call, or undefined if the
 * call may run now. The checks form one expression and not an array of functions, so that V8 can inline them on this hot path.
 */
export function passGates(call: SlotCall, pace: GatePace, deps: GateDeps): Stop | undefined {
  const { isWrite, table } = call;
  const { holds } = deps;
  const throttle = isWrite ? pace.throttle : undefined;
  return (
    // A long script or EXEC holds the table.
    (holds.isAny && stopOf(holds.check(call))) ||
    // A command that runs in steps has locked one of the call's keys.
    (isWrite && deps.executors.changes.locks.isAny && findLock(call, deps) && "locked") ||
    // One of the call's keys is reserved for a blocked pop, while the leader checks that the pop's client is still there.
    // A script with exclusive use of the table ignores the reservation, because the pop is waiting for that script.
    (deps.reserved.isAny && deps.reserved.holds(call) && holds.find(table.id) === undefined && "reserved") ||
    // A synchronous leader lacks the followers for a write, or is waiting for them.
    (isWrite &&
      (table.isSynchronous || deps.executors.leaderships?.hasSyncSlots) &&
      findWriteStop(call, deps.executors)) ||
    // Other calls have used up this turn.
    (pace.takesTurns && deps.turn.isFull && "turnFull") ||
    // Flushes to the database are lagging, so writes are throttled.
    (throttle && mustDelay(call, throttle, deps) && "delayed") ||
    // The table is above its quota, and eviction has yet to make room.
    (throttle && table.limits && waitsForRoom(call, table.limits) && "overQuota") ||
    // The table has used up its share of the thread's time, so even a cheap call must wait in the backlog.
    (pace.mayForward === false && isLight(call) && deps.backlog.mustWait(table.id) && "overShare") ||
    // The node lacks the memory for a large call.
    (call.weightBytes > UNMEASURED_CALL_BYTES &&
      requireCallMemory(deps.executors.memory, call, holds.find(table.id) !== undefined)) ||
    undefined
  );
}

export function isLight(call: SlotCall): boolean {
  return call.weightBytes <= LIGHT_BYTES && isQuick(call);
}

/**
 * Returns the key lock that the call must wait for, or undefined. Locks are ignored while a long script has exclusive use of the
 * table. The locks' owners are waiting for that script, so waiting for them would deadlock.
 */
export function findLock(
  call: SlotCall,
  { executors, holds }: Pick<GateDeps, "executors" | "holds">,
): KeyLock | undefined {
  if (holds.find(call.table.id) !== undefined) return undefined;
  return executors.changes.locks.findBlocking(call.table.id, stepsOf(call));
}

/** A task is let through, because its parts pass the gates by themselves. */
function findWriteStop(call: SlotCall, executors: Executors): WriteStop | undefined {
  if (call.kind === "task") return undefined;
  const leadership = executors.find(call.table.id, call.slot)?.leadership;
  // After a restore or a standby's promotion, calls see the open table before replication has applied that topology.
  if (leadership === undefined) return call.table.isSynchronous ? "fewFollowers" : undefined;
  return leadership.findWriteStop?.(call.slot, mayLeaveSlot(call));
}

function stopOf(verdict: string | undefined): Stop | false {
  return verdict !== undefined && (verdict === "held" ? verdict : { error: verdict });
}

/**
 * Whether the write must be delayed because flushes to the database are lagging. Tables that write little are exempt, but only
 * for small, quick commands. Other commands can change far more data than the size of their arguments suggests.
 */
function mustDelay(call: SlotCall, throttle: WriteThrottle, deps: GateDeps): boolean {
  const delayMs = deps.writeDelayMs();
  if (delayMs <= 0) return false;
  assert(call.isWrite, "lagging flushes delay only writes");
  const { table, weightBytes } = call;
  const isSpared = isLight(call) && deps.recentWrites.isSpared(table.id, weightBytes);
  if (!isSpared && throttle.holds(delayMs, deps.turn.number, weightBytes <= LIGHT_BYTES)) return true;
  deps.recentWrites.note(table.id, weightBytes);
  return false;
}

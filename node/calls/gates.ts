/** The checks (gates) that can delay or refuse a call on a slot that this node serves. To add a gate, add a row to `passGates`. */

import type { RefusalReply } from "../resp/memory-shortage.ts";
import type { Executors } from "../shard/executor.ts";
import type { KeyLock } from "../shard/long-runs/key-locks.ts";
import type { ReservedKeys } from "./blocking/reserved-keys.ts";
import { requireCallMemory, UNMEASURED_CALL_BYTES } from "./call-memory.ts";
import type { RecentWrites } from "./core/recent-writes.ts";
import type { WriteThrottle } from "./core/write-throttle.ts";
import type { HeldReplies } from "./replies/held-replies.ts";
import type { Backlog } from "./scheduling/backlog.ts";
import type { Turn } from "./scheduling/turn.ts";
import { stepsOf } from "./scripts/sliced-call.ts";
import type { TableHolds } from "./scripts/table-holds.ts";
import { isQuick, needsFollowers, type SlotCall } from "./slot-call.ts";
import { waitsForRoom } from "./table-limits.ts";

/** A quick command of at most this weight runs in any turn, and is not timed. */
const LIGHT_BYTES = 16 * 1024;

/** Why a call must be tried again later. `passGates` explains each reason. */
export type GateWait =
  | "held"
  | "locked"
  | "reserved"
  | "fewFollowers"
  | "turnFull"
  | "delayed"
  | "overQuota"
  | "overShare";
type Stop = GateWait | RefusalReply;

export interface GatePace {
  /**
   * Whether the lane's calls wait when the turn is full. False for the parts of a call, because the parent call has already
   * waited.
   */
  readonly takesTurns: boolean;
  /**
   * False for calls that a peer has forwarded. Their small commands wait in `passGates` for their table's share of the thread.
   * A local client's commands wait for that share in the connection.
   */
  readonly mayForward?: boolean;
  /** Set for the Watch message of old peer protocols, which must be answered at once. */
  readonly cannotWait?: boolean;
  /** Delays the lane's writes while the database is behind. Absent if the lane's writes are never delayed. */
  readonly throttle?: WriteThrottle | undefined;
}

export interface GateDeps {
  readonly executors: Executors;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly held: HeldReplies;
  readonly holds: Pick<TableHolds, "isAny" | "check" | "find">;
  /** Returns how many ms to delay the next write because the database is behind. */
  readonly writeDelayMs: () => number;
  readonly reserved: ReservedKeys;
  readonly recentWrites: RecentWrites;
}

/**
 * Returns the verdict of the first row that stops the call, or undefined if the call may be executed now.
 * The rows form one expression, because every command passes here and V8 would not inline a table of functions.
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
    // Elements of one of the call's keys are on offer to a blocked pop.
    // A script that holds the table is exempt, because the pop waits for that script.
    (deps.reserved.isAny &&
      !pace.cannotWait &&
      deps.reserved.holds(call) &&
      holds.find(table.id) === undefined &&
      "reserved") ||
    // The slot has fewer followers than its table wants for a write.
    (isWrite && needsFollowers(call) && !deps.held.admits(call) && "fewFollowers") ||
    // Other calls have used up this turn.
    (pace.takesTurns && deps.turn.isFull && "turnFull") ||
    // The database is behind.
    (throttle && mustDelay(call, throttle, deps) && "delayed") ||
    // The table is above its quota, and eviction has yet to make room.
    (throttle && table.limits && waitsForRoom(call, table.limits) && "overQuota") ||
    // The table has had its share of the thread.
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
 * Returns the key lock that the call must wait for, or undefined. A script that holds the table ignores locks, because their
 * owners wait for the script.
 */
export function findLock(
  call: SlotCall,
  { executors, holds }: Pick<GateDeps, "executors" | "holds">,
): KeyLock | undefined {
  if (holds.find(call.table.id) !== undefined) return undefined;
  return executors.changes.locks.findBlocking(call.table.id, stepsOf(call));
}

function stopOf(verdict: string | undefined): Stop | false {
  return verdict !== undefined && (verdict === "held" ? verdict : { error: verdict });
}

/**
 * Whether the write must be delayed because the database is behind. Only a small, quick write can be spared the delay.
 * For other writes, the weight is a poor measure of how much they change.
 */
function mustDelay(call: SlotCall, throttle: WriteThrottle, deps: GateDeps): boolean {
  const delayMs = deps.writeDelayMs();
  if (delayMs <= 0) return false;
  const { table, weightBytes } = call;
  const isSpared = isLight(call) && deps.recentWrites.isSpared(table.id, weightBytes);
  if (!isSpared && throttle.holds(delayMs, deps.turn.number, weightBytes <= LIGHT_BYTES)) return true;
  deps.recentWrites.note(table.id, weightBytes);
  return false;
}

/** What keeps a call from being executed on a slot that this node serves. A feature that holds calls back adds a row to `passGates`. */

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
  /** False for the parts of a call, which has waited for its turn as a whole. */
  readonly takesTurns: boolean;
  /** False for the calls of peers. Their small commands wait for their table's share here, as a client's do in its connection. */
  readonly mayForward?: boolean;
  /** Set for the Watch message of old peer protocols, which must be answered at once. */
  readonly cannotWait?: boolean;
  /** Absent where its writes are not delayed while the database is behind. */
  readonly throttle?: WriteThrottle | undefined;
}

export interface GateDeps {
  readonly executors: Executors;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly held: HeldReplies;
  readonly holds: Pick<TableHolds, "isAny" | "check" | "find">;
  /** By how much the next write is to be put off because the database is behind, ms. */
  readonly writeDelayMs: () => number;
  readonly reserved: ReservedKeys;
  readonly recentWrites: RecentWrites;
}

/**
 * The first row that stops the call decides. Undefined if it may be executed now.
 * The rows are one expression, because V8 would not inline a table of functions, and every command passes here.
 */
export function passGates(call: SlotCall, pace: GatePace, deps: GateDeps): Stop | undefined {
  const { isWrite, table } = call;
  const { holds } = deps;
  const throttle = isWrite ? pace.throttle : undefined;
  return (
    // A long script or EXEC has the table.
    (holds.isAny && stopOf(holds.check(call))) ||
    // A command in steps has one of the call's keys.
    (isWrite && deps.executors.changes.locks.isAny && findLock(call, deps) && "locked") ||
    // Elements of one of the call's keys are on offer to a blocked pop. That pop waits for a script that has the table.
    (deps.reserved.isAny &&
      !pace.cannotWait &&
      deps.reserved.holds(call) &&
      holds.find(table.id) === undefined &&
      "reserved") ||
    // The slot has fewer followers than its table wants for a write.
    (isWrite && needsFollowers(call) && !deps.held.admits(call) && "fewFollowers") ||
    // Others have used up this turn.
    (pace.takesTurns && deps.turn.isFull && "turnFull") ||
    // The database is behind.
    (throttle && mustDelay(call, throttle, deps) && "delayed") ||
    // The table is above its quota, and eviction has yet to make room.
    (throttle && table.limits && waitsForRoom(call, table.limits) && "overQuota") ||
    // The table has had its share of the thread.
    (pace.mayForward === false && isLight(call) && deps.backlog.mustWait(table.id) && "overShare") ||
    // The node lacks the memory for a large call.
    (call.weightBytes > UNMEASURED_CALL_BYTES && requireCallMemory(call, holds.find(table.id) !== undefined)) ||
    undefined
  );
}

export function isLight(call: SlotCall): boolean {
  return call.weightBytes <= LIGHT_BYTES && isQuick(call);
}

/** The lock that the call must wait for. A script that holds the table goes first, because the lock's owner waits for it. */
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

/** Only a small, quick write is spared: the weight of another says too little about what it changes. */
function mustDelay(call: SlotCall, throttle: WriteThrottle, deps: GateDeps): boolean {
  const delayMs = deps.writeDelayMs();
  if (delayMs <= 0) return false;
  const { table, weightBytes } = call;
  const isSpared = isLight(call) && deps.recentWrites.isSpared(table.id, weightBytes);
  if (!isSpared && throttle.holds(delayMs, deps.turn.number, weightBytes <= LIGHT_BYTES)) return true;
  deps.recentWrites.note(table.id, weightBytes);
  return false;
}

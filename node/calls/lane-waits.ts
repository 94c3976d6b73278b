/**
 * Maps each reason why a call cannot run yet to a function that waits for that reason to go away. The function suspends the
 * call's lane and later resumes it. The lane then retries the call, which stays in the state `waiting` meanwhile.
 * gates.ts explains most of the reasons.
 */

import { present } from "../base/assert.ts";
import type { CallWorld } from "./call-world.ts";
import type { GatePace, GateWait } from "./gates.ts";
import type { SlotCall, WatchCall } from "./slot-call.ts";

interface WaitingLane extends GatePace {
  /** Suspends the lane, and returns the function that resumes it. */
  suspend(): () => void;
}

/** The reasons to wait that always end in a retry. OpenCall handles `fewFollowers` itself, because that wait can end in an error. */
type LaneWait = Exclude<GateWait, "fewFollowers" | "stalled"> | "backlog" | "watchLoad";

export const LANE_WAITS: Readonly<Record<LaneWait, (world: CallWorld, lane: WaitingLane, call: SlotCall) => void>> = {
  held: ({ scripting }, lane, { table }) => scripting.holds.wait(table.id, lane.suspend()),
  locked: ({ local }, lane, call) => void local.awaitLock(call).then(lane.suspend()),
  watchLoad: ({ loadWaits }, lane, call) =>
    loadWaits.add(call, present((call as WatchCall).watch.loaded, "a watch's load"), lane.suspend()),
  reserved: ({ blocked }, lane, call) => blocked.reserved.wait(call, lane.suspend()),
  unconfirmed: ({ routes }, lane) => routes.scheduleRetry(lane.suspend()),
  turnFull: ({ turn }, lane) => turn.join({ onTurnEnd: lane.suspend() }),
  delayed: (world, lane) => world.clock.after(lane.throttle?.beginDelay(world.writeDelayMs()) ?? 0, lane.suspend()),
  overQuota: (_, lane, { table }) => table.limits?.whenRoom(lane.suspend()),
  overShare: ({ backlog }, lane, { table }) => backlog.addSmall(lane.suspend(), backlog.shares.of(table.id)),
  backlog: ({ backlog }, lane, { table }) => backlog.add(lane.suspend(), table.id),
};

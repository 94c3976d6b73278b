/** The time of one slot: the node's wall clock, but never before the slot's last entry. */

import { SteadyTime } from "./steady-time.ts";

interface TurnClock {
  turnWallMs(): number;
  turnMonotonicMs(): number;
}

export class SlotTime {
  /** The slot's own time, used while it is ahead of this node's clock. That happens if the previous leader's clock was ahead. */
  #ahead: SteadyTime | undefined;

  nowMs(clock: TurnClock, entryMs: number): number {
    const wallMs = clock.turnWallMs();
    if (wallMs >= entryMs && this.#ahead === undefined) return wallMs;
    this.#ahead ??= new SteadyTime();
    const steadyMs = this.#ahead.advance(Math.max(wallMs, entryMs), clock.turnMonotonicMs());
    if (steadyMs === wallMs) this.#ahead = undefined;
    return steadyMs;
  }
}

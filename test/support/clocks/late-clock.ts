/** The system clock with its wall time shifted forward. Tests with real processes use it to skip days or years. */

import { SystemClock } from "../../../node/base/clock.ts";

export class LateClock extends SystemClock {
  /** How far the wall time is ahead of the real time. */
  aheadMs = 0;

  override wallMs(): number {
    return super.wallMs() + this.aheadMs;
  }
}

/** The system's clock, set on: for what happens after days and years beside real processes. */

import { SystemClock } from "../../../node/base/clock.ts";

export class LateClock extends SystemClock {
  /** How far it is ahead. */
  aheadMs = 0;

  override wallMs(): number {
    return super.wallMs() + this.aheadMs;
  }
}

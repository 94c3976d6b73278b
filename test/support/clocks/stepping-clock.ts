import { SystemClock } from "../../../node/base/clock.ts";

/** A clock whose monotonic time advances by 1 ms on every read, so that a looping script counts as slow on any machine. */
export class SteppingClock extends SystemClock {
  #readingCount = 0;

  override monotonicMs(): number {
    return ++this.#readingCount;
  }
}

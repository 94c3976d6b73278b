/** Runs background work that can be paused, so that it delays commands by one step at most. */

import { nextTurn } from "./clock.ts";
import type { Steps } from "./steps.ts";

/** Takes one step in each event-loop iteration. The first one runs at once. */
export async function finishInTurns<Result>(steps: Steps<Result>): Promise<Result> {
  for (;;) {
    const next = steps.next();
    if (next.done) return next.value;
    await nextTurn();
  }
}

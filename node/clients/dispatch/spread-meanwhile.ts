/**
 * Handles a pop that is blocked on several slots while its table changes from `Together` to `Spread`.
 * The pop fails with CROSSSLOT once the slots have different leaders.
 * A retry would succeed, but job workers treat CROSSSLOT as their own bug and exit.
 */

import type { ReplyTaker } from "../../calls/replies/replies.ts";

const CROSS_SLOT = "-CROSSSLOT ";

/**
 * Wraps the pending reply of a blocked pop, so that a CROSSSLOT error closes the connection.
 * Job workers recover from a closed connection, but exit on CROSSSLOT. Retrying is safe, because the pop was not executed.
 */
export function hangUpWhenSpread(place: Required<Pick<ReplyTaker, "answer" | "hangUp">>): ReplyTaker {
  return {
    answer: (reply) => {
      if (reply[0]?.toString("latin1", 0, CROSS_SLOT.length) === CROSS_SLOT) place.hangUp("its table was spread");
      place.answer(reply);
    },
    hangUp: (why) => place.hangUp(why),
  };
}

/**
 * A blocked pop over slots that led together is refused with CROSSSLOT once the table is spread and its slots have parted.
 * The same command works when it is sent again, but a worker takes that error for its own fault and exits.
 */

import type { ReplyTaker } from "../../calls/replies/replies.ts";

const CROSS_SLOT = "-CROSSSLOT ";

/** Closes the connection instead, which workers recover from. Nothing was executed. */
export function hangUpWhenSpread(place: Required<Pick<ReplyTaker, "answer" | "hangUp">>): ReplyTaker {
  return {
    answer: (reply) => {
      if (reply[0]?.toString("latin1", 0, CROSS_SLOT.length) === CROSS_SLOT) place.hangUp("its table was spread");
      place.answer(reply);
    },
    hangUp: (why) => place.hangUp(why),
  };
}

/**
 * Joins the replies to a command that ran on all slots or leaders of a table, such as DBSIZE.
 * If any of them is an error, the client gets the error that `chooseError` picks.
 */

import type { ReplyWriter } from "../../resp/reply.ts";
import { chooseError, headerNumber, isNilReply, lineEnd } from "../../resp/reply-scan.ts";
import type { FanOut } from "../table/command.ts";

const LF = 10;

/** How the replies of all leaders are joined. */
export interface LeaderJoin {
  readonly join: Exclude<Extract<FanOut, { over: "leaders" }>["join"], "keyRange">;
  /** A number in [0, 1) that selects which non-null reply the join `anyValue` returns. */
  readonly pick: number;
}

/** Writes one reply for the replies of all slots or leaders of a table. */
export function joinLeaders(how: LeaderJoin, replies: readonly Buffer[], into: ReplyWriter): void {
  const error = chooseError(replies);
  if (error !== undefined) into.raw(error);
  else if (how.join === "ok") into.ok();
  else if (how.join === "sum") into.integer(sumOf(replies));
  else if (how.join === "sums") joinSums(replies, into);
  else if (how.join === "arrays" || how.join === "rows") {
    into.array(sumOf(replies));
    for (const reply of replies) into.raw(reply, lineEnd(reply, 0));
  } else {
    const values = replies.filter((reply) => !isNilReply(reply));
    const chosen = values[Math.floor(how.pick * values.length)];
    if (chosen === undefined) into.nil();
    else into.raw(chosen);
  }
}

/** Adds arrays of integers up, element by element. */
function joinSums(replies: readonly Buffer[], into: ReplyWriter): void {
  const sums: number[] = [];
  for (const reply of replies) {
    for (let at = lineEnd(reply, 0), i = 0; at < reply.length; at++, i++) {
      sums[i] = (sums[i] ?? 0) + headerNumber(reply, at);
      // INFO joins 32 short lines from every slot. For those, a loop is far cheaper than the native call of `lineEnd`.
      while (at < reply.length && reply[at] !== LF) at++;
    }
  }
  into.array(sums.length);
  for (const sum of sums) into.integer(sum);
}

export function sumOf(replies: readonly Buffer[]): number {
  return replies.reduce((sum, reply) => sum + headerNumber(reply, 0), 0);
}

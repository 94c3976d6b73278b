/** Helpers of the list commands, which reply with elements and pop them from either end. */

import type { List } from "../../datatypes/collections/list.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

/** Replies with the list's current element. */
export function replyElement(reply: ReplyWriter, list: List): void {
  const { buf, start, end } = list.element;
  reply.bulk(buf, start, end);
}

/**
 * Pops the first `count` elements, replies with each, and closes the list. The list must have that many elements.
 * The caller writes any array header.
 */
export function popFirstElements(reply: ReplyWriter, list: List, count: number): void {
  if (count === 0) return;
  list.visitForward(0, replyUpTo(reply, list, count));
  list.removeRange(0, count);
  list.close();
}

/** Like `popFirstElements`, but pops from the tail. */
export function popLastElements(reply: ReplyWriter, list: List, count: number): void {
  if (count === 0) return;
  const total = list.count();
  list.visitBackward(total - 1, replyUpTo(reply, list, count));
  list.removeRange(total - count, total);
  list.close();
}

/** Returns a list visitor that writes each visited element to the reply, and stops after `count` elements. */
function replyUpTo(reply: ReplyWriter, list: List, count: number): () => boolean {
  let rest = count;
  return () => {
    replyElement(reply, list);
    return --rest > 0;
  };
}

/** What the list commands share: replying with elements and taking them from an end. */

import type { List } from "../../datatypes/collections/list.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

/** Replies with the element that `list` stands on. */
export function replyElement(reply: ReplyWriter, list: List): void {
  const { buf, start, end } = list.element;
  reply.bulk(buf, start, end);
}

/**
 * Takes the first `count` elements, which the list has, replies with each (the caller opened the array), and closes.
 */
export function popFirstElements(reply: ReplyWriter, list: List, count: number): void {
  if (count === 0) return;
  list.visitForward(0, replyUpTo(reply, list, count));
  list.removeRange(0, count);
  list.close();
}

/** The same with the last `count` elements, from the end on. */
export function popLastElements(reply: ReplyWriter, list: List, count: number): void {
  if (count === 0) return;
  const total = list.count();
  list.visitBackward(total - 1, replyUpTo(reply, list, count));
  list.removeRange(total - count, total);
  list.close();
}

/** A visitor that replies with `count` elements. */
function replyUpTo(reply: ReplyWriter, list: List, count: number): () => boolean {
  let rest = count;
  return () => {
    replyElement(reply, list);
    return --rest > 0;
  };
}

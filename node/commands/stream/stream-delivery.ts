/**
 * Delivers one stream's entries for XREADGROUP: either entries that are new to the group, or the consumer's own pending entries.
 * A cache miss restarts the command. To repeat as little work as possible, all entries are read before any is marked as pending.
 */

import { visitAhead } from "../../datatypes/lookahead.ts";
import type { Pending, StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import { readId, type StreamId } from "../../datatypes/stream/id.ts";
import { advanceGroup, advanceGroupAtLevel2 } from "../../datatypes/stream/lag.ts";
import type { Stream } from "../../datatypes/stream/stream.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";
import { type Positions, replyEntries, replyEntryOf } from "./stream-reply.ts";

interface Recipient {
  readonly stream: Stream;
  readonly group: StreamGroup;
  /** The numeric id of the consumer that receives the entries. */
  readonly owner: number;
}

/** Replies with the entries at the positions [from, to), which must not be empty. They become pending unless NOACK was given. */
export function deliverNew(
  context: DataContext,
  { stream, group, owner }: Recipient,
  { from, to, isAcknowledged }: Positions & { readonly isAcknowledged: boolean },
): void {
  const { reply, tx } = context;
  const { entries } = stream;
  const { cursor } = entries;
  const advance = hasReplayRule(levelOf(context), "streamLag") ? advanceGroup : advanceGroupAtLevel2;
  replyEntries(reply, entries, { from, to });
  let mayBePending = !isAcknowledged;
  for (let rank = from; rank < to; rank++) {
    if (rank === from) entries.seek(from);
    else cursor.next();
    const id = readId(cursor.key.buf, cursor.key.start);
    advance(stream, group, { id, rank });
    // If XGROUP SETID has moved the group back, these entries may already be pending, even for another consumer.
    // If nothing is pending from the first id on, skip the lookup for each entry.
    if (rank === from && to - from > 1) mayBePending &&= !group.pending(id).next().done;
    const before = mayBePending ? group.findPending(id) : undefined;
    if (!isAcknowledged) group.putPending({ id, owner, deliveredMs: tx.nowMs, deliveryCount: 1n }, before);
  }
  group.store();
}

/** Replies with the consumer's pending entries from the id `first` on. Raises the delivery count of those still in the stream. */
export function deliverAgain(
  { reply, tx }: DataContext,
  { stream, group, owner }: Recipient,
  { first, maxCount }: { readonly first: StreamId; readonly maxCount: number },
): void {
  const chosen: Pending[] = [];
  for (const pending of group.pending(first, owner)) if (chosen.push(pending) === maxCount) break;
  reply.array(chosen.length);
  const delivered: Pending[] = [];
  const lookUp = ({ id }: Pending) => stream.entries.missAlso(id);
  visitAhead(chosen, { tx, lookUp }, (pending) => {
    if (replyEntryOf(reply, stream.entries, pending.id)) delivered.push(pending);
  });
  for (const pending of delivered) {
    group.putPending({ ...pending, deliveredMs: tx.nowMs, deliveryCount: pending.deliveryCount + 1n }, pending);
  }
}

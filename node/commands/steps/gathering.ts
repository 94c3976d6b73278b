/**
 * Reads that look at many elements of one collection before they can answer, such as the ten nearest members.
 * They use the steps of a long reply (reply-part.ts): each step looks at the next elements of the key's snapshot and
 * writes nothing, and the last one answers. What was gathered so far lives as long as the part of that run does.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import type { PositionRange } from "../../datatypes/zset/bounds.ts";
import type { Shortlist } from "../../datatypes/zset/shortlist.ts";
import type { DataContext } from "../table/command.ts";
import { beginPart, type ReplyPart, WHOLE_REPLY } from "./reply-part.ts";

interface WalkedCollection {
  count(): number;
  sizeBytes(): number;
  seek(index: number): void;
  next(): boolean;
}

export interface Gathering {
  /** The positions to look at. */
  readonly spans: readonly PositionRange[];
  readonly list: Shortlist;
  /** Looks at the element that the collection stands on, and must not read anything else. False: that is enough. */
  readonly take: () => boolean;
}

interface Progress extends Gathering {
  /** A step that misses goes on behind the elements that it has taken, so none is taken twice. */
  takenCount: number;
}

const unfinished = new WeakMap<ReplyPart, Progress>();

/**
 * Does this execution's share of the gathering that `begin` describes. Answers the list once it is complete. Until then
 * the command writes nothing, and is executed again.
 */
export function gather(
  context: Pick<DataContext, "reply" | "part">,
  collection: WalkedCollection,
  begin: () => Gathering,
): Shortlist | undefined {
  const progress = unfinished.get(context.part ?? WHOLE_REPLY) ?? { ...begin(), takenCount: 0 };
  const count = progress.spans.reduce((sum, { from, to }) => sum + to - from, 0);
  const part = beginPart(context, collection, count);
  if (part.to < count) unfinished.set(part, progress);
  if (!takeUpTo(progress, collection, part.to)) part.to = count;
  return part.to === count ? progress.list : undefined;
}

/** The whole gathering, for a command that is made by `inSteps`. */
export function* gatherInSteps(collection: WalkedCollection, { spans, list, take }: Gathering): Steps<Shortlist> {
  for (const { from, to } of spans) {
    if (from < to) collection.seek(from);
    for (let position = from; position < to && collection.next(); position++) {
      if (!take()) return list;
      if (isPauseDue()) yield;
    }
  }
  return list;
}

/** False where the gathering has had enough. */
function takeUpTo(progress: Progress, collection: WalkedCollection, wantedCount: number): boolean {
  let countBefore = 0;
  for (const { from, to } of progress.spans) {
    const endCount = Math.min(wantedCount, countBefore + to - from);
    if (progress.takenCount < endCount) collection.seek(from + progress.takenCount - countBefore);
    while (progress.takenCount < endCount && collection.next()) {
      progress.takenCount++;
      if (!progress.take()) return false;
    }
    countBefore += to - from;
  }
  return true;
}

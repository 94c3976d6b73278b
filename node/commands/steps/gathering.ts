/**
 * Supports reads that must examine many elements of one collection before they can reply, such as a search for the ten nearest
 * members. They run in steps like a long reply (reply-part.ts). Each step examines the next elements of the key's snapshot, and
 * only the last step writes the reply. The intermediate results live as long as the run's `ReplyPart`.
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
  /** The ranges of element positions to examine. */
  readonly spans: readonly PositionRange[];
  readonly list: Shortlist;
  /** Examines the collection's current element, and must not read anything else. Returns false to end the search early. */
  readonly take: () => boolean;
}

interface Progress extends Gathering {
  /** The number of elements examined so far. After a cache miss, the step resumes here, so no element is examined twice. */
  takenCount: number;
}

const unfinished = new WeakMap<ReplyPart, Progress>();

/**
 * Runs one step of the search that `begin` creates. Returns the result list once it is complete.
 * Until then it returns undefined: the command must write nothing, and will be executed again.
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

/** Like `gather`, but runs the whole search as a generator, for a command that uses `inSteps`. */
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

/** Examines elements until `takenCount` reaches `wantedCount`. Returns false if `take` ended the search early. */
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

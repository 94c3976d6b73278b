/**
 * SRANDMEMBER, HRANDFIELD and ZRANDMEMBER. A positive count asks for distinct elements, and a negative count allows repeats.
 * Each element is picked by position in O(log n), with random numbers from the log entry's seed.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import type { ByteRange, Collection } from "../../datatypes/collections/collection.ts";
import { forEachAhead } from "../../datatypes/lookahead.ts";
import { samplePositions } from "../../datatypes/sampling.ts";
import { ERRORS, outsideRangeText } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isWord, readInteger } from "../argument-reader.ts";
import type { DataContext } from "../table/command.ts";
import { openCollection } from "./open-collection.ts";

/** The maximum number of draws for a negative count. The limit keeps the reply from filling the memory. */
const MAX_DRAWS = 2 ** 20;
/** How many positions are drawn before their elements are read. */
const BATCH_DRAWS = 1024;
const MAX_COUNT = 2n ** 63n - 1n;

/** The interface that a set, hash or sorted set needs for picking random elements. */
interface PickedCollection extends Collection {
  readonly element: ByteRange;
  seek(index: number): void;
  next(): boolean;
}

/** The WITHVALUES or WITHSCORES option: its `word`, and the function that writes the current element's value. */
interface PickedValues {
  readonly word: Uint8Array;
  readonly reply: (reply: ReplyWriter) => void;
  /**
   * Picks `count` random positions in a collection where some positions must not be picked, such as those of expired hash fields.
   * Returns undefined if all positions are allowed. The caller then picks them itself.
   */
  readonly choose?: (count: number) => Steps<ArrayLike<number>> | undefined;
}

/** Answers with random elements of the collection at argument 1. */
export function* executeRandomPick(context: DataContext, collection: PickedCollection, values?: PickedValues): Steps {
  const { argv, reply, tx } = context;
  if (argv.count > 2) {
    yield* pickSeveral(context, collection, values);
    return;
  }
  if (!openCollection(context, collection)) return;
  if (!collection.exists()) {
    reply.nil();
    return;
  }
  const choosing = values?.choose?.(1);
  const position = choosing ? ((yield* choosing)[0] ?? 0) : tx.random.nextBelow(collection.count());
  collection.seek(position);
  collection.next();
  reply.bulk(collection.element.buf, collection.element.start, collection.element.end);
}

function* pickSeveral(context: DataContext, collection: PickedCollection, values: PickedValues | undefined): Steps {
  const { argv, reply } = context;
  const replyValue = argv.count === 4 && values && isWord(argv, 3, values.word) ? values.reply : undefined;
  const count = readRandomCount(context, replyValue !== undefined);
  if (count === undefined) return;
  if (argv.count > 3 && replyValue === undefined) {
    reply.error(ERRORS.syntax);
    return;
  }
  if (!openCollection(context, collection)) return;
  const isPaired = replyValue !== undefined && reply.protocol === 3;
  const replies = countRandom(collection, count);
  reply.array(replyValue !== undefined && !isPaired ? 2 * replies : replies);
  const visit = () => {
    const start = reply.length;
    if (isPaired) reply.array(2);
    reply.bulk(collection.element.buf, collection.element.start, collection.element.end);
    replyValue?.(reply);
    return reply.length - start;
  };
  const choosing = values?.choose?.(count);
  if (choosing === undefined) return yield* visitRandom(context, collection, { count, visit });
  yield* visitPositions(collection, yield* choosing, visit);
}

/**
 * Returns the count in argument 2, clamped to a safe integer, or undefined after an error reply. If the client asks for values
 * too, Redis accepts only half of the 64-bit range, because the reply has twice as many elements.
 */
function readRandomCount({ argv, reply }: DataContext, hasValues: boolean): number | undefined {
  const count = readInteger(argv, 2);
  if (count === undefined) {
    reply.error(ERRORS.notInteger);
    return undefined;
  }
  if (count === -MAX_COUNT - 1n) {
    reply.error(outsideRangeText(-MAX_COUNT, MAX_COUNT));
    return undefined;
  }
  const isTooFar = hasValues && (count > MAX_COUNT / 2n || count < -MAX_COUNT / 2n);
  if (isTooFar || count < -MAX_DRAWS) {
    reply.error(ERRORS.outOfRange);
    return undefined;
  }
  return typeof count === "bigint" ? Number.MAX_SAFE_INTEGER : count;
}

/** Returns how many elements `visitRandom` visits. */
function countRandom(collection: PickedCollection, count: number): number {
  if (collection.count() === 0) return 0;
  return count < 0 ? -count : Math.min(count, collection.count());
}

/** Moves to each randomly picked element and calls `visit`, which returns the bytes it wrote. A negative `count` allows repeats. */
function* visitRandom(
  { tx }: DataContext,
  collection: PickedCollection,
  { count, visit }: { readonly count: number; readonly visit: () => number },
): Steps {
  const total = collection.count();
  if (count < 0 && total > 0) {
    for (let left = -count; left > 0; left -= BATCH_DRAWS) {
      const positions = Array.from({ length: Math.min(left, BATCH_DRAWS) }, () => tx.random.nextBelow(total));
      yield* visitPositions(collection, positions, visit);
    }
  } else if (count >= total) {
    collection.seek(0);
    while (collection.next()) if (isPauseDue(visit())) yield;
  } else yield* visitPositions(collection, samplePositions(tx.random, count, total), visit);
}

/** Moves to the element at each position and calls `visit`, which returns the bytes it wrote. */
export function visitPositions(
  collection: PickedCollection,
  positions: ArrayLike<number>,
  visit: () => number,
): Steps<unknown> {
  let nextPosition = -1;
  const lookUp = (i: number) => {
    nextPosition = -1;
    collection.seek(positions[i] as number);
    collection.next();
  };
  return forEachAhead({ tx: collection.tx, from: 0, to: positions.length, lookUp }, (i) => {
    const position = positions[i] as number;
    if (position !== nextPosition) collection.seek(position);
    collection.next();
    nextPosition = position + 1;
    return visit();
  });
}

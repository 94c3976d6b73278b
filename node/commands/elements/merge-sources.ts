/** Opens the sources of a union, an intersection or a difference. There may be thousands, each with a record of up to 16 KiB. */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import type { MemberStream } from "../../datatypes/zset/member-stream.ts";
import { GROWTH_BYTES, roomCheckOf } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";

/**
 * With more source keys than this, `openMergeSources` sorts each one's members as it opens the key, and can pause in between.
 * With fewer, the sorting is left to the merge, which sorts all the sources that it needs without a pause.
 */
const SOURCES_IN_ONE_STEP = 8;

/** Opens the keys of the arguments [from, to). Returns undefined if one of them has the wrong type. */
export function* openMergeSources(
  context: DataContext,
  { from, to }: { readonly from: number; readonly to: number },
  open: typeof MemberStream.ofSet,
): Steps<MemberStream[] | undefined> {
  const streams: MemberStream[] = [];
  let grownBytes = 0;
  for (let i = from; i < to; i++) {
    const stream = open(context.tx, context.argv, i);
    if (stream === undefined) return undefined;
    if (to - from > SOURCES_IN_ONE_STEP) stream.putInOrder();
    streams.push(stream);
    grownBytes += stream.heldBytes;
    if (grownBytes >= GROWTH_BYTES) {
      grownBytes = 0;
      roomCheckOf(context)(GROWTH_BYTES);
    }
    if (isPauseDue(stream.heldBytes)) yield;
  }
  return streams;
}

/** Opens the sources of a union, an intersection or a difference. There may be thousands, each with a record of up to 16 KiB. */

import type { Steps } from "../../base/steps.ts";
import { forEachAhead } from "../../datatypes/lookahead.ts";
import type { MemberStream } from "../../datatypes/zset/member-stream.ts";
import { LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { GROWTH_BYTES, roomCheckOf } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";

/**
 * With more source keys than this, `openMergeSources` rewinds each one as it opens the key, and can pause in between.
 * Rewinding sorts the members or reads pages. With fewer keys it is left to the merge, which rewinds only the sources
 * that it needs, without a pause.
 */
const SOURCES_IN_ONE_STEP = 8;
/** A walk reads ahead only from its third leaf on, so the pages of about this many members are loaded with the key. */
const FIRST_MEMBERS = 512;
const FIRST_PAGES = 4;

/** Opens the keys of the arguments [from, to). Returns undefined if one of them has the wrong type. */
export function* openMergeSources(
  context: DataContext,
  { from, to }: { readonly from: number; readonly to: number },
  open: typeof MemberStream.ofSet,
): Steps<MemberStream[] | undefined> {
  const streams: MemberStream[] = [];
  let grownBytes = 0;
  const isMany = to - from > SOURCES_IN_ONE_STEP;
  const lookUp = (i: number) => {
    const stream = open(context.tx, context.argv, i);
    if (!isMany || !stream?.isTree) return;
    stream.rewind();
    for (let count = 0; count < FIRST_MEMBERS && stream.next(); count++);
  };
  const isOpen = yield* forEachAhead({ tx: context.tx, from, to, readsEach: FIRST_PAGES, lookUp }, (i) => {
    const stream = open(context.tx, context.argv, i);
    if (stream === undefined) return false;
    if (isMany) stream.rewind();
    streams.push(stream);
    grownBytes += stream.heldBytes;
    if (grownBytes >= GROWTH_BYTES) {
      grownBytes = 0;
      roomCheckOf(context)(GROWTH_BYTES);
    }
    return stream.heldBytes + (isMany && stream.isTree ? FIRST_PAGES * LEAF_MAX_BYTES : 0);
  });
  context.tx.loads.expectWalks(streams.filter(({ isTree }) => isTree).length);
  return isOpen ? streams : undefined;
}

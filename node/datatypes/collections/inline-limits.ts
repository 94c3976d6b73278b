/**
 * The limits up to which a collection is stored inline in its record, and below which a tree folds back into that form
 * (docs/formats/inline-collections.md). Every replica must choose the same form, so changing a limit needs a new feature level.
 */

import { SHORT_INLINE_BYTES } from "../../engine/format/record-format.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";

/**
 * The size limit of an inline collection under the replay rule `longInlineCollections`.
 * A collection larger than SHORT_INLINE_BYTES stays inline only if it also has at most LONG_INLINE_COUNT elements.
 */
export const LONG_INLINE_BYTES = 16_384;
const LONG_INLINE_COUNT = 256;
/** An upper bound for the number of elements in an inline collection. Each element takes at least one byte. */
export const MAX_INLINE_COUNT = SHORT_INLINE_BYTES;

export interface FoldLimits {
  readonly count: number;
  /** The limit on the elements' size in tree form, as the tree's descriptor records it. Inline, they will take less space. */
  readonly sizeBytes: number;
}

/**
 * When the tree of a hash, set or sorted set shrinks to these limits, it is converted ("folded") back to the inline form.
 * They are lower than the limits at which it became a tree, so that the form does not flip every few writes.
 */
export const KEYED_FOLD_LIMITS: FoldLimits = { count: 224, sizeBytes: 14_336 };
/**
 * The limits at which a list's tree is converted back to the inline form.
 * They are lower than for other types, because a queue's length fluctuates more, and its form would flip too often.
 */
export const LIST_FOLD_LIMITS: FoldLimits = { count: 160, sizeBytes: 11_264 };

/** Whether a write of this feature level may grow an inline payload to this count and size. */
export function fitsInline(level: number, count: number, sizeBytes: number): boolean {
  if (sizeBytes <= SHORT_INLINE_BYTES) return true;
  return hasReplayRule(level, "longInlineCollections") && sizeBytes <= LONG_INLINE_BYTES && count <= LONG_INLINE_COUNT;
}

/**
 * When a collection is one record, and when a tree folds back into one (docs/formats/inline-collections.md).
 * Every replica must choose the same form, so these numbers are constants of their feature levels.
 */

import { SHORT_INLINE_BYTES } from "../../engine/format/record-format.ts";
import { LONG_RECORDS_LEVEL } from "../../meta/protocol-version.ts";

/** From LONG_RECORDS_LEVEL, a payload above SHORT_INLINE_BYTES is inline within both of these limits. */
export const LONG_INLINE_BYTES = 16_384;
const LONG_INLINE_COUNT = 256;
/** No inline collection has more elements, because each takes at least a byte. */
export const MAX_INLINE_COUNT = SHORT_INLINE_BYTES;

export interface FoldLimits {
  readonly count: number;
  /** The size in the tree's descriptor, which is more than the elements take inline. */
  readonly sizeBytes: number;
}

/** The distance to the inline limits keeps a collection from changing its form with every few writes. */
export const KEYED_FOLD_LIMITS: FoldLimits = { count: 224, sizeBytes: 14_336 };
/** The length of a queue swings more widely. */
export const LIST_FOLD_LIMITS: FoldLimits = { count: 160, sizeBytes: 11_264 };

/** Whether a write of this feature level may grow an inline payload to this count and size. */
export function fitsInline(level: number, count: number, sizeBytes: number): boolean {
  if (sizeBytes <= SHORT_INLINE_BYTES) return true;
  return level >= LONG_RECORDS_LEVEL && sizeBytes <= LONG_INLINE_BYTES && count <= LONG_INLINE_COUNT;
}

/**
 * The limits up to which a collection is stored inline in its record, and below which a tree folds back into that form
 * (docs/formats/inline-collections.md). Every replica must choose the same form, so changing a limit needs a new feature level.
 */

import { SHORT_INLINE_BYTES } from "../../engine/format/record-format.ts";
import { LONG_RECORDS_LEVEL } from "../../meta/protocol-version.ts";

/**
 * From LONG_RECORDS_LEVEL on, a payload larger than SHORT_INLINE_BYTES stays inline up to this size and LONG_INLINE_COUNT
 * elements.
 */
export const LONG_INLINE_BYTES = 16_384;
const LONG_INLINE_COUNT = 256;
/** An upper bound for the number of elements in an inline collection. Each element takes at least one byte. */
export const MAX_INLINE_COUNT = SHORT_INLINE_BYTES;

export interface FoldLimits {
  readonly count: number;
  /** The limit on the size in the tree's descriptor. The same elements take less space inline. */
  readonly sizeBytes: number;
}

/**
 * A hash, set or sorted set folds back into the inline form within these limits.
 * They are below the inline limits, so that the form does not flip every few writes.
 */
export const KEYED_FOLD_LIMITS: FoldLimits = { count: 224, sizeBytes: 14_336 };
/** Lists fold at lower limits than other types, because the length of a queue varies more. */
export const LIST_FOLD_LIMITS: FoldLimits = { count: 160, sizeBytes: 11_264 };

/** Whether a write of this feature level may grow an inline payload to this count and size. */
export function fitsInline(level: number, count: number, sizeBytes: number): boolean {
  if (sizeBytes <= SHORT_INLINE_BYTES) return true;
  return level >= LONG_RECORDS_LEVEL && sizeBytes <= LONG_INLINE_BYTES && count <= LONG_INLINE_COUNT;
}

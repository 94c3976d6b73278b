/** A range of user keys and the direction in which it is read. Keys compare as unsigned bytes. */

export interface KeySpan {
  /** The lowest key of the span. Empty for no lower bound. */
  readonly gte: Buffer;
  /** The lowest key above the span. Undefined for no upper bound. */
  readonly lt: Buffer | undefined;
  readonly isReverse: boolean;
  /** About how many keys the caller will visit. It is only a hint for the size of the database read. */
  readonly expectedCount: number;
}

/** The lowest possible key above `key`. */
export function keyAbove(key: Buffer): Buffer {
  return Buffer.concat([key], key.length + 1);
}

/** What is left of a span after `key`, in the span's direction. It copies the key. */
export function spanAfter(span: KeySpan, key: Buffer): KeySpan {
  return span.isReverse ? { ...span, lt: Buffer.from(key) } : { ...span, gte: keyAbove(key) };
}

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

/** Returns the part of the span that a scan has yet to visit after `key`. The result does not share memory with `key`. */
export function spanAfter(span: KeySpan, key: Buffer): KeySpan {
  return span.isReverse ? { ...span, lt: Buffer.from(key) } : { ...span, gte: keyAbove(key) };
}

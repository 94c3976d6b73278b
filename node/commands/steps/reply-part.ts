/**
 * ReplyPart: which elements of its reply a reading command writes in this execution. The same code of a command so
 * writes a whole reply, says that the reply is too long for one turn, or writes the next part of a long one:
 *
 *   const part = beginPart(context, collection, count);
 *   if (part.from === 0) reply.array(count);
 *   for (let i = part.from; part.has(i); i++) …
 *
 * Only a command that changes nothing and reads one key, its first argument, may do so.
 */

import type { ReplyWriter } from "../../resp/reply.ts";

/** Thrown through a command whose reply is too long for one turn. Like MISS it carries no stack and is no error. */
export const LONG: unique symbol = Symbol("long");

/** The most elements and bytes of an execution. A step takes a millisecond or two, a short reply a few. */
const LIMITS = {
  whole: { count: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY },
  short: { count: 4096, bytes: 512 * 1024 },
  steps: { count: 1024, bytes: 256 * 1024 },
} as const;

export class ReplyPart {
  /** The part is the elements, or the bytes of a string, at [from, to) of `count`. */
  from = 0;
  to = 0;
  count = 0;
  /** Where the reply is one number over a long value: what the parts before this one have added up. */
  tally = 0;
  readonly #limits: { readonly count: number; readonly bytes: number };
  #reply: { readonly length: number } = [];
  #maxLength = 0;

  /** @param mode `whole` writes any reply, `short` throws LONG for a long one, `steps` writes a part from `from` on. */
  constructor(mode: keyof typeof LIMITS) {
    this.#limits = LIMITS[mode];
  }

  /** Chooses among `count` elements that have about `sizeBytes` together. */
  chooseElements(reply: ReplyWriter, count: number, sizeBytes: number): this {
    const limits = this.#limits;
    const fitting = sizeBytes <= limits.bytes ? count : Math.ceil((count * limits.bytes) / sizeBytes);
    this.#reply = reply;
    // The size is an estimate, and these elements may be much larger than the others.
    this.#maxLength = reply.length + 2 * limits.bytes;
    this.count = count;
    this.#endAt(this.from + Math.min(fitting, limits.count));
    return this;
  }

  /** Chooses among the bytes of a string. */
  chooseBytes(sizeBytes: number): this {
    this.count = sizeBytes;
    this.#endAt(this.from + this.#limits.bytes);
    return this;
  }

  /** Whether the command may throw LONG. */
  get isShort(): boolean {
    return this.#limits === LIMITS.short;
  }

  /** The most bytes that an execution should read. */
  get maxBytes(): number {
    return this.#limits.bytes;
  }

  /** For a command that finds out by itself how far it gets: the part ends at `position` of `count`. */
  chooseUpTo(position: number, count: number): this {
    this.count = count;
    this.#endAt(position);
    return this;
  }

  /** Whether the next element, which has this position in the reply, belongs to the part. */
  has(position: number): boolean {
    if (this.#reply.length > this.#maxLength) this.#endAt(position);
    return position < this.to;
  }

  #endAt(position: number): void {
    if (position < this.count && this.isShort) throw LONG;
    this.to = Math.min(position, this.count);
  }
}

/** For executions that cannot be spread over turns. */
export const WHOLE_REPLY = new ReplyPart("whole");

/** The part to write of a reply with `count` elements of a collection. */
export function beginPart(
  { reply, part = WHOLE_REPLY }: { readonly reply: ReplyWriter; readonly part?: ReplyPart },
  collection: { count(): number; sizeBytes(): number },
  count = collection.count(),
): ReplyPart {
  return part.chooseElements(reply, count, count && (collection.sizeBytes() * count) / collection.count());
}

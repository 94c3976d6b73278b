/**
 * ReplyPart selects the elements that a read command writes in one execution. So the same code can write a whole reply, write the
 * next part of a long reply, or throw LONG if the reply is too long for one turn:
 *
 *   const part = beginPart(context, collection, count);
 *   if (part.from === 0) reply.array(count);
 *   for (let i = part.from; part.has(i); i++) …
 *
 * Only a command that changes nothing and reads one key, its first argument, may reply in parts.
 */

import type { ReplyWriter } from "../../resp/reply.ts";

/** Thrown out of a command whose reply is too long for one turn. Like MISS, it is a signal without a stack, not an error. */
export const LONG: unique symbol = Symbol("long");

/** The maximum elements and bytes per execution, for each mode. A step takes 1 to 2 ms, and a short reply a few ms. */
const LIMITS = {
  whole: { count: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY },
  short: { count: 4096, bytes: 512 * 1024 },
  steps: { count: 1024, bytes: 256 * 1024 },
} as const;

export class ReplyPart {
  /** This part covers the positions [from, to) out of `count`. Positions count elements, or the bytes of a string. */
  from = 0;
  to = 0;
  count = 0;
  /** The running total of the earlier parts, for a command such as BITCOUNT that computes one number over a long value. */
  tally = 0;
  readonly #limits: { readonly count: number; readonly bytes: number };
  #reply: { readonly length: number } = [];
  #maxLength = 0;

  /**
   * @param mode how to handle a long reply:
   * - `whole`: write all of it.
   * - `short`: throw LONG.
   * - `steps`: write one part of it, starting at the element `from`.
   */
  constructor(mode: keyof typeof LIMITS) {
    this.#limits = LIMITS[mode];
  }

  /** Sets the end of this part, for a reply of `count` elements with an estimated total size of `sizeBytes`. */
  chooseElements(reply: ReplyWriter, count: number, sizeBytes: number): this {
    const limits = this.#limits;
    const fitting = sizeBytes <= limits.bytes ? count : Math.ceil((count * limits.bytes) / sizeBytes);
    this.#reply = reply;
    // Also limit the bytes actually written, because this part's elements may be much larger than the estimate.
    this.#maxLength = reply.length + 2 * limits.bytes;
    this.count = count;
    this.#endAt(this.from + Math.min(fitting, limits.count));
    return this;
  }

  /** Sets the end of this part, for a string of `sizeBytes`. */
  chooseBytes(sizeBytes: number): this {
    this.count = sizeBytes;
    this.#endAt(this.from + this.#limits.bytes);
    return this;
  }

  /** Whether the command is trying to finish within one turn. If its reply is too long for that, it throws LONG. */
  get isShort(): boolean {
    return this.#limits === LIMITS.short;
  }

  /** The maximum number of bytes that the command should read for this part of the reply. */
  get maxBytes(): number {
    return this.#limits.bytes;
  }

  /**
   * Ends this part of the reply at element `position`, out of `count` in total.
   * It is for commands that choose the end themselves.
   */
  chooseUpTo(position: number, count: number): this {
    this.count = count;
    this.#endAt(position);
    return this;
  }

  /** Whether the element at `position` still fits in this part of the reply. Call this before writing each element. */
  has(position: number): boolean {
    if (this.#reply.length > this.#maxLength) this.#endAt(position);
    return position < this.to;
  }

  #endAt(position: number): void {
    if (position < this.count && this.isShort) throw LONG;
    this.to = Math.min(position, this.count);
  }
}

/** The `ReplyPart` without limits, for executions that cannot be spread over several turns. */
export const WHOLE_REPLY = new ReplyPart("whole");

/** Returns the part that this execution should write, for a reply with `count` elements of `collection`. */
export function beginPart(
  { reply, part = WHOLE_REPLY }: { readonly reply: ReplyWriter; readonly part?: ReplyPart },
  collection: { count(): number; sizeBytes(): number },
  count = collection.count(),
): ReplyPart {
  return part.chooseElements(reply, count, count && (collection.sizeBytes() * count) / collection.count());
}

/**
 * Plans the rounds of one SCAN call. A round asks several small slots at once, so that the call does not take a round trip for
 * each. Pure: the caller fetches the slots' sizes and sends the requests.
 *
 * Invariants
 * 1. Without MATCH and TYPE, and while the sizes hold, the slots get exactly the requests that they would get one by one.
 * 2. A round reads one slot, or at most ROUND_RECORDS records. It ends with the slot that is expected to fill the page.
 * 3. Wrong sizes cost only work. ScanJoin rejects each reply that does not continue the page.
 */

import { assert } from "../../base/assert.ts";
import { ROUND_RECORDS, ROUND_SLOTS, type ScanJoin, type SlotQuestion } from "./scan-join.ts";

/** The most slots whose sizes a call fetches first. Most calls end within them. Later fetches take up to ROUND_SLOTS. */
const FIRST_SIZED_SLOTS = 64;
/** Sizes are fetched for this many times the slots that are expected to fill the page, because a second fetch is a round trip. */
const SIZED_MARGIN = 8;
/** Sizes are fetched only if more slots than this are expected to fill the page. Fewer are as quickly asked one by one. */
const FEW_SLOTS = 2;

export class ScanRounds {
  /** For some slots from the join's position on, the number of records that remain to be read. */
  readonly sizes: Map<number, number>;
  readonly #join: ScanJoin;
  /** The records of the slots that rounds have read completely, and how many of them matched. */
  #readCount = 0;
  #matchedCount = 0;

  /** @param sizes the `sizes` of the call that returned this call's cursor. */
  constructor(join: ScanJoin, sizes = new Map<number, number>()) {
    this.sizes = sizes;
    this.#join = join;
  }

  /** Returns the slots whose sizes the next round needs. Pass those to `noteSizes`, and ask again until none are returned. */
  findUnsized(): readonly number[] {
    const join = this.#join;
    const { questions, unsized } = this.#plan();
    // Many planned slots that do not fill the page show a sparse table, even before the call has a reply.
    const expectedSlots = Math.max(join.expectedSlots, questions.length);
    if (expectedSlots <= FEW_SLOTS || questions.length + unsized.length <= FEW_SLOTS) return [];
    const limit = this.sizes.size + this.#readCount === 0 ? FIRST_SIZED_SLOTS : ROUND_SLOTS;
    return unsized.slice(0, Math.min(limit, Math.ceil(SIZED_MARGIN * expectedSlots)));
  }

  noteSizes(slots: readonly number[], sizes: readonly number[]): void {
    for (const [i, slot] of slots.entries()) this.sizes.set(slot, sizes[i] as number);
  }

  /** Returns the requests of the next round. The first one continues the page. */
  next(): readonly SlotQuestion[] {
    const { questions } = this.#plan();
    const recordCount = questions.reduce((sum, { slot, count }) => sum + Math.min(this.sizes.get(slot) ?? 0, count), 0);
    assert(questions.length <= 1 || recordCount <= ROUND_RECORDS, "a round reads one slot, or few records");
    return questions.length > 0 ? questions : [{ slot: this.#join.slot, count: this.#join.missingCount }];
  }

  /** Adds a round's replies to the page, up to the first one that does not continue it. */
  add(questions: readonly SlotQuestion[], replies: readonly Buffer[]): void {
    const join = this.#join;
    for (const [i, reply] of replies.entries()) {
      const question = questions[i] as SlotQuestion;
      if (!join.isContinuedBy(question, reply)) return;
      const { missingCount } = join;
      join.add(reply);
      const size = this.sizes.get(question.slot);
      this.sizes.delete(question.slot);
      if (size === undefined || !Number.isFinite(size)) continue;
      if (join.slot === question.slot) this.sizes.set(question.slot, Math.max(0, size - question.count));
      this.#readCount += size;
      this.#matchedCount += missingCount - join.missingCount;
    }
  }

  /** `unsized` lists the remaining slots if the round could go on, but the next slot's size is unknown. */
  #plan(): { questions: SlotQuestion[]; unsized: readonly number[] } {
    const slots = this.#join.slotsAhead();
    const matchRate = Math.min(1, (this.#matchedCount + 1) / (this.#readCount + 1));
    const questions: SlotQuestion[] = [];
    let recordCount = 0;
    for (const [i, slot] of slots.entries()) {
      const size = this.sizes.get(slot);
      if (size === undefined) return { questions, unsized: slots.slice(i) };
      const count = this.#join.missingCount - Math.floor(recordCount * matchRate);
      if (i > 0 && (!Number.isFinite(size) || recordCount + Math.min(size, count) > ROUND_RECORDS)) break;
      questions.push({ slot, count });
      if (size >= count) break;
      recordCount += size;
    }
    return { questions, unsized: [] };
  }
}

/**
 * Runs a SCAN over a table's slots, one after the other. It builds the request for each slot, and joins the replies.
 * Pure: the caller sends the requests.
 *
 *   const join = new ScanJoin(argv, table.slots);
 *   while (!join.isDone) { run `join.question()` on `join.slot`; join.add(its reply's bytes); } join.write(reply);
 *
 * - scan-rounds.ts asks several slots at once, and adds their replies here in the same order.
 * - The caller may call `stop` after any reply, for example to leave another node's slots to the client's next SCAN.
 * - If a slot replies with an error, the client gets that error.
 * - Any cursor is accepted, even one that was never issued. A cursor beyond the last slot ends the scan.
 *   A cursor from the ordered index restarts it.
 */

import { Argv } from "../../base/argv.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { headerNumber, lineEnd } from "../../resp/reply-scan.ts";
import { hashCursorOf } from "../keys/scan-cursors.ts";
import { readCursor, readScanOptions } from "../keys/scan-options.ts";

const TWO_32 = 2 ** 32;
const ERROR_REPLY = 45;
/** The maximum number of slots that one call reads, so that a call on a sparse table ends soon. */
const MAX_SLOTS_PER_CALL = 512;
/** The most slots that a walk reads at the same time, and the most records that they may have together. */
export const ROUND_SLOTS = 512;
export const ROUND_RECORDS = 4096;

/** A SCAN for one slot. It starts at the join's position if that is in the slot, and otherwise at the slot's start. */
export interface SlotQuestion {
  readonly slot: number;
  readonly count: number;
}

export class ScanJoin {
  /** The slot to ask next. */
  slot = 0;
  /** Whether the reply can be written. */
  isDone = false;
  /** The client's MATCH and TYPE options. If an option is repeated, the last one counts. */
  #filters: readonly string[] = [];
  readonly #slotCount: number;
  readonly #met: ReadonlySet<number> | undefined;
  readonly #database: number;
  readonly #parts: Buffer[] = [];
  #hash = 0;
  #wanted = 0;
  #keyCount = 0;
  #askedSlots = 0;
  /** The part of the first slot that lies before the client's cursor, from 0 to 1. */
  #skippedShare = 0;
  #error: Buffer | string | undefined;

  /**
   * @param argv the client's SCAN, whose arity has been checked.
   * @param slotCount the number of slots in the table.
   * @param met if given, only these slots are scanned.
   */
  constructor(argv: Argv, slotCount: number, met?: ReadonlySet<number>) {
    this.#slotCount = slotCount;
    this.#met = met;
    this.#database = argv.database;
    const cursor = readCursor(argv, 1);
    const options = readScanOptions(argv, { from: 2, allowsType: true });
    if (cursor === undefined || typeof options === "string") {
      this.#error = cursor === undefined ? ERRORS.invalidCursor : (options as string);
      this.isDone = true;
      return;
    }
    if (argv.count > 2) this.#filters = readFilters(argv);
    this.slot = Math.floor(hashCursorOf(cursor) / TWO_32);
    this.#hash = hashCursorOf(cursor) % TWO_32;
    this.#skipUnmet();
    this.#skippedShare = this.#hash / TWO_32;
    this.#wanted = options.count;
    this.isDone = this.slot >= slotCount;
  }

  /** The client's cursor for the present position. 0 at the end of the table. */
  get cursor(): number {
    return this.slot >= this.#slotCount ? 0 : this.slot * TWO_32 + this.#hash;
  }

  /** How many keys the page still lacks. */
  get missingCount(): number {
    return Math.max(1, this.#wanted - this.#keyCount);
  }

  /** Estimates from the replies so far how many more slots it takes to fill the page. 0 before the first reply. */
  get expectedSlots(): number {
    return (this.missingCount * Math.max(0, this.#askedSlots - this.#skippedShare)) / (this.#keyCount + 1);
  }

  /** Returns the slots that this call may still ask, from `slot` on. */
  slotsAhead(): number[] {
    const slots: number[] = [];
    for (let slot = this.slot; slot < this.#slotCount && this.#askedSlots + slots.length < MAX_SLOTS_PER_CALL; slot++) {
      if (this.#met?.has(slot) !== false) slots.push(slot);
    }
    return slots;
  }

  /**
   * Whether `add` may take the reply to a request that was sent before the earlier slots had answered.
   * If the request had another COUNT than is now due, the reply must cover its whole slot and leave room in the page.
   */
  isContinuedBy({ slot, count }: SlotQuestion, reply: Buffer): boolean {
    if (this.isDone || slot !== this.slot) return false;
    if (count === this.missingCount || reply[0] === ERROR_REPLY) return true;
    const { hash, keyCount } = readHead(reply);
    return hash === 0 && keyCount < this.missingCount;
  }

  /** Builds a SCAN with the client's filters. By default it is for `slot`, with the remaining COUNT. */
  question({ slot, count }: SlotQuestion = { slot: this.slot, count: this.missingCount }): Argv {
    const hash = slot === this.slot ? this.#hash : 0;
    const question = Argv.ofWords(["SCAN", String(hash), ...this.#filters, "COUNT", String(count)]);
    question.database = this.#database;
    return question;
  }

  /** Adds the RESP reply of `slot`. The bytes are not copied, so they must not change afterwards. */
  add(reply: Buffer): void {
    if (reply[0] === ERROR_REPLY) {
      this.#error = Buffer.from(reply);
      this.isDone = true;
      return;
    }
    const { hash, keyCount, keysAt } = readHead(reply);
    this.#hash = hash;
    this.#keyCount += keyCount;
    if (keysAt < reply.length) this.#parts.push(reply.subarray(keysAt));
    this.#askedSlots++;
    if (this.#hash === 0) this.slot++;
    this.#skipUnmet();
    const isFull = this.#keyCount >= this.#wanted || this.#askedSlots >= MAX_SLOTS_PER_CALL;
    if (this.#hash !== 0 || isFull || this.slot >= this.#slotCount) this.isDone = true;
  }

  /** Ends this call early. The client's next call continues at `slot`. */
  stop(): void {
    this.isDone = true;
  }

  /** Writes the reply of the whole call. */
  write(reply: ReplyWriter): void {
    if (typeof this.#error === "string") reply.error(this.#error);
    else if (this.#error !== undefined) reply.raw(this.#error);
    else {
      reply.array(2);
      reply.bulkText(String(this.cursor));
      reply.array(this.#keyCount);
      for (const part of this.#parts) reply.raw(part);
    }
  }

  #skipUnmet(): void {
    for (; this.slot < this.#slotCount && this.#met?.has(this.slot) === false; this.slot++) this.#hash = 0;
  }
}

/** Reads a slot's reply, which has the lines `*2`, `$<length>`, `<cursor>` and `*<count>`, followed by the keys. */
function readHead(reply: Buffer): { hash: number; keyCount: number; keysAt: number } {
  const cursorAt = lineEnd(reply, lineEnd(reply, 0));
  const countAt = lineEnd(reply, cursorAt);
  const hash = Number(reply.toString("latin1", cursorAt, countAt - 2));
  return { hash, keyCount: headerNumber(reply, countAt), keysAt: lineEnd(reply, countAt) };
}

function readFilters(argv: Argv): string[] {
  const filters = new Map<string, string>();
  for (let i = 2; i < argv.count; i += 2) filters.set(argv.text(i).toUpperCase(), argv.text(i + 1));
  filters.delete("COUNT");
  return [...filters].flat();
}

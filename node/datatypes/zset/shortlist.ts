/**
 * Shortlist keeps the first `limit` rows by (score, name), out of any number of offered rows. Rows are copied and packed, without
 * an object for each. It holds at most twice the limit, so the best ten of a million rows take the memory of a few dozen.
 */

import { type BufferRange, compareRanges, copyRange } from "../../base/bytes/bytes.ts";
import { radixSortIndexes } from "../../base/radix-sort.ts";
import { finishSteps, isPauseDue, type Steps } from "../../base/steps.ts";
import { ByteRange } from "../collections/collection.ts";
import { scoredWordAt } from "./score.ts";

export const NO_BYTES: BufferRange = { buf: Buffer.alloc(0), start: 0, end: 0 };

export interface ShortlistRow {
  readonly score: number;
  readonly name: BufferRange;
  /** `payload` and `note` are the caller's own data, which the list stores with the row. */
  readonly payload: BufferRange;
  readonly note: number;
}

export interface ShortlistOptions {
  /** The number of rows to keep: at least 1, or Infinity. */
  readonly limit: number;
  readonly isDescending: boolean;
  /** Whether ties are broken by comparing payloads. Otherwise equal rows keep the order in which they were offered. */
  readonly ordersPayloads?: boolean;
  /** Called before the list grows, with the memory that it will need. It may throw. */
  readonly checkRoom: (sizeBytes: number) => void;
}

/**
 * The indexes of a row's fields in `#numbers`. No start offsets are needed, because `#buf` holds the names and payloads without
 * gaps: name 0, payload 0, name 1, and so on.
 */
const SCORE = 0;
const NOTE = 1;
const NAME_END = 2;
const PAYLOAD_END = 3;
const WIDTH = 4;
/**
 * The list collects at least this many rows before it sorts them and drops those beyond the limit.
 * With a limit such as 1, it would otherwise sort after nearly every row.
 */
const MIN_ROWS = 16;

export class Shortlist implements ShortlistRow {
  /** `score`, `note`, `name` and `payload` describe the row that `stand` selected. */
  score = 0;
  note = 0;
  readonly name: ByteRange = new ByteRange();
  readonly payload: ByteRange = new ByteRange();
  readonly #options: ShortlistOptions;
  #buf: Buffer = Buffer.allocUnsafe(1024);
  #numbers = new Float64Array(MIN_ROWS * WIDTH);
  #rowCount = 0;
  /** Whether `cut` has run. If so, the first `limit` rows are sorted, and a new row that sorts after them all can be ignored. */
  #isCut = false;

  constructor(options: ShortlistOptions) {
    this.#options = options;
  }

  /** How many rows `order` gives. */
  get count(): number {
    return Math.min(this.#rowCount, this.#options.limit);
  }

  offer(row: ShortlistRow): void {
    if (this.add(row)) finishSteps(this.cut());
  }

  /**
   * Adds a row, unless it is already known to sort beyond the limit.
   * Returns true if the list is full. The caller must then run `cut` to drop the surplus rows, which `offer` does by itself.
   */
  add(row: ShortlistRow): boolean {
    const { limit } = this.#options;
    if (this.#isCut && this.#compareWith(limit - 1, row) < 0) return false;
    this.#append(row);
    return this.#rowCount >= Math.max(MIN_ROWS, 2 * limit);
  }

  /**
   * Sorts the rows, and returns the indexes of the first `limit`. Pass an index to `stand` to read that row.
   * Adding another row invalidates the indexes.
   */
  order(): Uint32Array {
    return finishSteps(this.orderInSteps());
  }

  *orderInSteps(): Steps<Uint32Array> {
    const name = new ByteRange();
    const flipped = this.#options.isDescending ? -1 : 0;
    const indexes = yield* radixSortIndexes(this.#rowCount, {
      compare: (one, other) => this.#compareRows(one, other) || one - other,
      wordAt: (index, depth) => {
        name.set(this.#buf, this.#startOf(index), this.#number(index, NAME_END));
        return flipped ^ scoredWordAt(this.#number(index, SCORE), name, depth);
      },
    });
    return indexes.subarray(0, this.count);
  }

  stand(index: number): void {
    this.score = this.#number(index, SCORE);
    this.note = this.#number(index, NOTE);
    this.name.set(this.#buf, this.#startOf(index), this.#number(index, NAME_END));
    this.payload.set(this.#buf, this.name.end, this.#number(index, PAYLOAD_END));
  }

  #append({ score, note, name, payload }: ShortlistRow): void {
    const start = this.#startOf(this.#rowCount);
    this.#reserve(start + name.end - name.start + payload.end - payload.start);
    const at = WIDTH * this.#rowCount++;
    const nameEnd = copyRange(name.buf, name.start, name.end, this.#buf, start);
    this.#numbers[at + SCORE] = score;
    this.#numbers[at + NOTE] = note;
    this.#numbers[at + NAME_END] = nameEnd;
    this.#numbers[at + PAYLOAD_END] = copyRange(payload.buf, payload.start, payload.end, this.#buf, nameEnd);
  }

  /** Drops the rows beyond the limit. */
  *cut(): Steps {
    const kept = new Shortlist(this.#options);
    for (const index of yield* this.orderInSteps()) {
      this.stand(index);
      kept.#append(this);
      if (isPauseDue(this.payload.end - this.name.start)) yield;
    }
    this.#buf = kept.#buf;
    this.#numbers = kept.#numbers;
    this.#rowCount = kept.#rowCount;
    this.#isCut = true;
  }

  #compareRows(one: number, other: number): number {
    const score = this.#number(one, SCORE);
    const otherScore = this.#number(other, SCORE);
    const { isDescending, ordersPayloads } = this.#options;
    if (score !== otherScore) return score < otherScore === isDescending ? 1 : -1;
    const buf = this.#buf;
    const end = this.#number(one, NAME_END);
    const otherEnd = this.#number(other, NAME_END);
    let order = compareRanges(buf, this.#startOf(one), end, buf, this.#startOf(other), otherEnd);
    if (order === 0 && ordersPayloads) {
      order = compareRanges(buf, end, this.#startOf(one + 1), buf, otherEnd, this.#startOf(other + 1));
    }
    return isDescending ? -order : order;
  }

  /** Compares row `index` with a new row, ignoring payloads. Returns a negative number if row `index` sorts first. */
  #compareWith(index: number, { score, name }: ShortlistRow): number {
    const own = this.#number(index, SCORE);
    const end = this.#number(index, NAME_END);
    const order =
      own === score ? compareRanges(this.#buf, this.#startOf(index), end, name.buf, name.start, name.end) : own - score;
    return this.#options.isDescending ? -order : order;
  }

  #number(index: number, field: number): number {
    return this.#numbers[WIDTH * index + field] as number;
  }

  #startOf(index: number): number {
    return index === 0 ? 0 : this.#number(index - 1, PAYLOAD_END);
  }

  #reserve(sizeBytes: number): void {
    const { checkRoom } = this.#options;
    if (sizeBytes > this.#buf.length) {
      checkRoom(sizeBytes + this.#numbers.byteLength);
      const grown = Buffer.allocUnsafe(Math.max(sizeBytes, 2 * this.#buf.length));
      this.#buf.copy(grown, 0, 0, this.#startOf(this.#rowCount));
      this.#buf = grown;
    }
    if (WIDTH * this.#rowCount === this.#numbers.length) {
      checkRoom(sizeBytes + 2 * this.#numbers.byteLength);
      const grown = new Float64Array(2 * this.#numbers.length);
      grown.set(this.#numbers);
      this.#numbers = grown;
    }
  }
}

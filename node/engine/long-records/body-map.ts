/**
 * A BodyMap lists the byte ranges of a long record that are unchanged since its body was stored.
 * As long as these ranges cover nearly the whole record, a flush keeps the stored body, and writes the changed bytes to the head.
 * The cache keeps each map in encoded form after its record, and decodes it into a shared BodyMap object when needed.
 *
 * Invariant: the ranges are sorted by their offset in the record, and do not overlap there. Each range's source lies in the body.
 */

/** The longest record that can have a map, because its offsets have 16 bits. No command makes a record longer than about 16 KiB. */
export const MAX_MAPPED_BYTES = 0xffff;
const MAX_RANGES = 12;
/** The most bytes that `save` writes. */
export const BODY_MAP_BYTES = 4 + 6 * MAX_RANGES;
/** Shorter ranges are not mapped, because listing them in the head would save almost nothing. */
const MIN_RANGE_BYTES = 16;
const MAX_CHANGED_BYTES = 1024;

/**
 * Returns how many changed bytes of a record its head may store. Larger heads would cost more in reads and compactions than they
 * save in writes.
 */
export function changedBytesLimit(recordBytes: number): number {
  return Math.min(MAX_CHANGED_BYTES, recordBytes >> 3);
}

export class BodyMap {
  bodyBytes = 0;
  /** Writes to the record since it was read or flushed. */
  editCount = 0;
  count = 0;
  /** For each range: its offset in the record, its offset in the body, and its length. */
  readonly starts = new Uint16Array(MAX_RANGES);
  readonly sources = new Uint16Array(MAX_RANGES);
  readonly lengths = new Uint16Array(MAX_RANGES);

  get mappedBytes(): number {
    let sizeBytes = 0;
    for (let i = 0; i < this.count; i++) sizeBytes += this.lengths[i] as number;
    return sizeBytes;
  }

  clear(bodyBytes: number): void {
    this.bodyBytes = bodyBytes;
    this.editCount = 0;
    this.count = 0;
  }

  /** Resets the map to one range that covers everything, for a record that is identical to its stored body. */
  setWhole(bodyBytes: number): void {
    this.clear(bodyBytes);
    this.add(0, 0, bodyBytes);
  }

  /** Appends a range, unless it is too short or the map is full. The bytes of an omitted range count as changed. */
  add(start: number, source: number, length: number): void {
    if (length < MIN_RANGE_BYTES || this.count === MAX_RANGES) return;
    this.starts[this.count] = start;
    this.sources[this.count] = source;
    this.lengths[this.count++] = length;
  }

  /**
   * Sets this map to the ranges of a rewritten record that still equal the stored body. It chains two maps:
   * `edit` leads from the new record to the old record, and `before` leads from the old record to the body.
   */
  compose(edit: BodyMap, before: BodyMap): void {
    this.clear(before.bodyBytes);
    this.editCount = before.editCount + 1;
    for (let i = 0; i < edit.count; i++) {
      const source = edit.sources[i] as number;
      for (let j = 0; j < before.count; j++) {
        const start = before.starts[j] as number;
        const from = Math.max(source, start);
        const to = Math.min(source + (edit.lengths[i] as number), start + (before.lengths[j] as number));
        this.add((edit.starts[i] as number) + from - source, (before.sources[j] as number) + from - start, to - from);
      }
    }
  }

  save(buf: Buffer, start: number): void {
    buf[start] = this.count;
    buf[start + 1] = this.editCount;
    let at = buf.writeUInt16LE(this.bodyBytes, start + 2);
    for (let i = 0; i < this.count; i++) {
      at = buf.writeUInt16LE(this.starts[i] as number, at);
      at = buf.writeUInt16LE(this.sources[i] as number, at);
      at = buf.writeUInt16LE(this.lengths[i] as number, at);
    }
  }

  load(buf: Buffer, start: number): void {
    this.clear(buf.readUInt16LE(start + 2));
    this.editCount = buf[start + 1] as number;
    for (let left = buf[start] as number, at = start + 4; left > 0; left--, at += 6) {
      this.add(buf.readUInt16LE(at), buf.readUInt16LE(at + 2), buf.readUInt16LE(at + 4));
    }
  }
}

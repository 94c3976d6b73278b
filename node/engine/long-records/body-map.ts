/**
 * Which ranges of a long record equal ranges of its stored body. While those cover nearly all of the record, a flush stores only
 * the rest, in the head. The cache keeps each map as bytes behind its record, and one object decodes them in turn.
 *
 * Invariant: the ranges ascend within the record, do not overlap there, and lie within the body.
 */

/** Offsets have 16 bits. No command makes a record longer than about 16 KiB. */
export const MAX_MAPPED_BYTES = 0xffff;
const MAX_RANGES = 12;
/** The bytes that `save` takes. */
export const BODY_MAP_BYTES = 4 + 6 * MAX_RANGES;
/** A shorter range saves the head hardly more than it costs. */
const MIN_RANGE_BYTES = 16;
const MAX_CHANGED_BYTES = 1024;

/** The most bytes that a head stores of a record. Larger heads would slow reads and compactions by more than they save writes. */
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

  /** Maps a record that equals its body. */
  setWhole(bodyBytes: number): void {
    this.clear(bodyBytes);
    this.add(0, 0, bodyBytes);
  }

  /** Appends a range. A range that is too short, or finds no room, is left out, so its bytes count as changed. */
  add(start: number, source: number, length: number): void {
    if (length < MIN_RANGE_BYTES || this.count === MAX_RANGES) return;
    this.starts[this.count] = start;
    this.sources[this.count] = source;
    this.lengths[this.count++] = length;
  }

  /** Maps a new record to the body, given its map to the old record (`edit`) and the old record's map to the body (`before`). */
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

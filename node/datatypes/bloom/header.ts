/**
 * The first 32 bytes of a Bloom filter. Numbers are big-endian.
 *
 *   "PKBF" · layout u8 · 0 u8 · expansion u16 · error rate f64 · capacity u32 · 0 u32 · sub-filters u16 · items u48
 *
 * Example: the default filter with one item
 *   504b4246 01 00 0002 3f847ae147ae147b 00000064 00000000 0001 000000000001
 */

import { readU16, readU32, readU48, writeU16, writeU32, writeU48 } from "../../base/bytes/bytes.ts";
import {
  Chain,
  FILTER_HEADER_BYTES,
  type FilterParameters,
  MAX_CAPACITY,
  MAX_ERROR_RATE,
  MAX_EXPANSION,
  MIN_ERROR_RATE,
} from "./chain.ts";

export const FILTER_MAGIC = 0x504b4246;
/** The only valid value of the header's layout byte. In this layout, each sub-filter keeps all bits of an item in one page. */
export const PAGED_LAYOUT = 1;
export const LAYOUT_OFFSET = 4;
/** The offset of the counts of sub-filters and items. The header's bytes before them never change. */
export const COUNTS_OFFSET = 24;

const EXPANSION_OFFSET = 6;
const ERROR_RATE_OFFSET = 8;
const CAPACITY_OFFSET = 16;

export class FilterHeader {
  chain: Chain;
  subFilterCount = 1;
  itemCount = 0;

  constructor(parameters: FilterParameters) {
    this.chain = new Chain(parameters);
  }

  /** The size of the whole stored filter, including this header. */
  get sizeBytes(): number {
    return this.chain.at(this.subFilterCount - 1)?.end ?? 0;
  }

  get totalCapacity(): number {
    return this.chain.at(this.subFilterCount - 1)?.totalCapacity ?? 0;
  }

  /** Loads the header at `buf[at]` without validating it. Reuses `chain` if the parameters are unchanged. */
  read(buf: Buffer, at: number): this {
    const expansion = readU16(buf, at + EXPANSION_OFFSET);
    const errorRate = buf.readDoubleBE(at + ERROR_RATE_OFFSET);
    const capacity = readU32(buf, at + CAPACITY_OFFSET);
    const known = this.chain.parameters;
    if (known.errorRate !== errorRate || known.capacity !== capacity || known.expansion !== expansion) {
      this.chain = new Chain({ errorRate, capacity, expansion });
    }
    this.subFilterCount = readU16(buf, at + COUNTS_OFFSET);
    this.itemCount = readU48(buf, at + COUNTS_OFFSET + 2);
    return this;
  }

  /** Whether all fields of the header are within their limits, and are consistent with each other. */
  isValid(): boolean {
    const { errorRate, capacity, expansion } = this.chain.parameters;
    if (!(errorRate >= MIN_ERROR_RATE && errorRate <= MAX_ERROR_RATE)) return false;
    if (capacity < 1 || capacity > MAX_CAPACITY || expansion > MAX_EXPANSION || this.subFilterCount < 1) return false;
    return this.sizeBytes > 0 && this.itemCount <= this.totalCapacity;
  }

  encode(): Buffer {
    const { errorRate, capacity, expansion } = this.chain.parameters;
    const buf = Buffer.alloc(FILTER_HEADER_BYTES);
    writeU32(buf, 0, FILTER_MAGIC);
    buf[LAYOUT_OFFSET] = PAGED_LAYOUT;
    writeU16(buf, EXPANSION_OFFSET, expansion);
    buf.writeDoubleBE(errorRate, ERROR_RATE_OFFSET);
    writeU32(buf, CAPACITY_OFFSET, capacity);
    this.writeCounts(buf, COUNTS_OFFSET);
    return buf;
  }

  /** Writes the header's bytes from COUNTS_OFFSET on to `buf[at]`. */
  writeCounts(buf: Buffer, at: number): void {
    writeU16(buf, at, this.subFilterCount);
    writeU48(buf, at + 2, this.itemCount);
  }
}

/** Redis's defaults, for a filter that BF.ADD creates. */
export const DEFAULT_PARAMETERS: FilterParameters = { errorRate: 0.01, capacity: 100, expansion: 2 };

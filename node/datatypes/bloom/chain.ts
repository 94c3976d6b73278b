/**
 * Computes the size and offset of each sub-filter of a Bloom filter from the filter's parameters (docs/formats/bloom.md).
 * A sub-filter consists of blocks. All bits of an item lie in one block, and no block crosses a page of the byte tree.
 *
 * Changing any constant here would break stored filters.
 * So that all machines compute the same layout, the code uses only operations that IEEE 754 defines exactly.
 */

import { CHUNK_MAX_BYTES } from "../../engine/trees/page.ts";

export const FILTER_HEADER_BYTES = 32;
export const PAGE_BYTES = CHUNK_MAX_BYTES;
/** The size limit of a Bloom filter, 510.5 MiB. Its DUMP payload then still fits into one argument of RESTORE. */
export const MAX_FILTER_BYTES = 131_072 * PAGE_BYTES;
export const MAX_SUB_FILTERS = 1024;
export const MAX_CAPACITY = 2 ** 30;
export const MAX_EXPANSION = 32_768;
export const MAX_ERROR_RATE = 0.25;
export const MIN_ERROR_RATE = 1e-18;

const MAX_BLOCKS_PER_PAGE = 16;
/**
 * A safety margin: a sub-filter is sized for its required error rate divided by 2^MARGIN.
 * This makes up for rounding the ideal number of hash functions to an integer.
 */
const MARGIN = 0.25;
/**
 * Extra bytes that are added to a small sub-filter. With few bits, chance alone can fill it more than expected, which would raise
 * the error rate.
 */
const PADDING_BYTES = 8;

export interface FilterParameters {
  readonly errorRate: number;
  /** The capacity of the first sub-filter. */
  readonly capacity: number;
  /** The factor by which the capacity grows with each sub-filter. 0 for a filter that does not scale. */
  readonly expansion: number;
}

export interface SubFilter {
  /** The sub-filter occupies the bytes [start, end) of the stored value. */
  readonly start: number;
  readonly end: number;
  readonly blockCount: number;
  readonly blocksPerPage: number;
  readonly blockBytes: number;
  readonly hashCount: number;
  readonly capacity: number;
  /** The combined capacity of this sub-filter and all earlier ones. */
  readonly totalCapacity: number;
}

export class Chain {
  readonly parameters: FilterParameters;
  readonly #subFilters: SubFilter[] = [];

  constructor(parameters: FilterParameters) {
    this.parameters = parameters;
  }

  /** Returns the layout of sub-filter `index`, or undefined if the filter cannot grow that far. */
  at(index: number): SubFilter | undefined {
    const subFilters = this.#subFilters;
    while (subFilters.length <= index) {
      if (subFilters.length === (this.parameters.expansion === 0 ? 1 : MAX_SUB_FILTERS)) return undefined;
      const next = planSubFilter(this.parameters, subFilters.length, subFilters.at(-1));
      if (next.end > MAX_FILTER_BYTES) return undefined;
      subFilters.push(next);
    }
    return subFilters[index];
  }
}

function planSubFilter(parameters: FilterParameters, index: number, previous: SubFilter | undefined): SubFilter {
  const { errorRate, expansion } = parameters;
  const capacity = previous === undefined ? parameters.capacity : previous.capacity * expansion;
  const totalCapacity = capacity + (previous?.totalCapacity ?? 0);
  // The sub-filters get 1/2, 1/6, 1/12, … of the error rate. These shares sum to 1, so the whole filter stays within the rate.
  const log = log2RoundedUp((expansion === 0 ? 1 : (index + 1) * (index + 2)) / errorRate);
  const hashCount = Math.round(log);
  const previousEnd = previous?.end ?? FILTER_HEADER_BYTES;
  const nextPageStart = Math.ceil(previousEnd / PAGE_BYTES) * PAGE_BYTES;

  const sizeBytes = Math.ceil((capacity * (log + MARGIN)) / Math.LN2 / 8) + PADDING_BYTES;
  if (sizeBytes <= PAGE_BYTES) {
    const start = previousEnd + sizeBytes <= nextPageStart ? previousEnd : nextPageStart;
    const end = start + sizeBytes;
    return { start, end, blockCount: 1, blocksPerPage: 1, blockBytes: sizeBytes, hashCount, capacity, totalCapacity };
  }

  // Some blocks receive more items than others, which multiplies the error rate by about 2^(log³ / (2 × bits per block)).
  // Choose blocks large enough to keep that factor small, and add bits to make up for it.
  const cube = log * log * log;
  let blocksPerPage = MAX_BLOCKS_PER_PAGE;
  while (blocksPerPage > 1 && cube > 4 * Math.floor(PAGE_BYTES / blocksPerPage)) blocksPerPage /= 2;
  const blockBytes = Math.floor(PAGE_BYTES / blocksPerPage);
  const bitCount = (capacity * (log + MARGIN + cube / (16 * blockBytes))) / Math.LN2;
  const pageCount = Math.ceil(bitCount / (8 * blockBytes * blocksPerPage));
  const end = nextPageStart + pageCount * PAGE_BYTES;
  const blockCount = pageCount * blocksPerPage;
  return { start: nextPageStart, end, blockCount, blocksPerPage, blockBytes, hashCount, capacity, totalCapacity };
}

/** Returns the next multiple of 1/16 above log2(`value`), for `value >= 1`. It avoids `Math.log2`, which differs between machines. */
function log2RoundedUp(value: number): number {
  let log = 0;
  let rest = value;
  for (; rest >= 2; rest /= 2) log++;
  for (let digit = 1 / 2; digit >= 1 / 16; digit /= 2) {
    rest *= rest;
    if (rest < 2) continue;
    rest /= 2;
    log += digit;
  }
  return log + 1 / 16;
}

/** The commands that add items to a Bloom filter or look them up. Those with many items run in steps. */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import { MAX_FILTER_BYTES, MAX_SUB_FILTERS } from "../../datatypes/bloom/chain.ts";
import { BloomFilter } from "../../datatypes/bloom/filter.ts";
import { DEFAULT_PARAMETERS } from "../../datatypes/bloom/header.ts";
import { forEachAhead, type Lookups, missFrom } from "../../datatypes/lookahead.ts";
import { RECORD_BLOOM } from "../../engine/format/record-format.ts";
import { LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { inSteps } from "../steps/in-steps.ts";
import { requireMemory } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";
import { type Insertion, parseInsert } from "./filter-options.ts";
import { openFilter } from "./open-filter.ts";

const FULL = "ERR non scaling filter is full";
const AT_LIMIT = `ERR filter is full: it cannot grow beyond ${MAX_FILTER_BYTES} bytes or ${MAX_SUB_FILTERS} sub-filters`;
/** A lookup in one sub-filter costs about as much as copying this many bytes. */
const LOOKUP_BYTES = 256;
const MADD: Insertion = { parameters: DEFAULT_PARAMETERS, firstIndex: 2 };

const shared = new BloomFilter();
const makeFilter = () => new BloomFilter();

export function executeAdd(context: DataContext): void {
  if (!openFilter(context, shared, DEFAULT_PARAMETERS)) return;
  try {
    addItem(context, shared, 2);
  } catch (thrown) {
    throw missFrom(thrown, 2, itemLookups(context, shared, 2));
  }
  shared.store();
}

export function executeExists(context: DataContext): void {
  const isOpen = openForLookups(context, shared);
  try {
    context.reply.boolean(isOpen && hasItem(context.argv, shared, 2));
  } catch (thrown) {
    throw missFrom(thrown, 2, itemLookups(context, shared, 2));
  }
}

export const executeMadd = inSteps(makeFilter, (context, filter) => addItems(context, filter, MADD));

export const executeInsert = inSteps(makeFilter, function* (context, filter) {
  const insertion = parseInsert(context.argv);
  if (typeof insertion === "string") context.reply.error(insertion);
  else yield* addItems(context, filter, insertion);
});

export const executeMexists = inSteps(makeFilter, function* (context, filter) {
  const { argv, reply } = context;
  const isOpen = openForLookups(context, filter);
  const lookupBytes = isOpen ? LOOKUP_BYTES * filter.header.subFilterCount : 0;
  reply.array(argv.count - 2);
  yield* forEachAhead(itemLookups(context, isOpen ? filter : undefined, 2), (index) => {
    reply.boolean(isOpen && hasItem(argv, filter, index));
    return argv.lengthOf(index) + lookupBytes;
  });
});

function* addItems(context: DataContext, filter: BloomFilter, { parameters, firstIndex }: Insertion): Steps {
  const { argv, reply } = context;
  if (!openFilter(context, filter, parameters)) return;
  const { header } = filter;
  const count = argv.count - firstIndex;
  // In the worst case each item changes a different page. Each page is held twice: in the transaction and in the cache.
  requireMemory(reply, argv.text(0).toLowerCase(), 2 * Math.min(reachableBytes(filter, count), count * LEAF_MAX_BYTES));
  reply.array(count);
  yield* forEachAhead(itemLookups(context, filter, firstIndex), (index) => {
    addItem(context, filter, index);
    return argv.lengthOf(index) + LOOKUP_BYTES * header.subFilterCount;
  });
  filter.store();
}

/** Returns the total size of the sub-filters that adding `count` items can change: the newest one, and any that must be created. */
function reachableBytes({ header }: BloomFilter, count: number): number {
  let sizeBytes = 0;
  for (let index = header.subFilterCount - 1; ; index++) {
    const subFilter = header.chain.at(index);
    if (subFilter === undefined) return sizeBytes;
    sizeBytes += subFilter.end - subFilter.start;
    if (subFilter.totalCapacity >= header.itemCount + count) return sizeBytes;
  }
}

/** Opens the filter in argument 1. Returns false if the key is missing or has another type: as in Redis, both count as empty. */
function openForLookups({ argv, tx }: DataContext, filter: BloomFilter): boolean {
  if (!filter.record.findArgument(tx, argv, 1) || filter.record.type !== RECORD_BLOOM) return false;
  filter.open(tx);
  return true;
}

function hasItem(argv: Argv, filter: BloomFilter, index: number): boolean {
  return filter.has(argv.buf, argv.start(index), argv.end(index));
}

/** Adds the item in argument `index`, and writes its reply. */
function addItem({ argv, reply }: DataContext, filter: BloomFilter, index: number): void {
  const outcome = filter.add(argv.buf, argv.start(index), argv.end(index));
  if (outcome !== "full") reply.boolean(outcome === "added");
  else reply.error(filter.header.chain.parameters.expansion === 0 ? FULL : AT_LIMIT);
}

/** Returns the lookups of the items from argument `from` on. `filter` is undefined if the key holds none. */
function itemLookups({ argv, tx }: DataContext, filter: BloomFilter | undefined, from: number): Lookups {
  const lookUp = (index: number) => filter?.missAlso(argv.buf, argv.start(index), argv.end(index));
  return { tx, from, to: argv.count, readsEach: filter?.header.subFilterCount ?? 1, lookUp };
}

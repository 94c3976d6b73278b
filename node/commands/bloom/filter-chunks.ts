/** BF.SCANDUMP and BF.LOADCHUNK, which copy a Bloom filter in bounded chunks (datatypes/bloom/chunks.ts). */

import {
  DAMAGED_CHUNK,
  isDataChunk,
  isIterator,
  parseDataChunk,
  parseHeaderChunk,
  readChunk,
} from "../../datatypes/bloom/chunks.ts";
import { BloomFilter } from "../../datatypes/bloom/filter.ts";
import { readClampedInteger } from "../argument-reader.ts";
import type { DataContext } from "../table/command.ts";
import { findFilter, openFilter } from "./open-filter.ts";

const BAD_ITERATOR = "ERR invalid iterator: use one that BF.SCANDUMP has returned for this filter";
const NO_BYTES = Buffer.alloc(0);

const filter = new BloomFilter();

export function executeScandump(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (!openFilter(context, filter)) return;
  const iterator = readClampedInteger(argv, 2);
  if (iterator === undefined || (iterator !== 0 && !isIterator(filter.header, iterator))) {
    reply.error(BAD_ITERATOR);
    return;
  }
  const chunk = readChunk(tx, filter.record, iterator);
  reply.array(2);
  reply.integer(chunk?.next ?? 0);
  reply.bulk(chunk?.data ?? NO_BYTES);
}

/** BF.LOADCHUNK. The iterator argument must be positive but is otherwise ignored, because a chunk contains its own position. */
export function executeLoadchunk(context: DataContext): void {
  const { argv, reply } = context;
  const data = argv.view(3);
  if ((readClampedInteger(argv, 2) ?? 0) <= 0) reply.error(BAD_ITERATOR);
  else if (isDataChunk(data)) loadData(context, data);
  else loadHeader(context, data);
}

function loadHeader(context: DataContext, data: Buffer): void {
  if (!findFilter(context, filter)) return;
  const header = parseHeaderChunk(data);
  if (typeof header === "string") {
    context.reply.error(header);
    return;
  }
  filter.create(context.tx, header);
  filter.store();
  context.reply.ok();
}

function loadData(context: DataContext, data: Buffer): void {
  if (!openFilter(context, filter)) return;
  const pages = parseDataChunk(filter.header, data);
  if (pages === undefined) {
    context.reply.error(DAMAGED_CHUNK);
    return;
  }
  for (const { offset, bits } of pages) filter.overwrite(offset, bits);
  filter.store();
  context.reply.ok();
}

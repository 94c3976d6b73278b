/** Looks up, opens or creates the Bloom filter of a command. If a function here returns false, it has written an error reply. */

import { type FilterParameters, MAX_FILTER_BYTES } from "../../datatypes/bloom/chain.ts";
import type { BloomFilter } from "../../datatypes/bloom/filter.ts";
import { FilterHeader } from "../../datatypes/bloom/header.ts";
import { RECORD_BLOOM } from "../../engine/format/record-format.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { DataContext } from "../table/command.ts";

const TOO_LARGE = `ERR the filter would be larger than ${MAX_FILTER_BYTES} bytes. Lower its capacity or raise its error rate`;

/** Looks up the key in argument 1, which must be a filter or absent. */
export function findFilter({ argv, reply, tx }: DataContext, { record }: BloomFilter): boolean {
  if (!record.findArgument(tx, argv, 1) || record.type === RECORD_BLOOM) return true;
  reply.error(ERRORS.wrongType);
  return false;
}

/** Opens the filter in argument 1. A missing filter is created if `parameters` is given, and is an error otherwise. */
export function openFilter(context: DataContext, filter: BloomFilter, parameters?: FilterParameters): boolean {
  if (!findFilter(context, filter)) return false;
  if (filter.record.exists) filter.open(context.tx);
  else if (parameters !== undefined) return createFilter(context, filter, parameters);
  else context.reply.error("ERR not found");
  return filter.record.exists;
}

/** Creates a filter under the key that `findFilter` looked up. Replies with an error and returns false if it would be too large. */
export function createFilter({ reply, tx }: DataContext, filter: BloomFilter, parameters: FilterParameters): boolean {
  const header = new FilterHeader(parameters);
  const fits = header.isValid();
  if (fits) filter.create(tx, header);
  else reply.error(TOO_LARGE);
  return fits;
}

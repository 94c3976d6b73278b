/** The rows of the Bloom filter commands, and the commands that need only a filter's header. */

import { present } from "../../base/assert.ts";
import { BloomFilter } from "../../datatypes/bloom/filter.ts";
import type { FilterHeader } from "../../datatypes/bloom/header.ts";
import { wrongArityText } from "../../resp/error-texts.ts";
import { isWord, optionWord } from "../argument-reader.ts";
import { when, written } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { INSERT, INSPECT, READ, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { executeLoadchunk, executeScandump } from "./filter-chunks.ts";
import { executeAdd, executeExists, executeInsert, executeMadd, executeMexists } from "./filter-items.ts";
import { parseReserve } from "./filter-options.ts";
import { createFilter, findFilter, openFilter } from "./open-filter.ts";

interface InfoField {
  readonly word: Uint8Array;
  readonly label: string;
  readonly read: (header: FilterHeader) => number | undefined;
}

const INFO_FIELDS: readonly InfoField[] = [
  { word: optionWord("capacity"), label: "Capacity", read: (header) => header.totalCapacity },
  { word: optionWord("size"), label: "Size", read: (header) => header.sizeBytes },
  { word: optionWord("filters"), label: "Number of filters", read: (header) => header.subFilterCount },
  { word: optionWord("items"), label: "Number of items inserted", read: (header) => header.itemCount },
  {
    word: optionWord("expansion"),
    label: "Expansion rate",
    read: ({ chain }) => chain.parameters.expansion || undefined,
  },
];

const filter = new BloomFilter();

function executeReserve(context: DataContext): void {
  const { argv, reply } = context;
  const parameters = parseReserve(argv);
  if (typeof parameters === "string") {
    reply.error(parameters);
    return;
  }
  if (!findFilter(context, filter)) return;
  if (filter.record.exists) reply.error("ERR item exists");
  else if (createFilter(context, filter, parameters)) {
    filter.store();
    reply.ok();
  }
}

function executeInfo(context: DataContext): void {
  const { argv, reply } = context;
  if (argv.count > 3) {
    reply.error(wrongArityText("bf.info"));
    return;
  }
  if (!openFilter(context, filter)) return;
  const fields = argv.count === 2 ? INFO_FIELDS : INFO_FIELDS.filter(({ word }) => isWord(argv, 2, word));
  if (fields.length === 0) {
    reply.error("ERR invalid information value: use CAPACITY, SIZE, FILTERS, ITEMS or EXPANSION");
    return;
  }
  const hasLabels = argv.count === 2 || reply.protocol === 3;
  if (hasLabels) reply.map(fields.length);
  else reply.array(1);
  for (const { label, read } of fields) {
    const value = read(filter.header);
    if (hasLabels) reply.simple(label);
    if (value === undefined) reply.nil();
    else reply.integer(value);
  }
}

function executeCard(context: DataContext): void {
  if (!findFilter(context, filter)) return;
  context.reply.integer(filter.record.exists ? filter.open(context.tx).header.itemCount : 0);
}

/** BF.DEBUG. Redis does not document the reply's format. Ours is meant for people to read, and for redis-py's test of BF.SCANDUMP. */
function executeDebug(context: DataContext): void {
  if (!openFilter(context, filter)) return;
  const { chain, subFilterCount, itemCount } = filter.header;
  context.reply.array(1 + subFilterCount);
  context.reply.simple(`size:${itemCount}`);
  for (let index = 0; index < subFilterCount; index++) {
    const { start, end, hashCount, capacity } = present(chain.at(index), "a sub-filter");
    context.reply.simple(`bytes:${end - start} hashes:${hashCount} capacity:${capacity}`);
  }
}

export const bloomCommands = defineCommands("bf", [
  {
    name: "bf.reserve",
    arity: -4,
    flags: ["write", "denyoom", "fast"],
    keys: oneKey(INSERT),
    execute: executeReserve,
    events: when(written, "d", "bf.reserve"),
    docs: "1.0.0 | O(1) | Creates an empty Bloom filter with an error rate and a capacity.",
  },
  {
    name: "bf.add",
    arity: 3,
    flags: ["write", "denyoom"],
    keys: oneKey(INSERT),
    execute: executeAdd,
    traits: ["quick"],
    events: when(written, "d", "bf.add"),
    docs: "1.0.0 | O(F) for F sub-filters | Adds an item to a Bloom filter; creates the key if it does not exist.",
  },
  {
    name: "bf.madd",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: oneKey(INSERT),
    execute: executeMadd,
    events: when(written, "d", "bf.madd"),
    docs: "1.0.0 | O(F) for each item, with F sub-filters | Adds items to a Bloom filter; creates the key if it does not exist.",
  },
  {
    name: "bf.insert",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: oneKey(INSERT),
    execute: executeInsert,
    events: when(written, "d", "bf.insert"),
    docs: "1.0.0 | O(F) for each item, with F sub-filters | Adds items to a Bloom filter, which it can create with given parameters.",
  },
  {
    name: "bf.exists",
    arity: 3,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: executeExists,
    traits: ["quick"],
    docs: "1.0.0 | O(F) for F sub-filters | Checks whether an item was probably added to a Bloom filter.",
  },
  {
    name: "bf.mexists",
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: executeMexists,
    docs: "1.0.0 | O(F) for each item, with F sub-filters | Checks whether items were probably added to a Bloom filter.",
  },
  {
    name: "bf.info",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: oneKey(INSPECT),
    execute: executeInfo,
    docs: "1.0.0 | O(1) | Returns the capacity, size and counts of a Bloom filter.",
  },
  {
    name: "bf.card",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: oneKey(INSPECT),
    execute: executeCard,
    docs: "2.4.4 | O(1) | Returns the number of items that a Bloom filter has accepted as new.",
  },
  {
    name: "bf.debug",
    arity: 2,
    flags: ["readonly"],
    keys: oneKey(INSPECT),
    execute: executeDebug,
    docs: "1.0.0 | O(F) for F sub-filters | Describes the sub-filters of a Bloom filter, in a format that may change.",
  },
  {
    name: "bf.scandump",
    arity: 3,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: executeScandump,
    docs: "1.0.0 | O(1) for each chunk of up to 256 KiB | Returns the next chunk of a Bloom filter, for BF.LOADCHUNK.",
  },
  {
    name: "bf.loadchunk",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: oneKey(UPDATE),
    execute: executeLoadchunk,
    events: when(written, "d", "bf.loadchunk"),
    docs: "1.0.0 | O(1) for each chunk of up to 256 KiB | Loads a chunk that BF.SCANDUMP of a Pika table has returned.",
  },
]);

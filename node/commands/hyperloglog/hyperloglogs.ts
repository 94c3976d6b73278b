/**
 * PFADD, PFCOUNT and PFMERGE.
 * Redis's PFCOUNT caches its result in the value. This PFCOUNT does not, because a read must not create a log entry.
 * It uses a cached count if the value already has a valid one, and otherwise the node's own cache (count-cache.ts).
 */

import { assert } from "../../base/assert.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { INDEX_BITS, placeElement, REGISTER_COUNT } from "../../datatypes/hyperloglog/element-hash.ts";
import { estimateCount, RankHistogram } from "../../datatypes/hyperloglog/estimate.ts";
import { HyperLogLog } from "../../datatypes/hyperloglog/hyperloglog.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { counted, missesAllKeys, when } from "../events/event-rules.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { INSERT, READ, READ_AND_CACHE, READ_AND_INSERT } from "../table/key-access.ts";
import { allKeys, joinKeys, oneKey } from "../table/keys.ts";

const NOT_HYPERLOGLOG = "WRONGTYPE Key is not a valid HyperLogLog string value.";
const CORRUPT = "INVALIDOBJ Corrupted HLL object detected";
/**
 * With at least this many arguments, PFADD remembers the highest value that it has tried for each register, and skips lower ones.
 * That saves time in the sparse encoding, where every attempted update scans the HyperLogLog.
 */
const MANY_ARGUMENTS = 256;

const record = new LiveRecord();
const value = new HyperLogLog();
const histogram = new RankHistogram();
/** Returns scratch space with one byte for the value of each HyperLogLog register. */
const makeRanks = () => new Uint8Array(REGISTER_COUNT);
const triedRanks = makeRanks();

/** Opens the key in argument `index` as `value`. Returns false after an error reply. */
function openArgument({ argv, reply, tx }: DataContext, index: number): boolean {
  if (record.findArgument(tx, argv, index) && record.type !== RECORD_STRING) reply.error(ERRORS.wrongType);
  else if (!value.open(tx, record)) reply.error(NOT_HYPERLOGLOG);
  else return true;
  return false;
}

/**
 * Merges the HyperLogLogs of all key arguments into the registers in `ranks`.
 * Returns whether any of them has the dense encoding, or undefined after an error reply.
 */
function* mergeArguments(context: DataContext, ranks: Uint8Array): Steps<{ readonly hasDense: boolean } | undefined> {
  let hasDense = false;
  ranks.fill(0);
  for (let index = 1; index < context.argv.count; index++) {
    if (!openArgument(context, index)) return undefined;
    if (!value.mergeInto(ranks)) {
      context.reply.error(CORRUPT);
      return undefined;
    }
    hasDense ||= value.isDense;
    if (isPauseDue(record.payloadSize)) yield;
  }
  return { hasDense };
}

function executePfadd(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (!openArgument(context, 1)) return;
  const tried = argv.count >= MANY_ARGUMENTS ? triedRanks.fill(0) : undefined;
  let isChanged = !record.exists;
  for (let at = 2; at < argv.count; at++) {
    const place = placeElement(argv.buf, argv.start(at), argv.end(at));
    const index = place & (REGISTER_COUNT - 1);
    const rank = place >>> INDEX_BITS;
    if (tried !== undefined) {
      if ((tried[index] as number) >= rank) continue;
      tried[index] = rank;
    }
    const outcome = value.raise(index, rank);
    if (outcome === "corrupt") {
      reply.error(CORRUPT);
      return;
    }
    isChanged ||= outcome === "raised";
  }
  if (isChanged) value.store(tx, record);
  reply.integer(isChanged ? 1 : 0);
}

function* executePfcount(context: DataContext, ranks: Uint8Array): Steps {
  const { argv, reply } = context;
  if (argv.count > 2) {
    if ((yield* mergeArguments(context, ranks)) !== undefined)
      reply.integer(estimateCount(histogram.clear().addAll(ranks)));
    return;
  }
  if (!openArgument(context, 1)) return;
  const count = value.count();
  if (count === undefined) reply.error(CORRUPT);
  else reply.integer(count);
}

function* executePfmerge(context: DataContext, ranks: Uint8Array): Steps {
  const union = yield* mergeArguments(context, ranks);
  if (union === undefined || !openArgument(context, 1)) return;
  if (union.hasDense) value.becomeDense(ranks);
  else {
    // The bytes of a sparse value depend on the order in which its registers were raised. Use the same order as Redis.
    for (let index = 0; index < REGISTER_COUNT; index++) {
      const rank = ranks[index] as number;
      if (rank === 0) continue;
      const outcome = value.raise(index, rank);
      assert(outcome !== "corrupt", "a value that could be merged is not corrupt");
    }
  }
  value.store(context.tx, record);
  context.reply.ok();
}

export const hyperLogLogCommands = defineCommands("hyperloglog", [
  {
    name: "pfadd",
    arity: -2,
    flags: ["write", "denyoom", "fast"],
    keys: oneKey(INSERT),
    execute: executePfadd,
    events: when(counted, "$", "pfadd"),
    docs: "2.8.9 | O(1) for each element | Adds elements to a HyperLogLog; creates the key if it does not exist.",
  },
  {
    name: "pfcount",
    arity: -2,
    flags: ["readonly"],
    keys: allKeys(READ_AND_CACHE),
    execute: inSteps(makeRanks, executePfcount),
    traits: ["pausedAsWrite", "visitsKeys"],
    docs: "2.8.9 | O(N) for N keys | Estimates the number of distinct elements in the union of HyperLogLogs; never changes a value.",
  },
  {
    name: "pfmerge",
    arity: -2,
    flags: ["write", "denyoom"],
    keys: joinKeys(oneKey(READ_AND_INSERT), allKeys(READ, 2)),
    execute: inSteps(makeRanks, executePfmerge),
    traits: ["visitsKeys"],
    events: (run) => run.change("$", "pfadd", run.at(1)),
    misses: missesAllKeys,
    docs: "2.8.9 | O(N) for N keys | Adds all that other HyperLogLogs have counted to one.",
  },
]);

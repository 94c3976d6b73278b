/**
 * SINTER, SUNION, SDIFF, their STORE forms and SINTERCARD.
 * The sets are merged in the order of (hash of the member, member).
 * Each resulting member is written straight to the reply or the destination, so the result need not be collected first.
 */

import type { Steps } from "../../base/steps.ts";
import { RedisSet } from "../../datatypes/collections/set.ts";
import {
  DifferenceMerge,
  IntersectionMerge,
  type MemberMerge,
  type MergeSource,
  orderBySize,
  UnionMerge,
  visitMerged,
} from "../../datatypes/zset/member-merge.ts";
import { MemberStream } from "../../datatypes/zset/member-stream.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { openMergeSources } from "../elements/merge-sources.ts";
import { openToReplace } from "../elements/open-collection.ts";
import { missesSources, storeEvents } from "../events/event-rules.ts";
import { inSteps, noTools } from "../steps/in-steps.ts";
import { GROWTH_BYTES, roomCheckOf } from "../steps/work-memory.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { OVERWRITE, READ, UPDATE } from "../table/key-access.ts";
import { allKeys, joinKeys, numberedKeys, oneKey } from "../table/keys.ts";

type Operation = "intersection" | "union" | "difference";

const LIMIT = optionWord("limit");
/** The overhead per member in a page. */
const MEMBER_BYTES = 12;

/** Opens the sets in the arguments [from, to). Returns undefined after replying WRONGTYPE. */
function* openSets(context: DataContext, from: number, to: number): Steps<MergeSource[] | undefined> {
  const streams = yield* openMergeSources(context, { from, to }, MemberStream.ofSet);
  if (streams === undefined) context.reply.error(ERRORS.wrongType);
  return streams?.map((stream) => ({ stream, weight: 1 }));
}

function merge(operation: Operation, sources: readonly MergeSource[]): MemberMerge {
  if (operation === "union") return new UnionMerge(sources, "max");
  if (operation === "difference") return new DifferenceMerge(sources);
  return new IntersectionMerge(orderBySize(sources), "max");
}

function* replyMerged(context: DataContext, operation: Operation): Steps {
  const { argv, reply } = context;
  const sources = yield* openSets(context, 1, argv.count);
  if (sources === undefined) return;
  const members = merge(operation, sources);
  const mark = reply.mark();
  const { element } = members;
  const count = yield* visitMerged(members, () => reply.bulk(element.buf, element.start, element.end));
  const from = reply.mark();
  reply.set(count);
  reply.putBefore(mark, from);
}

function* storeMerged(context: DataContext, operation: Operation, result: RedisSet): Steps {
  const { argv, reply } = context;
  const sources = yield* openSets(context, 2, argv.count);
  if (sources === undefined) return;
  const members = merge(operation, sources);
  openToReplace(context, result);
  const { element } = members;
  let grownBytes = 0;
  yield* visitMerged(members, () => {
    result.append(members.hash, element);
    grownBytes += MEMBER_BYTES + element.end - element.start;
    if (grownBytes < GROWTH_BYTES) return;
    grownBytes = 0;
    roomCheckOf(context)(GROWTH_BYTES);
  });
  result.finishAppending();
  result.closeReplacing();
  reply.integer(result.count());
}

function* executeSintercard(context: DataContext): Steps {
  const { argv, reply } = context;
  const keyCount = readClampedInteger(argv, 1);
  if (keyCount === undefined || keyCount < 1) {
    reply.error(ERRORS.numkeysNotPositive);
    return;
  }
  if (keyCount > argv.count - 2) {
    reply.error(ERRORS.numkeysTooMany);
    return;
  }
  let limit = 0;
  for (let i = 2 + keyCount; i < argv.count; i += 2) {
    if (!isWord(argv, i, LIMIT) || i + 1 === argv.count) {
      reply.error(ERRORS.syntax);
      return;
    }
    const value = readClampedInteger(argv, i + 1);
    if (value === undefined || value < 0) {
      reply.error(ERRORS.limitNegative);
      return;
    }
    limit = value;
  }
  const sources = yield* openSets(context, 2, 2 + keyCount);
  if (sources === undefined) return;
  reply.integer(yield* visitMerged(merge("intersection", sources), () => {}, limit));
}

function makeReader(operation: Operation): DataCommand["execute"] {
  return inSteps(noTools, (context) => replyMerged(context, operation), { keepsReply: true });
}

function makeStore(operation: Operation): DataCommand["execute"] {
  return inSteps(
    () => new RedisSet(),
    (context, result) => storeMerged(context, operation, result),
  );
}

export const setAlgebraCommands = defineCommands("set", [
  {
    name: "sinter",
    arity: -2,
    flags: ["readonly"],
    keys: allKeys(READ),
    execute: makeReader("intersection"),
    docs: "1.0.0 | O(N*M) where N is the size of the smallest set and M the number of sets | Reads what several sets have in common.",
  },
  {
    name: "sunion",
    arity: -2,
    flags: ["readonly"],
    keys: allKeys(READ),
    execute: makeReader("union"),
    docs: "1.0.0 | O(N) where N is the number of members of all sets | Reads all that several sets have.",
  },
  {
    name: "sdiff",
    arity: -2,
    flags: ["readonly"],
    keys: allKeys(READ),
    execute: makeReader("difference"),
    docs: "1.0.0 | O(N*M) where N is the size of the first set and M the number of sets | Reads what the first set has and the others do not.",
  },
  {
    name: "sinterstore",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: joinKeys(oneKey(UPDATE), allKeys(READ, 2)),
    execute: makeStore("intersection"),
    events: storeEvents("s", "sinterstore"),
    misses: missesSources,
    docs: "1.0.0 | O(N*M) where N is the size of the smallest set and M the number of sets | Stores what several sets have in common.",
  },
  {
    name: "sunionstore",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: joinKeys(oneKey(OVERWRITE), allKeys(READ, 2)),
    execute: makeStore("union"),
    events: storeEvents("s", "sunionstore"),
    misses: missesSources,
    docs: "1.0.0 | O(N) where N is the number of members of all sets | Stores all that several sets have.",
  },
  {
    name: "sdiffstore",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: joinKeys(oneKey(OVERWRITE), allKeys(READ, 2)),
    execute: makeStore("difference"),
    events: storeEvents("s", "sdiffstore"),
    misses: missesSources,
    docs: "1.0.0 | O(N*M) where N is the size of the first set and M the number of sets | Stores what the first set has and the others do not.",
  },
  {
    name: "sintercard",
    arity: -3,
    flags: ["readonly", "movablekeys"],
    keys: numberedKeys(READ, 1),
    execute: inSteps(noTools, executeSintercard),
    docs: "7.0.0 | O(N*M) where N is the size of the smallest set and M the number of sets | Counts what several sets have in common, up to a limit.",
  },
]);

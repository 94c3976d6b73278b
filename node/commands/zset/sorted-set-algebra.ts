/**
 * ZUNION, ZINTER, ZDIFF, their STORE forms and ZINTERCARD, over sorted sets and sets (whose scores are 1).
 * Members are merged in the order of (hash, member).
 * The result must be ordered by score, so the members are then collected in a packed buffer and sorted.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import {
  type Aggregate,
  DifferenceMerge,
  IntersectionMerge,
  type MemberMerge,
  type MergeSource,
  orderBySize,
  UnionMerge,
  visitMerged,
} from "../../datatypes/zset/member-merge.ts";
import { MemberStream } from "../../datatypes/zset/member-stream.ts";
import { ScoredMembers } from "../../datatypes/zset/scored-members.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { ERRORS, noInputKeyText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger, readDouble } from "../argument-reader.ts";
import { openMergeSources } from "../elements/merge-sources.ts";
import { openToReplace } from "../elements/open-collection.ts";
import { missesSources, storeEvents } from "../events/event-rules.ts";
import { inSteps } from "../steps/in-steps.ts";
import { roomCheckOf } from "../steps/work-memory.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { OVERWRITE, READ } from "../table/key-access.ts";
import { joinKeys, numberedKeys, oneKey } from "../table/keys.ts";

type Operation = "union" | "intersection" | "difference";
type Purpose = "reply" | "store" | "count";

interface Form {
  /** The command's name, for errors. */
  readonly name: string;
  readonly operation: Operation;
  readonly purpose: Purpose;
}

interface Request {
  readonly sources: readonly MergeSource[];
  readonly aggregate: Aggregate;
  readonly hasScores: boolean;
  /** The LIMIT of ZINTERCARD, or 0 for no limit. */
  readonly limit: number;
}

const WEIGHTS = optionWord("weights");
const AGGREGATE = optionWord("aggregate");
const WITHSCORES = optionWord("withscores");
const LIMIT = optionWord("limit");
const AGGREGATES = (["sum", "min", "max"] as const).map((name) => ({ name, word: optionWord(name) }));

/** Parses all arguments and opens the sources. Returns the request or an error text. */
function* readRequest(context: DataContext, form: Form): Steps<Request | string> {
  const { argv } = context;
  const countIndex = form.purpose === "store" ? 2 : 1;
  const keyCount = readClampedInteger(argv, countIndex);
  if (keyCount === undefined) return ERRORS.notInteger;
  if (keyCount < 1) return noInputKeyText(form.name);
  if (keyCount > argv.count - countIndex - 1) return ERRORS.syntax;
  const behindKeys = countIndex + 1 + keyCount;
  const streams = yield* openMergeSources(context, { from: countIndex + 1, to: behindKeys }, MemberStream.ofScored);
  if (streams === undefined) return ERRORS.wrongType;
  return readOptions({ argv }, form, { streams, from: behindKeys });
}

function readOptions(
  { argv }: Pick<DataContext, "argv">,
  form: Form,
  { streams, from }: { streams: readonly MemberStream[]; from: number },
): Request | string {
  const isWeighted = form.operation !== "difference" && form.purpose !== "count";
  let sources: MergeSource[] = streams.map((stream) => ({ stream, weight: 1 }));
  let aggregate: Aggregate = "sum";
  let hasScores = false;
  let limit = 0;
  for (let i = from; i < argv.count;) {
    const rest = argv.count - i;
    if (isWeighted && rest > streams.length && isWord(argv, i, WEIGHTS)) {
      const weights = streams.map((_, k) => readDouble(argv, i + 1 + k));
      if (weights.includes(undefined)) return ERRORS.weightNotFloat;
      sources = streams.map((stream, k) => ({ stream, weight: weights[k] as number }));
      i += 1 + streams.length;
    } else if (isWeighted && rest >= 2 && isWord(argv, i, AGGREGATE)) {
      const wanted = AGGREGATES.find(({ word }) => isWord(argv, i + 1, word));
      if (wanted === undefined) return ERRORS.syntax;
      aggregate = wanted.name;
      i += 2;
    } else if (form.purpose === "reply" && isWord(argv, i, WITHSCORES)) {
      hasScores = true;
      i++;
    } else if (form.purpose === "count" && rest >= 2 && isWord(argv, i, LIMIT)) {
      const value = readClampedInteger(argv, i + 1);
      if (value === undefined || value < 0) return ERRORS.limitNegative;
      limit = value;
      i += 2;
    } else return ERRORS.syntax;
  }
  return { sources, aggregate, hasScores, limit };
}

function merge(operation: Operation, { sources, aggregate }: Request): MemberMerge {
  if (operation === "difference") return new DifferenceMerge(sources);
  if (operation === "union") return new UnionMerge(orderBySize(sources), aggregate);
  return new IntersectionMerge(orderBySize(sources), aggregate);
}

function* gather(context: DataContext, members: MemberMerge): Steps<ScoredMembers> {
  const gathered = new ScoredMembers(roomCheckOf(context));
  const { element } = members;
  yield* visitMerged(members, () => gathered.add(element.buf, element.start, element.end, members.score));
  return gathered;
}

function* execute(context: DataContext, form: Form, result: Zset): Steps {
  const request = yield* readRequest(context, form);
  if (typeof request === "string") {
    context.reply.error(request);
    return;
  }
  const members = merge(form.operation, request);
  if (form.purpose === "count") context.reply.integer(yield* visitMerged(members, () => {}, request.limit));
  else if (form.purpose === "store") yield* store(context, yield* gather(context, members), result);
  else yield* replyMembers(context, yield* gather(context, members), request.hasScores);
}

function* store(context: DataContext, members: ScoredMembers, result: Zset): Steps {
  openToReplace(context, result);
  if (members.count > 0) yield* result.fill(members);
  result.closeReplacing();
  context.reply.integer(members.count);
}

function* replyMembers({ reply }: DataContext, members: ScoredMembers, hasScores: boolean): Steps {
  const isPaired = hasScores && reply.protocol === 3;
  const { element } = members;
  reply.array(hasScores && !isPaired ? 2 * members.count : members.count);
  for (const index of yield* members.orderByScore()) {
    members.stand(index);
    if (isPaired) reply.array(2);
    reply.bulk(element.buf, element.start, element.end);
    if (hasScores) reply.double(members.score);
    if (isPauseDue(element.end - element.start)) yield;
  }
}

function makeMerge(name: string, operation: Form["operation"], purpose: Form["purpose"]): DataCommand["execute"] {
  return inSteps(
    () => new Zset(),
    (context, result) => execute(context, { name, operation, purpose }, result),
  );
}

export const sortedSetAlgebraCommands = defineCommands("sorted-set", [
  {
    name: "zunion",
    arity: -3,
    flags: ["readonly", "movablekeys"],
    keys: numberedKeys(READ, 1),
    execute: makeMerge("zunion", "union", "reply"),
    docs: "6.2.0 | O(N*log(N)) where N is the number of members of all sets | Reads all that several sorted sets have, with combined scores.",
  },
  {
    name: "zinter",
    arity: -3,
    flags: ["readonly", "movablekeys"],
    keys: numberedKeys(READ, 1),
    execute: makeMerge("zinter", "intersection", "reply"),
    docs: "6.2.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Reads what several sorted sets have in common, with combined scores.",
  },
  {
    name: "zdiff",
    arity: -3,
    flags: ["readonly", "movablekeys"],
    keys: numberedKeys(READ, 1),
    execute: makeMerge("zdiff", "difference", "reply"),
    docs: "6.2.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Reads what the first sorted set has and the others do not.",
  },
  {
    name: "zunionstore",
    arity: -4,
    flags: ["write", "denyoom", "movablekeys"],
    keys: joinKeys(oneKey(OVERWRITE), numberedKeys(READ, 2)),
    execute: makeMerge("zunionstore", "union", "store"),
    events: storeEvents("z", "zunionstore"),
    misses: missesSources,
    docs: "2.0.0 | O(N*log(N)) where N is the number of members of all sets | Stores all that several sorted sets have, with combined scores.",
  },
  {
    name: "zinterstore",
    arity: -4,
    flags: ["write", "denyoom", "movablekeys"],
    keys: joinKeys(oneKey(OVERWRITE), numberedKeys(READ, 2)),
    execute: makeMerge("zinterstore", "intersection", "store"),
    events: storeEvents("z", "zinterstore"),
    misses: missesSources,
    docs: "2.0.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Stores what several sorted sets have in common, with combined scores.",
  },
  {
    name: "zdiffstore",
    arity: -4,
    flags: ["write", "denyoom", "movablekeys"],
    keys: joinKeys(oneKey(OVERWRITE), numberedKeys(READ, 2)),
    execute: makeMerge("zdiffstore", "difference", "store"),
    events: storeEvents("z", "zdiffstore"),
    misses: missesSources,
    docs: "6.2.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Stores what the first sorted set has and the others do not.",
  },
  {
    name: "zintercard",
    arity: -3,
    flags: ["readonly", "movablekeys"],
    keys: numberedKeys(READ, 1),
    execute: makeMerge("zintercard", "intersection", "count"),
    docs: "7.0.0 | O(N*M+R*log(R)) where N is the size of the smallest or first set, M of sets and R of the result | Counts what several sorted sets have in common, up to a limit.",
  },
]);

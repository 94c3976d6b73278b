/**
 * The set commands that work on one set, and SMOVE. Commands that combine sets are in set-algebra.ts.
 * SADD, SREM and SISMEMBER work on the bytes in place, and allocate no strings, closures or objects.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { RedisSet } from "../../datatypes/collections/set.ts";
import { forEachAhead } from "../../datatypes/lookahead.ts";
import { samplePositions } from "../../datatypes/sampling.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isSameArgument, parseInteger, readClampedInteger } from "../argument-reader.ts";
import { executeElementScan } from "../elements/element-scan.ts";
import { missAhead } from "../elements/miss-ahead.ts";
import { openCollection, openToPut } from "../elements/open-collection.ts";
import { executeRandomPick, visitPositions } from "../elements/random-elements.ts";
import { counted, popEvents, when } from "../events/event-rules.ts";
import type { EventRule } from "../events/key-events.ts";
import { INTSET_MAX_ENTRIES } from "../keys/encoding.ts";
import { byNames } from "../steps/element-order.ts";
import { inSteps } from "../steps/in-steps.ts";
import { beginPart, WHOLE_REPLY } from "../steps/reply-part.ts";
import type { DataCommand, DataContext, EffectRule } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, INSERT, INSPECT, READ, READ_AND_DELETE } from "../table/key-access.ts";
import { joinKeys, oneKey } from "../table/keys.ts";
import { setAlgebraCommands } from "./set-algebra.ts";

const set = new RedisSet();
const destination = new RedisSet();

function isMember({ argv }: DataContext, index: number): boolean {
  return set.has(argv.buf, argv.start(index), argv.end(index));
}

function replyElement({ reply }: DataContext, { element }: RedisSet): void {
  reply.bulk(element.buf, element.start, element.end);
}

function executeSadd(context: DataContext): void {
  if (!openToPut(context, set)) return;
  const { argv, reply } = context;
  let added = 0;
  let i = 2;
  if (argv.count > 3) set.beginRun();
  try {
    for (; i < argv.count; i++) if (set.add(argv.buf, argv.start(i), argv.end(i))) added++;
  } catch (thrown) {
    throw missAhead(thrown, { context, from: i + 1, step: 1 }, set.missAlso);
  }
  set.close();
  reply.integer(added);
}

function executeSrem(context: DataContext): void {
  if (!openCollection(context, set)) return;
  const { argv, reply } = context;
  let removed = 0;
  let i = 2;
  try {
    for (; i < argv.count && set.exists(); i++) {
      if (set.remove(argv.buf, argv.start(i), argv.end(i))) removed++;
    }
  } catch (thrown) {
    throw missAhead(thrown, { context, from: i + 1, step: 1 }, set.missAlso);
  }
  set.close();
  reply.integer(removed);
}

function executeSismember(context: DataContext): void {
  if (openCollection(context, set)) context.reply.integer(isMember(context, 2) ? 1 : 0);
}

function executeSmismember(context: DataContext): void {
  if (!openCollection(context, set)) return;
  const { argv } = context;
  context.reply.array(argv.count - 2);
  let i = 2;
  try {
    for (; i < argv.count; i++) context.reply.integer(isMember(context, i) ? 1 : 0);
  } catch (thrown) {
    throw missAhead(thrown, { context, from: i + 1, step: 1 }, set.missAlso);
  }
}

function executeScard(context: DataContext): void {
  if (openCollection(context, set)) context.reply.integer(set.count());
}

function executeSmembers(context: DataContext): void {
  if (openCollection(context, set)) replyAll(context);
}

function replyAll(context: DataContext, all = set): void {
  const part = beginPart(context, all);
  if (part.from === 0) context.reply.set(part.count);
  const integers = part.from === 0 && part.to === part.count ? readIntegers(all) : undefined;
  if (integers !== undefined) {
    for (const integer of integers.sort((a, b) => (a < b ? -1 : 1))) context.reply.bulkText(String(integer));
    return;
  }
  all.seek(part.from);
  for (let i = part.from; part.has(i) && all.next(); i++) replyElement(context, all);
}

/**
 * Returns the members as integers if Redis would store the set as an intset, and undefined otherwise.
 * Redis lists an intset in ascending order, and applications rely on that.
 */
function readIntegers(all: RedisSet): (number | bigint)[] | undefined {
  if (all.count() > INTSET_MAX_ENTRIES) return undefined;
  const integers: (number | bigint)[] = [];
  for (all.seek(0); all.next();) {
    const integer = parseInteger(all.element.buf, all.element.start, all.element.end);
    if (integer === undefined) return undefined;
    integers.push(integer);
  }
  return integers;
}

function executeSmove(context: DataContext): void {
  const { argv, reply } = context;
  if (!openCollection(context, set)) return;
  if (!set.exists()) {
    reply.integer(0);
    return;
  }
  if (isSameArgument(argv, 1, 2)) {
    reply.integer(isMember(context, 3) ? 1 : 0);
    return;
  }
  if (!openCollection(context, destination, 2)) return;
  if (!set.remove(argv.buf, argv.start(3), argv.end(3))) {
    reply.integer(0);
    return;
  }
  destination.add(argv.buf, argv.start(3), argv.end(3));
  set.close();
  destination.close();
  reply.integer(1);
}

function* executeSpop(context: DataContext, popped: RedisSet): Steps {
  const { argv, reply, tx } = context;
  if (argv.count > 3) {
    reply.error(ERRORS.syntax);
    return;
  }
  if (argv.count === 3) return yield* popSeveral(context, popped);
  if (!openCollection(context, popped)) return;
  if (!popped.exists()) {
    reply.nil();
    return;
  }
  const position = tx.random.nextBelow(popped.count());
  popped.seek(position);
  popped.next();
  replyElement(context, popped);
  popped.removeAt(position);
  popped.close();
}

function* popSeveral(context: DataContext, popped: RedisSet): Steps {
  const { argv, reply, tx } = context;
  const count = readClampedInteger(argv, 2);
  if (count === undefined || count < 0) {
    reply.error(ERRORS.notPositive);
    return;
  }
  if (!openCollection(context, popped)) return;
  const { element } = popped;
  if (count >= popped.count()) {
    if (popped.count() <= INTSET_MAX_ENTRIES) replyAll({ ...context, part: WHOLE_REPLY }, popped);
    else {
      reply.set(popped.count());
      for (popped.seek(0); popped.next();) {
        replyElement(context, popped);
        if (isPauseDue(element.end - element.start)) yield;
      }
    }
    popped.delete();
    return;
  }
  const positions = samplePositions(tx.random, count, popped.count());
  reply.set(count);
  yield* visitPositions(popped, positions, () => {
    replyElement(context, popped);
    return element.end - element.start;
  });
  // Remove the highest position first, so that the remaining positions stay valid.
  positions.reverse();
  const lookUp = (i: number) => popped.seek(positions[i] as number);
  yield* forEachAhead({ tx: context.tx, from: 0, to: count, lookUp }, (i) => {
    popped.removeAt(positions[i] as number);
    return 0;
  });
  popped.close();
}

function* executeSrandmember(context: DataContext, picked: RedisSet): Steps {
  // Redis's SRANDMEMBER rejects extra arguments before it parses the count. HRANDFIELD and ZRANDMEMBER parse the count first.
  if (context.argv.count > 3) context.reply.error(ERRORS.syntax);
  else yield* executeRandomPick(context, picked);
}

function executeSscan(context: DataContext): void {
  executeElementScan(context, set);
}

const moveMemberEffects: EffectRule = ({ argv }) => [
  argv.derive("SREM", argv.view(1), argv.view(3)),
  argv.derive("SADD", argv.view(2), argv.view(3)),
];

const moveMemberEvents: EventRule = (run) => {
  if (run.count === 0 || run.at(1) === run.at(2) || run.at(2) === undefined) return;
  run.emit("s", "srem", run.at(1));
  run.deleted(run.at(1));
  if (run.at(2)?.isWritten) run.change("s", "sadd", run.at(2));
};

export const setCommands: readonly DataCommand[] = [
  ...defineCommands("set", [
    {
      name: "sadd",
      arity: -3,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(INSERT),
      ...byNames(executeSadd, { width: 1, nameOffset: 0, reply: "sum" }),
      events: when(counted, "s", "sadd"),
      docs: "1.0.0 | O(N) where N is the number of members given | Adds members to a set; answers how many are new.",
    },
    {
      name: "srem",
      arity: -3,
      flags: ["write", "fast"],
      keys: oneKey(DELETE_FROM),
      ...byNames(executeSrem, { width: 1, nameOffset: 0, reply: "sum" }),
      events: when(counted, "s", "srem"),
      docs: "1.0.0 | O(N) where N is the number of members given | Removes members from a set; answers how many there were.",
    },
    {
      name: "sismember",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeSismember,
      docs: "1.0.0 | O(1) | Tells whether a member is in a set.",
    },
    {
      name: "smismember",
      arity: -3,
      flags: ["readonly", "fast"],
      keys: oneKey(READ),
      execute: executeSmismember,
      docs: "6.2.0 | O(N) where N is the number of members given | Tells for each of several members whether it is in a set.",
    },
    {
      name: "scard",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeScard,
      docs: "1.0.0 | O(1) | Counts the members of a set.",
    },
    {
      name: "smembers",
      arity: 2,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: executeSmembers,
      docs: "1.0.0 | O(N) where N is the size of the set | Reads all members of a set.",
    },
    {
      name: "smove",
      arity: 4,
      flags: ["write", "fast"],
      keys: joinKeys(oneKey(READ_AND_DELETE), oneKey(INSERT, 2)),
      execute: executeSmove,
      traits: ["grows"],
      events: moveMemberEvents,
      effects: moveMemberEffects,
      docs: "1.0.0 | O(1) | Moves a member from one set to another.",
    },
    {
      name: "spop",
      arity: -2,
      flags: ["write", "random", "fast"],
      traits: ["pop"],
      keys: oneKey(READ_AND_DELETE),
      execute: inSteps(() => new RedisSet(), executeSpop),
      events: popEvents("s", () => "spop"),
      docs: "1.0.0 | O(N) where N is the number of members taken | Takes members out of a set at random.",
    },
    {
      name: "srandmember",
      arity: -2,
      flags: ["readonly", "random"],
      keys: oneKey(READ),
      execute: inSteps(() => new RedisSet(), executeSrandmember),
      docs: "1.0.0 | O(N) where N is the number of members picked | Picks members of a set at random.",
    },
    {
      name: "sscan",
      arity: -3,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: executeSscan,
      docs: "2.8.0 | O(1) a step, O(N) for the whole set | Walks over a set in steps, from cursor to cursor.",
    },
  ]),
  ...setAlgebraCommands,
];

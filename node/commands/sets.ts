/**
 * The set commands that work on one set, and SMOVE. What combines sets is in set-algebra.ts.
 * SADD, SREM and SISMEMBER work on the bytes where they lie: no strings, closures or objects are made.
 */

import { samplePositions } from "../datatypes/sampling.ts";
import { RedisSet } from "../datatypes/set.ts";
import { ERRORS } from "../resp/error-texts.ts";
import { isSameArgument, parseInteger, readClampedInteger } from "./argument-reader.ts";
import type { DataCommand, DataContext } from "./command.ts";
import { byElements, defineCommands, ONE_KEY, TWO_KEYS } from "./command-rows.ts";
import { executeElementScan } from "./element-scan.ts";
import { INTSET_MAX_ENTRIES } from "./encoding.ts";
import { openCollection } from "./open-collection.ts";
import { executeRandomPick } from "./random-elements.ts";
import { beginPart, WHOLE_REPLY } from "./reply-part.ts";
import { setAlgebraCommands } from "./set-algebra.ts";

const set = new RedisSet();
const destination = new RedisSet();

function isMember({ argv }: DataContext, index: number): boolean {
  return set.has(argv.buf, argv.start(index), argv.end(index));
}

function replyElement({ reply }: DataContext): void {
  reply.bulk(set.element.buf, set.element.start, set.element.end);
}

function executeSadd(context: DataContext): void {
  if (!openCollection(context, set)) return;
  const { argv, reply } = context;
  let added = 0;
  for (let i = 2; i < argv.count; i++) if (set.add(argv.buf, argv.start(i), argv.end(i))) added++;
  set.close();
  reply.integer(added);
}

function executeSrem(context: DataContext): void {
  if (!openCollection(context, set)) return;
  const { argv, reply } = context;
  let removed = 0;
  for (let i = 2; i < argv.count && set.exists(); i++) {
    if (set.remove(argv.buf, argv.start(i), argv.end(i))) removed++;
  }
  set.close();
  reply.integer(removed);
}

function executeSismember(context: DataContext): void {
  if (openCollection(context, set)) context.reply.integer(isMember(context, 2) ? 1 : 0);
}

function executeSmismember(context: DataContext): void {
  if (!openCollection(context, set)) return;
  const count = context.argv.count;
  context.reply.array(count - 2);
  for (let i = 2; i < count; i++) context.reply.integer(isMember(context, i) ? 1 : 0);
}

function executeScard(context: DataContext): void {
  if (openCollection(context, set)) context.reply.integer(set.count());
}

function executeSmembers(context: DataContext): void {
  if (openCollection(context, set)) replyAll(context);
}

function replyAll(context: DataContext): void {
  const part = beginPart(context, set);
  if (part.from === 0) context.reply.set(part.count);
  const integers = part.from === 0 && part.to === part.count ? readIntegers() : undefined;
  if (integers !== undefined) {
    for (const integer of integers.sort((a, b) => (a < b ? -1 : 1))) context.reply.bulkText(String(integer));
    return;
  }
  set.seek(part.from);
  for (let i = part.from; part.has(i) && set.next(); i++) replyElement(context);
}

/** The members of a set that Redis keeps as an intset. It lists these in ascending order, and programs come to rely on that. */
function readIntegers(): (number | bigint)[] | undefined {
  if (set.count() > INTSET_MAX_ENTRIES) return undefined;
  const integers: (number | bigint)[] = [];
  for (set.seek(0); set.next(); ) {
    const integer = parseInteger(set.element.buf, set.element.start, set.element.end);
    if (integer === undefined) return undefined;
    integers.push(integer);
  }
  return integers;
}

function executeSmove(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (!openCollection(context, set)) return;
  if (!set.exists()) {
    reply.integer(0);
    return;
  }
  if (isSameArgument(argv, 1, 2)) {
    reply.integer(isMember(context, 3) ? 1 : 0);
    return;
  }
  if (!destination.open(tx, argv, 2)) {
    reply.error(ERRORS.wrongType);
    return;
  }
  if (!set.remove(argv.buf, argv.start(3), argv.end(3))) {
    reply.integer(0);
    return;
  }
  destination.add(argv.buf, argv.start(3), argv.end(3));
  set.close();
  destination.close();
  reply.integer(1);
}

function executeSpop(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (argv.count > 3) {
    reply.error(ERRORS.syntax);
    return;
  }
  if (argv.count === 3) {
    popSeveral(context);
    return;
  }
  if (!openCollection(context, set)) return;
  if (!set.exists()) {
    reply.nil();
    return;
  }
  const position = tx.random.nextBelow(set.count());
  set.seek(position);
  set.next();
  replyElement(context);
  set.removeAt(position);
  set.close();
}

function popSeveral(context: DataContext): void {
  const { argv, reply, tx } = context;
  const count = readClampedInteger(argv, 2);
  if (count === undefined || count < 0) {
    reply.error(ERRORS.notPositive);
    return;
  }
  if (!openCollection(context, set)) return;
  if (count >= set.count()) {
    replyAll({ ...context, part: WHOLE_REPLY });
    set.delete();
    return;
  }
  const positions = samplePositions(tx.random, count, set.count());
  reply.set(count);
  for (const position of positions) {
    set.seek(position);
    set.next();
    replyElement(context);
  }
  for (let i = count - 1; i >= 0; i--) set.removeAt(positions[i] as number);
  set.close();
}

function executeSrandmember(context: DataContext): void {
  // Redis refuses further arguments here before it reads the count, and after that for hashes and sorted sets.
  if (context.argv.count > 3) context.reply.error(ERRORS.syntax);
  else executeRandomPick(context, set);
}

function executeSscan(context: DataContext): void {
  executeElementScan(context, set);
}

export const setCommands: readonly DataCommand[] = [
  ...defineCommands("set", [
    ["sadd", -3, ["write", "denyoom", "fast"], ONE_KEY, executeSadd, byElements(1, "sum")],
    ["srem", -3, ["write", "fast"], ONE_KEY, executeSrem, byElements(1, "sum")],
    ["sismember", 3, ["readonly", "fast"], ONE_KEY, executeSismember],
    ["smismember", -3, ["readonly", "fast"], ONE_KEY, executeSmismember],
    ["scard", 2, ["readonly", "fast"], ONE_KEY, executeScard],
    ["smembers", 2, ["readonly"], ONE_KEY, executeSmembers],
    ["smove", 4, ["write", "fast"], TWO_KEYS, executeSmove],
    ["spop", -2, ["write", "random", "fast"], ONE_KEY, executeSpop],
    ["srandmember", -2, ["readonly", "random"], ONE_KEY, executeSrandmember],
    ["sscan", -3, ["readonly"], ONE_KEY, executeSscan],
  ]),
  ...setAlgebraCommands,
];

/**
 * LMOVE, RPOPLPUSH and their blocking forms. They pop an element from one list and push it onto another list, or onto the same
 * one. Both lists are checked before anything changes.
 */

import { List } from "../../datatypes/collections/list.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { lineEnd } from "../../resp/reply-scan.ts";
import { isSameArgument, isWord, optionWord } from "../argument-reader.ts";
import { BLOCKING_MOVE } from "../blocking/blocking-hooks.ts";
import { readTimeoutMs } from "../blocking/blocking-timeout.ts";
import { openCollection } from "../elements/open-collection.ts";
import type { EventRule } from "../events/key-events.ts";
import type { EffectRule } from "../table/command.ts";
import { BLOCK, type DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { INSERT, READ_AND_DELETE } from "../table/key-access.ts";
import { joinKeys, oneKey } from "../table/keys.ts";

const source = new List();
const target = new List();
const LEFT = optionWord("left");
const RIGHT = optionWord("right");

interface Ends {
  readonly isFromLeft: boolean;
  readonly isToLeft: boolean;
}

const RIGHT_TO_LEFT: Ends = { isFromLeft: false, isToLeft: true };

/** Parses LEFT or RIGHT in arguments 3 and 4. Returns undefined for any other word. */
function readEnds({ argv }: DataContext): Ends | undefined {
  const isFromLeft = isWord(argv, 3, LEFT);
  const isToLeft = isWord(argv, 4, LEFT);
  if (!isFromLeft && !isWord(argv, 3, RIGHT)) return undefined;
  if (!isToLeft && !isWord(argv, 4, RIGHT)) return undefined;
  return { isFromLeft, isToLeft };
}

/**
 * Moves an element from the list in argument 1 to the list in argument 2, and replies with it.
 * Returns false without replying if the source does not exist.
 */
function move(context: DataContext, ends: Ends): boolean {
  const { argv, reply } = context;
  if (!openCollection(context, source)) return true;
  if (!source.exists()) return false;
  const isSame = isSameArgument(argv, 1, 2);
  if (!isSame && !openCollection(context, target, 2)) return true;
  const total = source.count();
  const from = ends.isFromLeft ? 0 : total - 1;
  source.get(from);
  const { buf, start, end } = source.element;
  const moved = Buffer.from(buf.subarray(start, end));
  reply.bulk(moved);
  if (!isSame) {
    source.removeRange(from, from + 1);
    target.insert(ends.isToLeft ? 0 : target.count(), moved, 0, moved.length);
    target.close();
    source.close();
  } else if (total > 1 && ends.isFromLeft !== ends.isToLeft) {
    source.removeRange(from, from + 1);
    source.insert(ends.isToLeft ? 0 : total - 1, moved, 0, moved.length);
    source.close();
  }
  return true;
}

function executeMove(context: DataContext, ends: Ends | undefined): void {
  if (ends === undefined) context.reply.error(ERRORS.syntax);
  else if (!move(context, ends)) context.reply.nil();
}

function executeBlockingMove(context: DataContext, ends: Ends | undefined): typeof BLOCK | undefined {
  const { argv, reply } = context;
  const timeoutMs = readTimeoutMs(argv, argv.count - 1, reply.isRedis74);
  const error = ends === undefined ? ERRORS.syntax : timeoutMs;
  if (typeof error === "string") reply.error(error);
  else if (ends !== undefined && !move(context, ends)) return BLOCK;
  return undefined;
}

const executeBlmove = (context: DataContext) => executeBlockingMove(context, readEnds(context));
const executeBrpoplpush = (context: DataContext) => executeBlockingMove(context, RIGHT_TO_LEFT);

const moveElementEffects: EffectRule = ({ argv, reply, mark }) => {
  const [from, to] = argv.count >= 5 ? [argv.text(3), argv.text(4)] : ["RIGHT", "LEFT"];
  const element = reply.buf.subarray(lineEnd(reply.buf, mark), reply.length - 2);
  return [argv.derive(`${from[0]}POP`, argv.view(1)), argv.derive(`${to[0]}PUSH`, argv.view(2), element)];
};

const moveElementEvents: EventRule = (run) => {
  const { argv } = run;
  if (!run.at(1)?.wasLive) return;
  const [from, to] = argv.count >= 5 ? [argv.text(3), argv.text(4)] : ["right", "left"];
  run.change("l", `${to[0]?.toLowerCase()}push`, run.at(2));
  run.emit("l", `${from[0]?.toLowerCase()}pop`, run.at(1));
  run.deleted(run.at(1));
};

export const listMoveCommands = defineCommands("list", [
  {
    name: "lmove",
    arity: 5,
    flags: ["write", "denyoom"],
    traits: ["pop"],
    keys: joinKeys(oneKey(READ_AND_DELETE), oneKey(INSERT, 2)),
    execute: (context) => executeMove(context, readEnds(context)),
    events: moveElementEvents,
    effects: moveElementEffects,
    docs: "6.2.0 | O(log N) | Takes an element from an end of a list, puts it at an end of another list, and returns it.",
  },
  {
    name: "rpoplpush",
    arity: 3,
    flags: ["write", "denyoom"],
    traits: ["pop"],
    keys: joinKeys(oneKey(READ_AND_DELETE), oneKey(INSERT, 2)),
    execute: (context) => executeMove(context, RIGHT_TO_LEFT),
    events: moveElementEvents,
    effects: moveElementEffects,
    docs: "1.2.0 | O(log N) | Takes an element from the tail of a list, puts it at the head of another list, and returns it.",
  },
  {
    name: "blmove",
    arity: 6,
    flags: ["write", "denyoom", "blocking"],
    keys: joinKeys(oneKey(READ_AND_DELETE), oneKey(INSERT, 2)),
    execute: executeBlmove,
    ...BLOCKING_MOVE,
    events: moveElementEvents,
    effects: moveElementEffects,
    traits: ["unrepeatable", "notInScripts"],
    docs: "6.2.0 | O(log N) | LMOVE that waits for an element of the source list.",
  },
  {
    name: "brpoplpush",
    arity: 4,
    flags: ["write", "denyoom", "blocking"],
    keys: joinKeys(oneKey(READ_AND_DELETE), oneKey(INSERT, 2)),
    execute: executeBrpoplpush,
    ...BLOCKING_MOVE,
    events: moveElementEvents,
    effects: moveElementEffects,
    traits: ["unrepeatable", "notInScripts"],
    docs: "2.2.0 | O(log N) | RPOPLPUSH that waits for an element of the source list.",
  },
]);

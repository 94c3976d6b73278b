/** The hash commands that visit a whole hash or pick from it: HGETALL, HKEYS, HVALS, HRANDFIELD, HSCAN. */

import { Hash } from "../datatypes/hash.ts";
import { ERRORS } from "../resp/error-texts.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { isWord, optionWord } from "./argument-reader.ts";
import type { DataContext } from "./command.ts";
import { defineCommands, ONE_KEY } from "./command-rows.ts";
import { executeElementScan } from "./element-scan.ts";
import { openCollection } from "./open-collection.ts";
import { countRandom, readRandomCount, visitRandom } from "./random-elements.ts";
import { beginPart } from "./reply-part.ts";

const hash = new Hash();
const WITHVALUES = optionWord("withvalues");

function replyName(reply: ReplyWriter): void {
  reply.bulk(hash.element.buf, hash.element.start, hash.element.end);
}

function replyValue(reply: ReplyWriter): void {
  reply.bulk(hash.value.buf, hash.value.start, hash.value.end);
}

function replyAll(context: DataContext, what: "names" | "values" | "both"): void {
  if (!openCollection(context, hash)) return;
  const { reply } = context;
  const part = beginPart(context, hash);
  if (part.from === 0) {
    if (what === "both") reply.map(part.count);
    else reply.array(part.count);
  }
  hash.seek(part.from);
  for (let i = part.from; part.has(i) && hash.next(); i++) {
    if (what !== "values") replyName(reply);
    if (what !== "names") replyValue(reply);
  }
}

function executeHrandfield(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (argv.count > 2) {
    replyRandomFields(context);
    return;
  }
  if (!openCollection(context, hash)) return;
  if (!hash.exists()) {
    reply.nil();
    return;
  }
  hash.seek(tx.random.nextBelow(hash.count()));
  hash.next();
  replyName(reply);
}

function replyRandomFields(context: DataContext): void {
  const { argv, reply } = context;
  const isSyntaxRight = argv.count === 3 || (argv.count === 4 && isWord(argv, 3, WITHVALUES));
  const hasValues = argv.count === 4;
  const count = readRandomCount(context, hasValues && isSyntaxRight);
  if (count === undefined) return;
  if (!isSyntaxRight) {
    reply.error(ERRORS.syntax);
    return;
  }
  if (!openCollection(context, hash)) return;
  const isPaired = hasValues && reply.protocol === 3;
  const replies = countRandom(hash, count);
  reply.array(hasValues && !isPaired ? 2 * replies : replies);
  const visit = () => {
    if (isPaired) reply.array(2);
    replyName(reply);
    if (hasValues) replyValue(reply);
  };
  visitRandom(context, hash, { count, visit });
}

function executeHscan(context: DataContext): void {
  executeElementScan(context, hash, replyValue);
}

export const hashReaderCommands = defineCommands("hash", [
  ["hgetall", 2, ["readonly"], ONE_KEY, (context) => replyAll(context, "both")],
  ["hkeys", 2, ["readonly"], ONE_KEY, (context) => replyAll(context, "names")],
  ["hvals", 2, ["readonly"], ONE_KEY, (context) => replyAll(context, "values")],
  ["hrandfield", -2, ["readonly", "random"], ONE_KEY, executeHrandfield],
  ["hscan", -3, ["readonly"], ONE_KEY, executeHscan],
]);

/** The hash commands that visit a whole hash or pick from it: HGETALL, HKEYS, HVALS, HRANDFIELD, HSCAN. */

import type { Steps } from "../../base/steps.ts";
import { Hash } from "../../datatypes/hash.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { optionWord } from "../argument-reader.ts";
import { executeElementScan } from "../elements/element-scan.ts";
import { openCollection } from "../elements/open-collection.ts";
import { executeRandomPick } from "../elements/random-elements.ts";
import { inSteps } from "../steps/in-steps.ts";
import { beginPart } from "../steps/reply-part.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands, ONE_KEY } from "../table/command-rows.ts";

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

function executeHrandfield(context: DataContext, picked: Hash): Steps {
  const reply = (into: ReplyWriter) => into.bulk(picked.value.buf, picked.value.start, picked.value.end);
  return executeRandomPick(context, picked, { word: WITHVALUES, reply });
}

function executeHscan(context: DataContext): void {
  executeElementScan(context, hash, replyValue);
}

export const hashReaderCommands = defineCommands("hash", [
  ["hgetall", 2, ["readonly"], ONE_KEY, (context) => replyAll(context, "both")],
  ["hkeys", 2, ["readonly"], ONE_KEY, (context) => replyAll(context, "names")],
  ["hvals", 2, ["readonly"], ONE_KEY, (context) => replyAll(context, "values")],
  ["hrandfield", -2, ["readonly", "random"], ONE_KEY, inSteps(() => new Hash(), executeHrandfield)],
  ["hscan", -3, ["readonly"], ONE_KEY, executeHscan],
]);

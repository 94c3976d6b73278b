/** The hash commands that visit a whole hash or pick from it: HGETALL, HKEYS, HVALS, HRANDFIELD, HSCAN. */

import type { Steps } from "../../base/steps.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { optionWord } from "../argument-reader.ts";
import { executeElementScan } from "../elements/element-scan.ts";
import { openCollection } from "../elements/open-collection.ts";
import { executeRandomPick } from "../elements/random-elements.ts";
import { inSteps } from "../steps/in-steps.ts";
import { beginPart } from "../steps/reply-part.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { READ } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { pickLivePositions, StoredFields } from "./live-fields.ts";

const hash = new Hash();
const fields = new StoredFields(hash);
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
  const part = beginPart(context, fields);
  if (part.from === 0) {
    if (what === "both") reply.map(hash.count());
    else reply.array(hash.count());
  }
  hash.seek(part.from);
  for (let i = part.from; part.has(i) && fields.next(); i++) {
    if (!fields.isLive) continue;
    if (what !== "values") replyName(reply);
    if (what !== "names") replyValue(reply);
  }
}

function executeHrandfield(context: DataContext, picked: Hash): Steps {
  const reply = (into: ReplyWriter) => into.bulk(picked.value.buf, picked.value.start, picked.value.end);
  const choose = (count: number) =>
    picked.mayHaveExpired ? pickLivePositions(picked, context.tx.random, count) : undefined;
  return executeRandomPick(context, picked, { word: WITHVALUES, reply, choose });
}

function executeHscan(context: DataContext): void {
  executeElementScan(context, hash, replyValue);
}

export const hashReaderCommands = defineCommands("hash", [
  {
    name: "hgetall",
    arity: 2,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: (context) => replyAll(context, "both"),
    docs: "2.0.0 | O(N) where N is the size of the hash | Reads all fields and values of a hash.",
  },
  {
    name: "hkeys",
    arity: 2,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: (context) => replyAll(context, "names"),
    docs: "2.0.0 | O(N) where N is the size of the hash | Reads all fields of a hash.",
  },
  {
    name: "hvals",
    arity: 2,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: (context) => replyAll(context, "values"),
    docs: "2.0.0 | O(N) where N is the size of the hash | Reads all values of a hash.",
  },
  {
    name: "hrandfield",
    arity: -2,
    flags: ["readonly", "random"],
    keys: oneKey(READ),
    execute: inSteps(() => new Hash(), executeHrandfield),
    docs: "6.2.0 | O(N) where N is the number of fields picked | Picks fields at random.",
  },
  {
    name: "hscan",
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: executeHscan,
    docs: "2.8.0 | O(1) a step, O(N) for the whole hash | Walks over a hash in steps, from cursor to cursor.",
  },
]);

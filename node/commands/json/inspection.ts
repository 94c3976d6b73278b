/** The JSON commands that describe values: TYPE, STRLEN, ARRLEN, OBJLEN, OBJKEYS and DEBUG MEMORY. */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { countChildrenOf, type Match } from "../../datatypes/json/paths/find-matches.ts";
import { Children, DONE, kindAt, PAUSE } from "../../datatypes/json/paths/scanner.ts";
import { readWideNumber } from "../../datatypes/json/text/numbers.ts";
import { decodeString } from "../../datatypes/json/text/strings.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize } from "../../datatypes/string/string.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { DataContext } from "../table/command.ts";
import {
  type AllowedAbsence,
  findTarget,
  type Operation,
  openTarget,
  readEach,
  refuseMissingPath,
  replyBytes,
  replyInteger,
} from "./each-match.ts";

type Work = (context: DataContext, record: LiveRecord) => Steps;

function reading<Result>(operation: Operation<Result>, allowed: AllowedAbsence): Work {
  return function* (context, record) {
    const target = openTarget(context, record);
    if (target !== undefined) yield* readEach(target, operation, allowed);
  };
}

/** Returns the length of a string in UTF-8 bytes, without its quotes and escapes. */
export function* measureString(text: Buffer, start: number, end: number): Steps<number> {
  return (yield* decodeString(text, start, end)).length;
}

export const executeStrlen = reading(
  {
    kind: "string",
    apply: (text, { start, end }) => measureString(text, start, end),
    reply: replyInteger,
  },
  "key",
);
export const executeArrlen = reading({ kind: "array", apply: countChildrenOf, reply: replyInteger }, "key");
export const executeObjlen = reading({ kind: "object", apply: countChildrenOf, reply: replyInteger }, "keyOrPath");

interface CountedObject {
  readonly text: Buffer;
  readonly start: number;
  readonly count: number;
}

export const executeObjkeys = reading<CountedObject>(
  {
    kind: "object",
    *apply(text, object) {
      return { text, start: object.start, count: yield* countChildrenOf(text, object) };
    },
    reply: replyNames,
  },
  "keyOrPath",
);

function* replyNames(reply: ReplyWriter, { text, start, count }: CountedObject): Steps {
  reply.array(count);
  const members = new Children(text, start);
  for (let step = members.next(); step !== DONE; step = members.next()) {
    if (step === PAUSE) yield;
    else yield* replyBytes(reply, yield* decodeString(text, members.memberStart, members.start - 1));
  }
}

export function* executeType(context: DataContext, record: LiveRecord): Steps {
  const { reply } = context;
  const target = openTarget(context, record);
  if (target === undefined) return;
  const found = record.exists ? yield* findTarget(target) : undefined;
  if (record.exists && found === undefined) return;
  // In RESP3, Redis wraps the RESP2 form of the reply in one more array.
  if (reply.protocol === 3) reply.array(1);
  if (found === undefined) return reply.nil();
  const { text, matches } = found;
  if (target.path.isLegacy) return matches[0] === undefined ? reply.nil() : reply.bulkText(typeName(text, matches[0]));
  reply.array(matches.length);
  for (const match of matches) {
    reply.bulkText(typeName(text, match));
    if (isPauseDue(match.end - match.start)) yield;
  }
}

function typeName(text: Buffer, { start, end }: Match): string {
  const kind = kindAt(text, start);
  return kind === "number" && typeof readWideNumber(text, start, end) === "bigint" ? "integer" : kind;
}

/** JSON.DEBUG MEMORY. Reports the length of a value's compact JSON text as its size. */
export function* executeDebugMemory(context: DataContext, record: LiveRecord): Steps {
  const { reply } = context;
  const target = openTarget(context, record, { keyIndex: 2, pathIndex: 3 });
  if (target === undefined) return;
  const { isLegacy, isRoot } = target.path;
  if (!record.exists) return isLegacy ? reply.integer(0) : reply.array(0);
  const matches = isRoot ? [{ start: 0, end: stringSize(record) }] : (yield* findTarget(target))?.matches;
  if (matches === undefined) return;
  if (!isLegacy) reply.array(matches.length);
  else if (matches.length === 0) return refuseMissingPath(target);
  for (const { start, end } of isLegacy ? matches.slice(0, 1) : matches) {
    reply.integer(end - start);
    if (isPauseDue()) yield;
  }
}

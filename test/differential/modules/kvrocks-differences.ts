/**
 * The known differences between Kvrocks 2.14 and Redis's documentation, which our nodes follow. Most entries convert a command or
 * a reply, so that the command can still be compared. The entries are applied in the order of the list.
 *
 * These differences apply throughout, and have no entry:
 * - Kvrocks sorts an object's members and writes 3.0 as 3, so documents are compared by value.
 * - Kvrocks has different error texts, so only the kind of error is compared.
 * - Kvrocks's path filters treat a missing member as null, so no generated filter compares with null.
 * - Kvrocks has no JSON.NUMPOWBY, BF.SCANDUMP, BF.LOADCHUNK, BF.DEBUG or FPHA, and another syntax for `=~`. These are not sent.
 */

import { inspect } from "node:util";
import type { Decoded, ErrorReply } from "../../support/clients/reply-decoder.ts";
import type { Words } from "../round.ts";
import { childrenOf, isObject, type Json } from "./json-values.ts";
import type { Step } from "./random-steps.ts";

export interface Case extends Step {
  readonly name: string;
  readonly isResp3: boolean;
  /** The key's document before the command, or undefined if the key holds no document. */
  readonly document: Json | undefined;
  /** The values that Kvrocks finds at the command's path. `parents` has the values at the path's parent. */
  readonly matches: readonly Json[];
  readonly parents: readonly Json[];
  /** The matches as a JSON text. */
  readonly matchesText: string;
}

/** Our reply and Kvrocks's, normalized for comparison. Each JSON text is parsed and wrapped as `{ json }`. */
export interface ReplyPair {
  readonly ours: unknown;
  readonly theirs: unknown;
}

export interface KvrocksDifference {
  readonly kvrocks: string;
  readonly documentation: string;
  readonly applies: (one: Case) => boolean;
  /** Returns the command to send to Kvrocks instead, so that Kvrocks has the documented effect. */
  readonly rewrite?: (command: Words, one: Case) => Words;
  readonly adjust?: (replies: ReplyPair, one: Case) => Partial<ReplyPair>;
  /** Converts the document that Kvrocks has under the command's key after the command, before it is compared. */
  readonly adjustDocument?: (text: Decoded) => Decoded;
  /** If set, the command's reply and effects are not compared. */
  readonly isExempt?: true;
}

export function isError(reply: unknown): reply is ErrorReply {
  return isObject(reply) && "error" in reply;
}

const ERROR = { error: "ERR" };
const NO_COMMAND = ["get", "missing"];
const is = ({ name }: Case, names: string) =>
  names.split(" ").some((one) => name === (one.includes(".") ? one : `json.${one}`));
const jsonOf = (reply: unknown) => (isObject(reply) ? reply.json : undefined);
const each = (reply: unknown, convert: (element: unknown) => unknown) =>
  Array.isArray(reply) ? reply.map(convert) : convert(reply);
const both = ({ ours, theirs }: ReplyPair, convert: (reply: unknown) => unknown) => ({
  ours: convert(ours),
  theirs: convert(theirs),
});
const sorted = (list: unknown) =>
  Array.isArray(list) ? list.map((one) => inspect(one, { depth: null, sorted: true })).toSorted() : list;
const nilForError = (reply: unknown) => (isError(reply) ? null : reply);
const CHANGES_EACH_MATCH = "toggle numincrby nummultby strappend arrappend arrinsert arrpop arrtrim";
const ANSWERS_EACH_MATCH = `${CHANGES_EACH_MATCH} get type resp strlen objkeys objlen arrlen arrindex debug`;
const isSet = (one: Case) => is(one, "set mset merge") && one.document !== undefined;
/**
 * Whether our JSON.MSET may skip its first value, because a legacy path names a member whose parent is missing.
 * The command then sets the other values, and replies nil.
 */
const skipsFirstValue = (one: Case) => is(one, "mset") && Boolean(one.path?.legacy && one.path.parent);

const mayNest = ({ path, matches }: Case) => matches.length > 1 && path?.text.includes("..") === true;
/** Whether arithmetic on the number could exceed 2^53. The random commands multiply by at most 7. */
const isLargeNumber = (value: Json) =>
  typeof value === "bigint" || (typeof value === "number" && Math.abs(value) > 2 ** 50);

/** Whether the JSON text contains `number` in its other spelling, such as 2.0 for 2, or 2 for 2.0. */
function hasOtherSpelling(text: string, number: string): boolean {
  const isFraction = (token: string) => /[.e]/.test(token);
  const tokens = text.match(/-?\d[\d.e-]*/g) ?? [];
  return tokens.some((token) => Number(token) === Number(number) && isFraction(token) !== isFraction(number));
}

/** Converts the numeric strings in a reply to numbers. This is safe, because no generated string looks like a number. */
function withNumbers(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(withNumbers);
  return typeof reply === "number" || (typeof reply === "string" && /^-?\d/.test(reply)) ? Number(reply) + 0 : reply;
}

/** Returns the first result in the reply to a JSONPath command, or null if there is none. */
function firstOf(reply: unknown): unknown {
  const list = jsonOf(reply);
  if (Array.isArray(list)) return list.length > 0 ? { json: list[0] } : null;
  return Array.isArray(reply) ? (reply[0] ?? null) : reply;
}

/** Whether the NX or XX condition of a JSON.SET holds. */
function maySet({ command, matches }: Case): boolean {
  return (command[4] === "XX") === matches.length > 0;
}

export const KVROCKS_DIFFERENCES: readonly KvrocksDifference[] = [
  {
    kvrocks: "has no RESP3 replies for JSON.TYPE, JSON.NUMINCRBY and JSON.NUMMULTBY",
    documentation: "the type comes in a further array, and the numbers as an array instead of a text",
    applies: (one) => one.isResp3 && is(one, "type numincrby nummultby"),
    adjust: ({ ours }, one) => {
      if (!Array.isArray(ours)) return isError(ours) ? {} : { ours: "not an array" };
      if (is(one, "type")) return { ours: ours.length === 1 ? ours[0] : "not one element" };
      const numbers = ours.map((number) => (typeof number === "number" ? number + 0 : number));
      if (!one.isLegacy) return { ours: { json: numbers } };
      return { ours: (numbers[0] ?? null) === null ? null : { json: numbers[0] } };
    },
  },
  {
    kvrocks: "answers 0 and 1 about the items of a filter in RESP3",
    documentation: "they are booleans",
    applies: (one) => one.isResp3 && is(one, "bf.add bf.madd bf.insert bf.exists bf.mexists"),
    adjust: ({ theirs }) => ({ theirs: each(theirs, (flag) => (typeof flag === "number" ? flag === 1 : flag)) }),
  },
  {
    kvrocks: "answers BF.INFO with a bare value for one field, has no map, and has other sizes",
    documentation: "one field comes in an array, or in a map in RESP3; the size is the memory used",
    applies: (one) => is(one, "bf.info"),
    adjust: ({ ours, theirs }, { command, isResp3 }) => {
      if (isError(theirs) || ours instanceof Map !== isResp3) return {};
      if (command.length > 2) return { ours: ours instanceof Map ? [...ours.values()] : ours, theirs: [theirs] };
      const pairs = ours instanceof Map ? [...ours].flat() : ours;
      return both({ ours: pairs, theirs }, (list) => (Array.isArray(list) ? list.with(3, typeof list[3]) : list));
    },
  },
  {
    kvrocks: "refuses BF.EXISTS and BF.MEXISTS on another type",
    documentation: "the items are absent",
    applies: (one) => is(one, "bf.exists bf.mexists") && one.key === "string",
    rewrite: (command) => command.with(1, "missing"),
  },
  {
    kvrocks: "has no NX and XX in JSON.SET",
    documentation: "the value is set only if the path has no matches, or only if it has some",
    applies: (one) => is(one, "set") && one.command.length > 4,
    rewrite: (command, one) => (maySet(one) ? command.slice(0, 4) : NO_COMMAND),
    adjust: (replies, one) => (one.document === undefined ? both(replies, nilForError) : {}),
  },
  {
    kvrocks: "creates missing parents, and answers OK where a path cannot be created",
    documentation: "only a last member is created, and otherwise the reply is nil or an error",
    applies: (one) => isSet(one) && one.matches.length === 0 && !(one.path?.legacy && one.parents.some(isObject)),
    rewrite: (command, one) => (skipsFirstValue(one) ? command.toSpliced(1, 3) : NO_COMMAND),
    adjust: ({ ours, theirs }, one) =>
      skipsFirstValue(one) ? { theirs: theirs === "OK" ? null : theirs } : { ours: nilForError(ours) },
  },
  {
    kvrocks: "answers a missing key with nil for some commands, and with an error for others",
    documentation: "it is another set of commands, and depends on the path's dialect",
    applies: (one) =>
      is(one, "strlen arrlen objlen objkeys arrindex arrinsert clear toggle") &&
      one.path !== undefined &&
      one.document === undefined,
    adjust: (replies) => both(replies, nilForError),
  },
  {
    kvrocks: "never answers JSON.ARRINDEX on an empty array",
    documentation: "the reply is -1",
    applies: (one) => is(one, "arrindex") && one.matches.some((match) => Array.isArray(match) && match.length === 0),
    rewrite: () => NO_COMMAND,
    isExempt: true,
  },
  {
    kvrocks: "includes the stop index in JSON.ARRINDEX, and never answers some inverse ranges",
    documentation: "the stop is exclusive, 0 is the end, and an inverse range finds nothing",
    applies: (one) => is(one, "arrindex") && one.command.length > 5 && one.command[5] !== "0",
    rewrite: (command) => command.slice(0, 5),
    adjust: ({ theirs }, { command, matches }) => {
      if (!Array.isArray(theirs)) return {};
      const stop = Number(command[5]);
      const endOf = (match: Json | undefined) => (stop < 0 ? childrenOf(match).length + stop : stop);
      return { theirs: theirs.map((index, i) => (index !== null && index >= endOf(matches[i]) ? -1 : index)) };
    },
  },
  {
    kvrocks: "finds 2 for 2.0 in JSON.ARRINDEX",
    documentation: "redis-py's tests tell them apart",
    applies: (one) => is(one, "arrindex") && hasOtherSpelling(one.matchesText, one.command[3] ?? ""),
    isExempt: true,
  },
  {
    kvrocks: "cannot add a member below a negative index",
    documentation: "a last member is created if its parent is an object",
    applies: (one) =>
      isSet(one) && one.matches.length === 0 && one.parents.some(isObject) && /\[-\d+\]/.test(one.path?.text ?? ""),
    isExempt: true,
  },
  {
    kvrocks: "pops from an inner array before it pops that array from an outer one",
    documentation: "no order is given; here each reply is a value of the unchanged document",
    applies: (one) => is(one, "arrpop") && mayNest(one),
    adjust: (replies) =>
      both(replies, (reply) =>
        each(reply, (popped) =>
          childrenOf(jsonOf(popped)).length > 0 || Array.isArray(jsonOf(popped)) ? "a container" : popped,
        ),
      ),
  },
  {
    kvrocks: "passes over an array that lacks the index of JSON.ARRINSERT",
    documentation: "the index must be in the array's range",
    applies: (one) =>
      is(one, "arrinsert") &&
      one.matches.some((match) => Array.isArray(match) && Math.abs(Number(one.command[3])) > match.length),
    rewrite: () => NO_COMMAND,
    adjust: () => ({ theirs: ERROR }),
  },
  {
    kvrocks: "keeps a root that JSON.DEL has emptied",
    documentation: "the key is deleted",
    applies: (one) => is(one, "del forget") && one.matches.length > 0,
    adjustDocument: (text) => (text === "[]" || text === "{}" ? null : text),
  },
  {
    kvrocks: "counts the matches inside other matches in JSON.DEL and JSON.CLEAR",
    documentation: "redis-py's tests count only the outer ones",
    applies: (one) => is(one, "del forget clear") && mayNest(one),
    adjust: (replies) => both(replies, (count) => (typeof count === "number" ? count > 0 : count)),
  },
  {
    kvrocks: "deletes the matches of JSON.MERGE if the whole patch is null",
    documentation: "by RFC 7396, a patch that is no object replaces the value",
    applies: (one) => is(one, "merge") && one.command[3] === "null",
    rewrite: (command) => (command === NO_COMMAND ? command : command.with(0, "json.set")),
  },
  {
    kvrocks: "rounds integers to doubles in JSON.NUMINCRBY and JSON.NUMMULTBY",
    documentation: "integers have 64 bits",
    applies: (one) => is(one, "numincrby nummultby") && one.matches.some(isLargeNumber),
    isExempt: true,
  },
  {
    kvrocks: "prints the fractions of JSON.RESP as texts in its own format",
    documentation: "they are texts in RESP2, and doubles in RESP3",
    applies: (one) => is(one, "resp"),
    adjust: (replies) => both(replies, withNumbers),
  },
  {
    kvrocks: "counts the memory of its own encoding in JSON.DEBUG MEMORY",
    documentation: "each match has a size in bytes",
    applies: (one) => is(one, "debug"),
    adjust: ({ ours, theirs }, { isLegacy, document }) =>
      both({ ours, theirs: isLegacy && document === undefined ? [0] : theirs }, (reply) =>
        each(reply, (size) => (typeof size === "number" ? "size" : size)),
      ),
  },
  {
    kvrocks: "answers for the matches of a write in another order",
    documentation: "its examples answer in the order of JSON.GET",
    applies: (one) => is(one, CHANGES_EACH_MATCH) && one.matches.length > 1,
    adjust: (replies) => both(replies, (reply) => sorted(jsonOf(reply) ?? reply)),
  },
  {
    kvrocks: "answers a write only once for a value that two descents match repeatedly",
    documentation: "the reply has an entry for each match",
    applies: (one) => is(one, CHANGES_EACH_MATCH) && mayNest(one) && /\.\..*\.\./.test(one.path?.text ?? ""),
    adjust: ({ ours, theirs }, { matches }) =>
      Array.isArray(ours) && Array.isArray(theirs) && ours.length === matches.length
        ? { ours: new Set(ours), theirs: new Set(theirs) }
        : {},
  },
  {
    kvrocks: "has no legacy paths, so it gets the JSONPath",
    documentation: "the reply is that of the one match; without a fitting match it is nil or an error",
    applies: (one) => one.isLegacy && is(one, `${ANSWERS_EACH_MATCH} mget`),
    adjust: ({ ours, theirs }, one) => {
      if (is(one, "mget")) return { theirs: each(theirs, firstOf) };
      const first = firstOf(theirs);
      if (first === null || (jsonOf(first) === null && !is(one, "get arrpop")))
        return { ours: nilForError(ours), theirs: null };
      return { theirs: is(one, "toggle") && typeof first === "number" ? `${first === 1}` : first };
    },
  },
];

/**
 * Parses the regular expressions of filters into a tree, in linear time. The syntax is a subset of Rust's regex syntax, which
 * Redis documents. It has literals, `.`, classes, `\d \w \s` and POSIX classes (ASCII only), anchors, `\b`, groups, `|`,
 * repetition, and the flags `i`, `m` and `s`. Back-references and look-around are errors, as in Redis.
 */

import type { Value } from "./path.ts";
import { Characters } from "./values.ts";

export const MAX_PATTERN_BYTES = 2048;
/** The maximum number of instructions in a compiled pattern, after counted repetitions are expanded. */
const MAX_SIZE = 4096;
const MAX_NESTING = 32;
const MAX_CODE_POINT = 0x10ffff;

export class RegexFault {
  readonly reason: string;
  /** True if the pattern may be valid in Redis but is unsupported here. Treating it as "no match" could then give a wrong result. */
  readonly isUnsupported: boolean;

  constructor(reason: string, isUnsupported = false) {
    this.reason = reason;
    this.isUnsupported = isUnsupported;
  }
}

export type Anchor = "textStart" | "textEnd" | "lineStart" | "lineEnd" | "boundary" | "noBoundary";
type Range = readonly [first: number, last: number];

export interface CharacterSet {
  readonly kind: "set";
  /** The set's ranges of code points, ascending and disjoint. */
  readonly ranges: readonly Range[];
  readonly isNegated: boolean;
  readonly ignoresCase: boolean;
}

/** A node of a parsed pattern. `size` is an upper bound for the number of its instructions, and is at least 1. */
export type RegexNode = { readonly size: number } & (
  | CharacterSet
  | { readonly kind: "anchor"; readonly anchor: Anchor }
  | { readonly kind: "sequence" | "choice"; readonly parts: readonly RegexNode[] }
  | { readonly kind: "repeat"; readonly body: RegexNode; readonly min: number; readonly max: number }
);

/** Converts each pair of characters into a range: "09az" gives 0-9 and a-z. */
function rangesOf(bounds: string): Range[] {
  return Array.from({ length: bounds.length / 2 }, (_, i) => [bounds.charCodeAt(2 * i), bounds.charCodeAt(2 * i + 1)]);
}

const NAMED_CLASSES = new Map(
  Object.entries({
    alnum: "09AZaz",
    alpha: "AZaz",
    ascii: "\0\x7f",
    blank: "\t\t  ",
    cntrl: "\0\x1f\x7f\x7f",
    digit: "09",
    graph: "!~",
    lower: "az",
    print: " ~",
    punct: "!/:@[`{~",
    space: "\t\r  ",
    upper: "AZ",
    word: "09AZ__az",
    xdigit: "09AFaf",
  }).map(([name, bounds]) => [name, rangesOf(bounds)]),
);
const CLASS_ESCAPES: Readonly<Record<string, string>> = { d: "digit", s: "space", w: "word" };
const CONTROL_ESCAPES: Readonly<Record<string, number>> = { a: 7, t: 9, n: 10, v: 11, f: 12, r: 13 };
const HEX_DIGIT_COUNTS: Readonly<Record<string, number>> = { x: 2, u: 4, U: 8 };
const ANCHOR_ESCAPES: Readonly<Record<string, Anchor>> = {
  A: "textStart",
  z: "textEnd",
  b: "boundary",
  B: "noBoundary",
};

function merge(ranges: readonly Range[]): Range[] {
  const merged: [number, number][] = [];
  for (const [first, last] of ranges.toSorted((one, other) => one[0] - other[0])) {
    const previous = merged.at(-1);
    if (previous !== undefined && first <= previous[1] + 1) previous[1] = Math.max(previous[1], last);
    else merged.push([first, last]);
  }
  return merged;
}

function complement(ranges: readonly Range[]): Range[] {
  const gaps: Range[] = [];
  let from = 0;
  for (const [first, last] of ranges) {
    if (first > from) gaps.push([from, first - 1]);
    from = last + 1;
  }
  return [...gaps, [from, MAX_CODE_POINT]];
}

function limited(node: RegexNode): RegexNode {
  if (node.size > MAX_SIZE) throw new RegexFault(`it expands to more than ${MAX_SIZE} instructions`, true);
  return node;
}

function combine(kind: "sequence" | "choice", parts: readonly RegexNode[]): RegexNode {
  if (parts.length === 1) return parts[0] as RegexNode;
  const size = parts.reduce((sum, part) => sum + part.size + (kind === "choice" ? 2 : 0), 0);
  return limited({ kind, parts, size: Math.max(1, size) });
}

class RegexParser {
  readonly #source: string;
  #at = 0;
  #nesting = 0;
  #flags = { i: false, m: false, s: false };

  constructor(source: string) {
    this.#source = source;
  }

  parse(): RegexNode {
    const node = this.#choice();
    if (this.#at < this.#source.length) throw new RegexFault("')' has no '('");
    return node;
  }

  #take(token: string): boolean {
    if (!this.#source.startsWith(token, this.#at)) return false;
    this.#at += token.length;
    return true;
  }

  /** Consumes a match of `token` at the current position. `token` is a sticky RegExp from this file, never a client's pattern. */
  #read(token: RegExp): RegExpExecArray | null {
    token.lastIndex = this.#at;
    const found = token.exec(this.#source);
    if (found !== null) this.#at = token.lastIndex;
    return found;
  }

  #codePoint(): number {
    const code = this.#source.codePointAt(this.#at);
    if (code === undefined) throw new RegexFault("it ends inside a class or an escape");
    this.#at += code > 0xffff ? 2 : 1;
    return code;
  }

  #choice(): RegexNode {
    const choices: RegexNode[] = [];
    do {
      const parts: RegexNode[] = [];
      while (!"|)".includes(this.#source[this.#at] ?? "|")) {
        const atom = this.#atom();
        if (atom !== undefined) parts.push(this.#repetition(atom));
      }
      choices.push(combine("sequence", parts));
    } while (this.#take("|"));
    return combine("choice", choices);
  }

  #repetition(body: RegexNode): RegexNode {
    // Ignore a trailing `?`, because a lazy repetition matches the same strings as a greedy one.
    const found = this.#read(/(?:([*+?])|\{(\d{1,9})(,(\d{0,9}))?\})\??/y);
    if (found === null) return body;
    const [, sign, least, comma, most] = found;
    const min = sign === undefined ? Number(least) : sign === "+" ? 1 : 0;
    let max = Number.POSITIVE_INFINITY;
    if (sign === "?") max = 1;
    else if (sign === undefined && most !== "") max = comma === undefined ? min : Number(most);
    if (max < min) throw new RegexFault("a repetition has its larger count first");
    if (this.#read(/[*+?{]/y) !== null) throw new RegexFault("a repetition of a repetition needs a group", true);
    const optional = Number.isFinite(max) ? (max - min) * (body.size + 1) : body.size + 2;
    return limited({ kind: "repeat", body, min, max, size: Math.max(1, min * body.size + optional) });
  }

  /** Parses one character, class, anchor or group. Returns undefined for a group that only sets flags, such as `(?i)`. */
  #atom(): RegexNode | undefined {
    if (this.#take("(")) return this.#group();
    if (this.#take("[")) return this.#class();
    if (this.#take(".")) return this.#set(this.#flags.s ? [] : [[10, 10]], true);
    if (this.#take("^")) return { kind: "anchor", anchor: this.#flags.m ? "lineStart" : "textStart", size: 1 };
    if (this.#take("$")) return { kind: "anchor", anchor: this.#flags.m ? "lineEnd" : "textEnd", size: 1 };
    if (this.#read(/[*+?{]/y) !== null) throw new RegexFault("a repetition is malformed or has nothing to repeat");
    if (this.#read(/\\(?:[<>]|b\{[a-z])/y) !== null) throw new RegexFault("use \\b for a word boundary", true);
    const anchor = ANCHOR_ESCAPES[this.#read(/\\([AzbB])/y)?.[1] ?? ""];
    if (anchor !== undefined) return { kind: "anchor", anchor, size: 1 };
    const item = this.#item();
    return this.#set(typeof item === "number" ? [[item, item]] : item, false);
  }

  #set(ranges: readonly Range[], isNegated: boolean): RegexNode {
    return { kind: "set", ranges, isNegated, ignoresCase: this.#flags.i, size: 1 };
  }

  #group(): RegexNode | undefined {
    const outerFlags = this.#flags;
    if (this.#read(/\?P?<[A-Za-z_][\w.[\]]*>/y) === null && this.#take("?")) {
      const found = this.#read(/([imsuxUR]*)(?:-([imsuxUR]+))?([:)])/y);
      if (found === null) throw new RegexFault("'(?' must begin flags or a named group; there is no look-around");
      const [, on = "", off = "", ending] = found;
      if (/[xR]/.test(on)) throw new RegexFault("the flags x and R are not supported", true);
      const isSet = (flag: "i" | "m" | "s"): boolean => !off.includes(flag) && (on.includes(flag) || outerFlags[flag]);
      this.#flags = { i: isSet("i"), m: isSet("m"), s: isSet("s") };
      if (ending === ")") return undefined;
    }
    if (++this.#nesting > MAX_NESTING) throw new RegexFault(`its groups nest deeper than ${MAX_NESTING} levels`, true);
    const node = this.#choice();
    if (!this.#take(")")) throw new RegexFault("'(' has no ')'");
    this.#nesting--;
    this.#flags = outerFlags;
    return node;
  }

  #class(): RegexNode {
    const isNegated = this.#take("^");
    const ranges: Range[] = [];
    do {
      const named = this.#read(/\[:(\^?)([a-z]+):\]/y);
      const namedRanges = NAMED_CLASSES.get(named?.[2] ?? "");
      if (namedRanges !== undefined) {
        ranges.push(...(named?.[1] === "^" ? complement(namedRanges) : namedRanges));
        continue;
      }
      if (named !== null || this.#read(/\[|&&|--|~~/y) !== null)
        throw new RegexFault("nested classes and operations on classes are not supported", true);
      const first = this.#item();
      const last = this.#read(/-(?![\]-])/y) === null ? undefined : this.#item();
      if (last === undefined) ranges.push(...(typeof first === "number" ? [[first, first] as const] : first));
      else if (typeof first === "number" && typeof last === "number" && first <= last) ranges.push([first, last]);
      else throw new RegexFault("a class has an invalid range");
    } while (!this.#take("]"));
    return this.#set(merge(ranges), isNegated);
  }

  /** Parses one character or escape. Returns its code point, or the ranges of a class escape such as `\d`. */
  #item(): number | readonly Range[] {
    if (!this.#take("\\")) return this.#codePoint();
    const code = this.#codePoint();
    if (code > 0x7f) throw new RegexFault("only ASCII characters can be escaped");
    const letter = String.fromCharCode(code);
    if (!/[A-Za-z0-9]/.test(letter)) return code;
    const ranges = NAMED_CLASSES.get(CLASS_ESCAPES[letter.toLowerCase()] ?? "");
    if (ranges !== undefined) return letter >= "a" ? ranges : complement(ranges);
    if (letter === "p" || letter === "P") throw new RegexFault("Unicode classes (\\p) are not supported", true);
    const digitCount = HEX_DIGIT_COUNTS[letter];
    if (digitCount !== undefined) return this.#hexadecimal(digitCount);
    const control = CONTROL_ESCAPES[letter];
    if (control === undefined) throw new RegexFault(`\\${letter} is not a known escape`);
    return control;
  }

  #hexadecimal(digitCount: number): number {
    const braced = this.#read(/\{([0-9A-Fa-f]{1,8})\}/y)?.[1];
    const digits = braced ?? this.#source.slice(this.#at, this.#at + digitCount).padEnd(digitCount);
    if (braced === undefined) this.#at += digitCount;
    const code = Number.parseInt(digits, 16);
    if (!/^[0-9A-Fa-f]+$/.test(digits) || code > MAX_CODE_POINT)
      throw new RegexFault("a hexadecimal escape is invalid");
    return code;
  }
}

/** Parses the regular expression in the JSON string `pattern`. */
export function parseRegex(pattern: Value): RegexNode | RegexFault {
  if (pattern.end - pattern.start - 2 > MAX_PATTERN_BYTES)
    return new RegexFault(`it is longer than ${MAX_PATTERN_BYTES} bytes`, true);
  const characters = new Characters(pattern);
  let source = "";
  for (let code = characters.next(); code >= 0; code = characters.next()) source += String.fromCodePoint(code);
  try {
    return new RegexParser(source).parse();
  } catch (error) {
    if (error instanceof RegexFault) return error;
    throw error;
  }
}

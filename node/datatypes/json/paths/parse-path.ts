/**
 * Parses both dialects of JSON paths. The legacy dialect is a query without its `$`; its first dot is optional.
 *
 *   path       = or                                   a query, or else a projection
 *   or         = and { "||" and }
 *   and        = not { "&&" not }
 *   not        = "!" not | sum [ relation sum ]
 *   sum        = product { ("+" | "-") product }
 *   product    = signed { ("*" | "/" | "%") signed }
 *   signed     = ("+" | "-") signed | primary { "." name "(" operands ")" } [ "~" ]
 *   primary    = ("$" | "@") { segment } | literal | name "(" operands ")" | "(" or ")"
 *   segment    = ("." | "..") (name | "*" | brackets) | brackets
 *   brackets   = "[" selector { "," selector } "]"
 *   selector   = string | integer | [integer] ":" [integer] [":" [integer]] | "*" | "?" or
 *
 * From feature level 5 on, white space may separate segments and surround a function's name, and a legacy query may begin a
 * projection. Every path of level 4 keeps its parse.
 */

import { MAX_FEATURE_LEVEL } from "../../../meta/protocol-version.ts";
import { hasReplayRule } from "../../../meta/replay-rules.ts";
import type { ByteRange } from "../splice.ts";
import {
  type ArithmeticOperator,
  type Expression,
  FUNCTION_NAMES,
  type FunctionName,
  type JsonPath,
  PathFault,
  type Query,
  type Relation,
  type Segment,
  type Term,
} from "./path.ts";
import { PathReader } from "./path-reader.ts";
import { MAX_PATTERN_BYTES, parseRegex, RegexFault } from "./regex-syntax.ts";
import { makeValue } from "./values.ts";

export const MAX_PATH_BYTES = 16 * 1024;
/**
 * Parsing one byte of a path's filter counts as much work as scanning this many bytes of a document.
 * Commands with many paths use this cost to decide when to pause.
 */
export const PARSE_COST = 128;
/** These two bound the depth of recursion in the parser and the evaluator. */
const MAX_STEPS = 512;
const MAX_NESTING = 32;
/** Limits the operands of a path, because parsing cannot pause and operands are its most expensive part. */
const MAX_OPERANDS = 512;

/** The comparison operators. Longer ones come first, so that `<=` is tried before `<`. */
const SYMBOLS = ["==", "!=", "<=", ">=", "=~", "<", ">"] as const;
const WORDS = ["in", "nin", "subsetof", "anyof", "noneof", "sizeof", "size", "empty"] as const;
const SUM_OPERATORS: readonly ArithmeticOperator[] = ["+", "-"];
const PRODUCT_OPERATORS: readonly ArithmeticOperator[] = ["*", "/", "%"];
const SIGNS = { "+": [makeValue("1")], "-": [makeValue("-1")] };

const NOTHING: Expression = { kind: "literal", values: [] };
const ROOT_QUERY: Query = { kind: "query", isRelative: false, first: undefined };
const ROOT: JsonPath = { isLegacy: false, isRoot: true, isDefinite: true, expression: ROOT_QUERY };
const LEGACY_ROOT: JsonPath = { ...ROOT, isLegacy: true };

class PathParser extends PathReader {
  #stepCount = 0;
  #operandCount = 0;
  #patternBytes = 0;
  #nesting = 0;
  #filterDepth = 0;
  /**
   * In a legacy path with arithmetic, such as `.a + 1`, the already parsed `.a`.
   * The expression parser takes it as its first operand.
   */
  #legacyQuery: Query | undefined;
  readonly #isCorrected: boolean;

  constructor(source: string, level: number) {
    super(source);
    this.#isCorrected = hasReplayRule(level, "jsonCorrections");
  }

  parse(isLegacy: boolean): JsonPath {
    const expression = isLegacy ? this.#legacy() : this.#whole();
    this.skipSpaces();
    if (this.at < this.source.length) throw this.fault("expected '.', '[' or the end of the path");
    if (expression.kind !== "query") return { isLegacy, isRoot: false, isDefinite: false, expression };
    let segment = expression.first;
    while (segment?.kind === "child") segment = segment.next;
    return { isLegacy, isRoot: expression.first === undefined, isDefinite: segment === undefined, expression };
  }

  #legacy(): Expression {
    const hasSeparator = this.peek() === "." || this.peek() === "[";
    const query = this.#query(false, hasSeparator ? undefined : this.#afterDot());
    if (!this.#isCorrected || this.at === this.source.length) return query;
    this.#legacyQuery = query;
    return this.#arithmetic(SUM_OPERATORS);
  }

  /** Skips white space at a place where only feature level 5 and later allow it. Does nothing at level 4. */
  #skipGap(): void {
    if (this.#isCorrected) this.skipSpaces();
  }

  #whole(): Expression {
    // Fast path: most paths are a plain query such as `$.a.b`. If more text follows, start again with the expression parser.
    if (this.take("$")) {
      const query = this.#query(false, undefined);
      if (this.at === this.source.length) return query;
      this.at = 0;
      this.#stepCount = 0;
    }
    return this.#arithmetic(SUM_OPERATORS);
  }

  #countStep(): void {
    if (++this.#stepCount > MAX_STEPS) throw this.fault(`a path may have at most ${MAX_STEPS} steps`);
  }

  #nested(parse: () => Expression): Expression {
    if (++this.#nesting > MAX_NESTING) throw this.fault(`an expression may nest at most ${MAX_NESTING} levels`);
    const expression = parse();
    this.#nesting--;
    return expression;
  }

  #query(isRelative: boolean, given: Segment | undefined): Query {
    let first = given;
    let last = given;
    for (let segment = this.#segment(last); segment !== undefined; segment = this.#segment(last)) {
      this.#countStep();
      if (last === undefined) first = segment;
      else last.next = segment;
      if (last?.kind === "union") for (const alternative of last.alternatives) alternative.next = segment;
      last = segment;
    }
    return { kind: "query", isRelative, first };
  }

  /** Parses the next segment. Returns undefined at the end of the query. */
  #segment(previous: Segment | undefined): Segment | undefined {
    this.#skipGap();
    if (previous?.kind === "descendants") return this.#afterDot();
    if (this.peek() === "[") return this.#brackets();
    const from = this.at;
    if (!this.take(".")) return undefined;
    if (this.take(".")) return { kind: "descendants", next: undefined };
    this.#skipGap();
    const isName = this.peek() !== "[";
    const segment = this.#afterDot();
    this.#skipGap();
    if (this.peek() !== "(" || !isName) return segment;
    // A name followed by `(` is a method call, not a segment. Rewind, so that the caller parses it.
    this.at = from;
    return undefined;
  }

  #afterDot(): Segment {
    if (this.peek() === "[") return this.#brackets();
    if (this.take("*")) return { kind: "wildcard", next: undefined };
    return { kind: "child", key: this.readName(), next: undefined };
  }

  #brackets(): Segment {
    this.at++;
    const first = this.#selector();
    if (this.takeToken("]")) return first;
    const alternatives = [first];
    while (this.takeToken(",")) alternatives.push(this.#selector());
    this.expect("]");
    return { kind: "union", alternatives, next: undefined };
  }

  #selector(): Segment {
    this.skipSpaces();
    if (this.isAtString()) return { kind: "child", key: this.readString(false), next: undefined };
    if (this.take("*")) return { kind: "wildcard", next: undefined };
    if (this.take("?")) {
      this.#filterDepth++;
      const condition = this.#nested(() => this.#logical("or"));
      this.#filterDepth--;
      return { kind: "filter", condition, next: undefined };
    }
    const from = this.readInteger();
    if (!this.takeToken(":")) {
      if (from === undefined) throw this.fault("expected a quoted name, an index, a slice, '*' or a filter");
      return { kind: "child", key: from, next: undefined };
    }
    const to = this.readInteger();
    const step = (this.takeToken(":") ? this.readInteger() : undefined) ?? 1;
    if (step === 0) throw this.fault("the step of a slice must not be 0", this.at - 1);
    return { kind: "slice", from, to, step, next: undefined };
  }

  #logical(kind: "or" | "and"): Expression {
    const operands: Expression[] = [];
    do operands.push(kind === "or" ? this.#logical("and") : this.#negation());
    while (this.takeToken(kind === "or" ? "||" : "&&"));
    return operands.length === 1 ? (operands[0] as Expression) : { kind, operands };
  }

  #negation(): Expression {
    if (this.takeToken("!")) return { kind: "not", operand: this.#nested(() => this.#negation()) };
    const left = this.#arithmetic(SUM_OPERATORS);
    const token = SYMBOLS.find((symbol) => this.takeToken(symbol)) ?? WORDS.find((word) => this.takeWord(word));
    if (token === undefined) return left;
    if (token === "=~") return { kind: "call", name: "search", operands: [left, this.#pattern(true)] };
    const relation: Relation = token === "nin" ? "in" : token === "size" ? "sizeof" : token;
    const right = this.#arithmetic(SUM_OPERATORS);
    const holdsWithoutValue = relation === "!=" && this.#isCorrected;
    const test: Expression = { kind: "relation", relation, left, right, holdsWithoutValue };
    return token === "nin" ? { kind: "not", operand: test } : test;
  }

  /**
   * Parses an operand that is a regular expression. With `mustBeValid`, as after `=~`, an invalid pattern literal is an error.
   * In match() and search(), an invalid pattern just matches nothing, as Redis documents.
   */
  #pattern(mustBeValid: boolean): Expression {
    this.skipSpaces();
    const from = this.at;
    if (!this.isAtString()) return this.#arithmetic(SUM_OPERATORS);
    const value = makeValue(this.readString(true));
    this.#patternBytes += value.end - 2;
    if (this.#patternBytes > MAX_PATTERN_BYTES)
      throw this.fault(`the regular expressions of a path may have at most ${MAX_PATTERN_BYTES} bytes together`, from);
    const tree = parseRegex(value);
    if (tree instanceof RegexFault && (mustBeValid || tree.isUnsupported))
      throw this.fault(`${tree.isUnsupported ? "unsupported" : "invalid"} regular expression: ${tree.reason}`, from);
    return { kind: "literal", values: [value] };
  }

  #arithmetic(operators: readonly ArithmeticOperator[]): Expression {
    const parseOperand = (): Expression =>
      operators === SUM_OPERATORS ? this.#arithmetic(PRODUCT_OPERATORS) : this.#signed();
    const first = parseOperand();
    const terms: Term[] = [];
    for (;;) {
      const operator = operators.find((symbol) => this.takeToken(symbol));
      if (operator === undefined) return terms.length === 0 ? first : { kind: "arithmetic", first, terms };
      terms.push({ operator, operand: parseOperand() });
    }
  }

  #signed(): Expression {
    this.skipSpaces();
    const sign = this.peek();
    if ((sign === "+" || sign === "-") && !this.isAtNumber() && this.#legacyQuery === undefined) {
      this.at++;
      const terms: Term[] = [{ operator: "*", operand: { kind: "literal", values: SIGNS[sign] } }];
      return { kind: "arithmetic", first: this.#nested(() => this.#signed()), terms };
    }
    let expression = this.#primary();
    if (expression.kind === "query" && this.take("~")) return { kind: "call", name: "keys", operands: [expression] };
    for (this.#skipGap(); this.take("."); this.#skipGap()) expression = this.#call([expression]);
    return expression;
  }

  #primary(): Expression {
    if (++this.#operandCount > MAX_OPERANDS) throw this.fault(`a path may have at most ${MAX_OPERANDS} operands`);
    const legacyQuery = this.#legacyQuery;
    this.#legacyQuery = undefined;
    if (legacyQuery !== undefined) return legacyQuery;
    if (this.take("$")) return this.#query(false, undefined);
    if (this.peek() === "@" && this.#filterDepth === 0) throw this.fault("'@' is allowed only in a filter");
    if (this.take("@")) return this.#query(true, undefined);
    if (this.take("(")) {
      const expression = this.#nested(() => this.#logical("or"));
      this.expect(")");
      return expression;
    }
    const value = this.readLiteral();
    return value === undefined ? this.#call([]) : { kind: "literal", values: [value] };
  }

  /** Parses a function or method call, and adds its arguments to `operands`. For a method, `operands` already holds the subject. */
  #call(operands: Expression[]): Expression {
    this.#skipGap();
    const from = this.at;
    const word = this.readWord();
    const name: FunctionName | undefined = FUNCTION_NAMES.find((one) => one === word);
    const isMethod = operands.length > 0;
    // Outside a filter, an unknown method such as `$.a.foo()` is allowed from feature level 5 on, and returns no value.
    // In a filter it is an error. Otherwise a typo such as `@.lenght() != 0` would select everything.
    const isAllowed = name !== undefined || (this.#isCorrected && isMethod && word !== "" && this.#filterDepth === 0);
    this.#skipGap();
    if (!isAllowed || !this.take("("))
      throw this.fault(isMethod ? "expected a known function" : "expected a path, a literal or a known function", from);
    this.#countStep();
    const call: Expression =
      name === undefined ? NOTHING : { kind: "call", name, operands, givesDouble: this.#isCorrected };
    if (this.takeToken(")")) return call;
    do {
      const isPattern = operands.length === 1 && (name === "match" || name === "search");
      operands.push(this.#nested(() => (isPattern ? this.#pattern(false) : this.#arithmetic(SUM_OPERATORS))));
    } while (this.takeToken(","));
    this.expect(")");
    return call;
  }
}

/**
 * Distinguishes a JSONPath from a legacy path by its first characters. A JSONPath starts with `$`, or with an expression that
 * computes a value, such as `(`, `-$` or `length(`. A member name such as `$ref` is a legacy path.
 */
const JSONPATH_START = /^(?:[+-]*(?:\$(?![\w$])|[a-z]*\()|[\d.]+ +[-+*/%] )/;
/** Like JSONPATH_START, but allows white space, as in `- $` and `length (`. */
const SPACED_JSONPATH_START = /^(?:[+-]\s*)*(?:\$(?![\w$])|(?:[a-z]+\s*)?\()/;

export function parsePath(buf: Buffer, { start, end }: ByteRange, level = MAX_FEATURE_LEVEL): JsonPath | PathFault {
  if (end - start === 1 && buf[start] === 0x24) return ROOT;
  if (end - start === 1 && buf[start] === 0x2e) return LEGACY_ROOT;
  if (end - start > MAX_PATH_BYTES)
    return new PathFault(`a path may have at most ${MAX_PATH_BYTES} bytes`, MAX_PATH_BYTES);
  const source = buf.toString("latin1", start, end);
  try {
    const isJsonPath =
      JSONPATH_START.test(source) || (hasReplayRule(level, "jsonCorrections") && SPACED_JSONPATH_START.test(source));
    return new PathParser(source, level).parse(!isJsonPath);
  } catch (error) {
    if (error instanceof PathFault) return error;
    throw error;
  }
}

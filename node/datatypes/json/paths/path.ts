/** A parsed JSON path, and the error of a path that cannot be parsed or evaluated. */

/** A value in compact JSON text: part of a document, a literal of a path, or a computed result. */
export interface Value {
  readonly text: Buffer;
  readonly start: number;
  readonly end: number;
}

/** An error in parsing or evaluating a client's JSON path. `message` is the error reply without a prefix such as `ERR`. */
export class PathFault {
  readonly message: string;
  /** The position of a syntax error within the path. Undefined for an evaluation error. */
  readonly offset: number | undefined;

  constructor(message: string, offset?: number) {
    this.message = offset === undefined ? message : `invalid JSON path at offset ${offset}: ${message}`;
    this.offset = offset;
  }
}

export interface Slice {
  readonly kind: "slice";
  readonly from: number | undefined;
  readonly to: number | undefined;
  readonly step: number;
}

export type Selector =
  /** Selects one child, by array index or by member name. A name is its stored JSON bytes, with the quotes, as a latin1 string. */
  | { readonly kind: "child"; readonly key: string | number }
  | { readonly kind: "wildcard" }
  /** The operator `..`, which selects the value and all arrays and objects nested in it. `..a` is parsed as `..` and then `.a`. */
  | { readonly kind: "descendants" }
  | { readonly kind: "filter"; readonly condition: Expression }
  /** A list of selectors, such as `[0,2]`. The `next` of every alternative points to the step that follows the union. */
  | { readonly kind: "union"; readonly alternatives: readonly Segment[] }
  | Slice;

/** One step of a query. The parser links the steps into a list. */
export type Segment = Selector & { next: Segment | undefined };

export interface Query {
  readonly kind: "query";
  /** True if the query starts at a filter's current value (`@`), and false if it starts at the document's root (`$`). */
  readonly isRelative: boolean;
  readonly first: Segment | undefined;
}

export type Comparator = "==" | "!=" | "<" | "<=" | ">" | ">=";
export type Relation = Comparator | "in" | "subsetof" | "anyof" | "noneof" | "sizeof" | "empty";
export type ArithmeticOperator = "+" | "-" | "*" | "/" | "%";

export const FUNCTION_NAMES = [
  "abs",
  "append",
  "avg",
  "ceiling",
  "concat",
  "count",
  "first",
  "floor",
  "index",
  "keys",
  "last",
  "length",
  "match",
  "max",
  "min",
  "search",
  "stddev",
  "sum",
  "value",
] as const;
export type FunctionName = (typeof FUNCTION_NAMES)[number];

export interface Call {
  readonly kind: "call";
  readonly name: FunctionName;
  readonly operands: readonly Expression[];
  /** If true, min(), max() and sum() return a double even if all their inputs are integers. */
  readonly givesDouble?: boolean;
}

export interface Comparison {
  readonly kind: "relation";
  readonly relation: Relation;
  readonly left: Expression;
  readonly right: Expression;
  /** The result if an operand has no value, such as a missing member. */
  readonly holdsWithoutValue: boolean;
}

export interface Term {
  readonly operator: ArithmeticOperator;
  readonly operand: Expression;
}

export type Expression =
  | Query
  | Call
  | { readonly kind: "literal"; readonly values: readonly Value[] }
  | { readonly kind: "arithmetic"; readonly first: Expression; readonly terms: readonly Term[] }
  | Comparison
  | { readonly kind: "not"; readonly operand: Expression }
  | { readonly kind: "and" | "or"; readonly operands: readonly Expression[] };

export interface JsonPath {
  /** True for the dialect without `$`. It selects the same values, but commands reply differently. */
  readonly isLegacy: boolean;
  readonly isRoot: boolean;
  /** True if the path has only single names and indexes, and so selects at most one value. */
  readonly isDefinite: boolean;
  /** The parsed path. The kind "query" selects values, as in `$.a`. Other kinds compute values ("projections"), as in `$.a + 1`. */
  readonly expression: Expression;
}

/** True if a read answers with the first match, instead of an array of values. A projection always gives an array. */
export function selectsOne({ isLegacy, expression }: JsonPath): boolean {
  return isLegacy && expression.kind === "query";
}

/** Whether the path's last step is a single array index. Such a path cannot create a new element. */
export function endsWithIndex({ expression }: JsonPath): boolean {
  let last = expression.kind === "query" ? expression.first : undefined;
  while (last?.next !== undefined) last = last.next;
  return last?.kind === "child" && typeof last.key === "number";
}

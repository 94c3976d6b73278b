/**
 * Evaluates the queries and expressions of one path on one document.
 *
 * The order of matches is the same as in Redis. Changing it needs a new feature level:
 * 1. A step is applied to the results of the step before it, in their order.
 * 2. A wildcard, a filter and a slice go in document order; a slice with a negative step goes backwards.
 * 3. A union goes in the order of its alternatives, and keeps duplicates.
 * 4. `..` applies its selector to a container before the containers inside it. Inner containers follow in document order.
 */

import { unreachable } from "../../../base/assert.ts";
import type { Steps } from "../../../base/steps.ts";
import { calculate, makeNumber, readOperand } from "./arithmetic.ts";
import { isRelated } from "./compare-values.ts";
import { callFunction } from "./functions.ts";
import { Meter, OPERATION_COST, type SharedWork, workLimitOf } from "./meter.ts";
import {
  type Call,
  type Expression,
  PathFault,
  type Query,
  type Segment,
  type Slice,
  type Term,
  type Value,
} from "./path.ts";
import { RegexMatcher } from "./regex-matcher.ts";
import { parseRegex, RegexFault } from "./regex-syntax.ts";
import { Children, countChildren, Descendants, DONE, isContainerAt, kindAt, measureValue, PAUSE } from "./scanner.ts";
import { FALSE, kindOf, makeArray, NUMBER_COST, readBoolean, TRUE } from "./values.ts";

/** A value and its place in the document. */
export interface Located extends Value {
  /** The value's end offset. It stays UNKNOWN until needed, so that containers that the path only passes through are not scanned. */
  end: number;
  childCount: number | undefined;
  readonly depth: number;
  readonly memberStart: number;
}

interface Search {
  /** Collects the matches. If undefined, the search only tests whether any match exists. */
  readonly found: Located[] | undefined;
  /** If set, only the steps of the path before this one are applied. If undefined, the whole path is applied. */
  readonly stopAt: Segment | undefined;
}

const UNKNOWN = -1;
const EXISTENCE: Search = { found: undefined, stopAt: undefined };
const MAX_CACHED_PATTERNS = 16;
/** The work units charged per parsed byte of a regular expression, and per compiled instruction. */
const COMPILE_COST = 256;

function childOf(parent: Located, children: Children, end: number): Located {
  const { start, memberStart } = children;
  return {
    text: parent.text,
    start,
    end,
    childCount: undefined,
    depth: parent.depth + 1,
    memberStart,
  };
}

/** Returns the lowest and highest index that a slice may select from an array of `count` elements. */
function boundsOf({ from, to, step }: Slice, count: number): [low: number, high: number] {
  const absolute = (index: number): number => (index < 0 ? index + count : index);
  if (step > 0) return [Math.max(0, absolute(from ?? 0)), (to === undefined ? count : absolute(to)) - 1];
  return [to === undefined ? 0 : Math.max(0, absolute(to) + 1), Math.min(count - 1, absolute(from ?? -1))];
}

/**
 * Evaluates one path on one document. Its methods throw a PathFault if a limit is exceeded.
 * Methods that take a `Search` return true once the search can stop.
 */
export class Evaluator {
  readonly meter: Meter;
  readonly root: Located;
  /** Caches the results of `$` queries, such as `$.max` in `[?(@.n < $.max)]`. They are the same for every value that is filtered. */
  #absolute: Map<Query, readonly Value[]> | undefined;
  /** Compiled patterns by their text. Undefined stands for an invalid one. */
  #matchers: Map<string, RegexMatcher | undefined> | undefined;
  readonly #measure: typeof measureValue;

  /** @param measure Finds where a matched value ends in `text`. */
  constructor(text: Buffer, measure = measureValue, shared?: SharedWork) {
    this.#measure = measure;
    this.meter = new Meter(workLimitOf(text.length), shared);
    this.root = { text, start: 0, end: text.length, childCount: undefined, depth: 0, memberStart: 0 };
  }

  *select(search: Search, first: Segment | undefined, from: Located): Steps<boolean> {
    const { meter } = this;
    const { text } = from;
    let node = from;
    for (let segment = first; ; segment = segment.next) {
      if (meter.isDue(OPERATION_COST)) yield;
      if (segment === undefined || segment === search.stopAt) break;
      if (!isContainerAt(text, node.start)) return false;
      if (segment.kind !== "child") return yield* this.#branch(search, segment, node);
      let { key } = segment;
      if ((typeof key === "string") !== (kindAt(text, node.start) === "object")) return false;
      if (typeof key === "number" && key < 0) {
        key += yield* countChildren(text, node.start, meter);
        if (key < 0) return false;
      }
      const children = new Children(text, node.start, meter);
      let step = children.seek(key);
      for (; step === PAUSE; step = children.seek(key)) yield;
      if (step === DONE) return false;
      node = childOf(node, children, UNKNOWN);
    }
    if (search.found === undefined) return true;
    if (node.end === UNKNOWN) {
      const { end, childCount } = yield* this.#measure(text, node.start, meter);
      node.end = end;
      node.childCount = childCount;
    }
    meter.hold(1);
    search.found.push(node);
    return false;
  }

  #branch(search: Search, segment: Exclude<Segment, { kind: "child" }>, node: Located): Steps<boolean> {
    switch (segment.kind) {
      case "wildcard":
      case "filter":
        return this.#selectChildren(search, segment, node);
      case "descendants":
        return this.#selectDescendants(search, segment.next, node);
      case "slice":
        return this.#selectSlice(search, segment, node);
      case "union":
        return this.#selectUnion(search, segment.alternatives, node);
      default:
        return unreachable(segment);
    }
  }

  *#selectChildren(search: Search, segment: Segment, node: Located): Steps<boolean> {
    const children = new Children(node.text, node.start, this.meter);
    for (let step = children.next(); step !== DONE; step = children.next()) {
      if (step === PAUSE) {
        yield;
        continue;
      }
      const child = childOf(node, children, children.end);
      if (segment.kind === "filter" && !(yield* this.#test(segment.condition, child))) continue;
      if (yield* this.select(search, segment.next, child)) return true;
    }
    return false;
  }

  *#selectDescendants(search: Search, next: Segment | undefined, node: Located): Steps<boolean> {
    if (yield* this.select(search, next, node)) return true;
    const { text } = node;
    const inner = new Descendants(text, node.start, this.meter);
    for (let step = inner.next(); step !== DONE; step = inner.next()) {
      if (step === PAUSE) {
        yield;
        continue;
      }
      // `memberStart` can stay UNKNOWN, because only matches need it. A selector always follows `..`, so this container is only
      // searched, and is not returned as a match.
      const { start } = inner;
      const depth = node.depth + inner.depth;
      const container = {
        text,
        start,
        end: UNKNOWN,
        childCount: undefined,
        depth,
        memberStart: UNKNOWN,
      };
      if (yield* this.select(search, next, container)) return true;
    }
    return false;
  }

  *#selectUnion(search: Search, alternatives: readonly Segment[], node: Located): Steps<boolean> {
    for (const alternative of alternatives) if (yield* this.select(search, alternative, node)) return true;
    return false;
  }

  *#selectSlice(search: Search, slice: Slice & Segment, node: Located): Steps<boolean> {
    const { meter } = this;
    if (kindAt(node.text, node.start) !== "array") return false;
    const needsCount = slice.step < 0 || (slice.from ?? 0) < 0 || (slice.to ?? 0) < 0;
    const count = needsCount ? yield* countChildren(node.text, node.start, meter) : Number.POSITIVE_INFINITY;
    const [low, high] = boundsOf(slice, count);
    const origin = slice.step > 0 ? low : high;
    const backwards: Located[] = [];
    const children = new Children(node.text, node.start, meter);
    for (let step = children.next(); step !== DONE; step = children.next()) {
      if (step === PAUSE) {
        yield;
        continue;
      }
      const { index } = children;
      if (index >= low && index <= high && (index - origin) % slice.step === 0) {
        const child = childOf(node, children, children.end);
        if (slice.step < 0) {
          meter.hold(1);
          backwards.push(child);
        } else if (yield* this.select(search, slice.next, child)) return true;
      }
      if (index >= high) break;
    }
    for (let child = backwards.pop(); child !== undefined; child = backwards.pop()) {
      meter.heldCount--;
      if (yield* this.select(search, slice.next, child)) return true;
    }
    return false;
  }

  *#test(condition: Expression, current: Located): Steps<boolean> {
    const { meter } = this;
    if (meter.isDue(OPERATION_COST)) yield;
    const { heldCount } = meter;
    let isTrue = false;
    if (condition.kind === "not") isTrue = !(yield* this.#test(condition.operand, current));
    else if (condition.kind === "and" || condition.kind === "or") {
      for (const operand of condition.operands) {
        isTrue = yield* this.#test(operand, current);
        if (isTrue === (condition.kind === "or")) break;
      }
    } else if (condition.kind === "relation") {
      const lefts = yield* this.evaluate(condition.left, current);
      const rights = lefts.length === 0 ? lefts : yield* this.evaluate(condition.right, current);
      isTrue = rights.length === 0 && condition.holdsWithoutValue;
      for (let i = 0; !isTrue && rights.length > 0 && i < lefts.length; i++)
        for (let j = 0; !isTrue && j < rights.length; j++)
          isTrue = yield* isRelated(condition.relation, [lefts[i] as Value, rights[j] as Value], meter);
    } else if (condition.kind === "query" && condition.isRelative) {
      isTrue = yield* this.select(EXISTENCE, condition.first, current);
    } else {
      const [first] = yield* this.evaluate(condition, current);
      isTrue = first !== undefined && (condition.kind === "query" || readBoolean(first) !== false);
    }
    meter.heldCount = heldCount;
    return isTrue;
  }

  /** Returns the values of an expression. The list is empty if it has no value, such as a query that matches nothing. */
  *evaluate(expression: Expression, current: Located): Steps<readonly Value[]> {
    if (this.meter.isDue(OPERATION_COST)) yield;
    switch (expression.kind) {
      case "literal":
        return expression.values;
      case "query": {
        const known = expression.isRelative ? undefined : this.#absolute?.get(expression);
        if (known !== undefined) return known;
        const found: Located[] = [];
        yield* this.select({ found, stopAt: undefined }, expression.first, expression.isRelative ? current : this.root);
        if (expression.isRelative) return found;
        this.#absolute ??= new Map();
        this.#absolute.set(expression, found);
        this.meter.keep(found.length);
        return found;
      }
      case "arithmetic": {
        let values = yield* this.evaluate(expression.first, current);
        for (const term of expression.terms) values = yield* this.#calculate(values, term, current);
        return values;
      }
      case "call":
        return yield* this.#call(expression, current);
      default:
        return [(yield* this.#test(expression, current)) ? TRUE : FALSE];
    }
  }

  *#calculate(lefts: readonly Value[], { operator, operand }: Term, current: Located): Steps<Value[]> {
    const rights = yield* this.evaluate(operand, current);
    const results: Value[] = [];
    for (const left of rights.length === 0 ? rights : lefts) {
      for (const right of rights) {
        if (this.meter.isDue(3 * NUMBER_COST)) yield;
        const [one, other] = [readOperand(left), readOperand(right)];
        const result =
          one === undefined || other === undefined ? undefined : makeNumber(calculate(operator, one, other));
        if (result === undefined) continue;
        this.meter.hold(2);
        results.push(result);
      }
    }
    return results;
  }

  *#call({ name, operands, givesDouble = false }: Call, current: Located): Steps<readonly Value[]> {
    const { meter } = this;
    if (meter.isDue(4 * OPERATION_COST)) yield;
    const lists: (readonly Value[])[] = [];
    for (const operand of operands) {
      const values = yield* this.evaluate(operand, current);
      // keys() and append() return several separate values.
      // Wrap them in one JSON array, unless the called function takes a list of values.
      const isFlat = operand.kind === "call" && (operand.name === "keys" || operand.name === "append");
      const takesList = name === "count" || name === "value" || name === "match" || name === "search";
      lists.push(isFlat && !takesList ? [yield* makeArray(values, meter)] : values);
    }
    if (name !== "match" && name !== "search") return yield* callFunction({ name, givesDouble }, lists, meter);
    const [subjects, patterns] = lists;
    if (subjects === undefined || patterns === undefined || lists.length > 2) return [];
    for (const pattern of patterns) {
      const matcher = yield* this.#compile(pattern);
      if (matcher === undefined) continue;
      for (const subject of subjects) {
        if (meter.isDue(2 * OPERATION_COST)) yield;
        if (kindOf(subject) === "string" && (yield* matcher.matches(subject, name === "match", meter))) return [TRUE];
      }
    }
    return [FALSE];
  }

  /** Returns the compiled pattern, using a cache. Returns undefined for an invalid pattern, which matches nothing. */
  *#compile(pattern: Value): Steps<RegexMatcher | undefined> {
    const sizeBytes = pattern.end - pattern.start;
    if (this.meter.isDue(2 * OPERATION_COST + sizeBytes)) yield;
    if (kindOf(pattern) !== "string") return undefined;
    const source = pattern.text.toString("latin1", pattern.start, Math.min(pattern.end, pattern.start + 2 ** 16));
    this.#matchers ??= new Map();
    const matchers = this.#matchers;
    if (matchers.has(source)) return matchers.get(source);
    const tree = parseRegex(pattern);
    if (tree instanceof RegexFault && tree.isUnsupported)
      throw new PathFault(`the JSON path uses an unsupported regular expression: ${tree.reason}`);
    const matcher = tree instanceof RegexFault ? undefined : new RegexMatcher(tree);
    if (matchers.size === MAX_CACHED_PATTERNS) matchers.clear();
    matchers.set(source, matcher);
    if (this.meter.isDue(COMPILE_COST * (sizeBytes + (tree instanceof RegexFault ? 0 : tree.size)))) yield;
    return matcher;
  }
}

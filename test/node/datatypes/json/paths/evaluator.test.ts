/** Compares the scanner and the paths with an evaluator over parsed values, on random documents and paths. */

import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";
import { Prng } from "../../../../../node/base/prng.ts";
import { finishSteps, PAUSE_BYTES } from "../../../../../node/base/steps.ts";
import { findMatches, type Match } from "../../../../../node/datatypes/json/paths/find-matches.ts";
import { Meter } from "../../../../../node/datatypes/json/paths/meter.ts";
import { parsePath } from "../../../../../node/datatypes/json/paths/parse-path.ts";
import { PathFault } from "../../../../../node/datatypes/json/paths/path.ts";
import {
  Children,
  Descendants,
  DONE,
  FOUND,
  kindAt,
  skipValue,
} from "../../../../../node/datatypes/json/paths/scanner.ts";
import { seeds } from "../../../../support/random-budget.ts";

/** A parsed JSON value, with its position in the document's text. */
interface Node extends Match {
  readonly value: unknown;
  readonly name: string | undefined;
  readonly children: readonly Node[];
}

/** A part of a JSONPath: its source text, and a function that evaluates it on parsed values. */
interface Part<Result> {
  readonly source: string;
  readonly run: (node: Node, root: Node) => Result;
}

const NAMES = ["a", "b", "ab", "é", "", '"', "\\", "a\n", '":[{,'];
const SCALARS = [null, true, false, 0, 1, -1, 2.5, 1e21, ...NAMES, "]}", "\\\\", "😀", "～", "\u0001"];

function layOut(value: unknown, place: Omit<Node, "value" | "children" | "end">): Node {
  const children: Node[] = [];
  const entries = typeof value === "object" && value !== null ? Object.entries(value) : [];
  for (const [key, child] of entries) {
    const memberStart = (children.at(-1)?.end ?? place.start) + 1;
    const name = Array.isArray(value) ? undefined : key;
    const start = memberStart + (name === undefined ? 0 : Buffer.byteLength(JSON.stringify(name)) + 1);
    children.push(layOut(child, { name, start, memberStart, depth: place.depth + 1 }));
  }
  return { ...place, value, children, end: place.start + Buffer.byteLength(JSON.stringify(value)) };
}

function withDescendants(node: Node): Node[] {
  return [node, ...node.children.flatMap(withDescendants)];
}

function isLess(one: unknown, other: unknown): boolean {
  if (typeof one === "number" && typeof other === "number") return one < other;
  return typeof one === "string" && typeof other === "string" && Buffer.from(one).compare(Buffer.from(other)) < 0;
}

function isAtMost(one: unknown, other: unknown): boolean {
  return isLess(one, other) || (one === other && (one === null || typeof one !== "object"));
}

const RELATIONS: [string, (one: unknown, other: unknown) => boolean][] = [
  ["==", (one, other) => isDeepStrictEqual(one, other)],
  ["!=", (one, other) => !isDeepStrictEqual(one, other)],
  ["<", isLess],
  [">", (one, other) => isLess(other, one)],
  ["<=", isAtMost],
  [">=", (one, other) => isAtMost(other, one)],
  [" in ", (one, other) => Array.isArray(other) && other.some((element) => isDeepStrictEqual(one, element))],
];

/** Evaluates an array slice with the algorithm of RFC 9535. */
function slice(elements: readonly Node[], [from, to, step = 1]: (number | undefined)[]): Node[] {
  const { length } = elements;
  const clamp = (index: number): number =>
    Math.min(Math.max(index < 0 ? index + length : index, step > 0 ? 0 : -1), step > 0 ? length : length - 1);
  const end = clamp(to ?? (step > 0 ? length : -length - 1));
  const selected: Node[] = [];
  for (let i = clamp(from ?? (step > 0 ? 0 : length - 1)); step > 0 ? i < end : i > end; i += step)
    selected.push(elements[i] as Node);
  return selected;
}

class Cases extends Prng {
  pick<T>(choices: readonly T[]): T {
    return choices[this.nextBelow(choices.length)] as T;
  }

  value(depth: number): unknown {
    if (depth === 0 || this.nextBelow(5) === 0) return this.pick(SCALARS);
    const children = Array.from({ length: this.nextBelow(6) }, () => this.value(depth - 1));
    return this.nextBelow(2) === 0 ? children : Object.fromEntries(children.map((child) => [this.pick(NAMES), child]));
  }

  document(): { text: Buffer; root: Node } {
    const value = this.value(4);
    const root = layOut(value, { name: undefined, start: 0, memberStart: 0, depth: 0 });
    return { text: Buffer.from(JSON.stringify(value)), root };
  }

  selector(nesting: number): Part<Node[]> {
    const elementsOf = (node: Node): readonly Node[] => (Array.isArray(node.value) ? node.children : []);
    const kind = this.nextBelow(nesting > 0 ? 6 : 4);
    if (kind === 0) {
      const name = this.pick(NAMES);
      return { source: JSON.stringify(name), run: (node) => node.children.filter((child) => child.name === name) };
    }
    if (kind === 1) {
      const index = this.nextBelow(7) - 3;
      return { source: `${index}`, run: (node) => [elementsOf(node).at(index) ?? []].flat() };
    }
    if (kind === 2) return { source: "*", run: (node) => [...node.children] };
    if (kind === 3) {
      const bound = (): number | undefined => this.pick([undefined, this.nextBelow(13) - 6]);
      const numbers = [bound(), bound(), this.pick([undefined, 1, 2, 3, -1, -2])];
      return { source: numbers.join(":"), run: (node) => slice(elementsOf(node), numbers) };
    }
    const { source, run } = this.condition(nesting - 1);
    return { source: `?${source}`, run: (node, root) => node.children.filter((child) => run(child, root)) };
  }

  segment(nesting: number): Part<Node[]> {
    const selectors = Array.from({ length: this.pick([1, 1, 2]) }, () => this.selector(nesting));
    const inner = selectors.map(({ source }) => source).join(this.pick([",", " , "]));
    const bare = /^(\*|"[abé]+")$/.test(inner) && this.nextBelow(2) === 0 ? inner.replaceAll('"', "") : undefined;
    const run = (node: Node, root: Node): Node[] => selectors.flatMap((selector) => selector.run(node, root));
    if (this.nextBelow(4) > 0) return { source: bare === undefined ? `[${inner}]` : `.${bare}`, run };
    return {
      source: `..${bare ?? `[${inner}]`}`,
      run: (node, root) => withDescendants(node).flatMap((one) => run(one, root)),
    };
  }

  query(origin: "$" | "@", count: number, nesting: number): Part<Node[]> {
    const segments = Array.from({ length: count }, () => this.segment(nesting));
    return {
      source: origin + segments.map(({ source }) => source).join(""),
      run: (node, root) =>
        segments.reduce((nodes, { run }) => nodes.flatMap((one) => run(one, root)), [origin === "$" ? root : node]),
    };
  }

  operand(nesting: number): Part<unknown[]> {
    if (this.nextBelow(3) === 0) {
      const value = this.value(this.pick([0, 0, 1]));
      return { source: JSON.stringify(value), run: () => [value] };
    }
    const { source, run } = this.query(this.pick(["@", "@", "$"]), this.nextBelow(2), nesting);
    return { source, run: (node, root) => run(node, root).map(({ value }) => value) };
  }

  condition(nesting: number): Part<boolean> {
    const kind = this.nextBelow(nesting > 0 ? 7 : 4);
    if (kind === 0) {
      const { source, run } = this.query(this.pick(["@", "$"]), 1, nesting);
      return { source, run: (node, root) => run(node, root).length > 0 };
    }
    if (kind < 4) {
      const [left, right, [symbol, holds]] = [this.operand(nesting), this.operand(nesting), this.pick(RELATIONS)];
      return {
        source: left.source + symbol + right.source,
        run: (node, root) => {
          const [lefts, rights] = [left.run(node, root), right.run(node, root)];
          if (lefts.length === 0 || rights.length === 0) return symbol === "!=";
          return lefts.some((one) => rights.some((other) => holds(one, other)));
        },
      };
    }
    const [a, b, c] = [this.condition(nesting - 1), this.condition(nesting - 1), this.condition(0)];
    if (kind === 4) return { source: `!(${a.source})`, run: (...at) => !a.run(...at) };
    if (kind === 5) return { source: `(${a.source}&&${b.source})`, run: (...at) => a.run(...at) && b.run(...at) };
    return {
      source: `(${a.source} || ${b.source} && ${c.source})`,
      run: (...at) => a.run(...at) || (b.run(...at) && c.run(...at)),
    };
  }
}

function placeOf({ start, end, depth, memberStart }: Match): string {
  return [start, end, depth, memberStart].join();
}

test.each(seeds({ first: 1, count: 2 }))(
  "random JSON paths select the same values as a naive evaluator, seed %i",
  (seed) => {
    const cases = new Cases(seed);
    let matchingCount = 0;
    for (let round = 0; round < 100; round++) {
      const { text, root } = cases.document();
      for (let i = 0; i < 10; i++) {
        const query = cases.query("$", cases.pick([1, 1, 2, 2, 3]), 2);
        const source = Buffer.from(query.source.slice(cases.nextBelow(2)));
        const path = parsePath(source, { start: 0, end: source.length });
        const found = path instanceof PathFault ? path : finishSteps(findMatches(text, path));
        const expected = query.run(root, root).map(placeOf);
        expect(found instanceof PathFault ? found : found.map(placeOf), `${source} in ${text}`).toEqual(expected);
        if (expected.length > 0) matchingCount++;
      }
    }
    expect(matchingCount).toBeGreaterThan(100);
  },
);

/** A `Meter` that pauses the scan after every few bytes, so that pauses fall inside strings, escapes and names. */
class ShortMeter extends Meter {
  readonly #random: Prng;

  constructor(random: Prng) {
    super();
    this.#random = random;
    this.credit = 1;
  }

  override isDue(work: number): boolean {
    const isDue = super.isDue(work);
    if (this.credit === PAUSE_BYTES && isDue) this.credit = 1 + this.#random.nextBelow(24);
    return isDue;
  }
}

test.each(seeds({ first: 1, count: 2 }))(
  "the JSON scanner finds the same values wherever it pauses, seed %i",
  (seed) => {
    const cases = new Cases(seed);
    const meter = new ShortMeter(cases);
    for (let round = 0; round < 40; round++) {
      const { text, root } = cases.document();
      const found: unknown[] = [];
      const expected: unknown[] = [];
      for (const node of withDescendants(root)) {
        const kind = node.value === null ? "null" : Array.isArray(node.value) ? "array" : typeof node.value;
        found.push(kindAt(text, node.start), finishSteps(skipValue(text, node.start, meter)));
        expected.push(kind, node.end);
        if (kind !== "array" && kind !== "object") continue;
        const children = new Children(text, node.start, meter);
        for (let step = children.next(); step !== DONE; step = children.next())
          if (step === FOUND) found.push([children.memberStart, children.start, children.end]);
        found.push(children.end);
        expected.push(...node.children.map(({ memberStart, start, end }) => [memberStart, start, end]), node.end - 1);
        const inner = new Descendants(text, node.start, meter);
        for (let step = inner.next(); step !== DONE; step = inner.next())
          if (step === FOUND) found.push([inner.start, node.depth + inner.depth]);
        const containers = withDescendants(node).filter(({ value }) => typeof value === "object" && value !== null);
        expected.push(...containers.slice(1).map(({ start, depth }) => [start, depth]));
      }
      expect(found, `${text}`).toEqual(expected);
    }
  },
);

/** Compares random edits of random JSON documents with a model that works on parsed values. Replies and texts must match. */

import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { seeds } from "../../../support/random-budget.ts";

type Scalar = string | number | boolean | null;

/** A value with an identity, so that a repeated match can be recognized. */
interface Cell {
  value: Scalar | Cell[] | Map<string, Cell>;
}

/** Models a command on one match. Returns the reply, and the change to apply once the replies of all matches are known. */
type Visit = (cell: Cell) => readonly [reply: unknown, change?: () => unknown] | undefined;

const NAMES = ["a", "b", "ab", "", '"', "},"];
const SCALARS = [0, 1, -7, true, false, null, "", "x", '\\"', "[,{"];

function print({ value }: Cell): string {
  if (Array.isArray(value)) return `[${value.map(print).join()}]`;
  if (!(value instanceof Map)) return JSON.stringify(value);
  return `{${[...value].map(([name, cell]) => `${JSON.stringify(name)}:${print(cell)}`).join()}}`;
}

const childrenOf = ({ value }: Cell): Cell[] => (typeof value === "object" && value ? [...value.values()] : []);
const descend = (cell: Cell): Cell[] => [cell, ...childrenOf(cell).flatMap(descend)];
const copy = (cell: Cell): Cell => structuredClone(cell);
const memberA = ({ value }: Cell): Cell[] => (value instanceof Map && value.has("a") ? [value.get("a") as Cell] : []);
const elementsAt =
  (...indexes: number[]) =>
  ({ value }: Cell): Cell[] =>
    Array.isArray(value) ? indexes.flatMap((index) => value.at(index) ?? []) : [];

const SEGMENTS: readonly (readonly [string, (cell: Cell) => Cell[]])[] = [
  [".a", memberA],
  [".*", childrenOf],
  ["[*]", childrenOf],
  ["[-1]", elementsAt(-1)],
  ["[2,0,0]", elementsAt(2, 0, 0)],
  ["..a", (cell) => descend(cell).flatMap(memberA)],
  ["..*", (cell) => descend(cell).flatMap(childrenOf)],
];

function merge(target: Cell, patch: Cell): void {
  if (!(patch.value instanceof Map)) {
    target.value = copy(patch).value;
    return;
  }
  const members = target.value instanceof Map ? target.value : new Map<string, Cell>();
  target.value = members;
  for (const [name, change] of patch.value) {
    const member = members.get(name) ?? { value: null };
    merge(member, change);
    if (change.value === null) members.delete(name);
    else members.set(name, member);
  }
}

/** Removes the matches, and returns the number of those that are not nested in another match. */
function remove(cell: Cell, matches: ReadonlySet<Cell>): number {
  const { value } = cell;
  const children = childrenOf(cell);
  if (Array.isArray(value)) cell.value = value.filter((child) => !matches.has(child));
  if (value instanceof Map) cell.value = new Map([...value].filter(([, child]) => !matches.has(child)));
  return children.reduce((sum, child) => sum + (matches.has(child) ? 1 : remove(child, matches)), 0);
}

function clear(cell: Cell, matches: ReadonlySet<Cell>): number {
  if (!matches.has(cell)) return childrenOf(cell).reduce((sum, child) => sum + clear(child, matches), 0);
  const before = print(cell);
  if (typeof cell.value === "number") cell.value = 0;
  else if (Array.isArray(cell.value)) cell.value = [];
  else if (cell.value instanceof Map) cell.value = new Map();
  return Number(print(cell) !== before);
}

function visitsFor(value: Cell, index: number): Record<string, readonly [args: (string | number)[], Visit]> {
  const onArray =
    (visit: (array: Cell[]) => ReturnType<Visit>): Visit =>
    (cell) =>
      Array.isArray(cell.value) ? visit(cell.value) : undefined;
  const set = (cell: Cell, next: Scalar) => () => Object.assign(cell, { value: next });
  const place = (array: Cell[]) => (index < 0 ? Math.max(0, array.length + index) : index);
  const text = print(value);
  return {
    "JSON.ARRAPPEND": [[text, 1], onArray((array) => [array.length + 2, () => array.push(copy(value), { value: 1 })])],
    "JSON.ARRINSERT": [[0, text], onArray((array) => [array.length + 1, () => array.unshift(copy(value))])],
    "JSON.ARRLEN": [[], onArray((array) => [array.length])],
    "JSON.ARRPOP": [
      [index],
      onArray((array) => {
        const at = Math.min(place(array), array.length - 1);
        return at < 0 ? undefined : [print(array[at] as Cell), () => array.splice(at, 1)];
      }),
    ],
    "JSON.ARRTRIM": [
      [index, 2],
      onArray((array) => {
        const kept = array.slice(place(array), 3);
        return [kept.length, () => array.splice(0, array.length, ...kept)];
      }),
    ],
    "JSON.NUMINCRBY": [
      [index],
      (cell) => (typeof cell.value === "number" ? [cell.value + index, set(cell, cell.value + index)] : undefined),
    ],
    "JSON.OBJKEYS": [[], (cell) => (cell.value instanceof Map ? [[...cell.value.keys()]] : undefined)],
    "JSON.STRAPPEND": [
      ['"\\n"'],
      (cell) => (typeof cell.value === "string" ? [cell.value.length + 1, set(cell, `${cell.value}\n`)] : undefined),
    ],
    "JSON.TOGGLE": [
      [],
      (cell) => (typeof cell.value === "boolean" ? [Number(!cell.value), set(cell, !cell.value)] : undefined),
    ],
  };
}

test.each(seeds({ first: 1, count: 2 }))("random JSON edits agree with a reference model, seed %d", (seed) => {
  const random = new Prng(seed);
  const pick = <T>(items: readonly T[]): T => items[random.nextBelow(items.length)] as T;
  const several = <T>(make: () => T): T[] => Array.from({ length: random.nextBelow(5) }, make);
  const generate = (levels: number, shape = random.nextBelow(4)): Cell => {
    if (levels === 0 || shape === 3) return { value: pick(SCALARS) };
    if (shape === 0) return { value: several(() => generate(levels - 1)) };
    return { value: new Map(several(() => [pick(NAMES), generate(levels - 1)] as const)) };
  };
  const runner = new CommandRunner(dataCommands, { compareMisses: false });
  runner.protocol = 3;
  let changedCount = 0;
  for (let round = 0; round < 1000; round++) {
    const root = generate(4, random.nextBelow(2));
    const before = print(root);
    const segments = Array.from({ length: 1 + random.nextBelow(2) }, () => pick(SEGMENTS));
    const path = `$${segments.map(([text]) => text).join("")}`;
    const matches = segments.reduce((cells, [, select]) => cells.flatMap(select), [root]);
    const distinct = new Set(matches);
    const value = generate(2);
    const visits = visitsFor(value, random.nextBelow(7) - 3);
    const name = pick([...Object.keys(visits), "JSON.DEL", "JSON.CLEAR", "JSON.MERGE", "JSON.MERGE"]);
    const [args, visit] = visits[name] ?? [name === "JSON.MERGE" ? [print(value)] : []];
    let expected: unknown = "OK";
    if (visit !== undefined) {
      expected = matches.map((cell) => visit(cell)?.[0] ?? null);
      for (const change of [...distinct].map((cell) => visit(cell)?.[1])) change?.();
    } else if (name !== "JSON.MERGE") expected = (name === "JSON.DEL" ? remove : clear)(root, distinct);
    else if (matches.length === 0) continue;
    else for (const cell of descend(root).reverse()) if (distinct.has(cell)) merge(cell, value);
    const after = name === "JSON.DEL" && matches.length > 0 && childrenOf(root).length === 0 ? null : print(root);

    runner.call("JSON.SET", "k", "$", before);
    const reply = runner.call(name, "k", path, ...args);
    const isWritten = runner.tx.lastChanges.size > 0;
    expect([reply, isWritten, runner.call("JSON.GET", "k")], `${name} ${path} ${args.join(" ")} on ${before}`).toEqual([
      expected,
      after !== before,
      after,
    ]);
    if (isWritten) changedCount++;
  }
  expect(changedCount).toBeGreaterThan(150);
});

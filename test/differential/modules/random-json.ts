/** Random documents, and random paths that mostly match something in a given document. */

import type { RandomSource } from "../../support/random-commands/family.ts";
import { childrenOf, isObject, type Json, toBytes } from "./json-values.ts";

/** The member names of random objects. They are listed in sorted order, because Kvrocks sorts an object's members. */
const NAMES = ["a", "b", "c", "d_1", "x y", "é"];
const SMALL_NUMBERS = ["0", "1", "2", "3", "-1", "7", "1.5", "-0.25", "2.0"];
const NUMBERS = [...SMALL_NUMBERS, ...SMALL_NUMBERS, "1e3", "4294967296", "9007199254740993"];
const PLAIN_STRINGS = ['""', '"a"', '"ab"', '"b"'];
const STRINGS = [...PLAIN_STRINGS, '"é😀"', '"\\"]},\\\\"', '"\\n\\u0041"', `"${"long ".repeat(250)}"`].map(toBytes);

export interface Path {
  /** The path in JSONPath syntax. */
  readonly text: string;
  /** The path in the legacy syntax, which has only names and indexes. Undefined if the path cannot be written that way. */
  readonly legacy: string | undefined;
  /** The JSONPath without its last step. Undefined unless that step is a member name. */
  readonly parent: string | undefined;
}

export const ROOT: Path = { text: "$", legacy: ".", parent: undefined };

export const randomNumber = (random: RandomSource): string => random.pick(SMALL_NUMBERS);
export const randomString = (random: RandomSource): string => random.pick(STRINGS);

export function randomValue(random: RandomSource, depth: number): string {
  if (depth === 0 || random.chance(0.5 / depth)) {
    return random.pick(random.pick([NUMBERS, STRINGS, ["true", "false", "null"]]));
  }
  const inner = () => randomValue(random, depth - 1);
  if (random.chance(0.5)) return `[${Array.from({ length: random.integer(0, 5) }, inner)}]`;
  return `{${NAMES.filter(() => random.chance(0.5)).map((name) => `"${toBytes(name)}":${inner()}`)}}`;
}

function nameStep(random: RandomSource, name: string): string {
  const quoted = [`["${name}"]`, `['${name}']`];
  return toBytes(/^\w+$/.test(name) && random.chance(0.7) ? `.${name}` : random.pick(quoted));
}

function condition(random: RandomSource, depth: number): string {
  if (depth > 0 && random.chance(0.3)) {
    return `(${condition(random, depth - 1)} ${random.pick(["&&", "||"])} ${condition(random, depth - 1)})`;
  }
  const operand = random.pick(["@", "@", "@.a", "@.b", "@['c']", "@[0]", "@.a.b"]);
  const space = random.pick(["", " "]);
  const ordered = random.pick(random.pick([SMALL_NUMBERS, PLAIN_STRINGS]));
  if (random.chance(0.5)) return [operand, random.pick(["<", "<=", ">", ">="]), ordered].join(space);
  const operator = random.pick(["==", "==", "!="]);
  return [operand, operator, random.pick([ordered, ordered, "true", "false"])].join(space);
}

/** Returns a random path step that can match several values: a wildcard, union, slice, filter or recursive descent. */
function wideStep(random: RandomSource, value: Json | undefined): string {
  const bound = () => random.pick(["", "", "0", "1", "2", "9", "-1", "-2"]);
  const union = Array.isArray(value) ? ["[0,1]", "[2,0]", "[0,3,1]"] : ["['a','b']", '["c","a"]'];
  const slice = `[${bound()}:${bound()}${random.pick(["", "", ":1", ":2"])}]`;
  const filter = `[?(${condition(random, 2)})]`;
  const descent = random.pick(["..a", "..b", "..c", "..[0]", "..*"]);
  return random.pick([".*", "[*]", random.pick(union), Array.isArray(value) ? slice : ".*", filter, filter, descent]);
}

/** Walks randomly down the document. Returns the path taken, and the value at its end. */
function walk(random: RandomSource, document: Json | undefined): [Path, Json | undefined] {
  let [text, value, isDefinite] = ["$", document, true];
  let parent: string | undefined;
  for (let count = random.pick([0, 1, 1, 1, 2, 2, 3, 4]); count > 0; count--) {
    if (text !== "$" && childrenOf(value).length === 0 && random.chance(0.9)) break;
    parent = undefined;
    if (random.chance(0.35)) {
      text += wideStep(random, value);
      isDefinite = false;
      const children = childrenOf(value);
      value = children[random.integer(0, Math.max(0, children.length - 1))];
    } else if (Array.isArray(value)) {
      const index = random.integer(-value.length, value.length);
      text += `[${index}]`;
      value = value.at(index);
    } else {
      const members = isObject(value) ? value : {};
      const names = Object.keys(members);
      const name = random.pick(names.length > 0 && random.chance(0.8) ? names : NAMES);
      parent = text;
      text += nameStep(random, name);
      value = members[name];
    }
  }
  const legacy = text.slice(text[1] === "." && random.chance(0.5) ? 2 : 1) || ".";
  return [{ text, legacy: isDefinite ? legacy : undefined, parent }, value];
}

/** Returns a random path, which in most cases leads to a value that `wanted` accepts. */
export function randomPath(
  random: RandomSource,
  document: Json | undefined,
  wanted: (value: unknown) => boolean,
): Path {
  for (;;) {
    const [path, value] = walk(random, document);
    if (wanted(value) || random.chance(0.03)) return path;
  }
}

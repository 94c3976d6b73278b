/** Random JSON and BF commands. */

import type { RandomSource } from "../../support/random-commands/family.ts";
import type { Words } from "../round.ts";
import { isObject, type Json } from "./json-values.ts";
import { type Path, ROOT, randomNumber, randomPath, randomString, randomValue } from "./random-json.ts";

/** The keys of the JSON documents. Each key is in a different slot. */
export const DOCUMENT_KEYS = ["j1", "j2", "j3"];
export const FILTER_KEYS = ["f1", "f2", "f3"];
const ITEMS = [..."abcdefghijklmnopqrstuvwxyz", "", "\0\xff"];
/**
 * The error rate of the Bloom filters.
 * False positives depend on each server's hash function, so the rate is low enough for a long run to have none.
 */
const ERROR_RATE = "0.000000001";

export interface Step {
  /** The command that is sent to our node. */
  readonly command: Words;
  /** The command that is sent to Kvrocks. It has a JSONPath where `command` has a legacy path. */
  readonly translated: Words;
  readonly key: string;
  readonly path: Path | undefined;
  readonly isLegacy: boolean;
}

type Wanted = (value: unknown) => boolean;
type Arguments = (random: RandomSource) => Words;

const isAny: Wanted = () => true;
const isNumber: Wanted = (value) => typeof value === "number";
const isString: Wanted = (value) => typeof value === "string";
const none: Arguments = () => [];
const value = (random: RandomSource) => randomValue(random, random.integer(0, 2));
const values: Arguments = (random) => Array.from({ length: random.integer(1, 3) }, () => value(random));
const index = (random: RandomSource) => `${random.pick([0, 0, 1, 1, 2, 3, 9, -1, -1, -2, -9])}`;
const indexes = (random: RandomSource, count: number) => Array.from({ length: count }, () => index(random));

/** For each command of the form NAME KEY PATH …: a test for the values that it suits, and a generator of its other arguments. */
const PATH_COMMANDS: Readonly<Record<string, readonly [Wanted, Arguments]>> = {
  "json.get": [isAny, none],
  "json.type": [isAny, none],
  "json.resp": [isAny, none],
  "json.del": [isAny, none],
  "json.forget": [isAny, none],
  "json.clear": [isAny, none],
  "json.set": [isAny, (random) => [value(random), ...random.pick([[], [], ["NX"], ["XX"]])]],
  "json.merge": [isAny, (random) => [value(random)]],
  "json.toggle": [(one) => typeof one === "boolean", none],
  "json.numincrby": [isNumber, (random) => [randomNumber(random)]],
  "json.nummultby": [isNumber, (random) => [randomNumber(random)]],
  "json.strlen": [isString, none],
  "json.strappend": [isString, (random) => [randomString(random)]],
  "json.objkeys": [isObject, none],
  "json.objlen": [isObject, none],
  "json.arrlen": [Array.isArray, none],
  "json.arrappend": [Array.isArray, values],
  "json.arrinsert": [Array.isArray, (random) => [index(random), ...values(random)]],
  "json.arrindex": [Array.isArray, (random) => [randomValue(random, 0), ...indexes(random, random.integer(0, 2))]],
  "json.arrpop": [Array.isArray, (random) => indexes(random, random.integer(0, 1))],
  "json.arrtrim": [Array.isArray, (random) => indexes(random, 2)],
};

const items: Arguments = (random) => random.picks(ITEMS, 1, 6);
const capacity = (random: RandomSource) => random.pick(["1", "3", "10", "100"]);
const scaling: Arguments = (random) => random.pick([[], ["NONSCALING"], ["EXPANSION", "1"], ["EXPANSION", "3"]]);

const FILTER_COMMANDS: Readonly<Record<string, Arguments>> = {
  "bf.reserve": (random) => [
    random.chance(0.9) ? ERROR_RATE : random.pick(["0", "1", "x"]),
    capacity(random),
    ...scaling(random),
  ],
  "bf.insert": (random) => [
    ...(random.chance(0.3) ? ["NOCREATE"] : ["CAPACITY", capacity(random), "ERROR", ERROR_RATE, ...scaling(random)]),
    ...["ITEMS", ...items(random)],
  ],
  "bf.add": (random) => [random.pick(ITEMS)],
  "bf.madd": items,
  "bf.exists": (random) => [random.pick(ITEMS)],
  "bf.mexists": items,
  "bf.card": none,
  "bf.info": (random) => random.pick([[], [], ["CAPACITY"], ["FILTERS"], ["ITEMS"], ["EXPANSION"]]),
};

/** The names of all commands that the rounds generate. */
export const COMMAND_NAMES = [
  ...Object.keys(PATH_COMMANDS),
  ...Object.keys(FILTER_COMMANDS),
  "json.mget",
  "json.mset",
  "json.debug",
];

function plain(...command: Words): Step {
  return { command, translated: command, key: command[1] ?? "", path: undefined, isLegacy: false };
}

function filterStep(random: RandomSource): Step {
  const key = random.pick(FILTER_KEYS);
  if (random.chance(0.15)) return plain(random.pick(["del", "del", "type", "json.objlen"]), key);
  const [name, rest] = random.pick(Object.entries(FILTER_COMMANDS));
  return plain(name, random.chance(0.03) ? "string" : key, ...rest(random));
}

/** @param documents the current documents, by key. */
export function randomStep(random: RandomSource, documents: ReadonlyMap<string, Json>): Step {
  if (random.chance(0.25)) return filterStep(random);
  const key = random.pick(DOCUMENT_KEYS);
  const document = documents.get(key);
  const withPath = (path: Path, words: (path: string) => Words): Step => {
    const legacy = random.chance(0.35) ? path.legacy : undefined;
    return {
      command: words(legacy ?? path.text),
      translated: words(path.text),
      key,
      path,
      isLegacy: legacy !== undefined,
    };
  };
  if (random.chance(typeof document === "object" ? 0.08 : 0.7)) {
    const text = randomValue(random, 3);
    return withPath(ROOT, (path) => ["json.set", key, path, text]);
  }
  const pathTo = (wanted: Wanted) => randomPath(random, document, wanted);
  const other = random.pick(DOCUMENT_KEYS.filter((one) => one !== key));
  const [first, second] = [value(random), randomValue(random, 3)];
  switch (random.integer(0, 24)) {
    case 0:
      return withPath(pathTo(isAny), (path) => ["json.mget", key, other, "missing", path]);
    case 1:
      return withPath(pathTo(isAny), (path) => ["json.mset", key, path, first, other, "$", second]);
    case 2:
      return withPath(pathTo(isAny), (path) => ["json.debug", "memory", key, path]);
    case 3:
      return plain("json.get", key, "INDENT", "  ", "NEWLINE", "\n", "SPACE", " ", "$.a", "$[0]", "$..b");
    default: {
      const [name, [wanted, rest]] = random.pick(Object.entries(PATH_COMMANDS));
      const words = rest(random);
      return withPath(pathTo(wanted), (path) => [name, key, path, ...words]);
    }
  }
}

/**
 * Compares JSON documents by value, because servers write the same number or string differently, such as `1.0` and `1`.
 * To save memory, it walks both texts without parsing them into trees.
 * It keeps only the member offsets of the objects that it is currently inside.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { finishSteps } from "../../node/base/steps.ts";
import { skipValue } from "../../node/datatypes/json/paths/scanner.ts";
import { compactJson } from "../../node/datatypes/json/text/compact.ts";
import { JsonFault } from "../../node/datatypes/json/text/fault.ts";
import { quote } from "../../operator/redis/writer/progress.ts";
import { type Both, contrast, type Difference, differ, mapBoth, SIDES } from "./sides.ts";

/** The JSON text, without whitespace, that each side has at one path. Undefined for a side that has nothing at that path. */
type Values = Both<Buffer | undefined>;

interface Mismatch {
  /** The JSON path to the difference, such as `.name[3]`, relative to the values that were compared. */
  readonly path: string;
  readonly values: Values;
  readonly isOfOrder?: boolean;
}

interface Rules {
  /** If true, two objects are equal only if their members are also in the same order. */
  readonly keepsOrder: boolean;
}

const [OBJECT, ARRAY, STRING] = Buffer.from('{["');
const NUMBER = /^-?\d/;
/** Matches an integer that may fit in 64 bits. Servers store those exactly, and all other numbers as doubles. */
const INTEGER = /^-?\d{1,20}$/;
const MAX_SHOWN_BYTES = 100;

/**
 * Returns the first difference between two JSON documents, or undefined if they are equal.
 * @throws OperatingError `Refused` if the texts differ and either is not valid JSON.
 */
export function compareDocuments(texts: Both<Buffer>, rules: Rules): Difference | undefined {
  if (texts.source.equals(texts.target)) return undefined;
  const documents = mapBoth((side) => {
    const result = finishSteps(compactJson(texts[side], 0, texts[side].length));
    if (!(result instanceof JsonFault)) return result.text;
    throw new OperatingError("Refused", `the ${side}'s JSON document cannot be read: ${result.message}`);
  });
  const mismatch = findMismatch(documents, rules);
  if (mismatch === undefined) return undefined;
  const { values, isOfOrder } = mismatch;
  const element = Buffer.from(`$${mismatch.path}`);
  const finding = isOfOrder ? "has its members in another order" : `is ${contrast(values, describeValue)}`;
  return differ("value", `path ${quote(element)} ${finding}`, {
    element,
    values: SIDES.flatMap((side) => values[side] ?? []),
  });
}

function describeValue(value: Buffer | undefined): string {
  if (value === undefined) return "missing";
  if (value[0] === OBJECT) return "an object";
  if (value[0] === ARRAY) return "an array";
  return value[0] === STRING ? quote(value.subarray(1, -1)) : value.toString("latin1", 0, MAX_SHOWN_BYTES);
}

function findMismatch(values: Values, rules: Rules): Mismatch | undefined {
  const { source, target } = values;
  if (source === undefined || target === undefined) return { path: "", values };
  if (source.equals(target)) return undefined;
  if (source[0] === OBJECT && target[0] === OBJECT) return compareObjects({ source, target }, rules);
  if (source[0] === ARRAY && target[0] === ARRAY) return compareArrays({ source, target }, rules);
  // The texts differ, so the values are equal only if both are numbers, such as `1.0` and `1`.
  // Equal strings would have had equal texts, because `compactJson` normalizes them.
  return isSameNumber(source.toString("latin1"), target.toString("latin1")) ? undefined : { path: "", values };
}

function isSameNumber(one: string, other: string): boolean {
  if (!NUMBER.test(one) || !NUMBER.test(other) || Number(one) !== Number(other)) return false;
  return toExact(one) === toExact(other);
}

/** Parses a number, and keeps 64-bit integers exact. Two different integers above 2^53 can round to the same double. */
function toExact(text: string): bigint | number {
  const integer = INTEGER.test(text) ? BigInt(text) : undefined;
  if (integer !== undefined && integer >= -(2n ** 63n) && integer < 2n ** 64n) return integer;
  return Number.isInteger(Number(text)) ? BigInt(Number(text)) : Number(text);
}

function compareArrays(arrays: Both<Buffer>, rules: Rules): Mismatch | undefined {
  const at = { source: 1, target: 1 };
  for (let index = 0; SIDES.some((side) => at[side] < arrays[side].length - 1); index++) {
    const values = mapBoth((side) =>
      at[side] < arrays[side].length - 1 ? valueAt(arrays[side], at[side]) : undefined,
    );
    const mismatch = findMismatch(values, rules);
    if (mismatch !== undefined) return { ...mismatch, path: `[${index}]${mismatch.path}` };
    for (const side of SIDES) at[side] += (values[side] as Buffer).length + 1;
  }
  return undefined;
}

function compareObjects(objects: Both<Buffer>, rules: Rules): Mismatch | undefined {
  const members = mapBoth((side) => findMembers(objects[side]));
  const nameAt = (side: keyof Values, at: number | undefined) =>
    at === undefined ? undefined : valueAt(objects[side], at);
  const isInOrder =
    members.source.length === members.target.length &&
    members.source.every((at, index) => orderOf(nameAt("source", at), nameAt("target", members.target[index])) === 0);
  if (!isInOrder) {
    for (const side of SIDES) members[side].sort((one, other) => orderOf(nameAt(side, one), nameAt(side, other)));
  }
  for (let index = 0; index < Math.max(members.source.length, members.target.length); index++) {
    const names = mapBoth((side) => nameAt(side, members[side][index]));
    const order = orderOf(names.source, names.target);
    const values = mapBoth((side) => {
      const isLater = side === "source" ? order > 0 : order < 0;
      return isLater ? undefined : valueAt(objects[side], endOf(objects[side], members[side][index] as number) + 1);
    });
    const mismatch = findMismatch(values, rules);
    if (mismatch === undefined) continue;
    const name = (order > 0 ? names.target : names.source) as Buffer;
    return { ...mismatch, path: `${toStep(name)}${mismatch.path}` };
  }
  return isInOrder || !rules.keepsOrder ? undefined : { path: "", values: objects, isOfOrder: true };
}

/** Returns the offset of each member's name. */
function findMembers(object: Buffer): number[] {
  const offsets: number[] = [];
  for (let at = 1; at < object.length - 1; at = endOf(object, endOf(object, at) + 1) + 1) offsets.push(at);
  return offsets;
}

/** Compares two member names for sorting. Undefined sorts last. */
function orderOf(one: Buffer | undefined, other: Buffer | undefined): number {
  if (one === undefined || other === undefined) return one === undefined ? 1 : -1;
  return one.compare(other);
}

function endOf(text: Buffer, at: number): number {
  return finishSteps(skipValue(text, at));
}

function valueAt(text: Buffer, at: number): Buffer {
  return text.subarray(at, endOf(text, at));
}

/** Formats a member's name as a path step, and truncates a long name. @param name includes its JSON quotes. */
function toStep(name: Buffer): string {
  const text = name.toString("utf8", 0, MAX_SHOWN_BYTES);
  return /^"[a-z_]\w*"$/i.test(text) ? `.${text.slice(1, -1)}` : `[${text}]`;
}

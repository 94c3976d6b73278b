/** A slow, recursive reference model of `compactJson`, built on JSON.parse and JSON.stringify, and a generator of random JSON. */

import { isUtf8 } from "node:buffer";
import type { Prng } from "../../../node/base/prng.ts";
import { finishSteps } from "../../../node/base/steps.ts";
import { compactJson } from "../../../node/datatypes/json/text/compact.ts";
import { JsonFault } from "../../../node/datatypes/json/text/fault.ts";

export interface Compacted {
  readonly text: string;
  readonly depth: number;
}

const TOKEN = /"(?:[^"\\]|\\.)*"|[[\]{}]|[^\s"[\]{},:]+/g;

/** Returns the result that `compactJson` should produce, or undefined if it should reject the text. */
export function compactByModel(bytes: Buffer): Compacted | undefined {
  if (!isUtf8(bytes)) return undefined;
  const source = bytes.toString();
  try {
    JSON.parse(source);
  } catch {
    return undefined;
  }
  const tokens = (source.match(TOKEN) ?? []).reverse();
  let isValid = true;
  const read = (level: number): Compacted => {
    const token = tokens.pop() as string;
    if (token !== "[" && token !== "{") {
      const value: unknown = JSON.parse(token);
      if (typeof value === "number") isValid &&= Number.isFinite(value) && token.length <= 4096;
      if (typeof value === "string") isValid &&= value.isWellFormed();
      return { text: typeof value === "string" ? JSON.stringify(value) : token, depth: 0 };
    }
    isValid &&= level < 128;
    const closer = token === "[" ? "]" : "}";
    // For a duplicate name, a Map keeps the position of the first occurrence and the value of the last.
    const children = new Map<string | number, Compacted>();
    while (tokens.at(-1) !== closer) children.set(token === "[" ? children.size : read(0).text, read(level + 1));
    tokens.pop();
    const texts = [...children].map(([name, { text }]) => (token === "[" ? text : `${name}:${text}`));
    const depth = [...children.values()].reduce((most, child) => Math.max(most, child.depth), 0);
    return { text: `${token}${texts.join(",")}${closer}`, depth: depth + 1 };
  };
  const result = read(0);
  return isValid ? result : undefined;
}

/**
 * Runs the real `compactJson`, and returns its result in the same form as `compactByModel`.
 * The input is surrounded by bytes that would extend a token, to detect reads outside its bounds.
 */
export function compactByProduct(bytes: Buffer, behind = "1"): Compacted | undefined {
  const buf = Buffer.concat([Buffer.from("1"), bytes, Buffer.from(behind, "latin1")]);
  const result = finishSteps(compactJson(buf, 1, 1 + bytes.length));
  return result instanceof JsonFault ? undefined : { text: result.text.toString(), depth: result.depth };
}

const SCALARS = ["true", "false", "null", "0", "-0", "1.0", "-12.50", "1E+2", "4e-400", "1.7e308", "9".repeat(20)];
const CHARACTERS = [...'aab1 /"\\\n\t\b\0\x1f\x7fé€\uffff😀{],:'];

/**
 * Returns valid JSON with many duplicate member names. If `isTidy` is false, it also has white space and all kinds of escapes.
 */
export function randomJsonText(random: Prng, { isTidy, levels }: { isTidy: boolean; levels: number }): string {
  const pick = <T>(items: readonly T[]): T => items[random.nextBelow(items.length)] as T;
  const several = (most: number, make: () => string) => Array.from({ length: random.nextBelow(most + 1) }, make);
  const pad = (text: string) => (isTidy || random.nextBelow(6) > 0 ? text : pick([` ${text}`, `${text}\r\n\t`]));
  const character = () => {
    const chosen = pick(CHARACTERS);
    if (isTidy || random.nextBelow(4) > 0) return JSON.stringify(chosen).slice(1, -1);
    if (chosen === "/") return "\\/";
    const units = chosen.split("").map((unit) => unit.charCodeAt(0).toString(16).padStart(4, "0"));
    return units.map((hex) => `\\u${pick([hex, hex.toUpperCase()])}`).join("");
  };
  const string = (most: number) => pad(`"${several(most, character).join("")}"`);
  const value = (left: number): string => {
    const kind = random.nextBelow(left > 0 ? 5 : 2);
    if (kind < 2) return kind === 0 ? pad(pick(SCALARS)) : string(6);
    if (kind === 2) return pad(`[${pad(several(3, () => value(left - 1)).join(","))}]`);
    return pad(`{${pad(several(left === 1 ? 12 : 4, () => `${string(2)}:${value(left - 1)}`).join(","))}}`);
  };
  return value(levels);
}

/** Parses JSON texts into comparable values. Like all commands and replies in tests, a text is UTF-8 bytes in a latin1 string. */

export type Json = null | boolean | number | bigint | string | Json[] | { [name: string]: Json };

export const toBytes = (text: string): string => Buffer.from(text).toString("latin1");
const fromBytes = (bytes: string): string => Buffer.from(bytes, "latin1").toString();

export function isObject(value: unknown): value is { [name: string]: Json } {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Parses a JSON text. Integers beyond 2^53 become bigints, and -0 becomes 0. */
export function parseJson(bytes: string): Json {
  return JSON.parse(fromBytes(bytes), (_, value: unknown, context?: { source?: string }) => {
    if (typeof value !== "number") return value;
    const source = context?.source ?? "";
    return Number.isSafeInteger(value) || !/^-?\d+$/.test(source) ? value + 0 : BigInt(source);
  });
}

/** Returns the JSON text without whitespace, and with each object's members sorted by name. Numbers keep their spelling. */
export function sortMembers(bytes: string): string {
  const text = JSON.parse(fromBytes(bytes), (_, value: unknown, context?: { source?: string }) => {
    if (typeof value !== "object" || value === null) return context?.source;
    if (Array.isArray(value)) return `[${value}]`;
    const members = Object.entries(value).toSorted(([one], [other]) => (one < other ? -1 : 1));
    return `{${members.map(([name, inner]) => `${JSON.stringify(name)}:${inner}`)}}`;
  });
  return toBytes(text);
}

export function childrenOf(value: Json | undefined): Json[] {
  return typeof value === "object" && value !== null ? Object.values(value) : [];
}

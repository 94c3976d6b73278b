/** Helpers for JSON-like data. Pure modules, which must not import `node:util`, can use these. */

/** Deep equality. The order of fields does not matter, and an undefined field counts as absent. */
export function isSameData<T>(a: T, b: T): boolean {
  if (a === b) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const names = Object.keys({ ...a, ...b }) as (keyof T)[];
  return names.every((name) => isSameData(a[name], b[name]));
}

/** A copy without the fields that are undefined. */
export function dropAbsent<T extends object>(fields: T): Partial<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Partial<T>;
}

/** Undefined if `text` is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Whether `value` is an object with named fields: neither null nor an array. */
export function isFields(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

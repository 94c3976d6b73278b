/**
 * What a table should hold: a map of keys for each database, which a read sorts.
 * A key may be in doubt for two reasons: a write's outcome is unknown, or the nodes' clocks disagree on whether it has expired.
 * A read must return every key that is surely there, and may return those in doubt.
 */

export type KeyType = "string" | "list" | "set" | "zset" | "hash" | "stream";

export interface Value {
  readonly type: KeyType;
  text: string;
  /** Elements in the order of their arrival, each with its expiry. Only fields of hashes have a finite one. */
  readonly elements: Map<string, number>;
  expiresMs: number;
}

/** From a request to its reply, in the world's time. */
export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

export const DATABASES = [0, 1, 15];
export const NEVER = Number.POSITIVE_INFINITY;
/** A node's wall clock runs up to so much faster than the world's. */
export const FASTEST_CLOCK = 1.01;

/** Thrown by `read`: the effect of a write depends on a key that is in doubt. */
export class Doubt extends Error {}

const isAhead = (timeMs: number, span: Span) => FASTEST_CLOCK * span.untilMs + 2 < timeMs;
const isOver = (timeMs: number, span: Span) => span.fromMs > timeMs + 2;

export function createValue(type: KeyType, text = ""): Value {
  return { type, text, elements: new Map(), expiresMs: NEVER };
}

/** A hash ends with its last field. */
function endOf({ type, elements, expiresMs }: Value): number {
  return type === "hash" ? Math.min(expiresMs, Math.max(...elements.values())) : expiresMs;
}

export class TableModel {
  /** Keys that were ever created, which bounds the length of a walk. */
  createdCount = 0;
  readonly #databases = new Map(DATABASES.map((database) => [database, new Map<string, Value | "unknown">()]));

  keysOf(database: number): string[] {
    return [...this.#mapOf(database).keys()];
  }

  unknownKeysOf(database: number): string[] {
    return [...this.#mapOf(database)].flatMap(([key, value]) => (value === "unknown" ? [key] : []));
  }

  /** Whether the key exists, with that type if one is given. */
  presence({ database, type }: { database: number; type?: string | undefined }, key: string, span: Span) {
    const value = this.#mapOf(database).get(key);
    if (value === "unknown") return "doubtful";
    if (value === undefined || (type ?? value.type) !== value.type || isOver(endOf(value), span)) return "absent";
    return isAhead(endOf(value), span) ? "present" : "doubtful";
  }

  /** Undefined where the key's outcome is unknown. */
  textOf(database: number, key: string): string | undefined {
    const value = this.#mapOf(database).get(key);
    return value === "unknown" ? undefined : value?.text;
  }

  /** The value as a write finds it, without expired fields. @throws Doubt */
  read(database: number, key: string, span: Span): Value | undefined {
    const presence = this.presence({ database }, key, span);
    if (presence === "doubtful") throw new Doubt();
    if (presence === "absent") return undefined;
    const value = this.#mapOf(database).get(key) as Value;
    for (const [field, expiresMs] of value.elements) {
      if (isOver(expiresMs, span)) value.elements.delete(field);
      else if (!isAhead(expiresMs, span)) throw new Doubt();
    }
    return value;
  }

  /** A collection without elements is removed. */
  write(database: number, key: string, value: Value | "unknown" | undefined): void {
    const map = this.#mapOf(database);
    const isEmpty = typeof value === "object" && value.type !== "string" && value.elements.size === 0;
    if (!map.has(key)) this.createdCount++;
    if (value === undefined || isEmpty) map.delete(key);
    else map.set(key, value);
  }

  flush(database: number): void {
    this.#mapOf(database).clear();
  }

  swap(one: number, other: number): void {
    const [first, second] = [this.#mapOf(one), this.#mapOf(other)];
    this.#databases.set(one, second).set(other, first);
  }

  #mapOf(database: number): Map<string, Value | "unknown"> {
    return this.#databases.get(database) as Map<string, Value | "unknown">;
  }
}

/**
 * The model of a table's expected contents, with an unsorted map of keys for each database.
 * A key is "in doubt" if a write to it has an unknown outcome, or if the nodes' clocks may disagree on whether it has expired.
 * A read must return every key that certainly exists, and may return keys that are in doubt.
 */

export type KeyType = "string" | "list" | "set" | "zset" | "hash" | "stream";

export interface Value {
  readonly type: KeyType;
  text: string;
  /** Maps each element to its expiry time, in insertion order. Only the fields of a hash can have a finite expiry. */
  readonly elements: Map<string, number>;
  expiresMs: number;
}

/** The time from a request to its reply, on the test's clock (`World.nowMs`). */
export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

export const DATABASES = [0, 1, 15];
export const NEVER = Number.POSITIVE_INFINITY;
/** A node's wall clock may run faster than the test's clock by at most this factor. */
export const FASTEST_CLOCK = 1.01;

/** Thrown by `read` if the key's state is uncertain, so that the model cannot predict the effect of a write. */
export class Doubt extends Error {}

const isAhead = (timeMs: number, span: Span) => FASTEST_CLOCK * span.untilMs + 2 < timeMs;
const isOver = (timeMs: number, span: Span) => span.fromMs > timeMs + 2;

export function createValue(type: KeyType, text = ""): Value {
  return { type, text, elements: new Map(), expiresMs: NEVER };
}

/** Returns the time at which the key expires. A hash also expires when its last field does. */
function endOf({ type, elements, expiresMs }: Value): number {
  return type === "hash" ? Math.min(expiresMs, Math.max(...elements.values())) : expiresMs;
}

export class TableModel {
  /** The number of keys that were ever created. It bounds the number of calls that a SCAN iteration may take. */
  createdCount = 0;
  readonly #databases = new Map(DATABASES.map((database) => [database, new Map<string, Value | "unknown">()]));

  keysOf(database: number): string[] {
    return [...this.#mapOf(database).keys()];
  }

  unknownKeysOf(database: number): string[] {
    return [...this.#mapOf(database)].flatMap(([key, value]) => (value === "unknown" ? [key] : []));
  }

  /** Returns whether the key is "present", "absent" or "doubtful". If `type` is given, a key of another type is absent. */
  presence({ database, type }: { database: number; type?: string | undefined }, key: string, span: Span) {
    const value = this.#mapOf(database).get(key);
    if (value === "unknown") return "doubtful";
    if (value === undefined || (type ?? value.type) !== value.type || isOver(endOf(value), span)) return "absent";
    return isAhead(endOf(value), span) ? "present" : "doubtful";
  }

  /** Returns the key's string value, or undefined if the key is absent or its state is unknown. */
  textOf(database: number, key: string): string | undefined {
    const value = this.#mapOf(database).get(key);
    return value === "unknown" ? undefined : value?.text;
  }

  /** Returns the value as a write would find it, without expired fields. @throws Doubt if the key's state is uncertain. */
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

  /** Sets the key's value. An undefined value or an empty collection deletes the key. */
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

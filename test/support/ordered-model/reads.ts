/** KEYS, SCAN and Pika's range commands, each checked against the model. */

import type { Decoded } from "../clients/reply-decoder.ts";
import { choosePattern, NOISE, type Pattern, show } from "./keys.ts";
import { errorOf, type Scope, type Step } from "./step.ts";
import type { Span, TableModel } from "./table-model.ts";

const RANGE_TYPES = ["string", "string", "string", "hash", "hash", "list", "set", "zset"];
const SCAN_TYPES = ["string", "hash", "set", "stream"];
/** The cursors of a SCAN in hash order are below this value. Larger cursors belong to a SCAN on the ordered index. */
const HASH_CURSORS = 2 ** 46;
/** A SCAN iteration counts as endless once its calls exceed the number of keys ever created by this margin. */
const SPARE_CALLS = 500;
const WHOLE_SCAN = `
  local cursor, keys = '0', {}
  repeat
    local page = redis.call('SCAN', cursor, unpack(ARGV))
    cursor = page[1]
    for _, key in ipairs(page[2]) do keys[#keys + 1] = key end
  until cursor == '0'
  return keys`;

/** Describes which keys a read command selects. */
interface Filter {
  readonly model: TableModel;
  readonly database: number;
  readonly type?: string | undefined;
  matches(key: string): boolean;
}

function listOf<T = string>(reply: Decoded | undefined): T[] {
  if (!Array.isArray(reply)) throw new Error(`wrong reply: ${errorOf(reply) ?? show(reply)}`);
  return reply as T[];
}

function presentKeys(filter: Filter, span: Span): string[] {
  const { model, database } = filter;
  return model.keysOf(database).filter((key) => filter.matches(key) && model.presence(filter, key, span) === "present");
}

function checkNoExtra(filter: Filter, keys: readonly string[], span: Span): void {
  const isAbsent = (key: string) => !key.endsWith(NOISE) && filter.model.presence(filter, key, span) === "absent";
  const extra = keys.filter((key) => !filter.matches(key) || isAbsent(key));
  if (extra.length > 0) throw new Error(`extra key: ${show(extra)}`);
}

function checkNoneMissing(wanted: Iterable<string>, keys: readonly string[]): void {
  const missing = new Set(wanted).difference(new Set(keys));
  if (missing.size > 0) throw new Error(`missing key: ${show([...missing])} in ${show(keys)}`);
}

function checkOrder(keys: readonly string[]): void {
  const at = keys.findIndex((key, i) => i > 0 && key <= (keys[i - 1] as string));
  if (at >= 0) throw new Error(`wrong order: ${show(keys[at - 1])} and then ${show(keys[at])}`);
}

export function listKeys(scope: Scope, pattern = choosePattern(scope.world, scope.pickPrefix())): Step {
  const filter = { ...scope, matches: pattern.matches };
  const judge: Step["judge"] = (reply, span) => {
    const keys = listOf(reply);
    checkNoExtra(filter, keys, span);
    checkNoneMissing(presentKeys(filter, span), keys);
    checkOrder(scope.isOrdered ? keys : keys.toSorted());
    if (keys.length > 1) scope.world.count("KEYS with several keys");
  };
  return { command: ["KEYS", pattern.glob], judge };
}

/** Returns a step that runs a complete SCAN iteration inside one script. */
export function scanInScript(scope: Scope, isIndexed: boolean, pattern: Pattern): Step {
  const { world, home } = scope;
  const declared = home === undefined ? ["0"] : ["1", home];
  const command = ["EVAL", WHOLE_SCAN, ...declared, "MATCH", pattern.glob, "COUNT", world.pick(["7", "40", "1000"])];
  const isInOrder = isIndexed && pattern.prefix !== "";
  const { judge } = listKeys({ ...scope, isOrdered: isInOrder }, pattern);
  return { command, judge: (reply, span) => judge(isInOrder ? reply : [...new Set(listOf(reply))], span) };
}

export interface Page {
  readonly name: "SCANX" | "PKSCANRANGE" | "PKRSCANRANGE";
  readonly type: string;
  /** The key at which the range starts. Both `start` and `end` are inclusive, and "" means unbounded. */
  readonly start: string;
  readonly end: string;
  readonly pattern?: Pattern | undefined;
  readonly limit: number;
}

export function choosePage(scope: Scope): Page {
  const { world } = scope;
  const name = world.pick(["SCANX", "PKSCANRANGE", "PKRSCANRANGE"] as const);
  const pickBound = () => world.pick([() => "", scope.pickPrefix, scope.pickKey, scope.pickKey])();
  const bounds = [pickBound(), name === "SCANX" ? "" : pickBound()];
  if (!bounds.includes("")) bounds.sort();
  const [start = "", end = ""] = name === "PKRSCANRANGE" ? bounds.reverse() : bounds;
  const type = name !== "SCANX" && world.random.nextBelow(4) === 0 ? "string_with_value" : world.pick(RANGE_TYPES);
  // A transaction on a Spread table always needs a pattern, which keeps the command within the transaction's slot.
  const hasPattern = scope.home !== undefined || world.random.nextBelow(3) === 0;
  const pattern = hasPattern ? choosePattern(world, scope.pickPrefix()) : undefined;
  return { name, type, start, end, pattern, limit: world.pick([1, 2, 10, 40, 1000]) };
}

export function readPage(scope: Scope, { name, type, start, end, pattern, limit }: Page): Step {
  const hasValues = type === "string_with_value";
  const isReverse = name === "PKRSCANRANGE";
  const isBehind = (key: string, bound: string) => (isReverse ? key < bound : key > bound);
  const matches = (key: string) =>
    (start === "" || !isBehind(start, key)) && (end === "" || !isBehind(key, end)) && (pattern?.matches(key) ?? true);
  const filter = { ...scope, type: hasValues ? "string" : type, matches };
  const judge: Step["judge"] = (reply, span) => {
    const [first, second] = listOf<Decoded>(reply);
    const [next, elements] = [first as string, listOf(second)];
    const page = hasValues ? elements.filter((_, i) => i % 2 === 0) : elements;
    const keys = next === "" ? page : [...page, next];
    checkNoExtra(filter, keys, span);
    checkOrder(isReverse ? keys.toReversed() : keys);
    // A page with values may be short. The node reads the values after the keys, and omits a key that has disappeared meanwhile.
    const hasGap = hasValues && page.length < limit;
    if (page.length > limit || (next !== "" && page.length < limit && !hasGap))
      throw new Error(`wrong reply: a page of ${page.length} keys before ${show(next)}`);
    // A reverse scan may miss the empty key at its end. An empty `next` means "done", so it cannot point to that key.
    const isDue = (key: string) =>
      next === "" ? !(isReverse && key === "" && (page.length === limit || hasGap)) : !isBehind(key, next);
    checkNoneMissing(presentKeys(filter, span).filter(isDue), keys);
    for (const [i, key] of hasValues ? page.entries() : []) {
      const text = scope.model.textOf(scope.database, key);
      if (text !== undefined && text !== elements[2 * i + 1]) throw new Error(`wrong reply: the value of ${show(key)}`);
    }
    if (page.length > 1) scope.world.count(`${name} with several keys`);
  };
  const bounds = name === "SCANX" ? [start] : [start, end];
  const options = [...(pattern ? ["MATCH", pattern.glob] : []), name === "SCANX" ? "COUNT" : "LIMIT", `${limit}`];
  return { command: [name, type, ...bounds, ...options], judge };
}

/** One SCAN iteration, from cursor 0 back to cursor 0. Other commands and faults happen between its calls. */
export class Walk {
  readonly database: number;
  readonly pattern: Pattern;
  /** Whether the iteration's SCAN calls are normally sent inside a transaction or a script. */
  readonly isWrapped: boolean;
  readonly home: string | undefined;
  isOver = false;
  /**
   * Whether the returned keys must be in ascending order.
   * That requires a complete ordered index when the iteration starts, and no fault or cursor restart since.
   */
  isInOrder: boolean;
  /** The result of `Testbed.readTerms` before the first call. It is read only if the calls are sent inside a transaction. */
  terms: string | undefined;
  /** The number of faults that have happened during the iteration. */
  faultCount = 0;
  readonly #filter: Filter;
  readonly #returned: string[] = [];
  /** The keys that have existed throughout the iteration, which SCAN must therefore return. Undefined before the first reply. */
  #lasting: string[] | undefined;
  #cursor = "0";
  #callCount = 0;

  constructor(scope: Scope, isIndexed: boolean, pattern = choosePattern(scope.world, scope.pickPrefix())) {
    const { world, model, database } = scope;
    const type = world.random.nextBelow(5) === 0 ? world.pick(SCAN_TYPES) : undefined;
    this.database = database;
    this.pattern = pattern;
    this.isWrapped = scope.isInTransaction;
    this.home = scope.home;
    this.isInOrder = isIndexed && pattern.prefix !== "";
    this.#filter = { model, database, type, matches: pattern.matches };
  }

  /** Stops requiring the keys that may no longer exist. Call this before and after each write. */
  review(span: Span): void {
    const filter = this.#filter;
    this.#lasting = this.#lasting?.filter((key) => filter.model.presence(filter, key, span) === "present");
  }

  disturb(): void {
    this.isInOrder = false;
    if (this.#cursor !== "0") this.faultCount++;
  }

  next({ world }: Scope, count: number): Step {
    const { type, model } = this.#filter;
    const options = ["MATCH", this.pattern.glob, "COUNT", `${count}`, ...(type ? ["TYPE", type] : [])];
    const judge: Step["judge"] = (reply, span) => {
      const [cursor, page] = listOf<Decoded>(reply);
      if (!/^\d+$/.test(String(cursor)) || BigInt(String(cursor)) >= 2n ** 53n)
        throw new Error(`wrong cursor: ${show(cursor)}`);
      if (++this.#callCount > model.createdCount + SPARE_CALLS) throw new Error("endless walk: the cursor is never 0");
      checkNoExtra(this.#filter, listOf(page), span);
      this.#lasting ??= presentKeys(this.#filter, span);
      this.review(span);
      this.#returned.push(...listOf(page));
      this.#cursor = String(cursor);
      this.isOver = cursor === "0";
      if (this.isInOrder) checkOrder(this.#returned);
      if (Number(cursor) >= HASH_CURSORS) world.count("ordered cursors");
      if (!this.isOver) return;
      checkNoneMissing(this.#lasting, this.#returned);
      if (this.#callCount === 1 || this.#lasting.length === 0) return;
      world.count(this.isInOrder ? "walks in order" : this.faultCount > 0 ? "walks across faults" : "other walks");
    };
    return { command: ["SCAN", this.#cursor, ...options], judge };
  }
}

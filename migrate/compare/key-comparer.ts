/**
 * Compares a key's type, value and expiry on two servers. It only reads, and leaves retries to the caller.
 * Many keys may be compared concurrently. Their commands are then pipelined, and their replies share a memory budget.
 */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { errorReplyOf } from "../../operator/redis/server.ts";
import { cutsKeysAtZero } from "../../operator/redis/survey.ts";
import type { FilterChunk } from "../../operator/redis/writer/filter-chunks.ts";
import { formatNumber, quote } from "../../operator/redis/writer/progress.ts";
import { type CoreType, type Elements, isCoreType, type ValueType } from "../../operator/redis/writer/values.ts";
import { ByteBudget } from "../import/byte-budget.ts";
import { PIECE_BYTES, pieceBudgetOf, type SourceValue, ValueReader } from "../import/value-reader.ts";
import { compareDocuments } from "./document-comparison.ts";
import { DumpShortcut } from "./dump-shortcut.ts";
import { findFirstMismatch, type Paged } from "./first-mismatch.ts";
import { findUnmatched, MemberLookup } from "./member-comparison.ts";
import {
  askBoth,
  type Both,
  type CompareEnd,
  contrast,
  type Difference,
  differ,
  formatSpan,
  mapBoth,
  otherSide,
  SIDES,
} from "./sides.ts";
import { compareStreams } from "./stream-comparison.ts";
import { compareLargeStrings, compareStrings } from "./string-comparison.ts";

export type KeyVerdict =
  | { readonly kind: "equal" }
  /** Neither side has the key. */
  | { readonly kind: "absent" }
  | Difference
  /** The key cannot be compared, because a server refuses to read it, or its type is not supported. */
  | { readonly kind: "unreadable"; readonly text: string }
  /** The key changed while it was read. */
  | { readonly kind: "changing"; readonly text: string };

type Depth = "value" | "outline";

interface ComparerOptions {
  /** A key's expiries in the source and the target count as equal if they differ by at most this much. */
  readonly expiryToleranceMs?: number;
  /** Leaves out the consumer groups of streams. */
  readonly skipsGroups?: boolean;
}

/** How far the expiry of an imported key may be from the source's. A relative TTL grows by the duration of the copy. */
export const EXPIRY_LAG_MS = 2000;

/** The memory budget for all replies in flight from both sides. */
const BUDGET_BYTES = 64 * 1024 * 1024;
/** A string below this size is read with one GETRANGE, without reserving memory from BUDGET_BYTES. */
const SHORT_STRING_BYTES = 8 * 1024;
const SMALL_COLLECTION_BYTES = 256 * 1024;
const SPARE_BYTES = 16 * 1024;
/** A PTTL round trip above this counts as slow. If that delay could explain why two TTLs differ, they are read again. */
const PROMPT_REPLY_MS = 50;
const EXPIRY_TRIES = 3;
const MAX_REASON_LENGTH = 300;
/** All TTLs above this count as equal. An import caps expiry times at 2^53 ms, so such a TTL can differ even in a correct copy. */
const LONGEST_LIFE_MS = 2 ** 52;
const NO_EXPIRY = -1;
const NO_KEY = -2;

export class KeyComparer {
  readonly #ends: Both<CompareEnd>;
  readonly #toleranceMs: number;
  readonly #skipsGroups: boolean;
  readonly #readers: Both<ValueReader>;
  readonly #lookups: Both<MemberLookup>;
  readonly #budget = new ByteBudget(BUDGET_BYTES);
  readonly #dumps: DumpShortcut;

  constructor(ends: Both<CompareEnd>, { expiryToleranceMs = 1000, skipsGroups = false }: ComparerOptions = {}) {
    this.#ends = ends;
    this.#toleranceMs = expiryToleranceMs;
    this.#skipsGroups = skipsGroups;
    this.#readers = mapBoth((side) => new ValueReader(ends[side].server, ends[side].facts));
    this.#lookups = mapBoth((side) => new MemberLookup(ends[side]));
    this.#dumps = new DumpShortcut(ends, this.#budget);
  }

  /**
   * Compares the key on both servers, and stops at the first difference.
   * Rejects with `Interrupted` after a temporary failure, such as a broken connection. Permanent server errors are passed on too.
   */
  compare(key: Buffer): Promise<KeyVerdict> {
    return this.#compare(key, "value").catch(toVerdict);
  }

  /** Like `compare`, but values of the same type and length count as equal. */
  compareOutline(key: Buffer): Promise<KeyVerdict> {
    return this.#compare(key, "outline").catch(toVerdict);
  }

  async #compare(key: Buffer, depth: Depth): Promise<KeyVerdict> {
    const provenType = depth === "value" ? await this.#tryShortcuts(key) : undefined;
    if (provenType !== undefined) return (await this.#compareExpiries(key, provenType)) ?? { kind: "equal" };
    const { source, target } = await askBoth((side) => this.#readers[side].describe(key));
    if (source === undefined && target === undefined) {
      if (key.at(-1) !== 0 || !SIDES.some((side) => cutsKeysAtZero(this.#ends[side].facts))) return { kind: "absent" };
      return { kind: "unreadable", text: "this Pika lists a key without what follows its last zero byte" };
    }
    if (target === undefined) return differ("missing", `the ${source?.type} is only in the source`);
    if (source === undefined) return differ("extra", `the ${target.type} is only in the target`);
    const values = { source, target };
    if (source.type !== target.type) return differ("type", `its type is ${contrast(values, ({ type }) => type)}`);
    const difference = await (depth === "value" ? this.#compareValues(values) : this.#compareLengths(values));
    // Compare the expiries last, because PTTL also shows that the key was not deleted during the reads.
    return difference ?? (await this.#compareExpiries(key, source.type)) ?? { kind: "equal" };
  }

  /**
   * Tries to prove cheaply that the values are equal, with one GETRANGE or DUMP on each side.
   * Returns the key's type if that succeeds, or undefined if a full comparison is needed.
   */
  async #tryShortcuts(key: Buffer): Promise<ValueType | undefined> {
    const ends = this.#ends;
    // The original Pika can store several types under one key, and TYPE reports only one. So the shortcuts prove nothing there.
    if (SIDES.some((side) => ends[side].facts.product === "Pika")) return undefined;
    const types = await askBoth((side) => ends[side].server.call(["TYPE", key]));
    const type = String(types.source);
    if (type !== String(types.target) || !isCoreType(type)) return undefined;
    if (type !== "string") return (await this.#dumps.provesEqual(key, type)) ? type : undefined;
    const { source, target } = await askBoth((side) =>
      ends[side].server.call(["GETRANGE", key, 0, SHORT_STRING_BYTES - 1]),
    );
    if (!Buffer.isBuffer(source) || !Buffer.isBuffer(target)) return undefined;
    return source.length > 0 && source.length < SHORT_STRING_BYTES && source.equals(target) ? type : undefined;
  }

  async #compareLengths(values: Both<SourceValue>): Promise<Difference | undefined> {
    const { type, length } = values.source;
    // Ignore the length of a JSON document or a Bloom filter, which is only an estimate.
    if (type === "document" || type === "filter" || length === values.target.length) return undefined;
    // The length of a hash may include expired fields, so compare the fields before reporting a difference.
    if (type === "hash") return await this.#compareValues(values);
    return differ("value", `its length is ${contrast(values, (value) => formatNumber(value.length))}`);
  }

  async #compareValues(values: Both<SourceValue>): Promise<Difference | undefined> {
    const { key, type } = values.source;
    const length = Math.max(values.source.length, values.target.length);
    if (type === "stream") {
      const streams = mapBoth((side) => ({ source: this.#ends[side].server, facts: this.#ends[side].facts, key }));
      return await this.#budget.within(2 * PIECE_BYTES, () =>
        compareStreams(streams, { skipsGroups: this.#skipsGroups }),
      );
    }
    if (type === "document") return await this.#compareDocuments(values);
    if (type === "filter") {
      const chunks = mapBoth((side) => this.#readers[side].readChunks(key));
      return await this.#budget.within(pieceBudgetOf(type), () => compareFilters(chunks));
    }
    const maxBytes = type === "string" ? Math.min(length + SPARE_BYTES, PIECE_BYTES) : SMALL_COLLECTION_BYTES;
    const small = await this.#budget.within(2 * maxBytes, async () => {
      const { source, target } = await askBoth((side) => this.#readers[side].readWhole(values[side], maxBytes));
      return source && target && { difference: await this.#compareWhole(type, { source, target }) };
    });
    if (small !== undefined) return small.difference;
    return await this.#budget.within(pieceBudgetOf(type), () => this.#comparePieces(type, values));
  }

  async #compareDocuments(values: Both<SourceValue>): Promise<Difference | undefined> {
    // Ignore the order of an object's members if either side is Kvrocks, because it sorts them.
    const keepsOrder = SIDES.every((side) => this.#ends[side].facts.product !== "Kvrocks");
    const compare = ({ source, target }: Both<Buffer | undefined>) => {
      if (source === undefined || target === undefined) throw gone();
      return compareDocuments({ source, target }, { keepsOrder });
    };
    const small = await this.#budget.within(2 * SMALL_COLLECTION_BYTES, async () => {
      const { source, target } = await askBoth((side) =>
        this.#readers[side].readWhole(values[side], SMALL_COLLECTION_BYTES),
      );
      return source && target && { difference: compare({ source: source[0], target: target[0] }) };
    });
    if (small !== undefined) return small.difference;
    return await this.#budget.within(pieceBudgetOf("document"), async () =>
      compare(await askBoth((side) => this.#readers[side].readDocument(values[side].key))),
    );
  }

  async #compareWhole(type: Exclude<CoreType, "stream">, elements: Both<Elements>): Promise<Difference | undefined> {
    const { source, target } = elements;
    if (source.length === 0 || target.length === 0) throw gone();
    if (type === "string") return await compareStrings(mapBoth((side) => elements[side][0] as Buffer));
    if (type === "list") return await compareLists({ source: [source], target: [target] });
    const rules = { type, toleranceMs: this.#toleranceMs, clock: this.#ends.source.server.clock };
    return (
      findUnmatched(source, target, { ...rules, side: "source" }) ??
      findUnmatched(target, source, { ...rules, side: "target" })
    );
  }

  async #comparePieces(type: Exclude<CoreType, "stream">, values: Both<SourceValue>): Promise<Difference | undefined> {
    const pieces = mapBoth((side) => this.#readers[side].readPieces(values[side]));
    if (type === "string") return await compareLargeStrings(pieces);
    if (type === "list") return await compareLists(pieces);
    // Look up each side's elements on the other side. One direction plus equal lengths would not prove equality, because lengths
    // change under concurrent writes, and can include expired hash fields.
    for (const side of SIDES) {
      const rules = { type, side, toleranceMs: this.#toleranceMs, clock: this.#ends.source.server.clock };
      for await (const piece of pieces[side]) {
        const difference = await this.#lookups[otherSide(side)].findUnmatched(values[side].key, piece, rules);
        if (difference !== undefined) return difference;
      }
    }
    return undefined;
  }

  /** Compares the key's expiry on both sides. It uses the remaining TTLs, so the servers' clocks need not agree. */
  async #compareExpiries(key: Buffer, type: ValueType): Promise<Difference | undefined> {
    const { clock } = this.#ends.source.server;
    for (let tries = 1; ; tries++) {
      const startMs = clock.monotonicMs();
      const left = await askBoth(async (side) => {
        const { server, facts } = this.#ends[side];
        // In the original Pika, a stream cannot expire, and PTTL reports it as a missing key.
        if (type === "stream" && facts.product === "Pika") return NO_EXPIRY;
        return Math.min(Number(await server.call(["PTTL", key])), LONGEST_LIFE_MS);
      });
      const tookMs = clock.monotonicMs() - startMs;
      if (left.source === NO_KEY || left.target === NO_KEY) throw gone();
      const lasting = SIDES.filter((side) => left[side] === NO_EXPIRY);
      const expiryGapMs = lasting.length > 0 ? 0 : left.target - left.source;
      const excessMs = Math.abs(expiryGapMs) - this.#toleranceMs;
      if (lasting.length === 1 || excessMs > tookMs + 1) {
        const times = contrast(left, (leftMs) => (leftMs === NO_EXPIRY ? "never" : `in ${formatSpan(leftMs)}`));
        return { ...differ("expiry", `it expires ${times}`), fingerprint: lasting.join(), expiryGapMs };
      }
      if (excessMs <= 0 || tookMs <= PROMPT_REPLY_MS || tries === EXPIRY_TRIES) return undefined;
    }
  }
}

/** Converts an error that concerns only one key into its verdict. Rethrows any other error. */
export function toVerdict(error: unknown): KeyVerdict {
  const code = codeOf(error);
  if (code === "Changed" || /^(WRONGTYPE|NOGROUP|ERR no such key)/.test(errorReplyOf(error)))
    return { kind: "changing", text: "it changed while it was read" };
  if (code !== "Refused" && code !== "TooLarge") throw error;
  return { kind: "unreadable", text: messageOf(error).slice(0, MAX_REASON_LENGTH) };
}

export async function compareLists(lists: Both<Paged<Buffer>>): Promise<Difference | undefined> {
  const mismatch = await findFirstMismatch(lists, (source, target) => source.equals(target));
  if (mismatch === undefined) return undefined;
  const items = contrast<Buffer | undefined>(mismatch, (item) => (item ? quote(item) : "nothing"));
  const values = SIDES.flatMap((side) => mismatch[side] ?? []);
  return differ("value", `index ${formatNumber(mismatch.index)} has ${items}`, {
    element: String(mismatch.index),
    values,
  });
}

async function compareFilters(filters: Both<AsyncIterable<FilterChunk>>): Promise<Difference | undefined> {
  const pages = mapBoth(async function* (side) {
    for await (const chunk of filters[side]) yield [chunk];
  });
  const mismatch = await findFirstMismatch<FilterChunk>(
    pages,
    (source, target) => source.iterator === target.iterator && source.data.equals(target.data),
  );
  if (mismatch === undefined) return undefined;
  const values = SIDES.flatMap((side) => mismatch[side]?.data ?? []);
  const part = mismatch.index === 0 ? "settings or item counts" : "bits";
  return differ("value", `the ${part} of the Bloom filter differ`, { values });
}

export function gone(): OperatingError {
  return new OperatingError("Changed", "the key has gone");
}

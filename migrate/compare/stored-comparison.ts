/**
 * Compares a value that can only be read from start to end, such as one in an RDB file, with a key of a server.
 * The stored value is called the source, and the server the target. It only reads.
 */

import { hash } from "node:crypto";
import { formatId } from "../../node/datatypes/stream/id.ts";
import { unlessRefused } from "../../operator/redis/server.ts";
import { formatNumber } from "../../operator/redis/writer/progress.ts";
import type { Pages, SourceEntry, SourceStream } from "../../operator/redis/writer/stream-builder.ts";
import type { Elements, ValueType } from "../../operator/redis/writer/values.ts";
import { ByteBudget } from "../import/byte-budget.ts";
import { readServerStream } from "../import/stream-reader.ts";
import { PIECE_BYTES, type SourceValue, ValueReader } from "../import/value-reader.ts";
import { compareDocuments } from "./document-comparison.ts";
import { findFirstMismatch } from "./first-mismatch.ts";
import { compareLists, gone, type KeyVerdict, toVerdict } from "./key-comparer.ts";
import { MemberLookup } from "./member-comparison.ts";
import {
  askBoth,
  type Both,
  type CompareEnd,
  contrast,
  type Difference,
  differ,
  formatSpan,
  mapBoth,
} from "./sides.ts";
import { describeEntryMismatch, isSameEntry } from "./stream-comparison.ts";
import { compareLargeStrings, compareStrings } from "./string-comparison.ts";

export interface StoredValue {
  readonly key: Buffer;
  readonly type: ValueType;
  /** In ms since 1970, or undefined if the key does not expire. */
  readonly expiresAtMs: number | undefined;
  /** Yields the elements without duplicates and expired fields. Not called for a stream. */
  readPieces(): Iterable<Elements>;
  readStream(): SourceStream;
}

/** Hash fields that expire within this time are looked up, but not counted, because they may vanish during the comparison. */
const SHORT_LIFE_MS = 60_000;
/** A string up to this size is compared whole, which a HyperLogLog needs. */
const WHOLE_STRING_BYTES = 16 * 1024;
const BUDGET_BYTES = 64 * 1024 * 1024;

export class StoredComparer {
  readonly #target: CompareEnd;
  readonly #toleranceMs: number;
  readonly #reader: ValueReader;
  readonly #lookup: MemberLookup;
  readonly #budget = new ByteBudget(BUDGET_BYTES);

  constructor(target: CompareEnd, expiryToleranceMs: number) {
    this.#target = target;
    this.#toleranceMs = expiryToleranceMs;
    this.#reader = new ValueReader(target.server, target.facts);
    this.#lookup = new MemberLookup(target);
  }

  /** Stops at the first difference. Rejects as `KeyComparer.compare` does. */
  compare(stored: StoredValue): Promise<KeyVerdict> {
    return this.#compare(stored).catch(toVerdict);
  }

  async #compare(stored: StoredValue): Promise<KeyVerdict> {
    const found = await this.#reader.describe(stored.key);
    if (found === undefined) return differ("missing", `the ${stored.type} is only in the source`);
    if (found.type !== stored.type)
      return differ("type", `its type is ${contrast({ source: stored.type, target: found.type })}`);
    return (await this.#compareValues(stored, found)) ?? (await this.#compareExpiries(stored)) ?? { kind: "equal" };
  }

  async #compareValues(stored: StoredValue, found: SourceValue): Promise<Difference | undefined> {
    const { key, type } = stored;
    const { server, facts } = this.#target;
    if (type === "filter") return differ("value", "a stored Bloom filter cannot be compared");
    if (type === "stream") {
      const target = await readServerStream({ source: server, facts, key });
      return await this.#readLarge(() => compareSourceStreams({ source: stored.readStream(), target }));
    }
    if (type === "set" || type === "hash" || type === "zset") return await this.#compareMembers(type, stored, found);
    const pieces = { source: stored.readPieces(), target: this.#reader.readPieces(found) };
    if (type === "list") return await this.#readLarge(() => compareLists(pieces));
    if (type === "document") {
      const [[source] = []] = stored.readPieces();
      const target = await this.#reader.readDocument(key);
      if (source === undefined || target === undefined) throw gone();
      return compareDocuments({ source, target }, { keepsOrder: facts.product !== "Kvrocks" });
    }
    if (found.length <= WHOLE_STRING_BYTES) {
      const [[source = Buffer.alloc(0)] = [], more] = stored.readPieces();
      const whole = more === undefined ? await this.#reader.readWhole(found, PIECE_BYTES) : undefined;
      if (whole?.length === 0) throw gone();
      if (whole?.[0] !== undefined) return await compareStrings({ source, target: whole[0] });
    }
    return await this.#readLarge(() => compareLargeStrings(pieces));
  }

  /** Reserves memory for reading the target's value in pieces. It may be much larger than the stored one. */
  #readLarge<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#budget.within(PIECE_BYTES, work);
  }

  /** Looks up each stored element in the target, and then rules out further elements there by their number. */
  async #compareMembers(
    type: "set" | "hash" | "zset",
    stored: StoredValue,
    found: SourceValue,
  ): Promise<Difference | undefined> {
    const { clock } = this.#target.server;
    const rules = { type, side: "source", toleranceMs: this.#toleranceMs, clock } as const;
    const untilMs = clock.wallMs() + SHORT_LIFE_MS;
    const countLasting = (piece: Elements) =>
      piece.expiries?.filter((atMs) => atMs === 0 || atMs > untilMs).length ?? piece.length / (type === "set" ? 1 : 2);
    const counts = { source: 0, target: found.length };
    for (const piece of stored.readPieces()) {
      const difference = await this.#lookup.findUnmatched(stored.key, piece, rules);
      if (difference !== undefined) return difference;
      counts.source += countLasting(piece);
    }
    if (type === "hash" && counts.source !== counts.target) {
      counts.target = 0;
      await this.#readLarge(async () => {
        for await (const piece of this.#reader.readPieces(found)) counts.target += countLasting(piece);
      });
    }
    if (counts.source === counts.target) return undefined;
    return differ("value", `its length is ${contrast(counts, formatNumber)}`);
  }

  /** An import sends an expiry as an absolute time or as the time left, so either may agree if the target's clock is off. */
  async #compareExpiries({ key, type, expiresAtMs }: StoredValue): Promise<Difference | undefined> {
    const { server, facts } = this.#target;
    const startMs = server.clock.wallMs();
    // In the original Pika, a stream cannot expire, and PTTL reports it as a missing key.
    const leftMs = type === "stream" && facts.product === "Pika" ? -1 : Number(await server.call(["PTTL", key]));
    if (leftMs < -1) throw gone();
    if (leftMs === -1 && expiresAtMs === undefined) return undefined;
    if (leftMs >= 0 && expiresAtMs !== undefined) {
      const wantedMs = Math.min(expiresAtMs, Number.MAX_SAFE_INTEGER);
      const tookMs = server.clock.wallMs() - startMs;
      if (Math.abs(startMs + leftMs - wantedMs) <= this.#toleranceMs + tookMs) return undefined;
      const atMs = Number(await unlessRefused(server.call(["PEXPIRETIME", key])));
      if (Math.abs(atMs - wantedMs) <= this.#toleranceMs) return undefined;
    }
    const left = { source: expiresAtMs === undefined ? -1 : Math.max(0, expiresAtMs - startMs), target: leftMs };
    return differ(
      "expiry",
      `it expires ${contrast(left, (spanMs) => (spanMs < 0 ? "never" : `in ${formatSpan(spanMs)}`))}`,
    );
  }
}

async function compareSourceStreams(streams: Both<SourceStream>): Promise<Difference | undefined> {
  const entries = mapBoth(async function* (side) {
    for await (const page of streams[side].entries()) for (const entry of page) yield [entry];
  });
  const mismatch = await findFirstMismatch<SourceEntry>(entries, isSameEntry);
  if (mismatch !== undefined) return describeEntryMismatch(mismatch);
  if (streams.source.lastId !== streams.target.lastId)
    return differ("value", `its last-generated-id is ${contrast(streams, ({ lastId }) => formatId(lastId))}`);
  const digests = await askBoth((side) => digestGroups(streams[side]));
  if (digests.source === digests.target) return undefined;
  return differ("groups", "its consumer groups, consumers or pending entries differ");
}

/** Sums a hash of each group, consumer and pending entry, because the two sides list them in different orders. */
async function digestGroups({ groups }: SourceStream): Promise<bigint> {
  let sum = 0n;
  for (const group of groups) {
    const add = async <Item>(pages: Pages<Item>, describe: (item: Item) => string) => {
      for await (const page of pages) {
        for (const item of page)
          sum += BigInt(`0x${hash("sha256", `${group.name.toString("hex")} ${describe(item)}`)}`);
      }
    };
    await add<bigint>([[group.lastId]], (id) => `position ${id}`);
    await add(group.consumers(), (name) => `consumer ${name.toString("hex")}`);
    await add(
      group.claims(),
      ({ id, consumer, deliveryCount }) => `${id} ${consumer.toString("hex")} ${deliveryCount}`,
    );
  }
  return sum;
}

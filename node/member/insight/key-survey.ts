/**
 * Finds a table's hot and large keys on this node. Candidates for large keys come from commands and from a random sample of
 * records. Each candidate is measured again, so that a shrunken or deleted key is not shown with its old size.
 * The survey reads a bounded number of records, on other threads, and yields after each slot and each key.
 */

import { crc32 } from "../../base/bytes/crc32.ts";
import type { Clock } from "../../base/clock.ts";
import { escapeBytes } from "../../base/text/escape-bytes.ts";
import { Pace } from "../../base/time/pace.ts";
import { typeName } from "../../commands/keys/type-name.ts";
import type { Engine } from "../../engine/engine.ts";
import { isRecordExpired, recordType } from "../../engine/format/record-format.ts";
import { measureRecord } from "../../engine/reads/record-sampler.ts";
import { ignoreDamage } from "../../engine/store/store.ts";
import { MISS, View } from "../../engine/transaction.ts";
import { Loads } from "../../engine/transactions/loads.ts";
import { MAX_KEY_BYTES, MAX_SHOWN_KEYS } from "../../meta/api/insight-api.ts";
import { type AnswerOf, MAX_REPORTED_HOT_KEYS } from "../../meta/api/insight-relay.ts";
import type { TableId } from "../../meta/ids.ts";
import { MIN_FEATURE_LEVEL } from "../../meta/protocol-version.ts";
import { type Candidate, isSameKey } from "../../shard/sampling/core/large-keys.ts";
import { parseKeyName } from "../../shard/sampling/key-sampler.ts";
import type { Shards } from "../../shard/shards.ts";
import type { SlotShard } from "../../shard/slot-shard.ts";

/**
 * The limits for one sample: records in total (approximate), records per slot, slots, and time.
 * A remote disk ends the sampling early.
 */
const DRAW = { records: 2048, slotRecords: 1024, slots: 256, limitMs: 400 };
/** How often a record is loaded at most. A retry is needed if the cache evicts the record before it is read. */
const MAX_LOADS = 3;

export interface SurveyWorld {
  readonly clock: Clock;
  readonly shards: Shards;
  readonly engine: Engine;
  /** Returns a random number from 0 to 1. */
  readonly random: () => number;
}

type KeysAnswer = AnswerOf<"keys">;

export async function surveyKeys(world: SurveyWorld, table: TableId, signal: AbortSignal): Promise<KeysAnswer> {
  const { shards } = world;
  const led = [...shards.leading(table)].filter(({ recordCount, isLeading }) => isLeading && recordCount > 0);
  const drawn = await drawRecords(world, led, signal);
  const known = shards.sampler.largeOf(table);
  const others = drawn.largest.filter((one) => !known.candidates.some((other) => isSameKey(one, other)));
  const large: KeysAnswer["large"] = [];
  for (const candidate of [...known.candidates, ...others]) {
    signal.throwIfAborted();
    const { slot, database } = candidate;
    const measured = await measureKey(world, shards.find(table, slot), candidate);
    known.correct(candidate, measured?.sizeBytes ?? 0);
    if (measured === undefined) continue;
    const key = escapeBytes(Buffer.from(candidate.key.slice(0, MAX_KEY_BYTES), "latin1"));
    large.push({ key, keyBytes: candidate.key.length, database, slot, ...measured });
  }
  return {
    kind: "keys",
    ...listHotKeys(world, table),
    large: large.sort(bySize).slice(0, MAX_SHOWN_KEYS),
    sampledKeys: drawn.count,
    totalKeys: led.reduce((sum, { recordCount }) => sum + recordCount, 0),
  };
}

function listHotKeys({ shards, clock }: SurveyWorld, table: TableId): Pick<KeysAnswer, "hot" | "usesPerSecond"> {
  const summary = shards.sampler.hotOf(table);
  const nowMs = clock.monotonicMs();
  const hottest = summary?.list(nowMs).slice(0, MAX_REPORTED_HOT_KEYS) ?? [];
  const hot = hottest.map(({ name, slot, perSecond, errorPerSecond }) => {
    const { database, head, keyBytes } = parseKeyName(name);
    const digest = crc32(Buffer.from(name, "latin1"), 0, name.length) >>> 0;
    return { key: escapeBytes(head), keyBytes, database, slot, digest, opsPerSecond: perSecond, errorPerSecond };
  });
  return { hot, usesPerSecond: summary?.totalPerSecond(nowMs) ?? 0 };
}

async function drawRecords(
  { clock, engine, random }: SurveyWorld,
  led: readonly SlotShard[],
  signal: AbortSignal,
): Promise<{ readonly largest: readonly Candidate[]; readonly count: number }> {
  const first = Math.floor(random() * led.length);
  const chosen = [...led.slice(first), ...led.slice(0, first)].slice(0, DRAW.slots);
  const share = DRAW.records / chosen.reduce((sum, { recordCount }) => sum + recordCount, 0);
  const untilMs = clock.monotonicMs() + DRAW.limitMs;
  const pace = new Pace(engine.account, "monitoring", chosen[0]?.table);
  let largest: Candidate[] = [];
  let drawnCount = 0;
  for (const shard of chosen) {
    if (signal.aborted || clock.monotonicMs() > untilMs) break;
    if (!shard.isLeading) continue;
    const count = Math.min(DRAW.slotRecords, Math.ceil(share * shard.recordCount));
    const request = { count, among: "all", nowMs: clock.wallMs(), random: random() } as const;
    const records = await engine.sampler.sample(shard.data.space, request);
    drawnCount += records.length;
    const leastBytes = largest[MAX_SHOWN_KEYS - 1]?.sizeBytes ?? 0;
    for (const { database, key, sizeBytes } of records) {
      const record = { slot: shard.slot, database, key, sizeBytes };
      if (sizeBytes > leastBytes) largest.push(record);
    }
    // Keep the largest keys, and remove duplicates. A record can be sampled twice while a flush is writing it.
    largest = largest
      .sort(bySize)
      .slice(0, MAX_SHOWN_KEYS)
      .filter((one, i, all) => all.findIndex((other) => isSameKey(one, other)) === i);
    await pace.nextSlice();
  }
  return { largest, count: drawnCount };
}

/** Returns a key's type and size. Returns undefined if the key is gone or damaged, or if this node does not lead its slot. */
export async function measureKey(
  { clock, engine }: SurveyWorld,
  shard: SlotShard | undefined,
  { database, key }: Candidate,
): Promise<{ readonly type: string; readonly sizeBytes: number } | undefined> {
  const [bytes, value] = [Buffer.from(key, "latin1"), new View()];
  await new Pace(engine.account, "monitoring", shard?.table).nextSlice();
  const loads = new Loads("monitoring");
  for (let loadCount = 0; shard?.isLeading && loadCount <= MAX_LOADS; loadCount++) {
    const { data } = shard;
    const nowMs = Math.max(Math.floor(clock.wallMs()), shard.state.nowMs);
    data.begin({ nowMs, seed: 0, level: MIN_FEATURE_LEVEL, mayMiss: true }, loads);
    let loaded: Promise<void> | undefined;
    try {
      data.tx.database = database;
      const isLive =
        data.tx.readRecord(bytes, 0, bytes.length, value) && !isRecordExpired(value.buf, value.start, nowMs);
      if (!isLive) return undefined;
      return { type: typeName(recordType(value.buf, value.start)), sizeBytes: measureRecord(bytes.length, value) };
    } catch (thrown) {
      if (thrown !== MISS) return ignoreDamage(thrown);
      loaded = data.rollbackMiss();
    } finally {
      if (loaded === undefined) data.rollback();
    }
    await loaded;
  }
  return undefined;
}

function bySize(one: { readonly sizeBytes: number }, other: { readonly sizeBytes: number }): number {
  return other.sizeBytes - one.sizeBytes;
}

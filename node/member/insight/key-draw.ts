/**
 * A random sample of the keys in the slots that this node leads, from which the managers propose split keys.
 * It needs no ordered index. It reads a bounded number of records, on other threads, and yields after each few hundred.
 */

import { Pace } from "../../base/time/pace.ts";
import { countEvictable } from "../../engine/reads/record-sampler.ts";
import { type AnswerOf, MAX_SAMPLE_KEYS, type QuestionOf, type SlotSample } from "../../meta/api/insight-relay.ts";
import { MAX_SPLIT_KEY_BYTES } from "../../meta/tables/split-keys.ts";
import type { Candidate } from "../../shard/sampling/core/large-keys.ts";
import { planDraw, type Stratum } from "./core/draw-plan.ts";
import { measureKey, type SurveyWorld } from "./key-survey.ts";

/** The time limit for sampling. On a remote disk, it ends the sampling early. */
const LIMIT_MS = 1000;
/** The limit on the total length of the key names in one sample. If the names are long, the sample has fewer keys. */
const MAX_KEY_BYTES = 1024 * 1024;
/** Keys that are already known to have at least this size are listed individually, instead of being estimated from the sample. */
const LARGE_BYTES = 64 * 1024;

/** A slot's sampled records, by database and key, so that a record that is drawn twice counts once. */
type Found = Map<string, SlotSample["drawn"][number]>;

export async function drawKeys(
  world: SurveyWorld,
  question: QuestionOf<"sample">,
  signal: AbortSignal,
): Promise<AnswerOf<"sample">> {
  const { clock, shards, engine, random } = world;
  const untilMs = clock.monotonicMs() + LIMIT_MS;
  const led = [...shards.leading(question.table)].filter(({ isLeading }) => isLeading);
  const sizes = led.map((shard) => {
    const space = shard.data.space;
    return { slot: shard.slot, keys: countEvictable(space, false), bytes: space.usedBytes };
  });
  const { strata, reads } = planDraw(sizes, question, random);
  const found = new Map(strata.map(({ slot }): [number, Found] => [slot, new Map()]));
  const pace = new Pace(engine.account, "monitoring", question.table);
  let keyBytes = 0;
  for (const { slot, count, offset } of reads) {
    signal.throwIfAborted();
    if (clock.monotonicMs() > untilMs || keyBytes > MAX_KEY_BYTES) break;
    const shard = shards.find(question.table, slot);
    if (!shard?.isLeading) continue;
    const request = { count, among: "all", nowMs: clock.wallMs(), random: offset } as const;
    for (const record of await engine.sampler.sample(shard.data.space, request)) {
      found.get(slot)?.set(nameOf(record), [shorten(record.key), record.sizeBytes]);
      keyBytes += Math.min(record.key.length, MAX_SPLIT_KEY_BYTES);
    }
    await pace.nextSlice();
  }
  const large = await measureLarge(world, question, untilMs + LIMIT_MS / 4);
  let room = MAX_SAMPLE_KEYS;
  const slots = strata.map((stratum): SlotSample => {
    const sample = describeSlot(stratum, found.get(stratum.slot) as Found, large);
    sample.drawn.splice(room);
    room -= sample.drawn.length;
    return sample;
  });
  return { kind: "sample", led: sizes.map(({ slot }) => slot), slots };
}

/**
 * Returns the large keys that commands have accessed, with their current sizes.
 * A random sample would miss one huge key among millions.
 */
async function measureLarge(
  world: SurveyWorld,
  { table }: QuestionOf<"sample">,
  untilMs: number,
): Promise<Candidate[]> {
  const { clock, shards } = world;
  const large: Candidate[] = [];
  for (const candidate of [...shards.sampler.largeOf(table).candidates]) {
    if (candidate.sizeBytes < LARGE_BYTES || clock.monotonicMs() > untilMs) break;
    const shard = shards.find(table, candidate.slot);
    const { sizeBytes = 0 } = (await measureKey(world, shard, candidate)) ?? {};
    if (sizeBytes >= LARGE_BYTES) large.push({ ...candidate, sizeBytes });
  }
  return large;
}

function describeSlot(stratum: Stratum, found: Found, large: readonly Candidate[]): SlotSample {
  const own = large.filter(({ slot }) => stratum.slots.includes(slot));
  for (const candidate of own) found.delete(nameOf(candidate));
  const { slot, keys, bytes } = stratum;
  return {
    slot,
    keys,
    bytes,
    drawn: [...found.values()],
    large: own.map(({ key, sizeBytes }) => [shorten(key), sizeBytes]),
  };
}

function nameOf({ database, key }: { readonly database: number; readonly key: string }): string {
  return `${database} ${key}`;
}

/** Truncates a key to the maximum length of a split key. The remaining bytes cannot affect which range the key is in. */
function shorten(key: string): string {
  return key.slice(0, MAX_SPLIT_KEY_BYTES);
}

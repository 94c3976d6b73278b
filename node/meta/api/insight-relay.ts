/**
 * The questions that a leading manager asks nodes while somebody watches the cluster or a backup is requested, and their answers
 * (docs/formats/metadata.md, "Asking the nodes"). A node polls for questions only after a heartbeat's reply had `isWatched`.
 */

import { z } from "zod";
import { DURATION_BUCKETS } from "../../base/durations.ts";
import { countSchema, MAX_TABLES, nodeIdSchema, tableIdSchema } from "../schemas.ts";
import { REDIS_SLOT_COUNT } from "../slot.ts";
import { MAX_SPLIT_KEY_BYTES, MAX_SPLIT_KEYS } from "../tables/split-keys.ts";
import { MAX_KEY_BYTES, MAX_SHOWN_KEYS, MAX_SLOW_COMMANDS, slowEntrySchema } from "./insight-api.ts";
import { MAX_POSITIONS } from "./manager-api.ts";

/** How long a manager holds a node's poll. */
export const INSIGHT_POLL_MS = 5000;
/** The maximum number of distinct questions that may await answers at once. */
export const MAX_QUESTIONS = 32;
/**
 * The most hot keys that one node reports. This is more than the manager shows,
 * because a key's reads may be spread over its replicas.
 * Such a key can be among the hottest in total without being so on any one node.
 */
export const MAX_REPORTED_HOT_KEYS = 2 * MAX_SHOWN_KEYS;
/** The most keys and slots in one node's key sample. The slot limit is high enough to sample every range of a Range table. */
export const MAX_SAMPLE_KEYS = 32_768;
export const MAX_SAMPLE_SLOTS = MAX_SPLIT_KEYS + 1;

const questionSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("live") }),
  z.object({ kind: z.enum(["slots", "keys", "slow"]), table: tableIdSchema }),
  // A node computes its share of the sample from `tableKeys` and `tableBytes`, which cover the whole table.
  z.object({ kind: z.literal("sample"), table: tableIdSchema, tableKeys: countSchema, tableBytes: countSchema }),
  // `round` makes each request distinct, so that an earlier answer is never reused.
  z.object({
    kind: z.literal("positions"),
    tables: z.array(tableIdSchema).max(MAX_TABLES),
    round: countSchema,
    /** Leaves out the housekeeping entries at the end of each log. */
    skipsHousekeeping: z.boolean().optional(),
  }),
]);
export type NodeQuestion = z.infer<typeof questionSchema>;
export type QuestionOf<Kind extends NodeQuestion["kind"]> = Extract<NodeQuestion, { readonly kind: Kind }>;

/**
 * A node's traffic during the last `elapsedMs` (see `liveAnswerSchema`). Only `clients` is a current value.
 * `durations` is a histogram with the buckets of base/durations.ts.
 */
const countsSchema = z.object({
  commands: countSchema,
  errors: countSchema,
  hits: countSchema,
  misses: countSchema,
  clients: countSchema,
  /** The count in each bucket of the latency histogram. Trailing empty buckets are left out. */
  durations: z.array(countSchema).max(DURATION_BUCKETS),
});
export type TrafficCounts = z.infer<typeof countsSchema>;

const liveAnswerSchema = z.object({
  kind: z.literal("live"),
  elapsedMs: z.number().positive(),
  total: countsSchema,
  tables: z.array(z.tuple([tableIdSchema, countsSchema])).max(MAX_TABLES),
});

const slotsAnswerSchema = z.object({
  kind: z.literal("slots"),
  /** `[slot, keys, bytes, commands per second, entries that the slowest follower lacks]` for each slot that the node leads. */
  slots: z.array(z.tuple([countSchema, countSchema, countSchema, countSchema, countSchema])).max(REDIS_SLOT_COUNT),
});

const keyShape = {
  key: z.string().max(4 * MAX_KEY_BYTES),
  keyBytes: countSchema,
  database: countSchema,
  slot: countSchema,
};
const rateSchema = z.number().min(0);

const keysAnswerSchema = z.object({
  kind: z.literal("keys"),
  /** The node's hot keys. Long keys are truncated, so `digest` tells apart two keys that begin with the same bytes. */
  hot: z
    .array(z.object({ ...keyShape, digest: countSchema, opsPerSecond: rateSchema, errorPerSecond: rateSchema }))
    .max(MAX_REPORTED_HOT_KEYS),
  usesPerSecond: rateSchema,
  large: z.array(z.object({ ...keyShape, type: z.string().max(16), sizeBytes: countSchema })).max(MAX_SHOWN_KEYS),
  sampledKeys: countSchema,
  totalKeys: countSchema,
});

const slowAnswerSchema = z.object({
  kind: z.literal("slow"),
  commands: z.array(slowEntrySchema).max(MAX_SLOW_COMMANDS),
});

/** `[key, size of key and value in bytes]`. The key is truncated, and encoded as latin1. */
const sampledKeysSchema = z.array(z.tuple([z.string().max(MAX_SPLIT_KEY_BYTES), z.int().min(1)])).max(MAX_SAMPLE_KEYS);

const slotSampleSchema = z.object({
  slot: countSchema,
  /** The number of keys that this sample represents. On a node with very many slots, it includes slots that were not sampled. */
  keys: countSchema,
  bytes: countSchema,
  /** Randomly drawn keys from all databases. Empty if the time ran out. */
  drawn: sampledKeysSchema,
  /** Keys that are known to be large. They are not among `drawn`. */
  large: sampledKeysSchema,
});
export type SlotSample = z.infer<typeof slotSampleSchema>;

const sampleAnswerSchema = z.object({
  kind: z.literal("sample"),
  /** All slots that the node leads, including empty ones. */
  led: z.array(countSchema).max(REDIS_SLOT_COUNT),
  slots: z.array(slotSampleSchema).max(MAX_SAMPLE_SLOTS),
});

const positionsAnswerSchema = z.object({
  kind: z.literal("positions"),
  /** `[table, slot, term, index, the slot's time]` for each slot that the node serves. */
  slots: z.array(z.tuple([tableIdSchema, countSchema, countSchema, countSchema, countSchema])).max(MAX_POSITIONS),
});

const answerSchema = z.discriminatedUnion("kind", [
  liveAnswerSchema,
  slotsAnswerSchema,
  keysAnswerSchema,
  slowAnswerSchema,
  sampleAnswerSchema,
  positionsAnswerSchema,
]);
export type NodeAnswer = z.infer<typeof answerSchema>;
export type AnswerOf<Kind extends NodeAnswer["kind"]> = Extract<NodeAnswer, { readonly kind: Kind }>;

export const insightPollRequestSchema = z.object({ nodeId: nodeIdSchema });

export const insightPollReplySchema = z.object({
  /** Whether the node should keep polling. False once the manager has had no questions for a while. */
  isWatched: z.boolean(),
  /** The questions to answer. A question that this release does not know is decoded as null, and the node skips it. */
  questions: z.array(z.object({ id: countSchema, question: questionSchema.nullable().catch(null) })).max(MAX_QUESTIONS),
});
export type InsightPollReply = z.infer<typeof insightPollReplySchema>;

export const insightAnswerRequestSchema = z.object({ nodeId: nodeIdSchema, id: countSchema, answer: answerSchema });
export type InsightAnswerRequest = z.infer<typeof insightAnswerRequestSchema>;

export const insightAnswerReplySchema = z.object({});

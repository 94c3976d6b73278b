/**
 * What `pika ranges` and the console read from the managers: a table's ranges, proposed split keys, and the ranges that are
 * far larger or hotter than the others (docs/formats/metadata.md, "Watching a cluster"). No call changes the cluster.
 */

import { z } from "zod";
import { countSchema, nodeNameSchema, tableNameSchema } from "../schemas.ts";
import { MAX_SPLIT_KEYS } from "../tables/split-keys.ts";
import { missingSchema } from "./insight-api.ts";

export const MIN_RANGES = 2;
export const MAX_RANGES = MAX_SPLIT_KEYS + 1;
/** The number of ranges that is proposed for a table that has none yet. */
export const DEFAULT_RANGES = 16;

/** The quantities that proposed split keys can balance between ranges. */
export const MEASURES = ["bytes", "keys"] as const;
export type Measure = (typeof MEASURES)[number];

export const UNEVEN_KINDS = ["RangeTooLarge", "RangeTooHot"] as const;
export type UnevenKind = (typeof UNEVEN_KINDS)[number];

/**
 * A range that is far larger or hotter than the table's other ranges. `message` gives the remedy.
 * It contains no keys or measurements, so that it stays the same from one reply to the next.
 */
export const unevenRangeSchema = z.object({
  /** An UnevenKind. Later versions may add others. */
  kind: z.string(),
  slot: countSchema,
  message: z.string(),
});
export type UnevenRange = z.infer<typeof unevenRangeSchema>;

const shownRangeSchema = z.object({
  slot: countSchema,
  /** The range's first key, escaped by base/text/escape-bytes.ts. It is "" for the first range. */
  firstKey: z.string(),
  /** The first key of the next range; null for the last. */
  endKey: z.string().nullable(),
  /** The node that leads the range's slot, or null while the slot has no leader. */
  leader: nodeNameSchema.nullable(),
  /**
   * The number of keys, or null if the leader did not answer.
   * `bytes` and `opsPerSecond` then come from the leader's last heartbeats.
   */
  keys: countSchema.nullable(),
  bytes: countSchema,
  opsPerSecond: z.number().min(0),
});
export type ShownRange = z.infer<typeof shownRangeSchema>;

export const rangesReplySchema = z.object({
  table: tableNameSchema,
  /** The table's ranges in key order. Empty for a table with hash distribution. */
  ranges: z.array(shownRangeSchema),
  missing: missingSchema,
});
export type RangesReply = z.infer<typeof rangesReplySchema>;

export const proposalQuerySchema = z.object({
  /** How many ranges are wanted. Absent: as many as the table has, or DEFAULT_RANGES. */
  count: z.coerce.number().int().min(MIN_RANGES).max(MAX_RANGES).optional(),
  by: z.enum(MEASURES).default("bytes"),
});
export type ProposalQuery = z.infer<typeof proposalQuerySchema>;

const shareSchema = z.number().min(0);

export const proposalReplySchema = z.object({
  table: tableNameSchema,
  count: countSchema,
  by: z.enum(MEASURES),
  /**
   * The proposed keys, unescaped, as `spec.splitKeys` takes them.
   * There are fewer than `count - 1` if the data cannot be split further.
   */
  splitKeys: z.array(z.string()),
  /** Each proposed range's estimated share of the table, from 0 to 1. Empty if there are no split keys. */
  shares: z.array(z.object({ keys: shareSchema, bytes: shareSchema })),
  /** `sampledKeys` is the size of the sample. `totalKeys` counts all keys in the slots whose leaders answered. */
  sampledKeys: countSchema,
  totalKeys: countSchema,
  /** Human-readable caveats about this proposal. They contain no keys. */
  notes: z.array(z.string()),
  missing: missingSchema,
});
export type ProposalReply = z.infer<typeof proposalReplySchema>;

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

/** `message` says what to do. It names no key, and has no measured figure, so it stays the same while the range is uneven. */
export const unevenRangeSchema = z.object({
  /** An UnevenKind. Later versions may add others. */
  kind: z.string(),
  slot: countSchema,
  message: z.string(),
});
export type UnevenRange = z.infer<typeof unevenRangeSchema>;

const shownRangeSchema = z.object({
  slot: countSchema,
  /** Escaped (base/text/escape-bytes.ts). The first range starts at "". */
  firstKey: z.string(),
  /** The first key of the next range; null for the last. */
  endKey: z.string().nullable(),
  /** null while no node leads it. */
  leader: nodeNameSchema.nullable(),
  /** null where the leader did not answer. The other figures then come from its last heartbeats. */
  keys: countSchema.nullable(),
  bytes: countSchema,
  opsPerSecond: z.number().min(0),
});
export type ShownRange = z.infer<typeof shownRangeSchema>;

export const rangesReplySchema = z.object({
  table: tableNameSchema,
  /** In the order of their keys. Empty for a table with hash distribution. */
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
   * The proposed keys, unescaped, as `spec.splitKeys` takes them. There are fewer than `count - 1` if the data cannot be split
   * further.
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

/**
 * Standby tables in the manager's API: what is wanted, what the replicator reports, and the status
 * (docs/formats/metadata.md, "Standby tables"). Times are milliseconds since 1970.
 */

import { z } from "zod";
import { anySlotCountSchema, clusterIdSchema, countSchema, splitKeysSchema, tableNameSchema } from "../schemas.ts";
import { backupNameSchema, MAX_PROBLEM_LENGTH } from "./backup-api.ts";

export const STANDBY_REPORT_INTERVAL_MS = 500;
/** Thirty days. The source's retention must be longer than the delay. */
export const MAX_DELAY_SECONDS = 30 * 86_400;

/** At most one of `backup` and `timeMs`. With neither, all that the archive has is applied. */
export const promotionMomentSchema = z.object({ backup: backupNameSchema.optional(), timeMs: countSchema.optional() });
export type PromotionMoment = z.infer<typeof promotionMomentSchema>;

const promotionSchema = promotionMomentSchema.extend({
  /** What the promotion does with expiries. By default it keeps them. Stored from feature level 5 on. */
  expiries: z.enum(["shift", "drop"]).optional(),
  /** Promotes the table even if it cannot advance, a follower lags, or its slots cannot be brought to the same moment. */
  acceptsLoss: z.literal(true).optional(),
});
export type Promotion = z.infer<typeof promotionSchema>;

/** The `replicaOf` field of a table's spec. Access to the archive's store is configured on the replicator instead. */
export const standbySpecSchema = z.object({
  /** The archive's URL, for display only. */
  url: z.string().max(2048),
  table: tableNameSchema,
  delaySeconds: countSchema.max(MAX_DELAY_SECONDS),
  promote: promotionSchema.optional(),
  /** The layout that the standby's manifest states. `slots` and `splitKeys` must match the source. `leaders` overrides the source. */
  shape: z
    .object({
      slots: anySlotCountSchema.optional(),
      splitKeys: splitKeysSchema.optional(),
      leaders: z.enum(["Spread", "Together"]).optional(),
    })
    .optional(),
});
export type StandbySpec = z.infer<typeof standbySpecSchema>;

/** The source table, as described in the archive. The manager permanently keeps the first description that is reported. */
const standbySourceSchema = z.object({
  clusterId: clusterIdSchema,
  /** The table's folder in the archive. */
  folder: z.string().max(128),
  slots: countSchema.min(1).max(16_384),
  hashSeed: z.string().regex(/^[0-9a-f]{16}$/),
  /** Each slot's first key in base64, by slot number. Present only for a Range table. */
  firstKeys: z.array(z.string()).max(16_384).optional(),
  leaders: z.literal("Together").optional(),
  /** Set if the source is a Hash table with ordered keys. Stored from feature level 5 on. */
  orderedKeys: z.literal(true).optional(),
});
export type StandbySource = z.infer<typeof standbySourceSchema>;

/** `reason` is CamelCase, for a condition. `message` has the cause and the remedy. */
const standbyProblemSchema = z.object({ reason: z.string().max(64), message: z.string().max(MAX_PROBLEM_LENGTH) });
export type StandbyProblem = z.infer<typeof standbyProblemSchema>;

/** Whether a standby can be promoted to a given moment. It can if `isAnswered` is true and there is no `problem`. */
export const momentCheckSchema = z.object({ isAnswered: z.boolean(), problem: standbyProblemSchema.optional() });
export type MomentCheck = z.infer<typeof momentCheckSchema>;

const expiredSchema = z.object({ keyCount: countSchema, fieldCount: countSchema });

const promotedSchema = z.object({
  /** The point in the source's history that the table had reached when it was promoted. */
  reachedMs: countSchema,
  /** What the promotion could not apply, such as the rest of an archive that did not answer. */
  shortfall: standbyProblemSchema.optional(),
  /**
   * The keys and hash fields that were lost because they expired after `reachedMs`.
   * Absent if there were none, or if they were not counted. Needs feature level 5.
   */
  expired: expiredSchema.optional(),
});

export const standbyReportSchema = z.object({
  /** A random id that each replicator process generates at startup. */
  run: z.string().regex(/^[0-9a-f]{16}$/),
  /** The replicator's claim on the slots, or 0. The manager ignores the report if it has recently seen a higher claim. */
  claim: countSchema,
  /** The table whose slots the replicator has asked. A report about an earlier table of the same name is ignored. */
  tableId: countSchema.optional(),
  source: standbySourceSchema.optional(),
  /** Whether the table has reached a cut and every slot still has its data. Absent until the replicator has asked the slots. */
  isFilled: z.boolean().optional(),
  /** The source's moment at which the table can be promoted without the archive. Absent while there is none. */
  reachedMs: countSchema.optional(),
  /** The progress of copying slots, during the first fill or a repair. */
  copy: z
    .object({
      cause: z.enum(["Fill", "Gap", "LostWrites"]),
      doneSlots: countSchema,
      totalSlots: countSchema,
      copiedBytes: countSchema,
    })
    .optional(),
  problem: standbyProblemSchema.optional(),
  /** Every slot is sealed. The manager opens the table for writes. */
  promoted: promotedSchema.optional(),
  /** With `promoted`: `tagOfPromotion` of the request for which the slots were sealed. Seals of 0.4.0 have none. */
  promotionTag: countSchema.optional(),
  /** The result of the `check` that the manager's previous reply requested. */
  checked: z.object({ moment: promotionMomentSchema, problem: standbyProblemSchema.optional() }).optional(),
  /** The source's newest description says `readOnly`. */
  isSourceReadOnly: z.literal(true).optional(),
});
export type StandbyReport = z.infer<typeof standbyReportSchema>;

export const standbyReplySchema = z.object({
  epoch: countSchema,
  /** Absent until the manager knows the source's slot layout. */
  tableId: countSchema.optional(),
  spec: standbySpecSchema,
  /**
   * The source table as the manager has stored it, without `firstKeys`.
   * If the metadata were rebuilt from the nodes, it has only `slots` and `hashSeed`.
   */
  source: standbySourceSchema.partial().optional(),
  /** The highest claim that was reported in the last few seconds, or 0. A replicator with a lower claim backs off. */
  activeClaim: countSchema.optional(),
  /** Asks the replicator to check whether the table can be promoted to this moment. */
  check: promotionMomentSchema.optional(),
  /** The replicator has nothing more to do. */
  isPromoted: z.boolean(),
});
export type StandbyReply = z.infer<typeof standbyReplySchema>;

/** `standby` of a table's status. */
export const standbyStatusSchema = z.object({
  /** `Waiting`: the source is not known yet. */
  state: z.enum(["Waiting", "Filling", "Following", "Repairing", "Promoting", "Promoted"]),
  reachedMs: countSchema.optional(),
  /** The time from `reachedMs` until now, which includes `delaySeconds`. Absent once the table is promoted. */
  lagSeconds: countSchema.optional(),
  promotedMs: countSchema.optional(),
  /** When the replicator last reported to this manager. */
  reportedMs: countSchema.optional(),
  copy: standbyReportSchema.shape.copy,
  problem: standbyProblemSchema.optional(),
  shortfall: standbyProblemSchema.optional(),
  expired: expiredSchema.optional(),
  /** The source has `leaders: Together`. Absent once the table is promoted. */
  isSourceTogether: z.literal(true).optional(),
  /** The source had `orderedKeys` when the standby was created. It stays after the promotion. */
  isSourceOrdered: z.literal(true).optional(),
  isSourceReadOnly: standbyReportSchema.shape.isSourceReadOnly,
});
export type StandbyStatus = z.infer<typeof standbyStatusSchema>;

/** `standby` of a table's record. Metadata that were rebuilt from the nodes lack it. */
export const storedStandbySchema = z.object({
  /** The source is not known yet, so the table's shape is a placeholder and no topology has the table. */
  isWaiting: z.literal(true).optional(),
  /** Only these fields of the source are stored here. The others, such as the slot count, equal the standby's own. */
  source: standbySourceSchema.pick({ clusterId: true, folder: true, leaders: true, orderedKeys: true }).optional(),
  promoted: promotedSchema.extend({ atMs: countSchema }).optional(),
});
export type StoredStandby = z.infer<typeof storedStandbySchema>;

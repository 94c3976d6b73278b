/**
 * Standby tables in the manager's API: what is wanted, what the replicator reports, and the status
 * (docs/formats/metadata.md, "Standby tables"). Times are milliseconds since 1970.
 */

import { z } from "zod";
import { anySlotCountSchema, clusterIdSchema, countSchema, splitKeysSchema, tableNameSchema } from "../schemas.ts";
import { backupNameSchema, MAX_PROBLEM_LENGTH } from "./backup-api.ts";

export const STANDBY_REPORT_INTERVAL_MS = 500;
/**
 * The highest `delaySeconds` of a standby, which is 30 days.
 * The source's backup retention must be longer than the standby's delay.
 */
export const MAX_DELAY_SECONDS = 30 * 86_400;

/**
 * The moment to which a standby is promoted: either a named `backup` or a time (`timeMs`).
 * If neither is set, the promotion applies everything in the archive.
 */
export const promotionMomentSchema = z.object({ backup: backupNameSchema.optional(), timeMs: countSchema.optional() });
export type PromotionMoment = z.infer<typeof promotionMomentSchema>;

const promotionSchema = promotionMomentSchema.extend({
  /** What the promotion does with expiries. By default it keeps them. */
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
  /** Set if the source is a Hash table with ordered keys. */
  orderedKeys: z.literal(true).optional(),
  /** Set if the source has approximate key counts. A standby must have the same, so this is not stored. */
  keyCount: z.literal("Approximate").optional(),
});
export type StandbySource = z.infer<typeof standbySourceSchema>;

/** A standby's problem. `reason` is in CamelCase, for use in a Kubernetes condition. `message` gives the cause and the remedy. */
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
   * Absent if there were none, or if they were not counted.
   */
  expired: expiredSchema.optional(),
});

export const standbyReportSchema = z.object({
  /** A random id that each replicator process generates at startup. */
  run: z.string().regex(/^[0-9a-f]{16}$/),
  /** The replicator's claim on the slots, or 0. The manager ignores the report if it has recently seen a higher claim. */
  claim: countSchema,
  /**
   * The id of the standby table that this report is about.
   * It lets the manager ignore a report about a deleted table of the same name.
   */
  tableId: countSchema.optional(),
  source: standbySourceSchema.optional(),
  /**
   * Whether the standby has a full copy of the source: it has reached a cut, and no slot has lost its data since.
   * Absent until the replicator has read the state of the slots.
   */
  isFilled: z.boolean().optional(),
  /**
   * The time in the source's history that the standby has reached.
   * It can be promoted to this time even if the archive is unavailable.
   * Absent while there is no such time.
   */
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
  /** The result of the promotion, sent once the replicator has sealed every slot. The manager then opens the table for writes. */
  promoted: promotedSchema.optional(),
  /**
   * Identifies the promotion request for which the slots were sealed (see `tagOfPromotion`).
   * It is sent with `promoted`, unless release 0.4.0 sealed the slots.
   */
  promotionTag: countSchema.optional(),
  /** The result of the `check` that the manager's previous reply requested. */
  checked: z.object({ moment: promotionMomentSchema, problem: standbyProblemSchema.optional() }).optional(),
  /** Set if the source table is `readOnly`, according to its newest description in the archive. */
  isSourceReadOnly: z.literal(true).optional(),
});
export type StandbyReport = z.infer<typeof standbyReportSchema>;

export const standbyReplySchema = z.object({
  epoch: countSchema,
  /** The standby table's id. Absent until the manager knows the source's slot layout. */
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
  /** Whether the table has been promoted, which ends the replicator's work. */
  isPromoted: z.boolean(),
});
export type StandbyReply = z.infer<typeof standbyReplySchema>;

/** `standby` of a table's status. */
export const standbyStatusSchema = z.object({
  /** The standby's phase. `Waiting` means that the replicator has not reported the source table's layout yet. */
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

/** The field `standby` of a table's record in the metadata store. It is lost if the metadata are rebuilt from the nodes. */
export const storedStandbySchema = z.object({
  /**
   * Set until the replicator reports the source's slot layout. Meanwhile, the stored layout is a placeholder, and the table is
   * left out of the topology.
   */
  isWaiting: z.literal(true).optional(),
  /** The source table. Fields that equal the standby's own, such as the slot count, are not stored again here. */
  source: standbySourceSchema.pick({ clusterId: true, folder: true, leaders: true, orderedKeys: true }).optional(),
  promoted: promotedSchema.extend({ atMs: countSchema }).optional(),
});
export type StoredStandby = z.infer<typeof storedStandbySchema>;

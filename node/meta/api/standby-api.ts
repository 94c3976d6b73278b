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
  /** Absent: keep. It is stored from feature level 5 on. */
  expiries: z.enum(["shift", "drop"]).optional(),
  /** Opens the table although it cannot advance, a follower lags, or its slots cannot be brought to one moment. */
  acceptsLoss: z.literal(true).optional(),
});
export type Promotion = z.infer<typeof promotionSchema>;

/** `replicaOf` of a table's spec. How to reach the store is the replicator's own matter. */
export const standbySpecSchema = z.object({
  /** For people. */
  url: z.string().max(2048),
  table: tableNameSchema,
  delaySeconds: countSchema.max(MAX_DELAY_SECONDS),
  promote: promotionSchema.optional(),
  /** What the manifest states. `slots` and `splitKeys` must be the source's, and `leaders` overrides the source's. */
  shape: z
    .object({
      slots: anySlotCountSchema.optional(),
      splitKeys: splitKeysSchema.optional(),
      leaders: z.enum(["Spread", "Together"]).optional(),
    })
    .optional(),
});
export type StandbySpec = z.infer<typeof standbySpecSchema>;

/** The source table, from its description in the archive. The first one that is reported holds for good. */
const standbySourceSchema = z.object({
  clusterId: clusterIdSchema,
  /** The table's folder in the archive. */
  folder: z.string().max(128),
  slots: countSchema.min(1).max(16_384),
  hashSeed: z.string().regex(/^[0-9a-f]{16}$/),
  /** Of a Range table: each slot's first key in base64, by slot number. */
  firstKeys: z.array(z.string()).max(16_384).optional(),
  leaders: z.literal("Together").optional(),
  /** Of a Hash table. It is stored from feature level 5 on. */
  orderedKeys: z.literal(true).optional(),
});
export type StandbySource = z.infer<typeof standbySourceSchema>;

/** `reason` is CamelCase, for a condition. `message` has the cause and the remedy. */
const standbyProblemSchema = z.object({ reason: z.string().max(64), message: z.string().max(MAX_PROBLEM_LENGTH) });
export type StandbyProblem = z.infer<typeof standbyProblemSchema>;

/** Whether a standby can be promoted to a moment. Without a problem, an answer says that it can. */
export const momentCheckSchema = z.object({ isAnswered: z.boolean(), problem: standbyProblemSchema.optional() });
export type MomentCheck = z.infer<typeof momentCheckSchema>;

const expiredSchema = z.object({ keyCount: countSchema, fieldCount: countSchema });

const promotedSchema = z.object({
  /** The source's moment at which the table was opened. */
  reachedMs: countSchema,
  /** What the promotion could not apply, such as the rest of an archive that did not answer. */
  shortfall: standbyProblemSchema.optional(),
  /** What is gone because its expiry has passed since that moment, if that was counted and is not nothing. From feature level 5 on. */
  expired: expiredSchema.optional(),
});

export const standbyReportSchema = z.object({
  /** Drawn by each replicator process at its start. */
  run: z.string().regex(/^[0-9a-f]{16}$/),
  /** The replicator's claim on the slots, or 0. A report with a lower one than a recent report's is ignored. */
  claim: countSchema,
  /** The table whose slots the replicator has asked. A report about an earlier table of the same name is ignored. */
  tableId: countSchema.optional(),
  source: standbySourceSchema.optional(),
  /** Whether the table has reached a cut and every slot still has its data. Absent until the replicator has asked the slots. */
  isFilled: z.boolean().optional(),
  /** The source's moment at which the table can be promoted without the archive. Absent while there is none. */
  reachedMs: countSchema.optional(),
  /** While slots are copied, at first or again. */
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
  /** The answer to the reply's `check`. */
  checked: z.object({ moment: promotionMomentSchema, problem: standbyProblemSchema.optional() }).optional(),
  /** The source's newest description says `readOnly`. */
  isSourceReadOnly: z.literal(true).optional(),
});
export type StandbyReport = z.infer<typeof standbyReportSchema>;

export const standbyReplySchema = z.object({
  epoch: countSchema,
  /** Absent until the table has its shape. */
  tableId: countSchema.optional(),
  spec: standbySpecSchema,
  /** The recorded source, without `firstKeys`. It has only the slots and the hash seed after the metadata were rebuilt from the nodes. */
  source: standbySourceSchema.partial().optional(),
  /** The highest claim that was reported in the last few seconds, or 0. A replicator with a lower one stands back. */
  activeClaim: countSchema.optional(),
  /** Somebody asks whether the table can be promoted to this moment. */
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
  /** From `reachedMs` to now, so it includes the delay. Absent once the table is promoted. */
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
  /** The rest of the source's description is the table's own shape. */
  source: standbySourceSchema.pick({ clusterId: true, folder: true, leaders: true, orderedKeys: true }).optional(),
  promoted: promotedSchema.extend({ atMs: countSchema }).optional(),
});
export type StoredStandby = z.infer<typeof storedStandbySchema>;

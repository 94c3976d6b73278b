/** The schemas of what the page sends (console/api/views.ts). Pure. */

import { z } from "zod";
import { backupNameSchema } from "../../../node/meta/api/backup-api.ts";
import { MAX_RANGES, MEASURES, MIN_RANGES } from "../../../node/meta/api/ranges-api.ts";
import { MAX_TABLES, nodeNameSchema, tableNameSchema } from "../../../node/meta/schemas.ts";
import type { Action, Confirmation, ManifestChange, SessionRequest, SplitRequest } from "../../api/views.ts";

const numberSchema = z.number("must be a whole number");
const secretSchema = z.string().max(128);

export const sessionRequestSchema: z.ZodType<SessionRequest> = z.strictObject({ token: secretSchema });

export const confirmationSchema: z.ZodType<Confirmation> = z.strictObject({ confirmation: secretSchema });

export const actionSchema: z.ZodType<Action> = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.enum(["handOver", "undoHandOver", "drain", "undoDrain"]), node: nodeNameSchema }),
  z.strictObject({ kind: z.enum(["rebalance", "cancelMoves"]) }),
  z.strictObject({
    kind: z.literal("backUp"),
    name: backupNameSchema,
    tables: z.array(tableNameSchema).min(1).max(MAX_TABLES).optional(),
  }),
]);

const RANGE_COUNT_FAULT = `must be a number from ${MIN_RANGES} to ${MAX_RANGES}`;

export const splitRequestSchema: z.ZodType<SplitRequest> = z.strictObject({
  table: tableNameSchema,
  count: z.int(RANGE_COUNT_FAULT).min(MIN_RANGES, RANGE_COUNT_FAULT).max(MAX_RANGES, RANGE_COUNT_FAULT),
  by: z.enum(MEASURES),
});

/** Checks only the types. manifests.ts checks the values against the schemas of the custom resources. */
export const manifestChangeSchema: z.ZodType<ManifestChange> = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.literal("nodes"), count: numberSchema }),
  z.strictObject({ kind: z.literal("replicas"), table: tableNameSchema, replicas: numberSchema }),
  z.strictObject({ kind: z.literal("mode"), table: tableNameSchema, mode: z.string("must not be empty") }),
  z.strictObject({
    kind: z.literal("quota"),
    table: tableNameSchema,
    maxBytes: z.string().optional(),
    maxOpsPerSecond: numberSchema.optional(),
    evictionPolicy: z.string().optional(),
  }),
]);

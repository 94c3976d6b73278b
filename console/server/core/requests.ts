/** The schemas of what the page sends (console/api/views.ts). Pure. */

import { z } from "zod";
import { backupNameSchema } from "../../../node/meta/backup-api.ts";
import { MAX_TABLES, nodeNameSchema, tableNameSchema } from "../../../node/meta/schemas.ts";
import type { Action, Confirmation, ManifestChange, SessionRequest } from "../../api/views.ts";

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

/** The resources' own schemas check the values (manifests.ts). */
export const manifestChangeSchema: z.ZodType<ManifestChange> = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.literal("nodes"), count: z.number() }),
  z.strictObject({ kind: z.literal("replicas"), table: tableNameSchema, replicas: z.number() }),
  z.strictObject({
    kind: z.literal("quota"),
    table: tableNameSchema,
    maxBytes: z.string().optional(),
    maxOpsPerSecond: z.number().optional(),
    evictionPolicy: z.string().optional(),
  }),
]);

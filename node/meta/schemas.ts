/**
 * The schemas that the topology document, the manager's API and the manager's stored records share.
 * Every string, list and number has a limit. A value beyond its limit is refused with an error that names the field's path.
 */

import { z } from "zod";
import { MAX_PASSWORDS_OF_USER } from "./acl/rules.ts";
import type { ClusterId, NodeId, ReplicaId, TableId } from "./ids.ts";
import type { LeaseRules } from "./lease-rules.ts";
import { REDIS_SLOT_COUNT } from "./slot.ts";
import { findSplitKeyFault, MAX_SPLIT_KEY_BYTES } from "./tables/split-keys.ts";
import { TABLE_MODULES } from "./tables/table-modules.ts";
import { TABLE_PRIORITIES } from "./tables/table-priority.ts";
import { EVICTION_POLICIES, type TableQuota } from "./tables/table-quota.ts";
import {
  MAX_RULES_LENGTH,
  MAX_USER_NAME_LENGTH,
  MAX_USERS_OF_TABLE,
  type TableUser,
  USER_NAME_PATTERN,
} from "./tables/table-users.ts";
import { MAX_REPLICAS, REPLICA_ID_LIMIT } from "./topology/assignment-codec.ts";
import { type Gap, MAX_GAPS } from "./topology/gaps.ts";

export const startIdSchema = z.string().regex(/^[0-9a-f]{32}$/, "must be 32 lower-case hex digits");
export const clusterIdSchema = startIdSchema as unknown as z.ZodType<ClusterId>;
export const nodeIdSchema = startIdSchema as unknown as z.ZodType<NodeId>;
export const tableIdSchema = z.int().min(1).max(0xffffffff) as unknown as z.ZodType<TableId>;
export const replicaIdSchema = z
  .int()
  .min(1)
  .max(REPLICA_ID_LIMIT - 1) as unknown as z.ZodType<ReplicaId>;

/** A non-negative integer, such as an epoch, term, index or generation. */
export const countSchema = z.int().min(0);
/** The ranges of epochs or table ids that the managers have skipped, each as `[first, last]` (topology/gaps.ts). */
export const gapsSchema = z.array(z.tuple([countSchema, countSchema])).max(MAX_GAPS) satisfies z.ZodType<Gap[]>;
export const portSchema = z.int().min(1).max(65535);
/** A host name, roughly as in RFC 1035, or an IP address. */
export const hostSchema = z
  .string()
  .min(1)
  .max(253)
  .regex(/^[0-9A-Za-z.:_[\]-]+$/, "must be a host name or an address");
export const nodeNameSchema = z
  .string()
  .min(1, "must not be empty")
  .max(253, "must have at most 253 characters")
  .regex(/^[0-9A-Za-z]([0-9A-Za-z._-]*[0-9A-Za-z])?$/, "must be letters, digits, '.', '_' and '-'");
export const zoneSchema = z.string().max(63);
export const urlSchema = z
  .string()
  .max(512)
  .regex(/^https?:\/\/[^\s/]+$/, "must be like http://host:port");
/** `admin` is the administrator's user name, so no table may have it. */
export const tableNameSchema = z
  .string()
  .min(1, "must not be empty")
  .max(63, "must have at most 63 characters")
  .regex(/^[0-9A-Za-z]([0-9A-Za-z._-]*[0-9A-Za-z])?$/, "must be letters, digits, '.', '_' and '-'")
  .refine((name) => name !== "admin", "'admin' is reserved for the administrator");
/** The error message for an invalid slot count of a table with hash distribution. */
export const HASH_SLOTS_FAULT = "must be a power of two from 1 to 16384";
/** The slot count of any table. A Range table has as many slots as ranges. */
export const anySlotCountSchema = z.int().min(1).max(REDIS_SLOT_COUNT);
export const splitKeysSchema = z
  .array(z.string({ error: "must be a string: put the key in quotes" }))
  .superRefine((keys, context) => {
    const { index, message } = findSplitKeyFault(keys) ?? {};
    if (message !== undefined) context.addIssue({ code: "custom", path: index === undefined ? [] : [index], message });
  });
export const firstKeysSchema = z
  .array(z.base64().max(4 * Math.ceil(MAX_SPLIT_KEY_BYTES / 3)))
  .max(REDIS_SLOT_COUNT)
  .readonly();
export const replicaCountSchema = z.int().min(1).max(MAX_REPLICAS);
export const minInSyncSchema = z
  .int()
  .min(0)
  .max(MAX_REPLICAS - 1);
const passwordHashSchema = z.string().regex(/^[0-9a-f]{64}$/, "must be 64 lower-case hex digits");
/**
 * The SHA-256 hash of each accepted password. There is normally one, or two during a rotation.
 * The limit of four allows for overlapping rotations.
 */
export const passwordHashesSchema = z.array(passwordHashSchema).max(4);
/**
 * A bound on the entries of `nodeConfig`, so that a bug cannot grow the topology without limit.
 * It exceeds the number of existing options.
 */
const MAX_NODE_OPTIONS = 64;
/** Live options that all nodes of a cluster have, by name, as they were written (`256Mi`, `everysec`). */
export const nodeConfigSchema = z
  .record(
    z.string().regex(/^[a-z][A-Za-z0-9]{0,63}$/, "must be the name of an option, such as maxClients"),
    z.string().max(256),
  )
  .refine((config) => Object.keys(config).length <= MAX_NODE_OPTIONS, `has more than ${MAX_NODE_OPTIONS} options`);
export const consistencySchema = z.enum(["Asynchronous", "Consistent"]);
export const clientRoutingSchema = z.enum(["Forward", "Redirect", "Standalone"]);
export const userNameSchema = z
  .string()
  .min(1)
  .max(MAX_USER_NAME_LENGTH)
  .regex(USER_NAME_PATTERN, "must be letters, digits, '.' and '-'");
const specUserSchema = z.object({
  name: userNameSchema,
  rules: z.string().max(MAX_RULES_LENGTH),
  passwordHashes: z.array(passwordHashSchema).max(MAX_PASSWORDS_OF_USER).readonly(),
  readFrom: z.literal("Local").optional(),
  isDeclared: z.literal(true).optional(),
});
export const specUsersSchema = z.array(specUserSchema).max(MAX_USERS_OF_TABLE).readonly();
const tableUserSchema = specUserSchema.extend({ id: countSchema.optional() }) satisfies z.ZodType<TableUser>;
export const tableUsersSchema = z.array(tableUserSchema).max(MAX_USERS_OF_TABLE).readonly();
export const tableQuotaSchema = z.object({
  maxBytes: z.int().min(1).optional(),
  maxOpsPerSecond: z.int().min(1).optional(),
  evictionPolicy: z.enum(EVICTION_POLICIES).optional(),
  maxConnections: z.int().min(1).optional(),
}) satisfies z.ZodType<TableQuota>;
export const storedPrioritySchema = z.enum(TABLE_PRIORITIES).exclude(["Normal"]);
export const tableModulesSchema = z.array(z.enum(TABLE_MODULES)).min(1).max(TABLE_MODULES.length).readonly();
export const nodeStateSchema = z.enum(["active", "draining", "retired"]);
/** The largest cluster that the tests run (`make sim PART=large`). A larger one is accepted with a warning. */
export const SUPPORTED_NODES = 100;
/**
 * The longest list of nodes. A spec can ask for only 256 nodes,
 * but a list may also contain retired nodes that still hold a lost replica.
 */
export const MAX_NODES = 1024;
export const MAX_TABLES = 4096;
export const MAX_MANAGERS = 16;

export const leaseRulesSchema = z.object({
  granters: z.array(nodeIdSchema).max(MAX_NODES),
  sinceEpoch: countSchema,
  formerGranters: z.array(nodeIdSchema).max(MAX_NODES).optional(),
  bars: z.record(startIdSchema, z.object({ epoch: countSchema, isLifted: z.boolean() })),
  detectionMs: countSchema,
}) satisfies z.ZodType<LeaseRules>;

export const copyLimitsSchema = z.object({
  bandwidthMiBps: z.int().min(1).max(10_000),
  maxConcurrentMoves: z.int().min(1).max(64),
});

/**
 * The schema of PikaTable (pkt), a named, isolated keyspace of a cluster. The TypeScript type, the static defaults and the CRD
 * with its field descriptions all derive from it. The CEL validation rules are in table/rules.ts.
 */

import { z } from "zod";
import { splitKeysSchema, userNameSchema } from "../../../node/meta/schemas.ts";
import { KEY_COUNTS } from "../../../node/meta/tables/key-count.ts";
import { MAX_SPLIT_KEY_BYTES, MAX_SPLIT_KEYS } from "../../../node/meta/tables/split-keys.ts";
import { TABLE_MODULES } from "../../../node/meta/tables/table-modules.ts";
import { TABLE_PRIORITIES } from "../../../node/meta/tables/table-priority.ts";
import { EVICTION_POLICIES } from "../../../node/meta/tables/table-quota.ts";
import { MAX_RULES_LENGTH } from "../../../node/meta/tables/table-users.ts";
import { restoreSpec } from "./backup.ts";
import {
  API_VERSION,
  ATOMIC_LIST,
  listMap,
  nameRef,
  objectMeta,
  quantity,
  resourceName,
  secretKeyRef,
  withRules,
} from "./fields.ts";
import { OPEN_EXCLUDES_PASSWORD } from "./table/access.ts";
import { findReplicationFault, TWO_REPLICAS_FAULT } from "./table/consistency.ts";
import { tableDeliverTo, userDeliverTo } from "./table/delivery.ts";
import { DEFAULT_SLOTS, findDistributionFault } from "./table/distribution.ts";
import { findKeyCountFault } from "./table/key-count.ts";
import { LEADERS } from "./table/leaders.ts";
import { findStandbyFaults, replicaOfSpec, STANDBY_SPEC_RULES } from "./table/replica-of.ts";
import {
  EVICTION_NEEDS_LIMIT,
  QUOTA_RULES,
  SPLIT_KEY_RULES,
  SPLIT_KEYS_RULES,
  TABLE_SPEC_RULES,
  USER_RULES,
} from "./table/rules.ts";

/** The allowed values of `spec.slots`: the powers of two from 1 to 16384. */
const SLOT_COUNTS = Array.from({ length: 15 }, (_, power) => 2 ** power);

const tableName = resourceName.refine((name) => name !== "admin", {
  message: "may not be 'admin': AUTH admin is the administrator",
});

/** The maximum length of `spec.users`. It is half of a table's user limit, to leave room for users created by ACL SETUSER. */
const MAX_DECLARED_USERS = 128;

const connectionSecret = z
  .string()
  .max(253)
  .regex(/^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$/, "must be the name of a Secret")
  .optional();

const user = z
  .strictObject({
    name: userNameSchema.describe("Name of the user. It logs in as <table>_<name>."),
    passwordSecretRef: secretKeyRef.describe(
      "Password of the user. A password under <key>-previous in the same Secret is accepted too.",
    ),
    rules: z
      .string()
      .max(MAX_RULES_LENGTH)
      .describe(
        "Redis ACL rules without passwords, such as +@read ~app:*. The user starts with no rights, and is on unless the rules say off.",
      ),
    readFrom: z
      .enum(["Leader", "Local"])
      .optional()
      .describe(
        "With Local, the node that the user is connected to answers its reads if that node has a fresh replica. Such a read can be a second old, so do not use it for locks or queues. Defaults to Leader.",
      ),
    connectionSecret: connectionSecret.describe(
      "Name of a Secret that the operator maintains with this user's login, like the table's connectionSecret.",
    ),
    deliverTo: userDeliverTo,
  })
  .meta(withRules(USER_RULES))
  .describe("A user of the table.");

const users = z
  .array(user)
  .max(MAX_DECLARED_USERS)
  .superRefine((list, context) => {
    for (const [index, { name }] of list.entries()) {
      if (list.findIndex((other) => other.name === name) === index) continue;
      context.addIssue({ code: "custom", path: [index, "name"], message: "another user has this name" });
    }
  })
  .meta(listMap("name"))
  .describe("Users with limited rights in this table.");

const quota = z
  .strictObject({
    maxBytes: quantity
      .optional()
      .describe("Maximum size of the keys and values of one replica, uncompressed. If unset, there is no limit."),
    maxOpsPerSecond: z
      .int()
      .min(1)
      .optional()
      .describe("Maximum number of commands per second at all nodes together. Further commands are delayed."),
    evictionPolicy: z
      .enum(EVICTION_POLICIES)
      .optional()
      .describe(
        "Which keys are deleted at maxBytes, as Redis's maxmemory-policy. Defaults to noeviction, which refuses writes with OOM instead.",
      ),
    maxConnections: z
      .int()
      .min(1)
      .optional()
      .describe("Maximum number of the table's client connections at each node. Further ones are refused."),
  })
  .refine(({ maxBytes, evictionPolicy = "noeviction" }) => evictionPolicy === "noeviction" || maxBytes !== undefined, {
    message: EVICTION_NEEDS_LIMIT,
    path: ["evictionPolicy"],
  })
  .meta(withRules(QUOTA_RULES))
  .describe("Limits of the table.");

/**
 * The schema of `spec.splitKeys`. The limits in `.meta()` are enforced only by the API server, through the CRD.
 * Our own code validates with `splitKeysSchema`, which gives better messages and measures keys in bytes.
 */
const splitKeys = splitKeysSchema
  .meta({
    ...ATOMIC_LIST,
    ...withRules(SPLIT_KEYS_RULES),
    minItems: 1,
    maxItems: MAX_SPLIT_KEYS,
    items: { type: "string", minLength: 1, maxLength: MAX_SPLIT_KEY_BYTES, ...withRules(SPLIT_KEY_RULES) },
  })
  .describe(
    "With distribution Range, the first key of each range but the first: n keys make n + 1 ranges. Each has 1 to 256 bytes, and they ascend by their UTF-8 bytes. They cannot be changed.",
  );

/** `spec` of a PikaTable. */
export const tableSpec = z
  .strictObject({
    clusterRef: nameRef.describe("The PikaCluster that holds the table. It cannot be changed."),
    tableName: z
      .union([z.literal(""), tableName])
      .default("")
      .describe(
        "Name of the table in the cluster, which clients send as the user name in AUTH. Defaults to metadata.name.",
      ),
    slots: z
      .int()
      .refine((count) => SLOT_COUNTS.includes(count), { message: "must be a power of two from 1 to 16384" })
      .meta({ enum: SLOT_COUNTS })
      .default(DEFAULT_SLOTS)
      .describe(
        "Number of slots, a power of two. It cannot be changed. A table with one slot behaves like a single Redis server. Ignored with distribution Range. A standby has the slots of its source.",
      ),
    replicas: z
      .int()
      .min(1)
      .max(7)
      .optional()
      .describe(
        "Number of replicas of each slot, including the leader. Defaults to 2, or to 1 in a cluster with one node. A consistent table defaults to 3 and cannot have 2.",
      ),
    replication: z
      .enum(["Synchronous", "Asynchronous"])
      .optional()
      .describe(
        "Synchronous acknowledges a write once the leader has synced it to disk and every in-sync follower has it. Asynchronous acknowledges it at once, and can lose it in a failure. Defaults to Synchronous. It can be changed.",
      ),
    minInSyncReplicas: z
      .int()
      .min(0)
      .max(6)
      .optional()
      .describe(
        "With fewer in-sync followers than this, a synchronous table refuses writes. Must be less than replicas. Defaults to 0. It excludes replication Asynchronous, and has no effect in a consistent table.",
      ),
    consistency: z
      .enum(["Asynchronous", "Consistent"], {
        error: ({ input }) =>
          input === "Synchronous" ? "cannot be Synchronous: leave it out, or set replication instead" : undefined,
      })
      .optional()
      .describe(
        "Consistent acknowledges a write once a majority of the replicas has synced it, and lets the replicas elect their leader. Asynchronous is the same as leaving the field out: replication then decides, and defaults to Synchronous. It can be changed.",
      ),
    distribution: z
      .enum(["Hash", "Range"])
      .default("Hash")
      .describe(
        "How keys are spread over slots. Hash uses Redis Cluster's rule. Range gives each slot a range of keys between two splitKeys, and implies orderedKeys. It cannot be changed.",
      ),
    splitKeys: splitKeys.optional(),
    orderedKeys: z
      .boolean()
      .optional()
      .describe(
        "Keeps an ordered index of the keys, so that KEYS and SCAN with a prefix and the range commands read only what they return. It can be changed, and the index is built in the background. Defaults to false, to true with distribution Range, and to the source's value in a standby.",
      ),
    keyCount: z
      .enum(KEY_COUNTS)
      .optional()
      .describe(
        "Approximate overwrites strings without reading them from disk. DBSIZE and the table's size can then be too high, and expired keys are removed later. It excludes quota.maxBytes and ordered keys. Defaults to Exact. It cannot be changed.",
      ),
    passwordSecretRef: secretKeyRef
      .optional()
      .describe(
        "Password of the table. A password under <key>-previous in the same Secret is accepted too. If unset, an existing table keeps its password, and a new one gets a generated password. Under pika up, a new table gets none.",
      ),
    access: z
      .enum(["Open"])
      .optional()
      .describe(
        "Open lets anybody who can connect use the table, and removes the password that it had. It excludes passwordSecretRef. A new standby needs one of the two.",
      ),
    connectionSecret: connectionSecret.describe(
      "Name of a Secret that the operator maintains for applications, with host, port, username, password, combined-password, uri, url and ca.crt. Defaults to <PikaTable>-connection if the operator generated the table's password. Otherwise, or if empty, there is no such Secret.",
    ),
    connectionSecretOmitsSsl: z
      .boolean()
      .optional()
      .describe(
        "Leaves the key ssl out of the connection Secrets of the table and its users. Spring Boot 3.1 and later needs this with Spring Cloud Bindings. Defaults to false.",
      ),
    deliverTo: tableDeliverTo,
    users: users.optional(),
    clientRouting: z
      .enum(["Forward", "Redirect", "Standalone"])
      .default("Forward")
      .describe(
        "Forward sends a command on to the slot's leader. Redirect redirects the client, as Redis Cluster does. Standalone forwards, and describes the table as one Redis without cluster support.",
      ),
    redisVersion: z
      .enum(["7.0", "7.4"], { error: 'must be "7.0" or "7.4", in quotes' })
      .optional()
      .describe("The Redis version that the table reports, and whose reply formats it uses. Defaults to 7.0."),
    modules: z
      .array(z.enum(TABLE_MODULES))
      .max(TABLE_MODULES.length)
      .meta(ATOMIC_LIST)
      .optional()
      .describe(
        "The modules that MODULE LIST, HELLO and INFO name, for libraries that look there: json as ReJSON, and bloom as bf. The JSON and BF commands work without it. It can be changed.",
      ),
    quota: quota.optional(),
    priority: z
      .enum(TABLE_PRIORITIES)
      .optional()
      .describe(
        "Weight of the table when tables compete for a node's thread: 1 for Low, 4 for Normal and 16 for High. It can be changed. Defaults to Normal.",
      ),
    readOnly: z
      .boolean()
      .optional()
      .describe(
        "If true, all nodes refuse writes with a READONLY error. The condition ReadOnly says when that is in force. Keys still expire. It can be changed. Defaults to false.",
      ),
    leaders: z
      .enum(LEADERS)
      .optional()
      .describe(
        "Together gives all slots one leader, so commands over any keys are atomic, as in one Redis. Spread distributes the slots over all nodes, for a table that outgrows one. A new table defaults to Together, to Spread with clientRouting Redirect or distribution Range, and to its source's value with restore or replicaOf. If unset, an existing table keeps its value. It can be changed unless the table is consistent.",
      ),
    placement: z
      .strictObject({
        zones: z
          .array(z.string().max(63))
          .max(16)
          .meta(ATOMIC_LIST)
          .optional()
          .describe("Zones that may hold the table. If empty, all zones may."),
        nodes: z
          .array(z.string().max(63))
          .max(256)
          .meta(ATOMIC_LIST)
          .optional()
          .describe("Nodes that may hold the table, by pod name. If empty, all nodes may."),
      })
      .optional()
      .describe("Restricts the table to nodes that both lists allow. Replicas move when this changes."),
    restore: restoreSpec.optional(),
    replicaOf: replicaOfSpec.optional(),
    deletionPolicy: z
      .enum(["Retain", "Delete"])
      .default("Retain")
      .describe(
        "Whether to keep or delete the data when the PikaTable is deleted. They are always kept if another PikaTable waits to adopt them. Apply Retain before you rename a PikaTable, because a tool that prunes before it applies would delete the data.",
      ),
  })
  .meta(withRules([...TABLE_SPEC_RULES, ...STANDBY_SPEC_RULES]))
  .describe("Desired state of the table.");

export const pikaTable = z
  .strictObject({
    apiVersion: z.literal(API_VERSION),
    kind: z.literal("PikaTable"),
    metadata: objectMeta,
    spec: tableSpec,
    status: z.unknown().optional(),
  })
  .refine((table) => table.spec.tableName !== "" || table.metadata.name !== "admin", {
    message: "may not be 'admin': AUTH admin is the administrator",
    path: ["metadata", "name"],
  })
  .refine(({ spec }) => spec.consistency !== "Consistent" || spec.replicas !== 2, {
    message: TWO_REPLICAS_FAULT,
    path: ["spec", "replicas"],
  })
  .refine(({ spec }) => spec.access === undefined || spec.passwordSecretRef === undefined, {
    message: OPEN_EXCLUDES_PASSWORD,
    path: ["spec", "access"],
  })
  .superRefine(({ spec }, context) => {
    const fault = findDistributionFault(spec) ?? findKeyCountFault(spec);
    if (fault) context.addIssue({ code: "custom", path: ["spec", ...fault.field.split(".")], message: fault.message });
    const ofMode = findReplicationFault(spec);
    if (ofMode) context.addIssue({ code: "custom", path: ["spec", "replication"], message: ofMode });
    for (const { path, message } of findStandbyFaults(spec))
      context.addIssue({ code: "custom", path: ["spec", ...path], message });
  });

/** A PikaTable with its defaults filled in. */
export type PikaTable = z.infer<typeof pikaTable>;

/** The table's name in the cluster. */
export function nameOfTable(table: PikaTable): string {
  return table.spec.tableName === "" ? table.metadata.name : table.spec.tableName;
}

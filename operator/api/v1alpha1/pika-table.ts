/**
 * PikaTable (pkt): a named, isolated keyspace of a cluster. The schema is the source of the type, of the static defaults
 * and of the CRD; field descriptions go into it. What it says beyond types is in table-rules.ts.
 */

import { z } from "zod";
import { restoreSpec } from "./backup.ts";
import { TWO_REPLICAS_FAULT } from "./consistency.ts";
import {
  API_VERSION,
  ATOMIC_LIST,
  nameRef,
  objectMeta,
  quantity,
  resourceName,
  secretKeyRef,
  withRules,
} from "./fields.ts";
import { TABLE_SPEC_RULES } from "./table-rules.ts";

/** 1, 2, 4 … 16384. */
const SLOT_COUNTS = Array.from({ length: 15 }, (_, power) => 2 ** power);

const tableName = resourceName.refine((name) => name !== "admin", {
  message: "may not be 'admin': AUTH admin is the administrator",
});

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
      .default(64)
      .describe(
        "Number of slots, a power of two. It cannot be changed. A table with one slot behaves like a single Redis server.",
      ),
    replicas: z
      .int()
      .min(1)
      .max(7)
      .optional()
      .describe(
        "Number of replicas of each slot, including the leader. Defaults to 2, or to 1 in a cluster with one node. A consistent table defaults to 3 and cannot have 2.",
      ),
    // A default would appear in every stored table, and an operator that is rolled back to 0.1.0 would refuse them all.
    minInSyncReplicas: z
      .int()
      .min(0)
      .max(6)
      .optional()
      .describe(
        "Number of followers that must have a write before it is acknowledged. With fewer followers in sync, writes are refused. Must be less than replicas. Defaults to 0. Needs feature level 2. It has no effect in a consistent table.",
      ),
    consistency: z
      .enum(["Asynchronous", "Consistent"])
      .default("Asynchronous")
      .describe(
        "Asynchronous acknowledges a write once the leader has it. Consistent waits until a majority of the replicas has synced it, lets the replicas elect their leader, and needs feature level 3. It can be changed.",
      ),
    distribution: z.enum(["Hash"]).default("Hash").describe("How keys are spread over slots."),
    passwordSecretRef: secretKeyRef
      .optional()
      .describe("Password of the table. If unset, anybody who can connect can use the table."),
    connectionSecret: z
      .string()
      .max(253)
      .regex(/^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$/, "must be the name of a Secret")
      .optional()
      .describe(
        "Name of a Secret that the operator maintains for applications, with host, port, username, password, uri, url and ca.crt. If unset or empty, there is no such Secret.",
      ),
    clientRouting: z
      .enum(["Forward", "Redirect"])
      .default("Forward")
      .describe(
        "Whether a node forwards a command to the slot's leader, or redirects the client as Redis Cluster does.",
      ),
    quota: z
      .strictObject({
        maxBytes: quantity.optional().describe("Maximum size of keys and values."),
        maxOpsPerSecond: z.int().min(1).optional().describe("Maximum number of commands per second."),
      })
      .optional()
      .describe("Not supported yet. Limits of the table."),
    leaders: z
      .enum(["Spread", "Together"])
      .optional()
      .describe(
        "Spread distributes the slots' leaders over all nodes. Together keeps all slots on the same nodes, with one leader, and needs feature level 2. Defaults to Spread. It can be changed while the table is asynchronous.",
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
      .describe(
        "Restricts the table to nodes that both lists allow. Replicas move when this changes. Needs feature level 2.",
      ),
    restore: restoreSpec.optional(),
    deletionPolicy: z
      .enum(["Retain", "Delete"])
      .default("Retain")
      .describe("Whether to keep or delete the data when the PikaTable is deleted."),
  })
  .meta(withRules(TABLE_SPEC_RULES))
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
  });

/** A PikaTable with its defaults filled in. */
export type PikaTable = z.infer<typeof pikaTable>;

/** The table's name in the cluster. */
export function nameOfTable(table: PikaTable): string {
  return table.spec.tableName === "" ? table.metadata.name : table.spec.tableName;
}

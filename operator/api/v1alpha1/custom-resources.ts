/**
 * The project's CustomResourceDefinitions, generated from the schemas.
 * `pika crds` prints them, and the chart includes them. Pure.
 * Their columns, short names and scale subresource are public API, because users' scripts depend on them.
 */

import type { z } from "zod";
import { type StructuralSchema, toStructuralSchema } from "../structural-schema.ts";
import { CLUSTER_ROOT_RULES } from "./cluster/rules.ts";
import { clusterStatus } from "./cluster/status.ts";
import { API_GROUP, type ValidationRule } from "./fields.ts";
import { BACKUP_ROOT_RULES, namedBackupSpec, namedBackupStatus } from "./pika-backup.ts";
import { clusterSpec } from "./pika-cluster.ts";
import { tableSpec } from "./pika-table.ts";
import { TABLE_ROOT_RULES } from "./table/rules.ts";
import { tableStatus } from "./table/status.ts";

/** A CustomResourceDefinition as it is written to YAML or applied. */
export type CustomResourceDefinition = { readonly [key: string]: unknown };

interface Column {
  readonly name: string;
  readonly type: "string" | "integer" | "date";
  readonly jsonPath: string;
  readonly description: string;
  /** A column with a priority above 0 is shown only with `-o wide`. */
  readonly priority?: number;
}

interface Resource {
  readonly kind: string;
  readonly plural: string;
  readonly shortName: string;
  readonly description: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly spec: z.ZodType;
  readonly status: z.ZodType;
  readonly rules: readonly ValidationRule[];
  readonly columns: readonly Column[];
  readonly scale?: Readonly<Record<string, string>>;
  readonly selectableFields?: readonly string[];
}

function ready(part: "status" | "reason" | "message"): string {
  return `.status.conditions[?(@.type=="Ready")].${part}`;
}

const AGE: Column = {
  name: "Age",
  type: "date",
  jsonPath: ".metadata.creationTimestamp",
  description: "How long ago it was created.",
};

const MESSAGE: Column = {
  name: "Message",
  type: "string",
  jsonPath: ready("message"),
  description: "Message of the Ready condition.",
  priority: 1,
};

const PIKA_CLUSTER: Resource = {
  kind: "PikaCluster",
  plural: "pikaclusters",
  shortName: "pkc",
  description: "A Pika cluster: storage nodes, their managers and the metadata store.",
  spec: clusterSpec,
  status: clusterStatus,
  rules: CLUSTER_ROOT_RULES,
  scale: {
    specReplicasPath: ".spec.nodes.replicas",
    statusReplicasPath: ".status.nodes.current",
    labelSelectorPath: ".status.selector",
  },
  columns: [
    { name: "Ready", type: "string", jsonPath: ready("status"), description: "Status of the Ready condition." },
    { name: "Status", type: "string", jsonPath: ready("reason"), description: "Reason of the Ready condition." },
    { name: "Nodes", type: "string", jsonPath: ".status.nodes.summary", description: "Ready nodes and desired nodes." },
    { name: "Tables", type: "integer", jsonPath: ".status.tables.total", description: "Tables." },
    {
      name: "Slots",
      type: "string",
      jsonPath: ".status.slots.summary",
      description: "Slots with a leader and all slots.",
    },
    { name: "Version", type: "string", jsonPath: ".status.version", description: "Version of Pika." },
    AGE,
    {
      name: "Migrating",
      type: "integer",
      jsonPath: ".status.slots.migrating",
      description: "Slots that are moving.",
      priority: 1,
    },
    { name: "Leader", type: "string", jsonPath: ".status.managerLeader", description: "Leading manager.", priority: 1 },
    {
      name: "Epoch",
      type: "integer",
      jsonPath: ".status.epoch",
      description: "Version of the slot assignment.",
      priority: 1,
    },
    { name: "Bytes", type: "string", jsonPath: ".status.storageSize", description: "Disk use.", priority: 1 },
    {
      name: "Backup",
      type: "string",
      jsonPath: '.status.conditions[?(@.type=="BackupHealthy")].reason',
      description: "Reason of the BackupHealthy condition.",
    },
    {
      name: "Restorable",
      type: "date",
      jsonPath: ".status.backup.restorableUntil",
      description: "Age of the latest moment that can be restored.",
      priority: 1,
    },
    {
      name: "Replaced",
      type: "string",
      jsonPath: ".status.volumes.replaced",
      description: "Replaced volumes and all volumes, during a replacement.",
    },
    MESSAGE,
  ],
};

const PIKA_TABLE: Resource = {
  kind: "PikaTable",
  plural: "pikatables",
  shortName: "pkt",
  description: "A table of a Pika cluster: a named keyspace with slots, replicas and a password of its own.",
  // This label tells Service Binding tools that a PikaTable names its connection Secret
  // in `status.binding` (servicebinding.io, "Provisioned Service").
  labels: { "servicebinding.io/provisioned-service": "true" },
  spec: tableSpec,
  status: tableStatus,
  rules: TABLE_ROOT_RULES,
  selectableFields: [".spec.clusterRef.name"],
  columns: [
    { name: "Ready", type: "string", jsonPath: ready("status"), description: "Status of the Ready condition." },
    { name: "Cluster", type: "string", jsonPath: ".spec.clusterRef.name", description: "Its PikaCluster." },
    {
      name: "Slots",
      type: "string",
      jsonPath: ".status.slots.summary",
      description: "Slots with a leader and all slots.",
    },
    { name: "Replicas", type: "integer", jsonPath: ".status.replicas", description: "Replicas of each slot." },
    { name: "Mode", type: "string", jsonPath: ".status.mode", description: "When writes are acknowledged." },
    { name: "Keys", type: "integer", jsonPath: ".status.keys", description: "Keys, rounded." },
    { name: "Size", type: "string", jsonPath: ".status.size", description: "Keys and values, rounded." },
    AGE,
    // These columns come after Age, because scripts rely on the positions of the older columns.
    { name: "Status", type: "string", jsonPath: ready("reason"), description: "Reason of the Ready condition." },
    {
      name: "Restored",
      type: "integer",
      jsonPath: ".status.restore.percent",
      description: "Percentage of spec.restore that is done.",
      priority: 1,
    },
    {
      name: "Quota",
      type: "string",
      jsonPath: ".status.quota.summary",
      description: "Size and quota.maxBytes.",
      priority: 1,
    },
    {
      name: "Distribution",
      type: "string",
      jsonPath: ".spec.distribution",
      description: "How keys are spread over slots.",
      priority: 1,
    },
    {
      name: "Indexed",
      type: "integer",
      jsonPath: ".status.orderedKeys.percent",
      description: "Percentage of the ordered index that is built.",
      priority: 1,
    },
    {
      name: "ReadOnly",
      type: "string",
      jsonPath: '.status.conditions[?(@.type=="ReadOnly")].status',
      description: "Whether spec.readOnly is in force.",
      priority: 1,
    },
    {
      name: "Lag",
      type: "integer",
      jsonPath: ".status.standby.lagSeconds",
      description: "Seconds by which a standby is behind its source.",
      priority: 1,
    },
    { name: "Leaders", type: "string", jsonPath: ".status.leaders", description: "Together or Spread." },
    MESSAGE,
  ],
};

const PIKA_BACKUP: Resource = {
  kind: "PikaBackup",
  plural: "pikabackups",
  shortName: "pkb",
  description: "A named moment in the archive of a Pika cluster. Retention keeps it while this object exists.",
  spec: namedBackupSpec,
  status: namedBackupStatus,
  rules: BACKUP_ROOT_RULES,
  selectableFields: [".spec.clusterRef.name"],
  columns: [
    { name: "Ready", type: "string", jsonPath: ready("status"), description: "Status of the Ready condition." },
    { name: "Status", type: "string", jsonPath: ready("reason"), description: "Reason of the Ready condition." },
    { name: "Cluster", type: "string", jsonPath: ".spec.clusterRef.name", description: "Its PikaCluster." },
    { name: "Time", type: "string", jsonPath: ".status.time", description: "The moment that it restores." },
    { name: "Size", type: "string", jsonPath: ".status.size", description: "Bytes in the archive, rounded." },
    AGE,
    {
      name: "Problem",
      type: "string",
      jsonPath: ".status.problem",
      description: "Why the archive does not reach the moment.",
    },
    MESSAGE,
  ],
};

/** All definitions, in the order in which they are installed. */
export function customResourceDefinitions(): readonly CustomResourceDefinition[] {
  return [define(PIKA_CLUSTER), define(PIKA_TABLE), define(PIKA_BACKUP)];
}

function define(resource: Resource): CustomResourceDefinition {
  const { kind, plural, scale, selectableFields } = resource;
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${API_GROUP}`, labels: { "app.kubernetes.io/part-of": "pika", ...resource.labels } },
    spec: {
      group: API_GROUP,
      scope: "Namespaced",
      names: {
        kind,
        listKind: `${kind}List`,
        plural,
        singular: kind.toLowerCase(),
        shortNames: [resource.shortName],
        categories: ["pika"],
      },
      versions: [
        {
          name: "v1alpha1",
          served: true,
          storage: true,
          subresources: { status: {}, ...(scale ? { scale } : {}) },
          additionalPrinterColumns: resource.columns,
          ...(selectableFields ? { selectableFields: selectableFields.map((jsonPath) => ({ jsonPath })) } : {}),
          schema: { openAPIV3Schema: rootSchema(resource) },
        },
      ],
    },
  };
}

function rootSchema(resource: Resource): StructuralSchema {
  return {
    type: "object",
    description: resource.description,
    required: ["spec"],
    properties: {
      apiVersion: { type: "string" },
      kind: { type: "string" },
      metadata: { type: "object" },
      spec: toStructuralSchema(resource.spec),
      // Flux and Helm treat an object without a status as healthy.
      // The default `observedGeneration: 0` makes them wait for the operator.
      status: { ...toStructuralSchema(resource.status), default: { observedGeneration: 0 } },
    },
    "x-kubernetes-validations": resource.rules,
  };
}

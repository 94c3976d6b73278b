/**
 * The spec fields that a seed can set, with one row for each field. fields.test.ts compares the drawn values with the CRD
 * schemas. A row may draw a value that conflicts with another field, because an invalid setup is discarded and drawn again.
 */

import { IO_THREAD_BYTES } from "../../../node/base/process/io-threads.ts";
import { MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { KeyCount } from "../../../node/meta/tables/key-count.ts";
import { TABLE_MODULES } from "../../../node/meta/tables/table-modules.ts";
import type { Dice } from "./dice.ts";
import { CLUSTER, LOCAL_USER, nodeName, PASSWORDS, type Spec, USER, valueAt, ZONES } from "./setup.ts";

export interface FieldContext {
  /** The name of the PikaTable or the PikaCluster. */
  readonly name: string;
  /** The resource's spec. While a new spec is being drawn, it has only the fields of the earlier rows. */
  readonly spec: Spec;
  /** The existing tables, by their names in the cluster (`spec.tableName`, if that is set). */
  readonly tables: readonly string[];
}

export interface Field {
  /** The field's dotted path, relative to `spec`. */
  readonly path: string;
  /** The probability that a new spec sets this field. */
  readonly share: number;
  /** The relative weight with which an edit picks this field. 0 means that the field is never edited. Default: 1. */
  readonly edits?: number;
  /** Draws a value for the field. Returning undefined leaves the field unset. */
  draw(dice: Dice, context: FieldContext): unknown;
}

/** Placeholders in `spec.restore` and `spec.replicaOf`. The run replaces them with real values before it applies the spec. */
const PLACEHOLDERS = { time: "2000-01-01T00:00:00Z", clusterID: "0".repeat(32) } as const;
export const BACKUP_NAME = "moment";
export const STANDBY_BACKUP = "switch";
/** The letters that the workloads' keys begin with. They also serve as the split keys of Range tables. */
export const KEY_LETTERS = ["b", "f", "k", "p", "u"] as const;
/** The database numbers that a sequence is randomly placed in. 0 is repeated to make it more likely. */
export const DATABASES = [0, 0, 0, 5] as const;
/** The locations of the backup archive: a directory and a fake S3 server, both inside the seed's namespaces. */
export const ARCHIVE = {
  directory: "/run/archive",
  s3Host: "s3.swarm.test",
  s3Port: 9000,
  proxyPort: 9001,
  s3Secret: "s3",
} as const;
/** The name and quota of the extra table that has an eviction policy. */
export const CACHE = { table: "cache", maxBytes: 500_000 } as const;
const MIB = 1024 * 1024;

/** Draws a node's memory limit. The lower choice is just above the recommended minimum, which grows with `ioThreads`. */
function drawMemoryLimit(dice: Dice, { spec }: FieldContext): number {
  const threadBytes = Number(valueAt(spec, "nodes.config.ioThreads") ?? 0) * IO_THREAD_BYTES;
  return dice.pick([200 * MIB + threadBytes, 256 * MIB]);
}

function drawKeyCount(_: Dice, { spec }: FieldContext): KeyCount {
  const needsExact = spec.distribution === "Range" || spec.orderedKeys || valueAt(spec, "quota.maxBytes");
  return needsExact ? "Exact" : "Approximate";
}

const oneOf =
  (...values: readonly unknown[]) =>
  (dice: Dice) =>
    dice.pick(values);
const password = (dice: Dice) => ({ name: PASSWORDS.name, key: dice.pick(PASSWORDS.keys) });
const POD_TEMPLATE = { resources: { limits: { memory: "1Gi" } } };
const EVICTION_POLICIES = ["allkeys", "volatile"].flatMap((keys) =>
  ["lru", "lfu", "random"].map((order) => `${keys}-${order}`),
);

const DIRECTORY_LOCATION = { url: `file://${ARCHIVE.directory}`, volumeClaimName: "archive" };
const S3_LOCATION = {
  url: "s3://archive/pika",
  endpoint: `https://${ARCHIVE.s3Host}:${ARCHIVE.s3Port}`,
  region: "us-east-1",
  credentialsSecretRef: { name: ARCHIVE.s3Secret },
  caSecretRef: { name: ARCHIVE.s3Secret, key: "ca.crt" },
};

/** A row that applies only to a cluster with `spec.backup`. About half the seeds have one, so its edits have twice the weight. */
function backupField(name: string, share: number, draw: Field["draw"]): Field {
  const path = `backup.${name}`;
  return { path, share, edits: 2, draw: (dice, context) => context.spec.backup && draw(dice, context) };
}

/** Returns a row that applies only to a backup in S3. The fake S3 server refuses any PUT that ignores the field's value. */
function bucketField(name: string, draw: Field["draw"]): Field {
  const hasBucket = ({ spec }: FieldContext) => valueAt(spec, "backup.endpoint") !== undefined;
  const field = backupField(name, 0.7, (dice, context) => (hasBucket(context) ? draw(dice, context) : undefined));
  return { ...field, edits: 0 };
}

const addressingStyle = oneOf("VirtualHost", "Path");
const encryption = oneOf(
  { algorithm: "AES256" },
  { algorithm: "aws:kms", kmsKeyID: "alias/swarm" },
  { algorithm: "aws:kms:dsse" },
);
const PROXY_TEMPLATE = { env: [{ name: "https_proxy", value: `http://127.0.0.1:${ARCHIVE.proxyPort}` }] };

export const CLUSTER_FIELDS: readonly Field[] = [
  { path: "featureLevel", share: 0.12, edits: 0, draw: oneOf(`${MIN_FEATURE_LEVEL}`) },
  { path: "nodes.replicas", share: 1, edits: 3, draw: oneOf(3, 3, 3, 3, 4, 4, 6) },
  { path: "nodes.maxReplicas", share: 0.2, draw: oneOf(2, 6) },
  { path: "nodes.zones", share: 0.4, edits: 0, draw: () => ZONES.map((name) => ({ name })) },
  { path: "nodes.storage.size", share: 0.3, draw: oneOf("10Gi", "20Gi") },
  { path: "nodes.storage.maxSize", share: 0.3, draw: oneOf("20Gi", "1Ti") },
  { path: "nodes.storage.storageClassName", share: 0.3, edits: 0, draw: oneOf("fast") },
  { path: "nodes.storage.volumeAttributesClassName", share: 0.2, draw: oneOf("silver", "gold") },
  {
    path: "nodes.storage.replaceWith",
    share: 0.2,
    edits: 0,
    draw: () => ({ storageClassName: "fast", size: "10Gi" }),
  },
  { path: "nodes.storage.engine", share: 0.5, edits: 0, draw: oneOf("RocksDB") },
  { path: "nodes.storage.onScaleIn", share: 0.5, draw: oneOf("Retain", "Delete") },
  { path: "nodes.config.fsync", share: 0.6, edits: 2, draw: oneOf("always", "everysec", "no") },
  { path: "nodes.config.cacheBytes", share: 0.5, edits: 0, draw: oneOf("4Mi", "32Mi") },
  { path: "nodes.config.ioThreads", share: 0.5, edits: 0, draw: oneOf(0, 1, 2) },
  { path: "nodes.config.compression", share: 0.5, edits: 0, draw: oneOf("lz4", "zstd") },
  { path: "nodes.config.handOverCache", share: 0.3, draw: oneOf("cold", "cold", "warm") },
  { path: "nodes.config.stopWarmingSeconds", share: 0.3, edits: 0, draw: oneOf(0, 2) },
  { path: "nodes.config.memoryBytes", share: 0.3, edits: 0, draw: drawMemoryLimit },
  // The next three fields are always set. Their values suit the small test disks, and let the background data check find
  // corruption within one step.
  { path: "nodes.config.segmentBytes", share: 1, draw: oneOf("1Mi", "4Mi") },
  { path: "nodes.config.diskWatermarkBytes", share: 1, edits: 0, draw: oneOf("8Mi") },
  { path: "nodes.config.dataCheckSeconds", share: 1, edits: 0, draw: oneOf(5) },
  { path: "manager.replicas", share: 0.3, edits: 0, draw: oneOf(3) },
  { path: "tls.mode", share: 0.4, edits: 0, draw: oneOf("Preferred", "Required") },
  { path: "auth.adminSecretRef", share: 0.5, edits: 0, draw: () => ({ name: PASSWORDS.name, key: PASSWORDS.keys[0] }) },
  { path: "failover.mode", share: 0.25, draw: oneOf("Automatic", "Manual") },
  { path: "failover.detectionSeconds", share: 0.3, draw: oneOf(2, 3) },
  // A value above 1 matters only in a cluster of six nodes. Smaller clusters cannot restart two nodes together.
  { path: "update.maxUnavailable", share: 0.5, draw: oneOf(1, 2, 10) },
  { path: "failover.replaceAfterSeconds", share: 0.4, draw: oneOf(10, 10, 600) },
  { path: "placement.rebalance", share: 0.2, draw: oneOf("Automatic", "Manual") },
  {
    path: "backup",
    share: 0.55,
    edits: 0,
    draw: (dice) => (dice.chance(0.3) ? S3_LOCATION : DIRECTORY_LOCATION),
  },
  backupField("schedule", 0.5, oneOf("* * * * *", "@daily", "0 3 * * *")),
  backupField("retentionDays", 0.5, oneOf(1, 7)),
  backupField("verifyPeriodHours", 0.5, oneOf(0, 1, 168)),
  backupField("tables", 0.3, (dice, { tables }) => (tables.length > 0 ? dice.subset(tables) : undefined)),
  backupField("podTemplate", 0.4, oneOf(POD_TEMPLATE, PROXY_TEMPLATE)),
  bucketField("addressingStyle", addressingStyle),
  bucketField("serverSideEncryption", encryption),
];

export const TABLE_FIELDS: readonly Field[] = [
  { path: "clusterRef", share: 1, edits: 0, draw: () => ({ name: CLUSTER }) },
  { path: "tableName", share: 0.25, edits: 0, draw: (_, { name }) => `${name}-named` },
  { path: "slots", share: 1, edits: 0, draw: oneOf(1, 2, 4, 8) },
  { path: "consistency", share: 0.4, edits: 6, draw: oneOf("Asynchronous", "Consistent", "Consistent") },
  { path: "replication", share: 0.4, edits: 6, draw: oneOf("Synchronous", "Asynchronous", "Asynchronous") },
  { path: "replicas", share: 0.7, edits: 3, draw: oneOf(1, 2, 2, 3, 3, 3, 3, 4) },
  { path: "minInSyncReplicas", share: 0.4, edits: 2, draw: oneOf(0, 1, 1, 1, 2) },
  { path: "leaders", share: 0.7, edits: 3, draw: oneOf("Spread", "Spread", "Together") },
  { path: "distribution", share: 0.5, edits: 0, draw: oneOf("Hash", "Range") },
  {
    path: "splitKeys",
    share: 1,
    edits: 0,
    draw: (dice, { spec }) => (spec.distribution === "Range" ? dice.subset(KEY_LETTERS) : undefined),
  },
  { path: "orderedKeys", share: 0.4, edits: 2, draw: oneOf(true, true, false) },
  { path: "passwordSecretRef", share: 0.6, draw: password },
  { path: "access", share: 0.5, draw: (_, { spec }) => (spec.passwordSecretRef === undefined ? "Open" : undefined) },
  { path: "connectionSecret", share: 0.3, draw: (dice, { name }) => `${name}-${dice.pick(["a", "b"])}` },
  { path: "deliverTo", share: 0.2, draw: (dice, { name }) => [{ namespace: dice.pick(["a", "b"]), name }] },
  { path: "connectionSecretOmitsSsl", share: 0.2, draw: oneOf(true, false) },
  {
    path: "users",
    share: 0.6,
    draw: (dice, { name }) => [
      {
        name: USER,
        passwordSecretRef: password(dice),
        rules: dice.pick(["+@all ~* &*", "+@all -flushall ~?:* &?:*"]),
        ...dice.maybe({ connectionSecret: `${name}-${USER}` }),
        ...dice.maybe({ deliverTo: [{ namespace: "a", name: `${name}-${USER}` }] }, 0.3),
        ...dice.maybe({ readFrom: "Leader" }, 0.3),
      },
      ...(dice.chance(0.7)
        ? [{ name: LOCAL_USER, passwordSecretRef: password(dice), rules: "+@all ~* &*", readFrom: "Local" }]
        : []),
    ],
  },
  { path: "clientRouting", share: 0.4, draw: oneOf("Forward", "Redirect", "Standalone") },
  { path: "redisVersion", share: 0.4, draw: oneOf("7.0", "7.4") },
  {
    // The clients stay below `maxOpsPerSecond` and `maxBytes`, so no key may be evicted and no command refused.
    path: "quota",
    share: 0.4,
    draw: (dice) => ({
      ...dice.maybe({ maxOpsPerSecond: 5000 }),
      maxBytes: dice.pick(["64Mi", "1Gi"]),
      ...dice.maybe({ evictionPolicy: dice.pick(["noeviction", "volatile-ttl", ...EVICTION_POLICIES]) }, 0.7),
    }),
  },
  // The clients open fewer connections than this, so none may be refused.
  { path: "quota.maxConnections", share: 0.3, draw: oneOf(500, 2000) },
  { path: "keyCount", share: 0.5, edits: 0, draw: drawKeyCount },
  { path: "priority", share: 0.5, draw: oneOf("Low", "Normal", "High") },
  // Always false, because the clients must be able to write. Only the faults in read-only-faults.ts set it to true.
  { path: "readOnly", share: 0.2, draw: oneOf(false) },
  { path: "modules", share: 0.3, draw: (dice) => dice.subset(TABLE_MODULES, 0) },
  { path: "placement.zones", share: 0.25, draw: (dice) => dice.subset(ZONES, 2) },
  { path: "placement.nodes", share: 0.2, edits: 2, draw: (dice) => dice.subset([0, 1, 2, 3].map(nodeName), 2) },
  { path: "deletionPolicy", share: 0.4, draw: oneOf("Retain", "Delete") },
];

/** Draws the spec of the table with an eviction policy. It has three replicas, so that no disk fault needs manual repair. */
export function drawCache(dice: Dice): Spec {
  return {
    clusterRef: { name: CLUSTER },
    slots: dice.pick([1, 4]),
    replicas: 3,
    ...dice.pick<Spec>([{}, { replication: "Asynchronous" }, { consistency: "Consistent" }]),
    quota: { maxBytes: `${CACHE.maxBytes}`, evictionPolicy: dice.pick(["volatile-ttl", ...EVICTION_POLICIES]) },
  };
}

/** Draws the fields that point a restore or a standby at the archive of the cluster's `spec.backup`. */
function drawLocation(dice: Dice, backup: Spec): Spec {
  if (backup.endpoint === undefined) return DIRECTORY_LOCATION;
  return { ...S3_LOCATION, ...dice.maybe({ addressingStyle: addressingStyle(dice) }, 0.7) };
}

/** Draws `spec.replicaOf` for a standby that is not promoted yet. @param source the archived table's name in the cluster. */
export function drawReplicaOf(dice: Dice, source: string, backup: Spec): Spec {
  return {
    table: source,
    ...drawLocation(dice, backup),
    ...dice.maybe({ clusterID: PLACEHOLDERS.clusterID }),
    ...dice.maybe({ delaySeconds: dice.pick([0, 3]) }),
    ...dice.maybe({ scratch: { size: "1Gi", ...dice.maybe({ storageClassName: "fast" }) } }, 0.3),
    ...dice.maybe({ podTemplate: POD_TEMPLATE }, 0.3),
  };
}

/**
 * Draws `spec.replicaOf.promote`. If a step skews a clock, no `time` is drawn, because the table's timestamps may then differ
 * from the test's clock.
 */
export function drawPromotion(dice: Dice, hasWrongClock: boolean): Spec {
  const moments = [{}, { backup: STANDBY_BACKUP }, ...(hasWrongClock ? [] : [{ time: PLACEHOLDERS.time }])];
  const expiries = dice.pick(["Keep", "Shift", "Drop"]);
  return { ...dice.pick<Spec>(moments), ...dice.maybe({ acceptLoss: true }, 0.2), ...dice.maybe({ expiries }, 0.4) };
}

/** Draws `spec.restore` for the table that receives a restore. @param source the archived table's name in the cluster. */
export function drawRestore(
  dice: Dice,
  source: string,
  { backup, hasWrongClock }: { readonly backup: Spec; readonly hasWrongClock: boolean },
): Spec {
  // If a step skews a clock, the table's timestamps may differ from the test's clock, so never draw `clock: Table`.
  const clock = dice.maybe({ clock: hasWrongClock ? "Store" : dice.pick(["Store", "Table"]) }, 0.3);
  const storageClass = dice.maybe({ storageClassName: "fast" });
  return {
    table: source,
    ...(dice.chance(0.5) || hasWrongClock ? { time: PLACEHOLDERS.time, ...clock } : { backup: BACKUP_NAME }),
    ...dice.maybe(drawLocation(dice, backup)),
    ...dice.maybe({ clusterID: PLACEHOLDERS.clusterID }),
    ...dice.maybe({ expiries: dice.pick(["Keep", "Shift", "Drop"]) }, 0.7),
    ...dice.maybe({ scratch: { size: "1Gi", ...storageClass } }, 0.3),
    ...dice.maybe({ podTemplate: POD_TEMPLATE }, 0.3),
    ...dice.maybe({ clientCertificateSecretRef: { name: ARCHIVE.s3Secret } }, 0.2),
  };
}

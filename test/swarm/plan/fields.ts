/**
 * The fields that a seed can set, one row each. fields.test.ts compares what they draw with the schemas.
 * A row may draw a value that conflicts with another field, since invalid setups are drawn again.
 */

import { IO_THREAD_BYTES } from "../../../node/base/process/io-threads.ts";
import type { KeyCount } from "../../../node/meta/tables/key-count.ts";
import { TABLE_MODULES } from "../../../node/meta/tables/table-modules.ts";
import type { Dice } from "./dice.ts";
import {
  applyEdit,
  CLUSTER,
  type Edit,
  LOCAL_USER,
  nodeName,
  PASSWORDS,
  type Setup,
  type Spec,
  USER,
  valueAt,
  withField,
  ZONES,
} from "./setup.ts";

export interface FieldContext {
  /** The name of the PikaTable or the PikaCluster. */
  readonly name: string;
  /** Its other fields. In a new spec, those of the rows above. */
  readonly spec: Spec;
  /** The names in the cluster of the tables that exist. */
  readonly tables: readonly string[];
}

export interface Field {
  /** Below `spec`. */
  readonly path: string;
  /** The share of new specs that have it. */
  readonly share: number;
  /** How often it is edited, relative to the others; 0 if it cannot be changed. Default: 1. */
  readonly edits?: number;
  /** The release that introduced it, if that is after 0.3.0. The manifests of an older program omit it. */
  readonly since?: string;
  /** Undefined leaves it out. */
  draw(dice: Dice, context: FieldContext): unknown;
}

/** These values of `spec.restore` and `spec.replicaOf` are replaced when they are applied. */
const PLACEHOLDERS = { time: "2000-01-01T00:00:00Z", clusterID: "0".repeat(32) } as const;
export const BACKUP_NAME = "moment";
export const STANDBY_BACKUP = "switch";
/** The first letters of all keys. Ranges begin at these. */
export const KEY_LETTERS = ["b", "f", "k", "p", "u"] as const;
/** The databases that sequences are in, each as often as it is likely. */
export const DATABASES = [0, 0, 0, 5] as const;
/** The directory and the S3 server that the sealed script has. */
export const ARCHIVE = {
  directory: "/run/archive",
  s3Host: "s3.swarm.test",
  s3Port: 9000,
  proxyPort: 9001,
  s3Secret: "s3",
} as const;
/** The table that evicts. */
export const CACHE = { table: "cache", maxBytes: 500_000 } as const;
const MIB = 1024 * 1024;

/** The lower value is just above the advised minimum, which includes the node's I/O threads. */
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

/** A row that applies only to a cluster with `spec.backup`. */
function backupField(name: string, share: number, draw: Field["draw"]): Field {
  return { path: `backup.${name}`, share, draw: (dice, context) => context.spec.backup && draw(dice, context) };
}

/** A row that applies only to a backup in S3. The S3 server refuses the puts that do not follow it. */
function bucketField(name: string, draw: Field["draw"]): Field {
  const hasBucket = ({ spec }: FieldContext) => valueAt(spec, "backup.endpoint") !== undefined;
  const field = backupField(name, 0.7, (dice, context) => (hasBucket(context) ? draw(dice, context) : undefined));
  return { ...field, edits: 0, since: "0.4.0" };
}

const addressingStyle = oneOf("VirtualHost", "Path");
const encryption = oneOf(
  { algorithm: "AES256" },
  { algorithm: "aws:kms", kmsKeyID: "alias/swarm" },
  { algorithm: "aws:kms:dsse" },
);
const PROXY_TEMPLATE = { env: [{ name: "https_proxy", value: `http://127.0.0.1:${ARCHIVE.proxyPort}` }] };

export const CLUSTER_FIELDS: readonly Field[] = [
  { path: "featureLevel", share: 0.12, edits: 0, draw: oneOf("3") },
  { path: "nodes.replicas", share: 1, edits: 3, draw: oneOf(3, 3, 3, 3, 4, 4, 6) },
  { path: "nodes.maxReplicas", share: 0.2, since: "0.4.0", draw: oneOf(2, 6) },
  { path: "nodes.zones", share: 0.4, edits: 0, draw: () => ZONES.map((name) => ({ name })) },
  { path: "nodes.storage.size", share: 0.3, draw: oneOf("10Gi", "20Gi") },
  { path: "nodes.storage.maxSize", share: 0.3, since: "0.4.0", draw: oneOf("20Gi", "1Ti") },
  { path: "nodes.storage.storageClassName", share: 0.3, edits: 0, draw: oneOf("fast") },
  { path: "nodes.storage.volumeAttributesClassName", share: 0.2, since: "0.6.0", draw: oneOf("silver", "gold") },
  {
    path: "nodes.storage.replaceWith",
    share: 0.2,
    edits: 0,
    since: "0.6.0",
    draw: () => ({ storageClassName: "fast", size: "10Gi" }),
  },
  { path: "nodes.storage.engine", share: 0.5, edits: 3, draw: oneOf("RocksDB", "LevelDB") },
  { path: "nodes.storage.onScaleIn", share: 0.5, draw: oneOf("Retain", "Delete") },
  { path: "nodes.config.fsync", share: 0.6, edits: 2, draw: oneOf("always", "everysec", "no") },
  { path: "nodes.config.cacheBytes", share: 0.5, edits: 0, draw: oneOf("4Mi", "32Mi") },
  { path: "nodes.config.ioThreads", share: 0.5, edits: 0, since: "0.4.0", draw: oneOf(0, 1, 2) },
  { path: "nodes.config.compression", share: 0.5, edits: 0, since: "0.6.0", draw: oneOf("lz4", "zstd") },
  { path: "nodes.config.handOverCache", share: 0.3, since: "0.7.0", draw: oneOf("cold", "cold", "warm") },
  { path: "nodes.config.stopWarmingSeconds", share: 0.3, edits: 0, since: "0.7.0", draw: oneOf(0, 2) },
  { path: "nodes.config.memoryBytes", share: 0.3, edits: 0, draw: drawMemoryLimit },
  // These fit the small disks, and let the background check find damage within a step.
  { path: "nodes.config.segmentBytes", share: 1, draw: oneOf("1Mi", "4Mi") },
  { path: "nodes.config.diskWatermarkBytes", share: 1, edits: 0, draw: oneOf("8Mi") },
  { path: "nodes.config.dataCheckSeconds", share: 1, edits: 0, draw: oneOf(5) },
  { path: "manager.replicas", share: 0.3, edits: 0, draw: oneOf(3) },
  { path: "tls.mode", share: 0.4, edits: 0, draw: oneOf("Preferred", "Required") },
  { path: "auth.adminSecretRef", share: 0.5, edits: 0, draw: () => ({ name: PASSWORDS.name, key: PASSWORDS.keys[0] }) },
  { path: "failover.mode", share: 0.25, draw: oneOf("Automatic", "Manual") },
  { path: "failover.detectionSeconds", share: 0.3, draw: oneOf(2, 3) },
  // Only a cluster of six nodes can restart two together.
  { path: "update.maxUnavailable", share: 0.5, since: "0.4.0", draw: oneOf(1, 2, 10) },
  { path: "failover.replaceAfterSeconds", share: 0.4, since: "0.4.0", draw: oneOf(10, 10, 600) },
  { path: "placement.rebalance", share: 0.2, draw: oneOf("Automatic", "Manual") },
  {
    path: "backup",
    share: 0.55,
    edits: 0,
    draw: (dice) => (dice.chance(0.3) ? S3_LOCATION : DIRECTORY_LOCATION),
  },
  backupField("schedule", 0.5, oneOf("* * * * *", "@daily", "0 3 * * *")),
  backupField("retentionDays", 0.5, oneOf(1, 7)),
  { ...backupField("verifyPeriodHours", 0.5, oneOf(0, 1, 168)), since: "0.4.0" },
  backupField("tables", 0.3, (dice, { tables }) => (tables.length > 0 ? dice.subset(tables) : undefined)),
  backupField("podTemplate", 0.4, oneOf(POD_TEMPLATE, PROXY_TEMPLATE)),
  bucketField("addressingStyle", addressingStyle),
  bucketField("serverSideEncryption", encryption),
];

export const TABLE_FIELDS: readonly Field[] = [
  { path: "clusterRef", share: 1, edits: 0, draw: () => ({ name: CLUSTER }) },
  { path: "tableName", share: 0.25, edits: 0, draw: (_, { name }) => `${name}-named` },
  { path: "slots", share: 1, edits: 0, draw: oneOf(1, 2, 4, 8) },
  { path: "consistency", share: 0.7, edits: 8, draw: oneOf("Asynchronous", "Consistent", "Consistent") },
  { path: "replicas", share: 0.7, edits: 3, draw: oneOf(1, 2, 2, 3, 3, 3, 3, 4) },
  { path: "minInSyncReplicas", share: 0.4, edits: 2, draw: oneOf(0, 1, 1, 1, 2) },
  { path: "leaders", share: 0.7, edits: 3, draw: oneOf("Spread", "Together", "Together") },
  { path: "distribution", share: 0.5, edits: 0, draw: oneOf("Hash", "Range") },
  {
    path: "splitKeys",
    share: 1,
    edits: 0,
    draw: (dice, { spec }) => (spec.distribution === "Range" ? dice.subset(KEY_LETTERS) : undefined),
  },
  { path: "orderedKeys", share: 0.4, edits: 2, draw: oneOf(true, true, false) },
  { path: "passwordSecretRef", share: 0.6, draw: password },
  { path: "connectionSecret", share: 0.3, draw: (dice, { name }) => `${name}-${dice.pick(["a", "b"])}` },
  { path: "connectionSecretOmitsSsl", share: 0.2, since: "0.4.0", draw: oneOf(true, false) },
  {
    path: "users",
    share: 0.6,
    draw: (dice, { name }) => [
      {
        name: USER,
        passwordSecretRef: password(dice),
        rules: dice.pick(["+@all ~* &*", "+@all -flushall ~?:* &?:*"]),
        ...dice.maybe({ connectionSecret: `${name}-${USER}` }),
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
    // The clients stay below both limits, so nothing may be evicted or refused.
    path: "quota",
    share: 0.4,
    draw: (dice) => ({
      ...dice.maybe({ maxOpsPerSecond: 5000 }),
      maxBytes: dice.pick(["64Mi", "1Gi"]),
      ...dice.maybe({ evictionPolicy: dice.pick(["noeviction", "volatile-ttl", ...EVICTION_POLICIES]) }, 0.7),
    }),
  },
  // The clients stay below this limit too.
  { path: "quota.maxConnections", share: 0.3, since: "0.4.0", draw: oneOf(500, 2000) },
  { path: "keyCount", share: 0.5, edits: 0, since: "0.7.0", draw: drawKeyCount },
  { path: "priority", share: 0.5, since: "0.4.0", draw: oneOf("Low", "Normal", "High") },
  // The clients must be able to write. The step `read-only` sets it to true.
  { path: "readOnly", share: 0.2, since: "0.4.0", draw: oneOf(false) },
  { path: "modules", share: 0.3, since: "0.4.0", draw: (dice) => dice.subset(TABLE_MODULES, 0) },
  { path: "placement.zones", share: 0.25, draw: (dice) => dice.subset(ZONES, 2) },
  { path: "placement.nodes", share: 0.2, edits: 2, draw: (dice) => dice.subset([0, 1, 2, 3].map(nodeName), 2) },
  { path: "deletionPolicy", share: 0.4, draw: oneOf("Retain", "Delete") },
];

/** The setup without the fields that a program of this version does not know. */
export function forVersion(setup: Setup, version: string): Setup {
  const isNewer = ({ since }: Pick<Field, "since">) =>
    since !== undefined && since.localeCompare(version, "en", { numeric: true }) > 0;
  const removals = [
    ...CLUSTER_FIELDS.filter(isNewer).map(({ path }) => ({ path })),
    ...TABLE_FIELDS.filter(isNewer).flatMap(({ path }) => Object.keys(setup.tables).map((table) => ({ table, path }))),
    ...(isNewer({ since: "0.6.0" }) ? listReadFromRemovals(setup) : []),
  ];
  return removals.reduce<Setup>(applyEdit, setup);
}

/** These edits keep the users, so that their clients can still log in. */
function listReadFromRemovals({ tables }: Setup): Edit[] {
  return Object.entries(tables).flatMap(([table, { users }]) =>
    Array.isArray(users)
      ? { table, path: "users", value: users.map((user: Spec) => withField(user, "readFrom", undefined)) }
      : [],
  );
}

/** The spec of the table that evicts. With three replicas, no fault of a disk needs a person. */
export function drawCache(dice: Dice): Spec {
  return {
    clusterRef: { name: CLUSTER },
    slots: dice.pick([1, 4]),
    replicas: 3,
    ...dice.maybe({ consistency: "Consistent" }, 0.3),
    quota: { maxBytes: `${CACHE.maxBytes}`, evictionPolicy: dice.pick(["volatile-ttl", ...EVICTION_POLICIES]) },
  };
}

/** How a table reaches the archive of the cluster's `spec.backup`. */
function drawLocation(dice: Dice, backup: Spec): Spec {
  if (backup.endpoint === undefined) return DIRECTORY_LOCATION;
  return { ...S3_LOCATION, ...dice.maybe({ addressingStyle: addressingStyle(dice) }, 0.7) };
}

/** `spec.replicaOf` of a standby that follows. @param source the archived table, by its name in the cluster. */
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

/** `spec.replicaOf.promote`. The test's time is the table's only while all clocks are right. */
export function drawPromotion(dice: Dice, hasWrongClock: boolean): Spec {
  const moments = [{}, { backup: STANDBY_BACKUP }, ...(hasWrongClock ? [] : [{ time: PLACEHOLDERS.time }])];
  const expiries = dice.pick(["Keep", "Shift", "Drop"]);
  return { ...dice.pick<Spec>(moments), ...dice.maybe({ acceptLoss: true }, 0.2), ...dice.maybe({ expiries }, 0.4) };
}

/** `spec.restore` of the table that receives a restore. @param source the archived table, by its name in the cluster. */
export function drawRestore(
  dice: Dice,
  source: string,
  { backup, hasWrongClock }: { readonly backup: Spec; readonly hasWrongClock: boolean },
): Spec {
  // The test's time is the table's only while all clocks are right.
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

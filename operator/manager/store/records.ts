/**
 * Encodes and decodes the metadata's JSON records (docs/formats/metadata.md, "Keys"), and assembles them into a ClusterState.
 * Each record is `{schema, version, …}`.
 * An unknown schema or version is refused, and each error names the key and the field's path.
 */

import { z } from "zod";
import { decodeJson } from "../../../node/base/decode.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { archiveRecordSchema, restoreStatusSchema, storedBackupSchema } from "../../../node/meta/api/backup-api.ts";
import { clusterEventSchema } from "../../../node/meta/api/insight-api.ts";
import { machineSchema } from "../../../node/meta/api/machines-api.ts";
import { clusterSpecSchema, tableSpecSchema } from "../../../node/meta/api/manager-api.ts";
import { storedStandbySchema } from "../../../node/meta/api/standby-api.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import {
  clusterIdSchema,
  countSchema,
  gapsSchema,
  leaseRulesSchema,
  nodeIdSchema,
  startIdSchema,
  tableIdSchema,
  urlSchema,
} from "../../../node/meta/schemas.ts";
import { restoreSourceSchema } from "../../../node/meta/tables/restore-source.ts";
import { splitKeysOf } from "../../../node/meta/tables/split-keys.ts";
import { topologyNodeSchema, topologyTableSchema } from "../../../node/meta/topology/codec.ts";
import { type Gaps, NO_GAPS } from "../../../node/meta/topology/gaps.ts";
import type { SlotAssignment, TopologyTable } from "../../../node/meta/topology/topology.ts";
import type { Settings, TableRecord } from "../core/cluster-state.ts";
import { loadMarkSchema } from "../leader-load/core/load-marks.ts";
import type { MetadataKeys } from "./keys.ts";
import type { MetadataEntry } from "./metadata-store.ts";
import { type Appended, readAssignment, type StoredState } from "./stored-assignment.ts";

const VERSION = 1;

/** The fields of each kind of record, by the name in its `schema` field. */
const RECORDS = {
  cluster: z.object({ clusterId: clusterIdSchema, createdMs: countSchema }),
  epoch: z.object({ epoch: countSchema }),
  counters: z.object({ nextTableId: countSchema, nextReplicaId: countSchema }),
  gaps: z.object({ epochs: gapsSchema, tables: gapsSchema }) as z.ZodType<Gaps>,
  settings: z.object({
    featureLevel: z.int().min(1),
    desired: z.object({ owner: z.string(), generation: countSchema, spec: clusterSpecSchema }).nullable(),
    configEpoch: countSchema.optional(),
    credentialsEpoch: countSchema.optional(),
    leases: leaseRulesSchema.optional(),
    isRebuilding: z.literal(true).optional(),
    isMergeInDoubt: z.literal(true).optional(),
    loadMarks: z.array(loadMarkSchema).optional(),
    moves: z
      .object({
        wish: z.enum(["rebalance", "cancel"]).optional(),
        total: countSchema.optional(),
        stale: z.array(z.union([z.literal("cluster"), tableIdSchema, nodeIdSchema])).optional(),
      })
      .optional(),
  }),
  node: z.object({
    node: topologyNodeSchema,
    startId: startIdSchema,
    programVersion: z.string(),
    maxFeatureLevel: z.int().min(1),
    machine: machineSchema.optional(),
    drainedBy: z.string().optional(),
    isReplacementDeclined: z.literal(true).optional(),
    isRelieved: z.literal(true).optional(),
    volume: z.enum(["awaited", "missing"]).optional(),
  }),
  table: z.object({
    owner: z.string(),
    generation: countSchema,
    createdMs: countSchema,
    credentialsEpoch: countSchema.optional(),
    passwordEpoch: countSchema.optional(),
    orderedKeysEpoch: countSchema.optional(),
    readOnlyConfirmed: z.object({ epoch: countSchema, atMs: countSchema }).optional(),
    usersEpoch: countSchema.optional(),
    userChanges: z.array(z.tuple([startIdSchema, countSchema])).optional(),
    table: topologyTableSchema as z.ZodType<TopologyTable>,
    spec: tableSpecSchema,
    restoreSource: restoreSourceSchema.optional(),
    standby: storedStandbySchema.optional(),
    archive: archiveRecordSchema.optional(),
    restore: restoreStatusSchema
      .omit({ state: true })
      .extend({ isFinished: z.literal(true).optional() })
      .optional(),
  }),
  backup: storedBackupSchema,
  events: z.object({ events: z.array(clusterEventSchema) }),
  continuity: z.object({ managers: z.array(startIdSchema) }),
  member: z.object({ volumeId: startIdSchema, removedId: z.string(), addedId: z.string() }),
  manager: z.object({
    id: startIdSchema,
    url: urlSchema,
    maxFeatureLevel: z.int().min(1).default(1),
  }),
};

type RecordKind = keyof typeof RECORDS;
type FieldsOf<K extends RecordKind> = z.infer<(typeof RECORDS)[K]>;

/**
 * The settings record uses the cluster's feature level as its version.
 * A manager that is too old for that level cannot decode the record, and so cannot lead.
 */
const settingsVersion = z
  .int()
  .min(1)
  .max(
    MAX_FEATURE_LEVEL,
    `the cluster is at a feature level above ${MAX_FEATURE_LEVEL}, the highest that this program knows: run a newer version`,
  );
const envelopeOf = (kind: string) =>
  z.object({ schema: z.literal(kind), version: kind === "settings" ? settingsVersion : z.literal(VERSION) });
const ENVELOPES = Object.fromEntries(Object.keys(RECORDS).map((kind) => [kind, envelopeOf(kind)]));

/** A manager's entry: who it is and where it listens. */
export interface ManagerAddress {
  readonly id: string;
  readonly url: string;
  /** The highest feature level that the manager supports. Managers of 0.1.0 omit it, and support level 1. */
  readonly maxFeatureLevel: number;
}

export function encodeRecord<K extends Exclude<RecordKind, "settings">>(schema: K, fields: FieldsOf<K>): Buffer {
  return Buffer.from(JSON.stringify({ schema, version: VERSION, ...fields }));
}

export function encodeSettings(settings: Settings): Buffer {
  const { featureLevel: version, desired = null } = settings;
  return Buffer.from(JSON.stringify({ schema: "settings", version, ...settings, desired }));
}

/** Encodes a table's record without `spec.splitKeys`, which can be large and can be derived from `table.firstKeys`. */
export function encodeTable(record: TableRecord): Buffer {
  return encodeRecord("table", { ...record, spec: { ...record.spec, splitKeys: undefined } });
}

function withSplitKeys(record: TableRecord): TableRecord {
  const { firstKeys } = record.table;
  return firstKeys === undefined ? record : { ...record, spec: { ...record.spec, splitKeys: splitKeysOf(firstKeys) } };
}

/**
 * Decodes a metadata record and returns its fields.
 * @throws OperatingError `BadRecord` if the record is invalid or has an unknown version.
 */
export function decodeRecord<K extends RecordKind>(kind: K, entry: MetadataEntry): FieldsOf<K> {
  decode(ENVELOPES[kind] as z.ZodType, entry);
  return decode<unknown>(RECORDS[kind], entry) as FieldsOf<K>;
}

function decode<T>(schema: z.ZodType<T>, entry: MetadataEntry): T {
  const decoded = decodeJson(schema, entry.value.toString("utf8"));
  if (decoded.ok) return decoded.value;
  const where = decoded.path === "" ? "" : `, ${decoded.path}`;
  throw new OperatingError("BadRecord", `metadata key ${entry.key}${where}: ${decoded.message}`, {
    data: { key: entry.key, path: decoded.path },
  });
}

/**
 * Decodes the cluster state from a listing of all metadata keys.
 * @throws OperatingError `BadRecord` or `BadAssignment` that names the key.
 */
export function decodeState(keys: MetadataKeys, entries: readonly MetadataEntry[]): StoredState {
  const byKey = new Map(entries.map((entry) => [entry.key, entry]));
  const one = <K extends "cluster" | "epoch" | "counters" | "settings">(kind: K): FieldsOf<K> => {
    const key = keys[kind];
    const entry = byKey.get(key);
    if (entry === undefined) throw new OperatingError("BadRecord", `metadata key ${key} is missing`, { data: { key } });
    return decodeRecord(kind, entry);
  };
  const all = <K extends RecordKind>(kind: K, prefix: string) =>
    entries.filter(({ key }) => key.startsWith(prefix)).map((entry) => decodeRecord(kind, entry));
  const settings = one("settings");
  const gaps = byKey.get(keys.gaps);
  const nodes = new Map(all("node", keys.nodes).map((record) => [record.node.id, record]));
  const tables = new Map(all("table", keys.tables).map((record) => [record.table.id, withSplitKeys(record)]));
  const backups = new Map(all("backup", keys.backups).map((record) => [record.id, record]));
  const assignments = new Map<TableId, readonly SlotAssignment[]>();
  const appended = new Map<TableId, Appended>();
  for (const id of tables.keys()) {
    const read = readAssignment(byKey, id, keys);
    if (read === undefined) continue;
    assignments.set(id, read.slots);
    if (read.appended.changeCount > 0) appended.set(id, read.appended);
  }
  return {
    clusterId: one("cluster").clusterId,
    epoch: one("epoch").epoch,
    counters: one("counters"),
    settings: { ...settings, desired: settings.desired ?? undefined },
    nodes,
    tables,
    assignments,
    ...(appended.size > 0 && { appended }),
    ...(backups.size > 0 && { backups }),
    gaps: gaps === undefined ? NO_GAPS : decodeRecord("gaps", gaps),
  };
}

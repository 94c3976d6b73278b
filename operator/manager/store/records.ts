/**
 * The JSON values of the metadata (docs/formats/metadata.md, "Keys"): `{schema, version, …}` each, and all of them
 * together as a ClusterState. Refuses a schema or version that it does not know, and names key and path of any fault.
 */

import { z } from "zod";
import { decodeJson } from "../../../node/base/decode.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { decodeAssignment } from "../../../node/meta/assignment-codec.ts";
import { type Gaps, NO_GAPS } from "../../../node/meta/gaps.ts";
import type { ClusterId, NodeId, TableId } from "../../../node/meta/ids.ts";
import { clusterSpecSchema, tableSpecSchema } from "../../../node/meta/manager-api.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { clusterIdSchema, countSchema, gapsSchema, startIdSchema, urlSchema } from "../../../node/meta/schemas.ts";
import type { SlotAssignment } from "../../../node/meta/topology.ts";
import { topologyNodeSchema, topologyTableSchema } from "../../../node/meta/topology-codec.ts";
import type { ClusterState, Counters, NodeRecord, Settings, TableRecord } from "../core/cluster-state.ts";
import type { MemberRecord } from "../core/member-replacement.ts";
import type { MetadataKeys } from "./keys.ts";
import type { MetadataEntry } from "./metadata-store.ts";

const VERSION = 1;
const envelope = <N extends string, S extends z.ZodRawShape>(schema: N, shape: S) =>
  z.object({ schema: z.literal(schema), version: z.literal(VERSION), ...shape });

const clusterRecord = envelope("cluster", { clusterId: clusterIdSchema, createdMs: countSchema });
const epochRecord = envelope("epoch", { epoch: countSchema });
const countersRecord = envelope("counters", { nextTableId: countSchema, nextReplicaId: countSchema });
const gapsRecord = envelope("gaps", { epochs: gapsSchema, tables: gapsSchema });
/** Its version is the cluster's feature level, so that no manager leads which does not know that. */
const settingsRecord = envelope("settings", {
  version: z
    .int()
    .min(1)
    .max(
      MAX_FEATURE_LEVEL,
      `the cluster is at a feature level above ${MAX_FEATURE_LEVEL}, the highest that this program knows: run a newer version`,
    ),
  featureLevel: z.int().min(1),
  desired: z.object({ owner: z.string(), generation: countSchema, spec: clusterSpecSchema }).nullable(),
  configEpoch: countSchema.optional(),
  credentialsEpoch: countSchema.optional(),
});
const nodeRecord = envelope("node", {
  node: topologyNodeSchema,
  startId: startIdSchema,
  programVersion: z.string(),
  maxFeatureLevel: z.int().min(1),
  drainedBy: z.string().optional(),
});
const tableRecord = envelope("table", {
  owner: z.string(),
  generation: countSchema,
  createdMs: countSchema,
  credentialsEpoch: countSchema.optional(),
  table: topologyTableSchema,
  spec: tableSpecSchema,
});
const memberRecord = envelope("member", { volumeId: startIdSchema, removedId: z.string(), addedId: z.string() });
const managerRecord = envelope("manager", {
  id: startIdSchema,
  url: urlSchema,
  maxFeatureLevel: z.int().min(1).default(1),
});

/** A manager's entry: who it is and where it listens. */
export interface ManagerAddress {
  readonly id: string;
  readonly url: string;
  /** The highest feature level that it knows; managers of 0.1.0 do not say it and know 1. */
  readonly maxFeatureLevel: number;
}

function encode(schema: string, fields: object): Buffer {
  return Buffer.from(JSON.stringify({ schema, version: VERSION, ...fields }));
}

function decode<T>(schema: z.ZodType<T>, entry: MetadataEntry): T {
  const decoded = decodeJson(schema, entry.value.toString("utf8"));
  if (decoded.ok) return decoded.value;
  const where = decoded.path === "" ? "" : `, ${decoded.path}`;
  throw new OperatingError("BadRecord", `metadata key ${entry.key}${where}: ${decoded.message}`, {
    data: { key: entry.key, path: decoded.path },
  });
}

export function encodeCluster(clusterId: ClusterId, createdMs: number): Buffer {
  return encode("cluster", { clusterId, createdMs });
}

export function decodeCluster(entry: MetadataEntry): ClusterId {
  return decode(clusterRecord, entry).clusterId;
}

export function encodeEpoch(epoch: number): Buffer {
  return encode("epoch", { epoch });
}

export function encodeCounters(counters: Counters): Buffer {
  return encode("counters", counters);
}

export function encodeGaps(gaps: Gaps): Buffer {
  return encode("gaps", gaps);
}

export function encodeSettings(settings: Settings): Buffer {
  return encode("settings", { ...settings, version: settings.featureLevel, desired: settings.desired ?? null });
}

/** @throws OperatingError `BadRecord` where the cluster is at a feature level that this program does not know. */
export function checkSettings(entry: MetadataEntry): void {
  decode(settingsRecord, entry);
}

export function encodeNode(record: NodeRecord): Buffer {
  return encode("node", record);
}

export function encodeTable(record: TableRecord): Buffer {
  return encode("table", record);
}

export function encodeManager(address: ManagerAddress): Buffer {
  return encode("manager", address);
}

export function decodeManager(entry: MetadataEntry): ManagerAddress {
  const { id, url, maxFeatureLevel } = decode(managerRecord, entry);
  return { id, url, maxFeatureLevel };
}

export function encodeMember(record: MemberRecord): Buffer {
  return encode("member", record);
}

export function decodeMember(entry: MetadataEntry): MemberRecord {
  const { volumeId, removedId, addedId } = decode(memberRecord, entry);
  return { volumeId, removedId, addedId };
}

/**
 * The state that a listing of all keys holds.
 * @throws OperatingError `BadRecord` or `BadAssignment` that names the key.
 */
export function decodeState(keys: MetadataKeys, entries: readonly MetadataEntry[]): ClusterState {
  const byKey = new Map(entries.map((entry) => [entry.key, entry]));
  const one = <T>(schema: z.ZodType<T>, key: string): T => {
    const entry = byKey.get(key);
    if (entry === undefined) throw new OperatingError("BadRecord", `metadata key ${key} is missing`, { data: { key } });
    return decode(schema, entry);
  };
  const under = (prefix: string) => entries.filter(({ key }) => key.startsWith(prefix));
  const settings = one(settingsRecord, keys.settings);
  const counters = one(countersRecord, keys.counters);
  const gaps = byKey.get(keys.gaps);
  const nodes = new Map<NodeId, NodeRecord>();
  for (const entry of under(keys.nodes)) {
    const { node, startId, programVersion, maxFeatureLevel, drainedBy } = decode(nodeRecord, entry);
    nodes.set(node.id, { node, startId, programVersion, maxFeatureLevel, drainedBy });
  }
  const tables = new Map<TableId, TableRecord>();
  for (const entry of under(keys.tables)) {
    const { owner, generation, createdMs, table, spec, credentialsEpoch } = decode(tableRecord, entry);
    tables.set(table.id, { owner, generation, createdMs, table, spec, credentialsEpoch });
  }
  const assignments = new Map<TableId, readonly SlotAssignment[]>();
  for (const id of tables.keys()) {
    const entry = byKey.get(keys.assignment(id));
    if (entry !== undefined) assignments.set(id, decodeAssignment(entry.value, entry.key));
  }
  return {
    clusterId: one(clusterRecord, keys.cluster).clusterId,
    epoch: one(epochRecord, keys.epoch).epoch,
    counters: { nextTableId: counters.nextTableId, nextReplicaId: counters.nextReplicaId },
    settings: {
      featureLevel: settings.featureLevel,
      desired: settings.desired ?? undefined,
      configEpoch: settings.configEpoch,
      credentialsEpoch: settings.credentialsEpoch,
    },
    nodes,
    tables,
    assignments,
    gaps: gaps === undefined ? NO_GAPS : gapsOf(gaps),
  };
}

function gapsOf(entry: MetadataEntry): Gaps {
  const { epochs, tables } = decode(gapsRecord, entry);
  return { epochs, tables };
}

/**
 * The difference between the topologies of two epochs (docs/formats/metadata.md). The manager computes it, and nodes apply it.
 * Invariant: `applyDelta(from, diffTopology(from, to))` equals `to`.
 * `diffTopology` compares by object identity first, so code that builds a new topology should reuse unchanged objects.
 * Refuses a delta for another cluster or another base epoch.
 */

import { z } from "zod";
import { type Decoded, decodeWith } from "../../base/decode.ts";
import { isSameData } from "../../base/plain-data.ts";
import type { TableId } from "../ids.ts";
import {
  clusterIdSchema,
  copyLimitsSchema,
  countSchema,
  leaseRulesSchema,
  MAX_NODES,
  MAX_TABLES,
  nodeConfigSchema,
  nodeIdSchema,
  passwordHashesSchema,
  replicaIdSchema,
  tableIdSchema,
} from "../schemas.ts";
import { encodeAssignment, MAX_REPLICAS } from "./assignment-codec.ts";
import {
  assignmentTextSchema,
  checkTopology,
  copyHistory,
  copyTable,
  decodeSlots,
  findLayoutFault,
  managersSchema,
  sortById,
  tableFieldsSchema,
  topologyHistorySchema,
  topologyNodeSchema,
} from "./codec.ts";
import { externalAccessSchema } from "./external-access.ts";
import { decodeSetMark, encodeSetMark, isMarked, setMarkOf, withSetMark } from "./in-sync-set.ts";
import { marksOf, withMarks } from "./slot-marks.ts";
import type { Replica, SlotAssignment, Topology, TopologyTable } from "./topology.ts";

/** A replica as `[id, node, set mark]`. The mark of a replica that is out is omitted (in-sync-set.ts). */
const replicaChangeSchema = z.tuple([replicaIdSchema, nodeIdSchema, countSchema.optional()]);
type ReplicaChange = z.infer<typeof replicaChangeSchema>;

const slotChangeSchema = z.tuple([
  z.int().min(0).max(16383),
  countSchema,
  z
    .int()
    .min(-1)
    .max(MAX_REPLICAS - 1),
  z.array(replicaChangeSchema).max(MAX_REPLICAS),
  countSchema.optional(),
]);

/**
 * A new or changed table in a delta. A Range table's `firstKeys` can be large,
 * so `keepsFirstKeys` replaces them if they are unchanged.
 */
const tableChangeSchema = tableFieldsSchema.extend({ keepsFirstKeys: z.literal(true).optional() });
type TableChange = z.infer<typeof tableChangeSchema>;

export const topologyDeltaSchema = z.object({
  schema: z.literal("topology-delta"),
  version: z.literal(1),
  clusterId: clusterIdSchema,
  from: countSchema,
  epoch: countSchema,
  featureLevel: z.int().min(1).optional(),
  managers: managersSchema.optional(),
  adminPasswordHashes: passwordHashesSchema.optional(),
  /** The whole configuration, present if any option changed. */
  nodeConfig: nodeConfigSchema.optional(),
  nodes: z.array(topologyNodeSchema).max(MAX_NODES).optional(),
  removedNodes: z.array(nodeIdSchema).max(MAX_NODES).optional(),
  tables: z.array(tableChangeSchema).max(MAX_TABLES).optional(),
  removedTables: z.array(tableIdSchema).max(MAX_TABLES).optional(),
  assignments: z
    .record(
      z.string().regex(/^[1-9][0-9]{0,9}$/),
      z.union([z.object({ slots: z.array(slotChangeSchema).max(16384) }), z.object({ whole: assignmentTextSchema })]),
    )
    .optional(),
  /** The whole history, present if any part of it changed. */
  history: topologyHistorySchema.optional(),
  leases: leaseRulesSchema.optional(),
  copyLimits: copyLimitsSchema.optional(),
  /** The whole value, present if any part of it changed. It is null if external access was removed. */
  external: externalAccessSchema.nullable().optional(),
});

export type TopologyDelta = z.infer<typeof topologyDeltaSchema>;
type AssignmentChange = NonNullable<TopologyDelta["assignments"]>[string];

/** If more than this share of a table's slots changed, the whole encoded assignment is shorter than a list of changes. */
const WHOLE_ABOVE_SHARE = 1 / 8;

/** Returns the delta that turns `from` into `to`. Both must belong to the same cluster. */
export function diffTopology(from: Topology, to: Topology): TopologyDelta {
  const delta: TopologyDelta = {
    schema: "topology-delta",
    version: 1,
    clusterId: to.clusterId,
    from: from.epoch,
    epoch: to.epoch,
  };
  if (from.featureLevel !== to.featureLevel) delta.featureLevel = to.featureLevel;
  if (!isSameData(from.managers, to.managers)) delta.managers = [...to.managers];
  if (!isSameData(from.adminPasswordHashes, to.adminPasswordHashes)) {
    delta.adminPasswordHashes = [...to.adminPasswordHashes];
  }
  if (!isSameData(from.nodeConfig, to.nodeConfig)) delta.nodeConfig = { ...to.nodeConfig };
  const nodes = changedValues(from.nodes, to.nodes);
  if (nodes.length > 0) delta.nodes = sortById(nodes);
  const removedNodes = [...from.nodes.keys()].filter((id) => !to.nodes.has(id));
  if (removedNodes.length > 0) delta.removedNodes = removedNodes.toSorted();
  const tables = changedValues(from.tables, to.tables);
  if (tables.length > 0) delta.tables = sortById(tables).map((table) => diffTable(from.tables.get(table.id), table));
  const removedTables = [...from.tables.keys()].filter((id) => !to.tables.has(id));
  if (removedTables.length > 0) delta.removedTables = removedTables.toSorted((a, b) => a - b);
  const assignments = diffAssignments(from, to);
  if (Object.keys(assignments).length > 0) delta.assignments = assignments;
  if (to.history !== undefined && !isSameData(from.history, to.history)) delta.history = copyHistory(to.history);
  if (to.leases !== undefined && !isSameData(from.leases, to.leases)) delta.leases = to.leases;
  if (to.copyLimits !== undefined && !isSameData(from.copyLimits, to.copyLimits)) delta.copyLimits = to.copyLimits;
  if (!isSameData(from.external, to.external)) delta.external = to.external ?? null;
  return delta;
}

function diffTable(before: TopologyTable | undefined, table: TopologyTable): TableChange {
  const { firstKeys, ...rest } = copyTable(table);
  if (firstKeys === undefined) return rest;
  const isKnown = before?.hashSeed === table.hashSeed && isSameData(before.firstKeys, firstKeys);
  return isKnown ? { ...rest, keepsFirstKeys: true } : { ...rest, firstKeys };
}

function diffAssignments(from: Topology, to: Topology): Record<string, AssignmentChange> {
  const changes: Record<string, AssignmentChange> = {};
  for (const [table, slots] of to.assignments) {
    const before = from.assignments.get(table);
    if (before === slots) continue;
    if (before === undefined || before.length !== slots.length) {
      changes[table] = { whole: encodeAssignment(slots).toString("base64") };
      continue;
    }
    const changed: z.infer<typeof slotChangeSchema>[] = [];
    for (const [slot, assignment] of slots.entries()) {
      if (isSameSlot(before[slot], assignment)) continue;
      const replicas = assignment.replicas.map(encodeReplica);
      const { term, leader } = assignment;
      const marks = marksOf(assignment);
      changed.push(marks === 0 ? [slot, term, leader, replicas] : [slot, term, leader, replicas, marks]);
    }
    if (changed.length > Math.max(1, slots.length * WHOLE_ABOVE_SHARE)) {
      changes[table] = { whole: encodeAssignment(slots).toString("base64") };
    } else if (changed.length > 0) {
      changes[table] = { slots: changed };
    }
  }
  return changes;
}

/** Applies a delta to `from`. Bad data give a failed result and never throw. The caller then fetches the whole topology. */
export function applyDelta(from: Topology, data: unknown): Decoded<Topology> {
  const decoded = decodeWith(topologyDeltaSchema, data);
  if (!decoded.ok) return decoded;
  const delta = decoded.value;
  if (delta.clusterId !== from.clusterId) {
    return { ok: false, path: "clusterId", message: `is ${delta.clusterId}, this node is of ${from.clusterId}` };
  }
  if (delta.from !== from.epoch || delta.epoch < delta.from) {
    return {
      ok: false,
      path: "from",
      message: `is epoch ${delta.from} to ${delta.epoch}, this node has ${from.epoch}`,
    };
  }
  const nodes = new Map(from.nodes);
  for (const id of delta.removedNodes ?? []) nodes.delete(id);
  for (const node of delta.nodes ?? []) nodes.set(node.id, node);
  const tables = new Map(from.tables);
  const assignments = new Map(from.assignments);
  for (const id of delta.removedTables ?? []) {
    tables.delete(id);
    assignments.delete(id);
  }
  for (const [index, change] of (delta.tables ?? []).entries()) {
    const table = applyTableChange(tables.get(change.id), change, `tables.${index}`);
    if (!table.ok) return table;
    tables.set(change.id, table.value);
  }
  for (const [id, change] of Object.entries(delta.assignments ?? {})) {
    const table = Number(id) as TableId;
    const slots = applyChange(assignments.get(table), change, `assignments.${id}`);
    if (!slots.ok) return slots;
    assignments.set(table, slots.value);
  }
  const { external = from.external } = delta;
  const topology: Topology = {
    clusterId: from.clusterId,
    epoch: delta.epoch,
    nodes,
    tables,
    assignments,
    adminPasswordHashes: delta.adminPasswordHashes ?? from.adminPasswordHashes,
    nodeConfig: delta.nodeConfig ?? from.nodeConfig,
    featureLevel: delta.featureLevel ?? from.featureLevel,
    managers: delta.managers ?? from.managers,
    history: delta.history ?? from.history,
    leases: delta.leases ?? from.leases,
    copyLimits: delta.copyLimits ?? from.copyLimits,
    ...(external && { external }),
  };
  // Unchanged slots are still valid and need no check, unless a node was removed.
  return checkTopology(topology, delta.removedNodes === undefined ? from : undefined);
}

function applyTableChange(
  before: TopologyTable | undefined,
  change: TableChange,
  path: string,
): Decoded<TopologyTable> {
  const { keepsFirstKeys, ...table } = change;
  if (keepsFirstKeys) {
    const firstKeys = before?.hashSeed === table.hashSeed ? before.firstKeys : undefined;
    if (firstKeys?.length === table.slots) return { ok: true, value: { ...table, firstKeys } };
    return { ok: false, path: `${path}.keepsFirstKeys`, message: `this node has no ${table.slots} first keys to keep` };
  }
  const fault = findLayoutFault(table);
  return fault ? { ok: false, path: `${path}.${fault.field}`, message: fault.message } : { ok: true, value: table };
}

function applyChange(
  before: readonly SlotAssignment[] | undefined,
  change: AssignmentChange,
  path: string,
): Decoded<readonly SlotAssignment[]> {
  if ("whole" in change) return decodeSlots(change.whole, path);
  if (before === undefined) return { ok: false, path, message: "changes slots of a table that has no assignment" };
  const slots = [...before];
  for (const [slot, term, leader, replicas, marks = 0] of change.slots) {
    if (slot >= slots.length) return { ok: false, path, message: `slot ${slot} of ${slots.length}` };
    const marked = withMarks({ term, leader, replicas: replicas.map(decodeReplica) }, marks);
    if (marked === undefined) return { ok: false, path, message: `slot ${slot}: marks ${marks} do not fit it` };
    slots[slot] = marked;
  }
  return { ok: true, value: slots };
}

function encodeReplica(replica: Replica): ReplicaChange {
  return isMarked(replica) ? [replica.id, replica.node, encodeSetMark(replica)] : [replica.id, replica.node];
}

function decodeReplica([id, node, mark = 0]: ReplicaChange): Replica {
  return withSetMark({ id, node }, decodeSetMark(mark));
}

function changedValues<K, V>(from: ReadonlyMap<K, V>, to: ReadonlyMap<K, V>): V[] {
  return [...to].filter(([key, value]) => !isSameData(from.get(key), value)).map(([, value]) => value);
}

export function isSameSlot(a: SlotAssignment | undefined, b: SlotAssignment): boolean {
  if (a === b) return true;
  if (a === undefined || a.term !== b.term || a.leader !== b.leader) return false;
  if (a.replicas.length !== b.replicas.length || marksOf(a) !== marksOf(b)) return false;
  return a.replicas.every((replica, i) => {
    const other = b.replicas[i] as Replica;
    return replica.id === other.id && replica.node === other.node && setMarkOf(replica) === setMarkOf(other);
  });
}

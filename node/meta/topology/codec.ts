/**
 * The topology as the JSON document that nodes receive and store (docs/formats/metadata.md, "The topology document").
 * `decodeTopology` guarantees these invariants: every replica is on a known node, every table has exactly its number of slots,
 * and no slot has two replicas on one node. It refuses a document that breaks them, and reports the path of the fault.
 */

import { z } from "zod";
import { type Decoded, decodeWith } from "../../base/decode.ts";
import { OperatingError } from "../../base/errors.ts";
import { type NodeId, type TableId, tableId } from "../ids.ts";
import {
  anySlotCountSchema,
  clientRoutingSchema,
  clusterIdSchema,
  consistencySchema,
  copyLimitsSchema,
  countSchema,
  firstKeysSchema,
  gapsSchema,
  HASH_SLOTS_FAULT,
  hostSchema,
  leaseRulesSchema,
  MAX_MANAGERS,
  MAX_NODES,
  MAX_TABLES,
  minInSyncSchema,
  nodeConfigSchema,
  nodeIdSchema,
  nodeNameSchema,
  nodeStateSchema,
  passwordHashesSchema,
  portSchema,
  replicaCountSchema,
  storedPrioritySchema,
  tableIdSchema,
  tableModulesSchema,
  tableNameSchema,
  tableQuotaSchema,
  tableUsersSchema,
  urlSchema,
  zoneSchema,
} from "../schemas.ts";
import { isSlotCount } from "../slot.ts";
import { findFirstKeysFault } from "../tables/split-keys.ts";
import { decodeAssignment, encodeAssignment } from "./assignment-codec.ts";
import { externalAccessSchema } from "./external-access.ts";
import type { SlotAssignment, Topology, TopologyHistory, TopologyNode, TopologyTable } from "./topology.ts";

export const topologyNodeSchema = z.object({
  id: nodeIdSchema,
  name: nodeNameSchema,
  host: hostSchema,
  peerPort: portSchema,
  httpPort: portSchema,
  announceHost: hostSchema,
  announcePort: portSchema,
  zone: zoneSchema,
  state: nodeStateSchema,
}) satisfies z.ZodType<TopologyNode>;

/** A table's fields. Unlike `topologyTableSchema`, it does not check that `slots` and `firstKeys` agree. */
export const tableFieldsSchema = z.object({
  id: tableIdSchema,
  name: tableNameSchema,
  slots: anySlotCountSchema,
  replicas: replicaCountSchema,
  consistency: consistencySchema,
  clientRouting: clientRoutingSchema,
  hashSeed: z.string().regex(/^[0-9a-f]{16}$/, "must be 16 lower-case hex digits"),
  passwordHashes: passwordHashesSchema,
  isProtected: z.literal(true).optional(),
  minInSyncReplicas: minInSyncSchema.optional(),
  synchrony: z.enum(["joining", "on"]).optional(),
  leaders: z.literal("Together").optional(),
  isArchived: z.literal(true).optional(),
  isRestoring: z.literal(true).optional(),
  redisVersion: z.literal("7.4").optional(),
  users: tableUsersSchema.optional(),
  quota: tableQuotaSchema.optional(),
  priority: storedPrioritySchema.optional(),
  readOnly: z.literal(true).optional(),
  modules: tableModulesSchema.optional(),
  standby: z.enum(["filling", "following"]).optional(),
  isPromoted: z.literal(true).optional(),
  orderedKeys: z.literal(true).optional(),
  keyCount: z.literal("Approximate").optional(),
  firstKeys: firstKeysSchema.optional(),
});

export const topologyTableSchema = tableFieldsSchema.superRefine((table, context) => {
  const fault = findLayoutFault(table);
  if (fault) context.addIssue({ code: "custom", path: [fault.field], message: fault.message });
}) satisfies z.ZodType<TopologyTable>;

/** Checks that `slots` and `firstKeys` map every key to a slot. Returns the faulty field and a message, or undefined. */
export function findLayoutFault({ slots, firstKeys }: TopologyTable): { field: string; message: string } | undefined {
  if (firstKeys === undefined) return isSlotCount(slots) ? undefined : { field: "slots", message: HASH_SLOTS_FAULT };
  const message = findFirstKeysFault(firstKeys, slots);
  return message === undefined ? undefined : { field: "firstKeys", message };
}

/** An encoded assignment in base64. The limit fits the worst case of 16,384 slots with 15 replicas each. */
export const assignmentTextSchema = z.base64().max(4 * 1024 * 1024);
export const managersSchema = z.array(urlSchema).max(MAX_MANAGERS);

export const topologyHistorySchema = z.object({ epochs: gapsSchema, tables: gapsSchema, nextTable: countSchema });

export const topologyDocumentSchema = z.object({
  schema: z.literal("topology"),
  version: z.literal(1),
  clusterId: clusterIdSchema,
  epoch: countSchema,
  featureLevel: z.int().min(1),
  managers: managersSchema,
  adminPasswordHashes: passwordHashesSchema,
  nodeConfig: nodeConfigSchema.default({}),
  nodes: z.array(topologyNodeSchema).max(MAX_NODES),
  tables: z.array(topologyTableSchema).max(MAX_TABLES),
  assignments: z.record(z.string().regex(/^[1-9][0-9]{0,9}$/), assignmentTextSchema),
  history: topologyHistorySchema.optional(),
  leases: leaseRulesSchema.optional(),
  copyLimits: copyLimitsSchema.optional(),
  external: externalAccessSchema.optional(),
});

export type TopologyDocument = z.infer<typeof topologyDocumentSchema>;

/** Converts a topology to its JSON document, with nodes and tables sorted by id. */
export function encodeTopology(topology: Topology): TopologyDocument {
  const assignments: Record<string, string> = {};
  for (const [table, slots] of topology.assignments) assignments[table] = encodeAssignment(slots).toString("base64");
  return {
    schema: "topology",
    version: 1,
    clusterId: topology.clusterId,
    epoch: topology.epoch,
    featureLevel: topology.featureLevel,
    managers: [...topology.managers],
    adminPasswordHashes: [...topology.adminPasswordHashes],
    nodeConfig: { ...topology.nodeConfig },
    nodes: sortById([...topology.nodes.values()]),
    tables: sortById([...topology.tables.values()]).map(copyTable),
    assignments,
    ...(topology.history && { history: copyHistory(topology.history) }),
    ...(topology.leases && { leases: topology.leases }),
    ...(topology.copyLimits && { copyLimits: topology.copyLimits }),
    ...(topology.external && { external: topology.external }),
  };
}

/** Returns a mutable deep copy of the history, for a topology document. */
export function copyHistory({ epochs, tables, nextTable }: TopologyHistory): z.infer<typeof topologyHistorySchema> {
  const copy = (gaps: TopologyHistory["epochs"]) => gaps.map(([first, last]): [number, number] => [first, last]);
  return { epochs: copy(epochs), tables: copy(tables), nextTable };
}

/** Returns a copy sorted by id. */
export function sortById<T extends { readonly id: string | number }>(elements: readonly T[]): T[] {
  return elements.toSorted((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0));
}

export function copyTable(table: TopologyTable): TopologyTable & { passwordHashes: string[] } {
  return { ...table, passwordHashes: [...table.passwordHashes] };
}

/** Validates and decodes a topology document. Never throws on bad data. */
export function decodeTopology(data: unknown): Decoded<Topology> {
  const decoded = decodeWith(topologyDocumentSchema, data);
  if (!decoded.ok) return decoded;
  const document = decoded.value;
  const assignments = new Map<TableId, readonly SlotAssignment[]>();
  for (const [id, text] of Object.entries(document.assignments)) {
    const slots = decodeSlots(text, `assignments.${id}`);
    if (!slots.ok) return slots;
    assignments.set(tableId(Number(id)), slots.value);
  }
  const topology: Topology = {
    clusterId: document.clusterId,
    epoch: document.epoch,
    nodes: new Map(document.nodes.map((node) => [node.id, node])),
    tables: new Map(document.tables.map((table) => [table.id, table])),
    assignments,
    adminPasswordHashes: document.adminPasswordHashes,
    nodeConfig: document.nodeConfig,
    featureLevel: document.featureLevel,
    managers: document.managers,
    history: document.history,
    leases: document.leases,
    copyLimits: document.copyLimits,
    ...(document.external && { external: document.external }),
  };
  return checkTopology(topology);
}

/** Decodes a table's assignment from base64. */
export function decodeSlots(text: string, path: string): Decoded<readonly SlotAssignment[]> {
  try {
    return { ok: true, value: decodeAssignment(Buffer.from(text, "base64"), path) };
  } catch (error) {
    if (error instanceof OperatingError) return { ok: false, path, message: error.message };
    throw error;
  }
}

/**
 * Checks that a topology's assignments agree with its tables and nodes.
 * @param checked an earlier valid topology whose nodes all still exist.
 * Slots that are unchanged since then are not checked again.
 */
export function checkTopology(topology: Topology, checked?: Topology): Decoded<Topology> {
  for (const [table, slots] of topology.assignments) {
    const path = `assignments.${table}`;
    const wanted = topology.tables.get(table)?.slots;
    if (wanted === undefined) return { ok: false, path, message: "is of a table that is not there" };
    if (slots.length !== wanted) return { ok: false, path, message: `has ${slots.length} slots, the table ${wanted}` };
    const before = checked?.assignments.get(table);
    if (before === slots) continue;
    for (let slot = 0; slot < slots.length; slot++) {
      const assignment = slots[slot] as SlotAssignment;
      const fault = assignment === before?.[slot] ? undefined : faultOfSlot(assignment, topology.nodes);
      if (fault !== undefined) return { ok: false, path: `${path}.${slot}`, message: fault };
    }
  }
  return { ok: true, value: topology };
}

function faultOfSlot(slot: SlotAssignment, nodes: ReadonlyMap<NodeId, TopologyNode>): string | undefined {
  if (slot.leader >= slot.replicas.length) return `leader ${slot.leader} of ${slot.replicas.length} replicas`;
  for (let i = 0; i < slot.replicas.length; i++) {
    const node = slot.replicas[i]?.node as NodeId;
    if (!nodes.has(node)) return `replica on node ${node}, which is not there`;
    for (let j = 0; j < i; j++) if (slot.replicas[j]?.node === node) return `two replicas on node ${node}`;
  }
  return undefined;
}

/**
 * Merges a node's newer topology into metadata that was restored from a backup (docs/operations/metadata.md). Pure.
 * In this file, `found` and `theirs` refer to the node's topology, and `ours` to the restored metadata.
 *
 * Rules for tables
 * 1. A table is identified by its id and `hashSeed`, never by its name, so the data of two tables is never confused.
 *    If another placed table has taken the name, the node's table is added as `<name>-lost-<id>`.
 * 2. Anything that was deleted stays deleted, whether before or after the loss of the metadata.
 * 3. A spec that was declared since this manager's election overrides the node's topology.
 *    Exception: a spec with neither a password nor `access: Open` keeps the password that the node has.
 *    Likewise, a table that was declared as a new one keeps the `leaders` that it has on the nodes.
 * 4. Users created by ACL SETUSER come from the side that changed them last, even if the spec was declared again.
 * 5. A standby is promoted only if one of the two sides has promoted it.
 *
 * Rules for slots
 * 6. In an asynchronous table, a slot is taken from the side whose replicas report the highest log position.
 *    On a tie, the more recently placed replicas win. The metadata's replicas win only if they have data.
 *    If the two sides name different leaders, the slot gets a new term.
 * 7. In a consistent table, a slot is taken from the node's topology, and keeps its term.
 *    Exception: the metadata wins if a majority of the voters has already stored a later topology from it.
 * 8. The marks of an in-sync set, and the leader that has waited for them, come from the node's topology.
 *    Exception: the slot may have acknowledged writes under the restored metadata (adopt-sets.ts).
 *
 * A topology is ignored if it was already merged, or is an earlier version of this metadata.
 */

import { isSameData } from "../../../../node/base/plain-data.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { type NodeId, type TableId, tableId } from "../../../../node/meta/ids.ts";
import type { LeaseRules } from "../../../../node/meta/lease-rules.ts";
import { MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { MAX_NODES, MAX_TABLES } from "../../../../node/meta/schemas.ts";
import { splitKeysOf } from "../../../../node/meta/tables/split-keys.ts";
import { omitsAccess } from "../../../../node/meta/tables/table-access.ts";
import { listDeclared, listDynamic } from "../../../../node/meta/tables/table-users.ts";
import { listFormerTables } from "../../../../node/meta/topology/displaced-tables.ts";
import { commonGaps, type Gap, isInGap } from "../../../../node/meta/topology/gaps.ts";
import type {
  Replica,
  SlotAssignment,
  Topology,
  TopologyNode,
  TopologyTable,
} from "../../../../node/meta/topology/topology.ts";
import { withFoundMarks } from "../../backup/core/marks.ts";
import { isMajority } from "../../consensus/core/majorities.ts";
import {
  type ClusterState,
  findTable,
  isRetired,
  type NodeRecord,
  type Observations,
  type ObservedPosition,
  type TableRecord,
  withEntry,
} from "../../core/cluster-state.ts";
import { isAhead } from "../../core/plan.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import { introduceLeases } from "../../failover/core/leases.ts";
import { matchFoundStandby, withFoundStandby } from "../../standby/core/standby-record.ts";
import { markProtected } from "../../tables/core/protected-tables.ts";
import { joinUsers } from "../../tables/core/table-users.ts";
import { leapIfStale, mergeSets } from "./adopt-sets.ts";
import { type KnownNumbers, riseAboveKnown } from "./numbers.ts";
import { markStale } from "./stale-declarations.ts";

export interface AdoptionInput {
  readonly nowMs: number;
  /** Whether the node has reported since this manager's election, which proves that it still exists. */
  readonly isHeard: (node: NodeId) => boolean;
  /** Whether the table's spec was declared since this manager's election. Pass undefined to ask about the cluster's spec. */
  readonly wasDeclared: (table: string | undefined) => boolean;
  /** Whether such a declaration of the table had a password or `access: Open`. Defaults to `wasDeclared`. */
  readonly wasAccessDeclared?: (table: string) => boolean;
  /** Returns the last log position that was reported for a replica. */
  readonly positionOf: Observations["positionOf"];
  /** Returns the epoch of the topology on a node's disk. If this function is absent, 0 is assumed. */
  readonly keptEpochOf?: (node: NodeId) => number;
  /** Returns the epoch of the topology that a node last used, or undefined if the node has not reported to this manager. */
  readonly knownEpochOf?: (node: NodeId) => number | undefined;
}

/**
 * A placeholder `startId` for a node that is known only from another node's topology.
 * It matches no process, so the node has to register again.
 */
const NO_START = "0".repeat(32);
/** A stored topology below this feature level has no lease rules, and its leaders served without a lease. */
const LEASES_LEVEL = 2;
/** A stored topology below this feature level has neither synchronous nor protected tables, whatever their specs said. */
const DECLARED_LEVEL = 8;
/** A recovered record has no owner. The first caller that declares it becomes the owner. */
const NOBODY = { owner: "", generation: 0 };

/**
 * Whether a node whose topology has the epoch `known` has seen changes that the metadata lacks.
 * That is so if this metadata never issued that epoch, for example because it was restored from an older backup.
 */
export function isUnknownEpoch({ epoch, gaps }: Pick<ClusterState, "epoch" | "gaps">, known: number): boolean {
  return known > epoch || isInGap(gaps.epochs, known);
}

/** Returns the state with the newer parts of a node's topology merged in. */
export function adoptTopology(before: ClusterState, found: Topology, input: AdoptionInput): ClusterState {
  if (!isUnknownEpoch(before, found.epoch)) return before;
  let state = riseAboveKnown(before, highestNumbers(found), input.nowMs);
  state = forgetStarts(adoptNodes(state, found, input), found, input);
  state = freeIds(dropDeleted(state, found), found);
  for (const table of listFormerTables(found)) state = adoptTable(state, table, { found, input });
  state = markProtected(adoptSettings(state, found, input));
  if (found.featureLevel < LEASES_LEVEL && found.assignments.size > 0) state = introduceLeases(state, found.epoch + 1);
  return closeGaps(markStale(state, found, input.wasDeclared), found);
}

/** Whether there would be more tables or members than a cluster may have. */
export function isTooLarge({ tables, nodes }: Pick<ClusterState, "tables" | "nodes">): boolean {
  const members = [...nodes.values()].filter(({ node }) => node.state !== "retired");
  return tables.size > MAX_TABLES || members.length > MAX_NODES;
}

function highestNumbers({ epoch, tables, assignments }: Topology): KnownNumbers {
  let replica = 0;
  for (const slots of assignments.values()) for (const slot of slots) replica = Math.max(replica, newestReplica(slot));
  return { epoch, table: Math.max(0, ...tables.keys()), replica };
}

/** The next unused table id according to this topology. */
function nextTableOf({ history, tables }: Topology): number {
  return history?.nextTable ?? Math.max(0, ...tables.keys()) + 1;
}

/** Adds the nodes that joined after the metadata backup was taken, and retires the nodes that were retired after it. */
function adoptNodes(state: ClusterState, found: Topology, { isHeard }: AdoptionInput): ClusterState {
  const nodes = new Map(state.nodes);
  const retire = (record: NodeRecord) =>
    nodes.set(record.node.id, { ...record, node: { ...record.node, state: "retired" } });
  const isMember = ({ node }: NodeRecord) => node.state !== "retired";
  for (const node of found.nodes.values()) {
    const own = nodes.get(node.id);
    if (own !== undefined) {
      if (node.state === "retired" && isMember(own) && !isHeard(node.id)) retire(own);
      continue;
    }
    const namesake = [...nodes.values()].find((record) => isMember(record) && record.node.name === node.name);
    const isReplaced = node.state !== "retired" && namesake !== undefined && isHeard(namesake.node.id);
    if (node.state !== "retired" && namesake !== undefined && !isReplaced) retire(namesake);
    nodes.set(node.id, recordOf(isReplaced ? { ...node, state: "retired" } : node));
  }
  return { ...state, nodes };
}

/**
 * Clears `startId`, the id of a node's last known process, where the restored metadata may have missed a restart.
 * That applies to each node that leads a slot in a later term than the metadata knows.
 * With the old `startId`, a failover would trust the old process's stop record, and miss the writes accepted since.
 */
function forgetStarts(state: ClusterState, found: Topology, { isHeard }: AdoptionInput): ClusterState {
  const nodes = new Map(state.nodes);
  for (const [table, slots] of found.assignments) {
    for (const [index, slot] of slots.entries()) {
      const record = nodes.get(leaderNodeOf(slot) as NodeId);
      const isLater = slot.consensus === undefined && slot.term > (state.assignments.get(table)?.[index]?.term ?? 0);
      if (isLater && record && !isHeard(record.node.id)) nodes.set(record.node.id, { ...record, startId: NO_START });
    }
  }
  return { ...state, nodes };
}

function recordOf(node: TopologyNode): NodeRecord {
  return { node, startId: NO_START, programVersion: "", maxFeatureLevel: MIN_FEATURE_LEVEL, drainedBy: undefined };
}

/** Drops the tables that were deleted after the metadata backup was taken. */
function dropDeleted(state: ClusterState, found: Topology): ClusterState {
  const { history } = found;
  // Drop nothing if the topology is from a 0.1.0 manager, which recorded no `history`.
  // That version could reuse table ids, so a missing id does not prove a deletion.
  if (history === undefined) return state;
  const isDeleted = (id: TableId) => !found.tables.has(id) && id < history.nextTable && !isInGap(history.tables, id);
  const deleted = [...state.tables.keys()].filter(isDeleted);
  if (deleted.length === 0) return state;
  const [tables, assignments] = [new Map(state.tables), new Map(state.assignments)];
  for (const id of deleted) {
    tables.delete(id);
    assignments.delete(id);
  }
  return { ...state, tables, assignments };
}

/**
 * Gives a newly declared table another id, if a different table in the node's topology already has its id.
 * Only tables that are not placed yet are changed.
 * Such collisions are rare, because ids are derived from the clock.
 * They need a burst of new tables that used up ids faster than the clock advanced.
 */
function freeIds(state: ClusterState, found: Topology): ClusterState {
  let { nextTableId } = state.counters;
  const tables = new Map(state.tables);
  const freed: Gap[] = [];
  for (const [id, record] of state.tables) {
    const other = found.tables.get(id);
    if (other === undefined || other.hashSeed === record.table.hashSeed || state.assignments.has(id)) continue;
    const newId = tableId(nextTableId++);
    tables.delete(id);
    tables.set(newId, { ...record, table: { ...record.table, id: newId } });
    freed.push([id, id]);
  }
  if (freed.length === 0) return state;
  // Add the freed ids to `gaps`, the ids that this metadata never issued.
  // Otherwise `adoptTable` would take the node's tables with these ids for deleted tables, and skip them.
  const gaps = { ...state.gaps, tables: [...state.gaps.tables, ...freed] };
  return { ...state, tables, gaps, counters: { ...state.counters, nextTableId } };
}

interface Finding {
  readonly found: Topology;
  readonly input: AdoptionInput;
}

function adoptTable(state: ClusterState, table: TopologyTable, finding: Finding): ClusterState {
  const own = state.tables.get(table.id);
  if (own?.table.hashSeed === table.hashSeed) return mergeTable(state, own, { table, finding });
  // The metadata has a different table under this id, so the node's table cannot be added. Managers of 0.1.0 could reuse ids.
  // The nodes keep the skipped table's data, and report it in `displacedTables`.
  if (own !== undefined) return state;
  // Add the table only if this metadata never issued its id. `state.gaps` lists such ids.
  // If the metadata did issue the id, the table has since been deleted and must not come back.
  return isInGap(state.gaps.tables, table.id) ? addTable(state, table, finding) : state;
}

function addTable(state: ClusterState, table: TopologyTable, { found, input }: Finding): ClusterState {
  const slots = found.assignments
    .get(table.id)
    ?.map((slot) => (slot.consensus ? slot : inNewTerm(slot, slot.term, input.positionOf)));
  const namesake = findTable(state, table.name);
  const tables = new Map(state.tables);
  const meant = namesake && !state.assignments.has(namesake.table.id) ? matchDeclared(namesake, table) : undefined;
  if (namesake === undefined) tables.set(table.id, foundRecord(table, found, input));
  else if (meant !== undefined) {
    tables.delete(namesake.table.id);
    const { id, hashSeed, synchrony } = table;
    const record = withFoundUsers(
      { ...meant, table: { ...meant.table, id, hashSeed, ...(synchrony && { synchrony }) } },
      table,
      found,
    );
    tables.set(id, withFoundMarks(withFoundStandby(withFoundPassword(record, table, { found, input }), table), table));
  } else tables.set(table.id, foundRecord({ ...table, name: lostNameOf(table) }, found, input));
  const assignments = slots === undefined ? state.assignments : withEntry(state.assignments, table.id, slots);
  return { ...state, tables, assignments };
}

/**
 * After a loss of metadata, a table can be declared again before the nodes report that they still have it.
 * This checks whether the new record `declared` describes `found`, the table of that name in a node's topology.
 * Returns the record to use if so, and otherwise undefined.
 */
function matchDeclared(declared: TableRecord, found: TopologyTable): TableRecord | undefined {
  const isOrdinary = !declared.table.standby && !found.standby;
  const isAlike = isOrdinary && hasSameLayout(declared.table, found);
  const match = matchFoundStandby(declared, found) ?? (isAlike ? withFoundLeaders(declared, found) : undefined);
  // The stored slots keep their kind of counts, whatever the new record says.
  return match?.table.keyCount === found.keyCount ? match : undefined;
}

/** The declared `leaders` may be only the default for a new table, so the existing table keeps its own value. */
function withFoundLeaders(declared: TableRecord, { leaders }: TopologyTable): TableRecord {
  if (declared.table.leaders === leaders) return declared;
  return { ...declared, spec: { ...declared.spec, leaders }, table: { ...declared.table, leaders } };
}

/** Whether every key maps to the same slot in both tables. */
function hasSameLayout(a: TopologyTable, b: TopologyTable): boolean {
  return a.slots === b.slots && isSameData(a.firstKeys, b.firstKeys);
}

function foundRecord(table: TopologyTable, found: Topology, { nowMs }: AdoptionInput): TableRecord {
  const ranges = table.firstKeys && { splitKeys: splitKeysOf(table.firstKeys) };
  const { slots, replicas, keyCount } = table;
  const spec = {
    ...specFieldsOf(table),
    ...replicationOf(table, found),
    ...accessOf(table, found),
    slots,
    replicas,
    ...ranges,
    ...(keyCount && { keyCount }),
  };
  const usersEpoch = table.users && found.epoch;
  return { ...NOBODY, spec, createdMs: nowMs, credentialsEpoch: found.epoch, usersEpoch, table };
}

/** Reconstructs the mutable fields of a table's spec from its entry in a topology. */
function specFieldsOf(table: TopologyTable) {
  const { consistency, clientRouting, minInSyncReplicas, leaders, redisVersion, quota, priority, orderedKeys } = table;
  const declared = listDeclared(table.users).map(({ id: _id, ...user }) => user);
  const users = declared.length > 0 ? declared : undefined;
  const passwordHashes = [...table.passwordHashes];
  return {
    consistency,
    clientRouting,
    minInSyncReplicas,
    leaders,
    redisVersion,
    quota,
    priority,
    readOnly: table.readOnly,
    modules: table.modules,
    orderedKeys,
    users,
    passwordHashes,
  };
}

/**
 * Infers `spec.replication`, which a topology does not contain. Returns nothing if the table's mode has another cause.
 * A table that is changing from consistent has no `synchrony` yet.
 */
function replicationOf(table: TopologyTable, found: Topology): Pick<TableSpec, "replication"> {
  const slot = found.assignments.get(table.id)?.[0];
  if (table.synchrony !== undefined || table.consistency === "Consistent" || table.minInSyncReplicas)
    return { replication: undefined };
  const isExempt = slot === undefined || slot.consensus !== undefined || table.isRestoring || table.standby;
  return isExempt || found.featureLevel < DECLARED_LEVEL ? {} : { replication: "Asynchronous" };
}

/** Infers `spec.access`. Returns nothing for a table without a password in a topology that does not mark protected tables yet. */
function accessOf(table: TopologyTable, found: Topology): Pick<TableSpec, "access"> {
  if (table.passwordHashes.length > 0 || table.isProtected) return { access: undefined };
  return found.featureLevel >= DECLARED_LEVEL ? { access: "Open" } : {};
}

/**
 * Gives a table that was declared again without a password the one that the nodes have.
 * The restored metadata may be older than that password, or may have lacked the table.
 */
function withFoundPassword(own: TableRecord, table: TopologyTable, { found, input }: Finding): TableRecord {
  const passwordHashes = [...table.passwordHashes];
  if (passwordHashes.length === 0 || isSameData(passwordHashes, own.spec.passwordHashes)) return own;
  const isNewer = !omitsAccess(own.spec) && (own.passwordEpoch ?? own.credentialsEpoch ?? 0) > found.epoch;
  if (isNewer || (input.wasAccessDeclared ?? input.wasDeclared)(own.table.name)) return own;
  return {
    ...own,
    credentialsEpoch: Math.max(own.credentialsEpoch ?? 0, found.epoch),
    passwordEpoch: found.epoch,
    spec: { ...own.spec, passwordHashes, access: undefined },
    table: { ...own.table, passwordHashes },
  };
}

function withFoundUsers(own: TableRecord, table: TopologyTable, found: Topology): TableRecord {
  const dynamic = listDynamic(table.users);
  if ((own.usersEpoch ?? 0) > found.epoch || isSameData(dynamic, listDynamic(own.table.users))) return own;
  const users = joinUsers(listDeclared(own.table.users), dynamic);
  return { ...own, usersEpoch: found.epoch, table: { ...own.table, users } };
}

/**
 * A recovered table whose name is taken is renamed to `<name>-lost-<id>`. This is the maximum length of `<name>`.
 * It keeps the result within the 40 characters of a PikaTable's name, so that a PikaTable can adopt the table.
 */
const MAX_KEPT_NAME = 24;

function lostNameOf({ name, id }: TopologyTable): string {
  return `${name.slice(0, MAX_KEPT_NAME)}-lost-${id}`;
}

/**
 * The original name of a recovered table that was renamed to `<name>-lost-<id>` because its name was taken.
 * Undefined for any other table.
 */
export function nameBeforeLoss(name: string): string | undefined {
  return /^(.+)-lost-\d+$/.exec(name)?.[1];
}

/** Merges a table that exists both in the metadata and in the node's topology. */
function mergeTable(
  state: ClusterState,
  stored: TableRecord,
  { table, finding }: { readonly table: TopologyTable; readonly finding: Finding },
): ClusterState {
  const { found, input } = finding;
  // A read-only table must be confirmed as read-only again, because it may have taken writes or changed its replicas since the
  // metadata backup. So clear `readOnlyConfirmed`.
  // Also copy `table`: the new object makes ReadOnlyWatch restart a confirmation that is in progress.
  const own = stored.table.readOnly ? { ...stored, table: { ...stored.table }, readOnlyConfirmed: undefined } : stored;
  const changedEpoch = Math.max(stored.credentialsEpoch ?? 0, stored.readOnlyConfirmed?.epoch ?? 0);
  const isDeclared = input.wasDeclared(own.table.name) || changedEpoch > found.epoch;
  const declared = withFoundStandby(
    isDeclared ? withFoundPassword(own, table, finding) : withFoundSpec(own, table, found),
    table,
  );
  const record = withFoundMarks(withFoundUsers(declared, table, found), table);
  const tables = record === stored ? state.tables : withEntry(state.tables, table.id, record);
  const theirs = found.assignments.get(table.id);
  if (theirs === undefined) return { ...state, tables };
  const ours = state.assignments.get(table.id);
  if ((ours?.[0]?.consensus ?? theirs[0]?.consensus) !== undefined) {
    const slots = chooseVoters(state, { ours: ours ?? [], theirs }, finding);
    // `leaders` (`Together` or `Spread`) decides which slots share an election, so it must match the chosen slots.
    // Take it from the side that `chooseVoters` took them from, even if the spec has been changed since.
    const leaders = slots[0] === ours?.[0] ? own.table.leaders : table.leaders;
    const kept = { ...record, spec: { ...record.spec, leaders }, table: { ...record.table, leaders } };
    return {
      ...state,
      tables: withEntry(tables, table.id, kept),
      assignments: withEntry(state.assignments, table.id, slots),
    };
  }
  const isMember = (node: NodeId) => state.nodes.has(node) && !isRetired(state, node);
  const wasReplaced = (slot: SlotAssignment) =>
    (state.settings.leases?.bars[leaderNodeOf(slot) ?? ""]?.epoch ?? 0) > found.epoch;
  const evidence = { hasGoneOn: hasGoneOn(state, finding), mayHaveGoneOn: mayHaveGoneOn(state, finding), isMember };
  const slots = theirs.map((slot, i) => {
    const own = ours?.[i];
    // Keep the metadata's assignment if the slot has failed over since the metadata was restored.
    if (own !== undefined && own.term > slot.term && wasReplaced(slot)) return leapIfStale(own, slot);
    const newer = newerSlot(own, slot, { positionOf: input.positionOf, isMember });
    return own === undefined ? newer : mergeSets(newer, { ours: own, theirs: slot }, evidence);
  });
  return { ...state, tables, assignments: withEntry(state.assignments, table.id, slots) };
}

/**
 * Merges the slot assignments of a table that is consistent in the restored metadata (`ours`), in the node's topology (`theirs`),
 * or in both. It applies rule 7 at the top of this file.
 * All returned slots have the same value of `consensus`.
 */
function chooseVoters(
  state: ClusterState,
  { ours, theirs }: Record<"ours" | "theirs", readonly SlotAssignment[]>,
  finding: Finding,
): readonly SlotAssignment[] {
  const standing = ours.map((slot) => (isMajority(slot, hasGoneOn(state, finding)) ? slot : undefined));
  if (ours[0]?.consensus === theirs[0]?.consensus) return theirs.map((slot, i) => standing[i] ?? slot);
  if (ours.length > 0 && !standing.includes(undefined)) return ours;
  return theirs.map((slot, i) =>
    slot.consensus ? slot : inNewTerm(slot, Math.max(slot.term, ours[i]?.term ?? 0), finding.input.positionOf),
  );
}

/** Returns a function that says whether a replica's node has stored a topology of this metadata that is later than `found`. */
function hasGoneOn(state: ClusterState, { found, input }: Finding): (replica: Replica) => boolean {
  return ({ node }) => {
    const keptEpoch = input.keptEpochOf?.(node) ?? 0;
    return keptEpoch > found.epoch && !isUnknownEpoch(state, keptEpoch);
  };
}

/**
 * Like `hasGoneOn`, but also true for a node that has used such a topology without storing it, or may have done so.
 * A node that has not reported may have got one from an earlier manager. Each manager leaves a gap, which shows if there was one.
 */
function mayHaveGoneOn(state: ClusterState, finding: Finding): (replica: Replica) => boolean {
  const { found, input } = finding;
  const hadEarlierManager = state.gaps.epochs.some(([first]) => first > found.epoch);
  const hasStored = hasGoneOn(state, finding);
  return (replica) => {
    const known = input.knownEpochOf?.(replica.node);
    const mayHaveUsed = known === undefined ? hadEarlierManager : known > found.epoch && !isUnknownEpoch(state, known);
    return mayHaveUsed || hasStored(replica);
  };
}

/**
 * Copies the table's settings from a node's topology into `own`, the older record from the restored metadata.
 * The copied settings last until the table's owner declares its spec again.
 */
function withFoundSpec(own: TableRecord, table: TopologyTable, found: Topology): TableRecord {
  const { replicas } = table;
  const fields = specFieldsOf(table);
  const users = joinUsers(listDeclared(table.users), listDynamic(own.table.users));
  const isSameReplicas = own.spec.replicas === null || own.table.replicas === replicas;
  return {
    ...own,
    credentialsEpoch: found.epoch,
    passwordEpoch: undefined,
    spec: {
      ...own.spec,
      ...fields,
      ...replicationOf(table, found),
      ...accessOf(table, found),
      replicas: isSameReplicas ? own.spec.replicas : replicas,
    },
    table: { ...own.table, ...fields, replicas, users, synchrony: table.synchrony },
  };
}

function newerSlot(ours: SlotAssignment | undefined, theirs: SlotAssignment, known: Known): SlotAssignment {
  if (ours === undefined) return inNewTerm(theirs, theirs.term, known.positionOf);
  const kept = isKept(ours, theirs, known) ? ours : theirs;
  const isSameLeader = ours.replicas[ours.leader]?.id === theirs.replicas[theirs.leader]?.id;
  const term = Math.max(ours.term, theirs.term);
  if (!isSameLeader) return inNewTerm(kept, term, known.positionOf);
  return kept.term === term ? kept : { ...kept, term };
}

/**
 * Gives the slot a new term that is higher than `term`, and higher than any term that its replicas report.
 * The replicas may have raised their terms while no manager was running. They would refuse to lead in an older term.
 */
function inNewTerm(slot: SlotAssignment, term: number, positionOf: Known["positionOf"]): SlotAssignment {
  return { ...slot, term: Math.max(term, ...slot.replicas.map(({ id }) => positionOf(id)?.term ?? 0)) + 1 };
}

interface Known {
  readonly positionOf: AdoptionInput["positionOf"];
  readonly isMember: (node: NodeId) => boolean;
}

/** Whether the slot keeps the replicas in the metadata (`ours`) instead of those in the node's topology (`theirs`). */
function isKept(ours: SlotAssignment, theirs: SlotAssignment, { positionOf, isMember }: Known): boolean {
  const mostOf = ({ replicas }: SlotAssignment): ObservedPosition => {
    const positions = replicas.map(({ id }) => positionOf(id) ?? NOTHING);
    // Ignore empty replicas, which may report a later term than the replicas that have data.
    return positions.reduce((a, b) => (b.index > 0 && isAhead(b, a) ? b : a), NOTHING);
  };
  const [ourMost, theirMost] = [mostOf(ours), mostOf(theirs)];
  // If no replica in the restored metadata (`ours`) has reported any data, prefer the node's topology (`theirs`).
  // Dropping empty replicas loses nothing, and the replicas of `theirs` may still turn out to have data.
  if (ourMost.index === 0 && theirs.replicas.some(({ node }) => isMember(node))) return false;
  // A replica id above all of `ours` means that the slot was moved after the metadata backup.
  // If that replica has not reported its log position yet, it may have the newest data. So prefer the node's topology.
  if (theirs.replicas.some(({ id, node }) => id > newestReplica(ours) && isMember(node) && !positionOf(id)))
    return false;
  const isSame = !isAhead(ourMost, theirMost) && !isAhead(theirMost, ourMost);
  return isSame ? newestReplica(ours) > newestReplica(theirs) : isAhead(ourMost, theirMost);
}

const NOTHING: ObservedPosition = { term: 0, index: 0, state: 0 };

function newestReplica({ replicas }: SlotAssignment): number {
  return Math.max(0, ...replicas.map(({ id }) => id));
}

function adoptSettings(state: ClusterState, found: Topology, { wasDeclared }: AdoptionInput): ClusterState {
  const settings = { ...state.settings, leases: joinLeases(state.settings.leases, found.leases) };
  const { adminPasswordHashes, nodeConfig, epoch } = found;
  const featureLevel = Math.max(settings.featureLevel, found.featureLevel);
  if (wasDeclared(undefined)) return { ...state, settings: { ...settings, featureLevel } };
  const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired").length;
  const before = settings.desired ?? { ...NOBODY, spec: { nodes: Math.max(1, members), adminPasswordHashes: [] } };
  const isAdminNewer = (settings.credentialsEpoch ?? 0) > epoch;
  const isConfigNewer = (settings.configEpoch ?? 0) > epoch;
  const spec = {
    ...before.spec,
    ...(isAdminNewer ? {} : { adminPasswordHashes: [...adminPasswordHashes] }),
    ...(isConfigNewer ? {} : { nodeConfig: { ...nodeConfig } }),
    ...(!isConfigNewer && found.external && { external: found.external }),
  };
  return { ...state, settings: { ...settings, featureLevel, desired: { ...before, spec } } };
}

/** Merges two sets of lease rules. It keeps the newer lease voters, and the newer revocation record of each node. */
function joinLeases(ours: LeaseRules | undefined, theirs: LeaseRules | undefined): LeaseRules | undefined {
  if (ours === undefined || theirs === undefined) return ours ?? theirs;
  const bars = [...Object.entries(ours.bars), ...Object.entries(theirs.bars)].toSorted(
    ([, a], [, b]) => a.epoch - b.epoch,
  );
  return { ...(ours.sinceEpoch > theirs.sinceEpoch ? ours : theirs), bars: Object.fromEntries(bars) };
}

/**
 * Called after a node's topology `found` was merged. Marks the epochs and table ids that `found` has used as known.
 * It does so by removing them from `gaps`, the list of numbers that this metadata never issued.
 */
function closeGaps(state: ClusterState, found: Topology): ClusterState {
  const beyond = (first: number): Gap => [first, Number.MAX_SAFE_INTEGER];
  const { epochs = [], tables = [] } = found.history ?? {};
  return {
    ...state,
    gaps: {
      epochs: commonGaps(state.gaps.epochs, [...epochs, beyond(found.epoch + 1)]),
      tables: commonGaps(state.gaps.tables, [...tables, beyond(nextTableOf(found))]),
    },
  };
}

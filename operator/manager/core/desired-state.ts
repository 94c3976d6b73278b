/**
 * Validates and applies changes to the desired state of the cluster and its tables (docs/formats/metadata.md, "HTTP API"). Pure.
 * Each spec has an owner, which is the client that declared it, and a generation number. An owner must not go back to an older
 * generation. A different owner must supply the cluster id to adopt the cluster or a table.
 * An invalid spec is refused with the field and the reason.
 */

import { isSameData } from "../../../node/base/plain-data.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import {
  type DeleteTableRequest,
  MAX_POSITIONS,
  type PutClusterRequest,
  type PutTableRequest,
  type RequestedSpec,
  type TableSpec,
} from "../../../node/meta/api/manager-api.ts";
import { type TableId, tableId } from "../../../node/meta/ids.ts";
import { MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { MAX_TABLES } from "../../../node/meta/schemas.ts";
import { findSourceFault } from "../../../node/meta/tables/restore-source.ts";
import { firstKeysOf } from "../../../node/meta/tables/split-keys.ts";
import { omitsAccess, withKeptPassword } from "../../../node/meta/tables/table-access.ts";
import { listDeclared } from "../../../node/meta/tables/table-users.ts";
import type { TopologyTable } from "../../../node/meta/topology/topology.ts";
import { findReplicationFault, TWO_REPLICAS_FAULT } from "../../api/v1alpha1/table/consistency.ts";
import { findDistributionFault, findRangeChange, keyLayoutOf } from "../../api/v1alpha1/table/distribution.ts";
import { findKeyCountChange, findKeyCountFault } from "../../api/v1alpha1/table/key-count.ts";
import { EVICTION_NEEDS_LIMIT } from "../../api/v1alpha1/table/rules.ts";
import { acceptRestoreSpec, markTables } from "../backup/core/marks.ts";
import { withSourceLeaders } from "../backup/core/source-leaders.ts";
import { consensusOf } from "../consensus/core/majorities.ts";
import { confirmDeclaration } from "../recovery/core/stale-declarations.ts";
import { findStandbyFault, withStandbyShape } from "../standby/core/standby-spec.ts";
import { protectionOf } from "../tables/core/protected-tables.ts";
import { findRangeSizeFault } from "../tables/core/range-limits.ts";
import { declareUsers, findDeclaredFault, findLoginClash, type UsersFault } from "../tables/core/table-users.ts";
import { awaitVolumes } from "./adopted-nodes.ts";
import {
  type ClusterState,
  comingEpoch,
  findTable,
  type Intent,
  resumeMoves,
  type TableRecord,
  usableNodes,
  withEntry,
  withoutTable,
} from "./cluster-state.ts";
import { defaultReplicas, wantedReplicas } from "./plan.ts";

export interface DesiredFault {
  readonly code: "GenerationTooOld" | "OtherOwner" | "Immutable" | "NotFound" | UsersFault["code"];
  readonly message: string;
  readonly path: string | undefined;
}

export type DesiredResult =
  { readonly ok: true; readonly state: ClusterState } | { readonly ok: false; readonly fault: DesiredFault };

interface IntentRequest extends Intent {
  readonly adopt?: string | undefined;
}

function refuse(code: DesiredFault["code"], message: string, path?: string): DesiredResult {
  return { ok: false, fault: { code, message, path } };
}

/** Checks the request's owner and generation against the stored ones. Returns the refusal, or undefined if the change is allowed. */
function intentFault(
  state: ClusterState,
  what: string,
  { current, request }: { readonly current: Intent; readonly request: IntentRequest },
): DesiredFault | undefined {
  // A spec that was recovered from the nodes after a metadata restore has no owner, so any owner may claim it.
  if (current.owner === "") return undefined;
  if (request.owner === current.owner) {
    if (request.generation >= current.generation) return undefined;
    const message = `${what} is at generation ${current.generation} of this owner, the request has ${request.generation}`;
    return { code: "GenerationTooOld", message, path: "generation" };
  }
  if (request.adopt === state.clusterId) return undefined;
  const message = `${what} belongs to owner ${current.owner}; to adopt it, set adopt to the cluster id`;
  return { code: "OtherOwner", message, path: request.adopt === undefined ? "owner" : "adopt" };
}

export function putCluster(stored: ClusterState, request: PutClusterRequest): DesiredResult {
  const state = confirmDeclaration(stored, "cluster");
  const current = state.settings.desired;
  const fault = current && intentFault(state, "the cluster", { current, request });
  if (fault) return { ok: false, fault };
  const { owner, generation, spec } = request;
  const { settings } = state;
  if ((spec.featureLevel ?? MIN_FEATURE_LEVEL) < MIN_FEATURE_LEVEL) {
    const message = `featureLevel is ${spec.featureLevel}, and this version cannot hold a cluster below ${MIN_FEATURE_LEVEL}: remove the field, or set it to ${MIN_FEATURE_LEVEL}`;
    return refuse("NotSupported", message, "spec.featureLevel");
  }
  const before = current?.spec;
  const isExternalKept = isSameData(before?.external, spec.external);
  const isConfigKept = isExternalKept && isSameData(before?.nodeConfig ?? {}, spec.nodeConfig ?? {});
  const isAdminKept = isSameData(before?.adminPasswordHashes ?? [], spec.adminPasswordHashes);
  const isKept =
    isConfigKept && isSameData<unknown>({ ...before, nodeConfig: undefined }, { ...spec, nodeConfig: undefined });
  if (isKept && owner === current?.owner && generation === current.generation) return { ok: true, state };
  const next = {
    ...settings,
    desired: { owner, generation, spec },
    configEpoch: isConfigKept ? settings.configEpoch : comingEpoch(state),
    credentialsEpoch: isAdminKept ? settings.credentialsEpoch : comingEpoch(state),
  };
  const isPlacedAlike = before?.nodes === spec.nodes && isSameData(before.placement, spec.placement);
  const isAdopted = current !== undefined && current.owner !== "" && current.owner !== owner;
  const changed = { ...(isAdopted ? awaitVolumes(state) : state), settings: next };
  return { ok: true, state: isPlacedAlike ? changed : resumeMoves(changed) };
}

/**
 * The limit on the average number of replicas per node. A node can report at most MAX_POSITIONS replicas to the manager.
 * The limit is 10% lower, because some nodes get more replicas than the average.
 */
const MAX_REPLICAS_OF_NODE = Math.floor(0.9 * MAX_POSITIONS);

/** Returns a refusal if this table would push the replicas per node over the limit, and otherwise undefined. */
export function roomFault(state: ClusterState, record: TableRecord): DesiredFault | undefined {
  const byDefault = defaultReplicas(state);
  const nodes = Math.max(1, state.settings.desired?.spec.nodes ?? 0, usableNodes(state).length);
  let count = 0;
  for (const each of withEntry(state.tables, record.table.id, record).values()) {
    count += each.table.slots * Math.min(wantedReplicas(each, byDefault), nodes);
  }
  const perNode = Math.ceil(count / nodes);
  if (perNode <= MAX_REPLICAS_OF_NODE) return undefined;
  const message = `each node would hold ${perNode} replicas of slots, more than ${MAX_REPLICAS_OF_NODE}: use fewer slots or replicas, or add nodes`;
  return { code: "NotSupported", message, path: record.spec.splitKeys ? "spec.splitKeys" : "spec.slots" };
}

/** A request to put a table, with the table's name, the time and a random hash seed. */
export interface PutTableInput {
  readonly name: string;
  readonly request: PutTableRequest;
  readonly nowMs: number;
  /** 16 random hex digits. */
  readonly hashSeed: string;
}

export function putTable(stored: ClusterState, input: PutTableInput): DesiredResult {
  const { name, request } = input;
  const current = findTable(stored, name);
  const state = current === undefined ? stored : confirmDeclaration(stored, current.table.id);
  const { owner, generation } = request;
  const requested = withStandbyShape(withSourceLeaders(request.spec, current), current?.spec);
  const spec = withKeptPassword(toStoredSpec(requested), current?.spec);
  const ofStandby = findStandbyFault(spec, current);
  if (ofStandby) return { ok: false, fault: ofStandby };
  const unworkable =
    accessFault(spec) ?? layoutFault(requested) ?? replicationFault(spec) ?? replicasFault(spec) ?? quotaFault(spec);
  if (unworkable) return unworkable;
  const ofUsers = findDeclaredFault(state, name, spec.users) ?? (current ? undefined : findLoginClash(state, name));
  if (ofUsers) return { ok: false, fault: ofUsers };
  const change = current && (findRangeChange(current.spec, spec) ?? findKeyCountChange(current.spec, spec));
  if (change) return refuse("Immutable", `table ${name} ${change.message}`, `spec.${change.field}`);
  if (current === undefined) return createTable(state, spec, input);
  const fault = intentFault(state, `table ${name}`, { current, request });
  if (fault) return { ok: false, fault };
  const fixed = changeFault(state, current, spec);
  if (fixed) return fixed;
  const accepted = acceptRestoreSpec(state, current, spec);
  if (accepted === undefined) {
    const message = `table ${name} exists already, and restore can be set only when a table is created: restore into a new table`;
    return refuse("Immutable", message, "spec.restore");
  }
  const other = current.restore?.isFinished && findSourceFault(name, current.restoreSource, request.restoreSource);
  if (other) return refuse("Immutable", other, "spec.restore");
  const sourced = { ...accepted, ...sourceToStore(request) };
  const wanted = { ...current.table, ...fieldsForNodes(state, spec, current.table) };
  const isAsBefore =
    isSameData(wanted.passwordHashes, current.table.passwordHashes) &&
    isSameData(listDeclared(wanted.users), listDeclared(current.table.users));
  // If the table's topology entry is unchanged, keep the same object, so that nodes get no update.
  const isSeenAlike = isSameData<TopologyTable>(wanted, current.table);
  const table = isSeenAlike ? current.table : wanted;
  const isSameIntent =
    owner === current.owner &&
    generation === current.generation &&
    spec.restore === current.spec.restore &&
    spec.replication === current.spec.replication &&
    spec.leaders === current.spec.leaders &&
    spec.access === current.spec.access &&
    isSameData(spec.replicaOf, current.spec.replicaOf) &&
    isSameData(sourced.restoreSource, current.restoreSource) &&
    isSameData(spec.users, current.spec.users);
  const isPlacedAlike =
    spec.replicas === current.spec.replicas &&
    spec.consistency === current.spec.consistency &&
    table.leaders === current.table.leaders &&
    isSameData(spec.placement, current.spec.placement);
  // An unchanged PUT stores nothing. Clients retry unanswered requests, and some send all their tables again.
  if (isSameIntent && isSeenAlike && isPlacedAlike) return { ok: true, state };
  const credentialsEpoch = isAsBefore ? current.credentialsEpoch : comingEpoch(state);
  // A kept password must not look newer than it is, because restored metadata may have an outdated one.
  const keptSince = omitsAccess(requested) ? (current.passwordEpoch ?? current.credentialsEpoch ?? 0) : undefined;
  const passwordEpoch = isAsBefore ? current.passwordEpoch : keptSince;
  const switchedOn = table.orderedKeys && !current.table.orderedKeys && { orderedKeysEpoch: comingEpoch(state) };
  const lifted = current.readOnlyConfirmed && !table.readOnly && { readOnlyConfirmed: undefined };
  const record: TableRecord = {
    ...sourced,
    owner,
    generation,
    spec,
    table,
    credentialsEpoch,
    passwordEpoch,
    ...switchedOn,
    ...lifted,
  };
  const full = wantedReplicas(record, 1) > current.table.replicas ? roomFault(state, record) : undefined;
  if (full) return { ok: false, fault: full };
  return {
    ok: true,
    state: { ...(isPlacedAlike ? state : resumeMoves(state)), tables: withEntry(state.tables, table.id, record) },
  };
}

function sourceToStore({ spec, restoreSource }: PutTableRequest): Pick<TableRecord, "restoreSource"> {
  return spec.restore && restoreSource ? { restoreSource } : {};
}

function toStoredSpec(requested: RequestedSpec): TableSpec {
  const { distribution: _distribution, orderedKeys: _orderedKeys, ...rest } = requested;
  return { ...rest, ...keyLayoutOf(requested) };
}

function accessFault({ access, passwordHashes }: TableSpec): DesiredResult | undefined {
  if (access === undefined || passwordHashes.length === 0) return undefined;
  return refuse("BadRequest", "access is Open, so passwordHashes must be empty", "spec.access");
}

function layoutFault(spec: RequestedSpec): DesiredResult | undefined {
  const fault = findDistributionFault(spec) ?? findKeyCountFault(spec);
  return fault && refuse("BadRequest", `${fault.field} ${fault.message}`, `spec.${fault.field}`);
}

/** The fields of a table's topology entry that are derived from its spec. */
function fieldsForNodes(state: ClusterState, spec: TableSpec, before?: TopologyTable) {
  return {
    consistency: spec.consistency,
    clientRouting: spec.clientRouting,
    passwordHashes: spec.passwordHashes,
    isProtected: protectionOf(spec),
    minInSyncReplicas: spec.minInSyncReplicas || undefined,
    leaders: spec.leaders === "Together" ? spec.leaders : undefined,
    redisVersion: spec.redisVersion,
    users: declareUsers(state, before?.users, spec.users),
    quota: spec.quota,
    priority: spec.priority,
    readOnly: spec.readOnly,
    modules: spec.modules,
    orderedKeys: spec.orderedKeys,
    keyCount: spec.keyCount,
  } satisfies Partial<TopologyTable>;
}

function quotaFault({ quota }: TableSpec): DesiredResult | undefined {
  if ((quota?.evictionPolicy ?? "noeviction") === "noeviction" || quota?.maxBytes !== undefined) return undefined;
  return refuse("BadRequest", `quota.evictionPolicy ${EVICTION_NEEDS_LIMIT}`, "spec.quota.evictionPolicy");
}

function replicationFault(spec: TableSpec): DesiredResult | undefined {
  const fault = findReplicationFault(spec);
  return fault === undefined ? undefined : refuse("BadRequest", `replication ${fault}`, "spec.replication");
}

function replicasFault({ consistency, replicas, minInSyncReplicas = 0 }: TableSpec): DesiredResult | undefined {
  if (consistency === "Consistent" && replicas === 2)
    return refuse("NotSupported", `replicas ${TWO_REPLICAS_FAULT}`, "spec.replicas");
  if (replicas === null || minInSyncReplicas < replicas) return undefined;
  const text = `minInSyncReplicas counts followers, so it must be below replicas, which is ${replicas}`;
  return refuse("NotSupported", text, "spec.minInSyncReplicas");
}

function changeFault(state: ClusterState, { table }: TableRecord, spec: TableSpec): DesiredResult | undefined {
  if (spec.slots !== table.slots) {
    const message = `table ${table.name} has ${countOf(table.slots, "slot")}, and that number cannot be changed`;
    return refuse("Immutable", message, "spec.slots");
  }
  if (consensusOf(state, table.id) === undefined || (spec.leaders ?? "Spread") === (table.leaders ?? "Spread"))
    return undefined;
  const message =
    `leaders cannot change while table ${table.name} is consistent, because it decides which slots share an election: ` +
    "change only consistency to Asynchronous, wait until the table is ready, and then change leaders";
  return refuse("NotSupported", message, "spec.leaders");
}

function createTable(
  state: ClusterState,
  spec: TableSpec,
  { name, request, nowMs, hashSeed }: PutTableInput,
): DesiredResult {
  if (state.tables.size >= MAX_TABLES) return refuse("NotSupported", `a cluster has at most ${MAX_TABLES} tables`);
  const { owner, generation } = request;
  const ranges = spec.splitKeys && { firstKeys: firstKeysOf(spec.splitKeys) };
  const standby = spec.replicaOf && ({ standby: "filling" } as const);
  const id: TableId = tableId(state.counters.nextTableId);
  const record: TableRecord = {
    owner,
    generation,
    spec,
    ...sourceToStore(request),
    createdMs: nowMs,
    credentialsEpoch: comingEpoch(state),
    ...(standby && { standby: { isWaiting: true } }),
    table: {
      id,
      name,
      slots: spec.slots,
      replicas: 1,
      hashSeed,
      ...fieldsForNodes(state, spec),
      ...ranges,
      ...standby,
    },
  };
  const tooLarge = findRangeSizeFault(state, record.table);
  if (tooLarge !== undefined) return refuse("NotSupported", tooLarge, "spec.splitKeys");
  const full = roomFault(state, record);
  if (full) return { ok: false, fault: full };
  const replicas = wantedReplicas(record, defaultReplicas(state));
  const counters = { ...state.counters, nextTableId: id + 1 };
  const tables = withEntry(state.tables, id, { ...record, table: { ...record.table, replicas } });
  return { ok: true, state: markTables({ ...state, counters, tables }) };
}

/** Deletes a table, and with it the table's data. */
export function deleteTable(state: ClusterState, name: string, request: DeleteTableRequest): DesiredResult {
  const current = findTable(state, name);
  if (current === undefined) return refuse("NotFound", `there is no table ${name}`);
  const fault = intentFault(state, `table ${name}`, { current, request });
  if (fault) return { ok: false, fault };
  return { ok: true, state: withoutTable(state, current.table.id) };
}

/** Plans one reconcile of a PikaTable: the blocker to report, and the request to the manager. Pure. */

import { assert } from "../../../../node/base/assert.ts";
import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { countOf, pluralize } from "../../../../node/base/text/count-of.ts";
import type { StatusReply, TableDeclaration, TableReply } from "../../../../node/meta/api/manager-api.ts";
import { MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { describeReadOnly } from "../../../../node/meta/tables/read-only.ts";
import { withKeptPassword } from "../../../../node/meta/tables/table-access.ts";
import { specInForce } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { findStandbyAccessFault } from "../../../api/v1alpha1/table/access.ts";
import { DEFAULT_CONSISTENT_REPLICAS, modeFieldsOf } from "../../../api/v1alpha1/table/consistency.ts";
import { findDistributionFault, findRangeChange, keyLayoutOf } from "../../../api/v1alpha1/table/distribution.ts";
import { hasHeardNodes } from "../../../api/v1alpha1/table/eviction-guard.ts";
import { findKeyCountChange, findKeyCountFault } from "../../../api/v1alpha1/table/key-count.ts";
import { withLeaders } from "../../../api/v1alpha1/table/leaders.ts";
import { tablePlacementOf } from "../../../api/v1alpha1/table/placement.ts";
import { isDeclared } from "../../../api/v1alpha1/table/standby-spec.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { findRestoreFault, findUnsentSource, restoreMarkOf } from "../../backup/core/plan-restore.ts";
import type { LiveCluster } from "../../core/cluster-observation.ts";
import { isServing, SUSPENDED, type Why } from "../../core/conditions.ts";
import { healthOfTable } from "../../core/health/health.ts";
import { judgeReadiness, type Readiness } from "../../core/health/readiness.ts";
import { blockOnMissingCluster } from "../../core/missing-cluster.ts";
import { blockOnOldCluster, isTooOld } from "../../core/old-version.ts";
import type { ReadyReason } from "../../core/reasons/ready-reasons.ts";
import { reportedReason } from "../../core/reasons/reported-reason.ts";
import { type Blocker, fail, POLL_MS, putHarmFirst, retry, waitFor } from "../../core/task.ts";
import { keptNodeCount } from "../../pods/core/node-count.ts";
import { findStandbyFault, withStandby } from "../../standby/core/plan-standby.ts";
import { findUnplaced } from "../../status/core/balance.ts";
import { isOwn, planCredentialsOnly, planUsers, readTablePasswords, type UsersPlan } from "./plan-users.ts";
import { findConflict } from "./successor.ts";
import { awaitsPromotion, knownTableOf, type TableObservation, type TablesView } from "./table-observation.ts";

/** The finalizer that delays a PikaTable's deletion until the operator has deleted its table from the cluster. */
export const TABLE_FINALIZER = "pika.io/table";

export interface TablePlan {
  readonly blocker: Blocker | undefined;
  /** The declaration to send to the manager. Undefined if the manager already has it, or if nothing may be sent. */
  readonly desired: TableDeclaration | undefined;
  /** The manager's record of the table. */
  readonly known: TableReply | undefined;
  /** Set if the manager has the current spec. */
  readonly isApplied?: true;
  /** The name of the table's connection Secret, if that Secret exists. */
  readonly binding?: string | undefined;
  /** The names of the existing connection Secrets of the table's users. */
  readonly userBindings?: readonly string[];
  /** The planned users, passwords and quota. Absent if this PikaTable may not change the table. */
  readonly users?: UsersPlan;
  /** Alternatives to `desired`. If the managers refuse `desired`, these are sent in order until one is accepted. */
  readonly fallbacks?: readonly TableDeclaration[];
  /** Why the replicator of a standby cannot be created, updated or started. */
  readonly replicatorFault?: Why | undefined;
}

export function planTable(observation: TableObservation, hashPassword: (password: string) => string): TablePlan {
  const known = knownTableOf(observation);
  const barred = findBar(observation);
  if (barred) return { blocker: barred, desired: undefined, known };
  const users = planUsers(observation, known, hashPassword);
  const plan = planSpec(observation, known, users);
  const [desired, ...fallbacks] = [
    ...(plan.desired ? [plan.desired] : []),
    ...planCredentialsOnly(observation, known, users),
  ];
  const harm = isOwn(observation, known) && !plan.desired ? readinessOf(observation, known).harm : undefined;
  const blocker = putHarmFirst(
    harm,
    plan.blocker,
    plan.isApplied === true && plan.blocker?.reason === "InsufficientCapacity",
  );
  return { ...plan, blocker, users, desired, fallbacks };
}

function readinessOf(observation: TableObservation, known: TableReply): Readiness {
  return judgeReadiness(healthOfTable(observation, known), isServing(observation.live.status?.conditions));
}

/** The plan for a PikaTable whose spec cannot be fully parsed. It covers only the users, the password and the connection Secrets. */
export function planCredentials(observation: TableObservation, hashPassword: (password: string) => string): TablePlan {
  const { known, users } = planTable(observation, hashPassword);
  const [desired, ...fallbacks] = users ? planCredentialsOnly(observation, known, users) : [];
  return { blocker: undefined, known, desired, fallbacks, ...(users && { users }) };
}

type DeclaredSpec = TableDeclaration["spec"];

/**
 * Returns the part of the table spec `wanted` that can be applied now. A field that cannot be applied keeps its value from
 * `stored`, the managers' current spec, so that it does not block the other fields. `fault` explains the first such field.
 */
function holdBack(
  observation: TableObservation,
  wanted: DeclaredSpec,
  stored: DeclaredSpec | undefined,
): { readonly spec: DeclaredSpec; readonly fault: Blocker | undefined } {
  const passwordFault = readTablePasswords(observation).fault;
  const capacityFault = findCapacityFault(observation);
  const fault = passwordFault ?? capacityFault;
  if (!fault) return { spec: wanted, fault };
  assert(stored !== undefined, "a table with such a fault is not created");
  const { passwordHashes, access, replicas, consistency, replication, minInSyncReplicas } = stored;
  // The four replication fields constrain each other, so all keep their stored values.
  const kept = {
    ...(passwordFault && { passwordHashes, access }),
    ...(capacityFault && { replicas, consistency, replication, minInSyncReplicas }),
  };
  return { spec: dropAbsent({ ...wanted, ...kept }) as DeclaredSpec, fault };
}

/**
 * Whether managers of a version that is too old may get `spec`. They silently drop fields that they do not know, and `expiries`
 * may be one. So they get only a new owner or generation, and the spec of a standby with a plain promotion.
 */
function suitsOldManagers(known: TableReply | undefined, spec: DeclaredSpec): boolean {
  if (!known) return false;
  const { replicaOf } = spec;
  const isPlainPromotion = replicaOf?.promote !== undefined && replicaOf.promote.expiries === undefined;
  return isPlainPromotion || isDeclared(known.spec, spec);
}

/**
 * Returns `spec` in the form that the leading manager understands. One that is too old drops the newer fields, which would make the
 * stored spec look outdated for ever. It also removes a password that is not sent again.
 */
function asStoredBy(
  { featureLevel, maxFeatureLevel = featureLevel }: StatusReply,
  spec: DeclaredSpec,
  stored?: DeclaredSpec,
): DeclaredSpec {
  if (maxFeatureLevel >= MIN_FEATURE_LEVEL) return spec;
  const { replication: _replication, access: _access, leaders, ...known } = withKeptPassword(spec, stored);
  return leaders === "Together" ? { ...known, leaders } : known;
}

function planSpec(observation: TableObservation, known: TableReply | undefined, users: UsersPlan): TablePlan {
  const { manager } = observation;
  const stored = isOwn(observation, known) ? known.spec : undefined;
  const barred =
    readTablePasswords(observation).fault ?? findCapacityFault(observation) ?? (known ? undefined : users.quotaFault);
  if (barred && !stored) return { blocker: barred, desired: undefined, known };
  if (manager.kind === "Unavailable") {
    // The table of a suspended cluster counts as ready, like its cluster. Edits are sent to the managers when they are back.
    const blocker = manager.reason === SUSPENDED ? undefined : waitForManager(manager);
    return { blocker, desired: undefined, known };
  }
  const mismatch = findOtherMetadata(observation.cluster, manager.clusterId);
  if (mismatch) return { blocker: mismatch, desired: undefined, known };
  // Do not create the first table until the managers have the cluster's spec.
  // They would otherwise place the table before all nodes have joined.
  if (manager.isUndeclared && manager.tables.length === 0) {
    return {
      blocker: retry("Applying", "waiting for the managers to receive the cluster's spec"),
      desired: undefined,
      known,
    };
  }
  const base = requestOf(observation, users.passwordHashes ?? []);
  const stated = { ...base.spec, ...users.features, ...restoreMarkOf(observation, known) };
  const ordinary = withLeaders(stated, known, observation.live.status?.leaders);
  const wanted = withStandby(observation, known, asStoredBy(manager.status, ordinary, known?.spec));
  const impossible =
    findStandbyFault(observation, known) ??
    judgeLayout(observation, known, wanted) ??
    findRestoreFault(observation, known) ??
    findUnprotectedStandby(observation, known);
  if (impossible) return { blocker: impossible, desired: undefined, known };
  const { spec, fault } = holdBack(observation, wanted, stored);
  const restoreSource = spec.restore && findUnsentSource(observation, known);
  const request = { ...base, spec, ...(restoreSource && { restoreSource }) };
  // A request for an old manager lacks `access`, and would look like one that keeps the password.
  const isOpening = observation.spec.access === "Open" && (known?.spec.passwordHashes.length ?? 0) > 0;
  if (known && !restoreSource && !isOpening && isApplied(known, request)) {
    if (fault) return { blocker: fault, desired: undefined, known };
    const unplaced = findUnplaced(known, manager.status.moves);
    const { harm, wait } = readinessOf(observation, known);
    // Choose the blocker to report. A lack of nodes comes first, because it also explains unhealthy slots.
    // Unhealthy slots take precedence over a pending move.
    const waiting =
      unplaced?.reason === "InsufficientCapacity"
        ? unplaced
        : (wait ?? (harm ? undefined : judgeCounts(known)) ?? unplaced ?? awaitReadOnly(known));
    return { blocker: users.faults[0] ?? waiting, desired: undefined, known, isApplied: true };
  }
  if (known && !spec.replicaOf && known.spec.slots !== spec.slots) {
    const message = `spec.slots: the existing table ${known.name} has ${countOf(known.spec.slots, "slot")}, which cannot be changed`;
    return { blocker: fail("Immutable", message), desired: undefined, known };
  }
  if (isTooOld(observation.cluster) && !suitsOldManagers(known, spec)) {
    const blocker =
      planCredentialsOnly(observation, known, users).length > 0
        ? retry("Applying", "sending the passwords and users to the managers")
        : blockOnOldCluster("only changed passwords and users are applied");
    return { blocker, desired: undefined, known };
  }
  if (spec.quota?.evictionPolicy !== undefined && !hasHeardNodes(manager.status)) {
    const message = "waiting for a node to report, because the table has an eviction policy";
    return { blocker: fault ?? retry("Applying", message), desired: undefined, known };
  }
  return { blocker: fault ?? retry("Applying", "sending the spec to the managers"), desired: request, known };
}

function findUnprotectedStandby({ live, spec }: TableObservation, known: TableReply | undefined): Blocker | undefined {
  const fault = !known && awaitsPromotion(live) ? findStandbyAccessFault(spec) : undefined;
  return fault === undefined ? undefined : fail("InvalidSpec", `spec.replicaOf: ${fault}`);
}

/**
 * Validates how the spec distributes keys among slots, by hash or by ranges with split keys, and how it counts them.
 * For an existing table, both must also match what the managers have stored, which the API server cannot check.
 * A standby is exempt from that second check, because the managers perform it.
 */
function judgeLayout(
  { spec }: TableObservation,
  known: TableReply | undefined,
  wanted: DeclaredSpec,
): Blocker | undefined {
  const fault = findDistributionFault(spec) ?? findKeyCountFault(spec);
  if (fault) return fail("InvalidSpec", `spec.${fault.field} ${fault.message}`);
  if (!known || wanted.replicaOf) return undefined;
  const change = findRangeChange(known.spec, wanted) ?? findKeyCountChange(known.spec, wanted);
  return change && fail("Immutable", `spec.${change.field}: the existing table ${known.name} ${change.message}`);
}

/**
 * Returns the table's blocker while no manager is available. It normally asks for a retry.
 * A suspended cluster needs no retry, because resuming it triggers a reconcile anyway.
 */
export function waitForManager({ reason, message }: Extract<TablesView, { readonly kind: "Unavailable" }>): Blocker {
  return reason === SUSPENDED ? waitFor(reason, message) : retry("ManagerUnavailable", message);
}

/** Returns a blocker if `clusterId`, which the managers report, is not the id of `cluster`. */
export function findOtherMetadata(cluster: LiveCluster | undefined, clusterId: string): Blocker | undefined {
  if (clusterId === cluster?.status?.clusterID) return undefined;
  return waitFor("ManagerUnavailable", "the metadata belong to another cluster: see the status of the PikaCluster");
}

/**
 * The retry interval after a repeated refusal by a manager, which may need manual action.
 * A first refusal may be transient, and is retried sooner.
 */
const REFUSED_RETRY_MS = 10_000;
/** Maps the managers' error codes to the reasons that a PikaCluster reports for the same problems. */
const REASONS = new Map<string, ReadyReason>([
  ["NoLeader", "ManagerUnavailable"],
  ["StoreUnavailable", "EtcdUnavailable"],
]);

/**
 * Converts a manager's error reply into the table's blocker.
 * @param before the conditions that were last written.
 */
export function judgeRefusal(
  { code, message }: { readonly code: string; readonly message: string },
  before: readonly Condition[] | undefined,
): Blocker {
  const reason = REASONS.get(code) ?? reportedReason(code);
  const isKnown = before?.some((condition) => condition.type === "Ready" && condition.reason === reason);
  return retry(reason, message, isKnown ? REFUSED_RETRY_MS : POLL_MS);
}

function findBar(observation: TableObservation): Blocker | undefined {
  const { live, spec, cluster, siblings } = observation;
  const conflict = findConflict(live, siblings);
  if (conflict) return conflict;
  if (!cluster) return blockOnMissingCluster("PikaTable", live, spec.clusterRef.name);
  if (cluster.metadata.deletionTimestamp !== undefined) {
    return waitFor("ClusterNotFound", `PikaCluster ${spec.clusterRef.name} is being deleted`);
  }
  return undefined;
}

function findCapacityFault({ spec, cluster }: TableObservation): Blocker | undefined {
  const replicas = specInForce(cluster)?.nodes.replicas;
  const nodes = cluster && replicas !== undefined ? keptNodeCount(cluster, replicas) : undefined;
  if (nodes !== undefined && (spec.replicas ?? 1) > nodes) {
    const message = `spec.replicas is ${spec.replicas}; the cluster has ${countOf(nodes, "node")}, one replica each at most`;
    return waitFor("InsufficientCapacity", message);
  }
  if (
    nodes !== undefined &&
    spec.consistency === "Consistent" &&
    (spec.replicas ?? DEFAULT_CONSISTENT_REPLICAS) > nodes
  ) {
    const message = `a consistent table has ${countOf(DEFAULT_CONSISTENT_REPLICAS, "replica")} by default, and the cluster has ${countOf(nodes, "node")}: add nodes, or set spec.replicas to 1`;
    return waitFor("InsufficientCapacity", message);
  }
  if (nodes !== undefined && (spec.minInSyncReplicas ?? 0) >= nodes) {
    const message = `spec.minInSyncReplicas is ${spec.minInSyncReplicas}; the cluster has ${countOf(nodes, "node")}, too few for a leader and these followers`;
    return waitFor("InsufficientCapacity", message);
  }
  return undefined;
}

function requestOf(observation: TableObservation, passwordHashes: string[]): TableDeclaration {
  const { live, spec, manager } = observation;
  return {
    owner: live.metadata.uid ?? "",
    generation: live.metadata.generation ?? 0,
    ...(manager.kind === "Leads" ? { adopt: manager.clusterId as NonNullable<TableDeclaration["adopt"]> } : {}),
    spec: {
      ...keyLayoutOf(spec),
      replicas: spec.replicas ?? defaultReplicasOf(spec),
      clientRouting: spec.clientRouting,
      passwordHashes,
      ...(spec.access && { access: spec.access }),
      ...modeFieldsOf(spec),
      ...tablePlacementOf(spec),
    },
  };
}

/** The replica count if the spec has none. Null lets the managers choose. */
function defaultReplicasOf({ consistency, minInSyncReplicas }: TableObservation["spec"]): number | null {
  // Ask for enough replicas to satisfy `minInSyncReplicas`. On a single node the managers would choose one replica, and the table
  // would then refuse all writes.
  return consistency !== "Consistent" && minInSyncReplicas ? minInSyncReplicas + 1 : null;
}

function isApplied(known: TableReply, { owner, generation, spec }: TableDeclaration): boolean {
  return known.owner === owner && known.generation === generation && isDeclared(known.spec, spec);
}

/**
 * Returns a blocker until `readOnly` is enforced. It returns none during a restore, because `Ready` must then show the restore's
 * progress or failure.
 */
function awaitReadOnly({ readOnly, restore }: TableReply): Blocker | undefined {
  if (readOnly === undefined || readOnly.state === "Enforced" || restore?.state === "restoring") return undefined;
  return retry("Applying", describeReadOnly(readOnly));
}

/**
 * Returns a blocker until the table is ready and all nodes have its credentials.
 * Normally a finding reports these problems, and this check is only a fallback. The finding can be missing if the state changed
 * between two requests of one poll, or if the node with old credentials is down.
 */
function judgeCounts({ isReady, slots, behind = [], spec }: TableReply): Blocker | undefined {
  if (!isReady)
    return retry(
      "ReplicasBehind",
      `${slots.underReplicated} of ${countOf(slots.total, "slot")} ${pluralize(slots.underReplicated, "has", "have")} a replica that is not in sync`,
    );
  const credentials = spec.users ? "users and passwords" : "password";
  const [late] = behind;
  return late === undefined
    ? undefined
    : retry("Applying", `${late} does not serve, and has not applied the table's current ${credentials} yet`);
}

/** The status of a PikaCluster, from the observation, the managers' findings and the tasks' results. Pure. */

import { dropAbsent, isSameData } from "../../../../node/base/plain-data.ts";
import { listSome } from "../../../../node/base/text/list-some.ts";
import { clientTlsOf } from "../../../api/v1alpha1/cluster/client-tls.ts";
import { MAX_ZONES } from "../../../api/v1alpha1/cluster/status.ts";
import { type Condition, isWritten } from "../../../kube/core/status-change.ts";
import { selectorOf } from "../../../resources/child-names.ts";
import { inputHash } from "../../../resources/pod-inputs.ts";
import { type ArchiverFacts, backupConditions, backupPartOf } from "../../backup/core/backup-status.ts";
import { judgeRebuild } from "../../cluster/core/metadata-rebuild.ts";
import { openTablesPartOf } from "../../cluster/core/open-tables.ts";
import type { ClusterPlan } from "../../cluster/core/plan-cluster.ts";
import { releaseOf } from "../../cluster/core/release.ts";
import { findRefusalOf, recordSpec } from "../../cluster/core/spec-parts.ts";
import { type ClusterObservation, type ClusterStatus, lastSyncMs, type Pod } from "../../core/cluster-observation.ts";
import { makeCondition, type ProgressInput, progressConditions, SUSPENDED, type Why } from "../../core/conditions.ts";
import { type Health, healthOfCluster } from "../../core/health/health.ts";
import { joinReports, type Report, reportedPartOf, type StatusReport } from "../../core/health/notices.ts";
import { judgeAvailable, judgeReplication } from "../../core/health/readiness.ts";
import { warningsOfCluster } from "../../core/health/warnings.ts";
import type { ConditionType } from "../../core/reasons/condition-types.ts";
import type { AnyReason } from "../../core/reasons/reported-reason.ts";
import type { OperatorSettings } from "../../core/settings.ts";
import type { Blocker } from "../../core/task.ts";
import { memberNamed } from "../../pods/core/node-places.ts";
import { becameReadyMs, isReady, podsOf } from "../../pods/core/node-sets.ts";
import { currentSpread } from "../../pods/core/plan-spread.ts";
import { isCurrent } from "../../pods/core/plan-update.ts";
import { reportLastEnd } from "../../pods/core/pod-ends.ts";
import { planScaleOut } from "../../pods/core/scale-out.ts";
import { clientsStatusOf, findClientTlsFault, judgeClientCertificate } from "../../tls/core/client-tls.ts";
import { reportGrowth } from "../../volumes/core/growth-status.ts";
import { findSmallUnbound, judgeClaims } from "../../volumes/core/plan-claims.ts";
import { volumesStatusOf } from "../../volumes/core/unbound-claims.ts";
import type { ClaimFacts } from "../../volumes/core/volume-growth.ts";
import { isMoving, judgeBalanced } from "./balance.ts";
import { externalConditions, externalPartOf } from "./external-status.ts";
import { reportFailovers } from "./failover-conditions.ts";
import { judgeMemory } from "./judge-memory.ts";
import { type MonitoringFacts, monitoringConditions, monitoringPartOf } from "./monitoring-status.ts";
import { reportOrphans } from "./orphaned-tables.ts";
import { judgeAdminPassword } from "./password-warnings.ts";
import { spreadConditions } from "./spread-condition.ts";
import { diskBytesOf, settleUsage, sizeText } from "./usage.ts";

type LeadingManager = Extract<ClusterObservation["manager"], { kind: "Leads" }>;

export interface StatusInput {
  readonly observation: ClusterObservation;
  readonly plan: ClusterPlan;
  readonly settings: OperatorSettings;
  /** The blocker that `Ready` reports. Undefined if the cluster is ready. */
  readonly blocker: Blocker | undefined;
  readonly archiver?: ArchiverFacts | undefined;
  readonly monitoring?: MonitoringFacts | undefined;
  readonly claims?: ClaimFacts;
}

/**
 * Builds the cluster's status. Every replica move changes `epoch` and `slots.migrating`.
 * To save status writes during moves, a change of only these two fields is ignored.
 */
export function reportCluster(input: StatusInput): StatusReport<ClusterStatus> {
  const previous = input.observation.live.status;
  const scaleOut = planScaleOut(input.observation, input.plan.spread, input.claims);
  const report = joinReports([reportConditions(input), scaleOut]);
  const { notices } = report;
  const status = describeCluster(input, report, scaleOut.nodeCount);
  if (status.move === undefined || !previous?.slots?.migrating) return { status, notices };
  const quiet = { ...status, epoch: previous.epoch, slots: { ...status.slots, migrating: previous.slots.migrating } };
  return { status: isWritten(previous, quiet) ? quiet : status, notices };
}

/** All conditions but `Ready`, `Reconciling` and `Stalled`. */
function reportConditions(input: StatusInput): Required<Report> {
  const { observation, plan } = input;
  const health = healthOfCluster(observation);
  const conditions = [
    ...aspects(input, health),
    ...spreadConditions(observation, health),
    ...judgeAdminPassword(observation),
    ...judgeClientCertificate(observation),
    ...externalConditions(observation, plan.spread?.spread),
    ...backupConditions(observation, input.archiver),
    ...monitoringConditions(input.monitoring),
  ];
  return joinReports([
    { conditions },
    warningsOfCluster(observation, health),
    reportFailovers(observation),
    reportOrphans(observation),
    reportGrowth(observation),
    reportLastEnd(observation.pods, observation.nowMs),
  ]);
}

function describeCluster(input: StatusInput, report: Report, nodeCount: number): ClusterStatus {
  const { observation, plan } = input;
  const { live, manager } = observation;
  const name = live.metadata.name ?? "";
  const nodes = countNodes(observation, plan, nodeCount);
  const selector = Object.entries(selectorOf(name, "node"))
    .map(([label, value]) => `${label}=${value}`)
    .join(",");
  const previous = live.status ?? {};
  const about = isAtRest(observation) ? partAtRest(previous) : managerPart(manager, previous);
  return {
    observedGeneration: live.metadata.generation ?? 0,
    ...releasePart(input),
    ...(plan.clusterId === undefined ? {} : { clusterID: plan.clusterId }),
    ...(about.epoch === undefined && dropAbsent({ adopted: plan.adoption?.adopted ?? previous.adopted })),
    selector,
    nodes,
    ...about,
    ...usageOf(observation),
    volumes: plan.replacement?.status ?? volumesStatusOf(observation, false),
    ...openTablesPartOf(observation),
    ...externalPartOf(observation),
    ...tlsPart(input),
    ...backupPartOf(observation),
    ...monitoringPartOf(input.monitoring),
    ...dropAbsent({
      acceptedSpec: isAccepted(plan) ? recordSpec(live) : previous.acceptedSpec,
    }),
    ...reportedPartOf(previous, report),
    conditions: progressConditions(progressOf(input), report.conditions),
  };
}

/** Whether the plan applies the spec, apart from its refused edits. */
function isAccepted({ blueprint, recordsRelease, tooOld }: ClusterPlan): boolean {
  return Boolean(blueprint || recordsRelease || tooOld?.isSpecValid);
}

/**
 * Returns `status.version` and `status.images`, the release that the cluster should run.
 * They keep their values while the spec is refused, so that reverting the edit restores the old state.
 */
function releasePart({ observation, plan, settings }: StatusInput): Pick<ClusterStatus, "version" | "images"> {
  if (plan.blueprint || plan.recordsRelease) return releaseOf(observation, settings);
  const { version, images } = observation.live.status ?? {};
  return dropAbsent({ version, images });
}

/** Whether the cluster is suspended and all its pods are gone. No slot has a leader then, whatever the managers last reported. */
function isAtRest({ spec, pods }: ClusterObservation): boolean {
  return spec.suspend && pods.length === 0;
}

function partAtRest(previous: ClusterStatus): Partial<ClusterStatus> {
  const { tables, slots } = previous;
  const total = slots?.total ?? 0;
  return dropAbsent({
    ...lastWord(previous),
    tables: tables && { ...tables, ready: 0 },
    slots: slots && { ...slots, withLeader: 0, underReplicated: total, summary: `0/${total}` },
  });
}

function lastWord({ featureLevel, managerLeader, epoch, tables, slots, move }: ClusterStatus): Partial<ClusterStatus> {
  return dropAbsent({ featureLevel, managerLeader, epoch, tables, slots, move });
}

/** The fields that come from the managers. They keep their values while none leads. */
function managerPart(manager: ClusterObservation["manager"], previous: ClusterStatus): Partial<ClusterStatus> {
  if (manager.kind === "Unavailable") return lastWord(previous);
  const { status } = manager;
  const { total, withLeader, underReplicated, migrating = 0 } = status.slots;
  const move = status.moves ? isMoving(status.moves) && { percent: status.moves.percent } : previous.move;
  // A new cluster's first spec chooses its level. Until then, the managers report the lowest.
  const featureLevel = manager.cluster.spec === null ? previous.featureLevel : String(status.featureLevel);
  return {
    ...(featureLevel && { featureLevel }),
    managerLeader: new URL(status.leader.url).hostname.split(".")[0] ?? "",
    epoch: status.epoch,
    tables: { total: status.tables.total, ready: status.tables.ready },
    slots: { total, withLeader, underReplicated, migrating, summary: `${withLeader}/${total}` },
    ...(move && { move }),
  };
}

function usageOf({
  live,
  manager,
  nowMs,
}: ClusterObservation): Pick<ClusterStatus, "storageBytes" | "storageSize" | "usageTime"> {
  const { storageBytes, usageTime } = live.status ?? {};
  const isKnown = storageBytes !== undefined && usageTime !== undefined;
  const before = isKnown ? { values: { storageBytes }, time: usageTime } : undefined;
  // Delay the first report of the cluster's storage size until all nodes have registered.
  const mayReport =
    manager.kind === "Leads" && (isKnown || manager.status.nodes.registered >= manager.status.nodes.desired);
  const bytes = mayReport ? diskBytesOf(manager.nodes) : undefined;
  const usage = settleUsage(before, bytes === undefined ? undefined : { storageBytes: bytes }, nowMs);
  return usage ? { ...usage.values, storageSize: sizeText(usage.values.storageBytes), usageTime: usage.time } : {};
}

/**
 * Builds `status.tls`: the earliest expiry of an internal certificate, and the state of client TLS.
 * A value that this reconcile could not compute is copied from the previous status.
 */
function tlsPart({ observation, plan }: StatusInput): Pick<ClusterStatus, "tls"> {
  const before = observation.live.status?.tls;
  const { notAfterMs } = plan.certificates ?? {};
  // A mode that was never applied must not become the one that a running cluster keeps.
  const isPending = !isAccepted(plan) && observation.live.status?.epoch !== undefined;
  const tls = dropAbsent({
    mode: isPending ? observation.defaultTlsMode : clientTlsOf(observation).mode,
    notAfter: notAfterMs === undefined ? before?.notAfter : new Date(notAfterMs).toISOString().replace(/\.\d+/, ""),
    clients: plan.blueprint ? clientsStatusOf(observation) : before?.clients,
    certificateName: observation.issuance?.name,
  });
  return { tls };
}

function countNodes(
  observation: ClusterObservation,
  plan: ClusterPlan,
  desired: number,
): NonNullable<ClusterStatus["nodes"]> {
  const { live, spec } = observation;
  const pods = podsOf(observation, "node");
  const spread = plan.spread?.spread ?? currentSpread(observation);
  const hash = plan.blueprint && inputHash(plan.blueprint, "node");
  // Count a pod as ready only if the managers do not report its node as down.
  // They notice a dead machine in seconds, while Kubernetes takes almost a minute.
  const ready = pods.filter(
    (pod) => isReady(pod) && memberNamed(observation, pod.metadata.name ?? "")?.isAlive !== false,
  );
  // Hide a zone that was removed from the spec and has no nodes left. Its empty StatefulSet still exists.
  const isShown = (zone: string, nodes: number) => nodes > 0 || spec.nodes.zones.some(({ name }) => name === zone);
  const zones = [...spread]
    .filter(([zone, nodes]) => zone !== "" && isShown(zone, nodes))
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    // Cap the list, because removed zones that still have nodes could take it beyond `MAX_ZONES`.
    .slice(0, MAX_ZONES)
    .map(([zone, nodes]) => ({ name: zone, nodes, ready: ready.filter((pod) => zoneOf(pod) === zone).length }));
  return {
    desired,
    ...(desired > spec.nodes.replicas && { added: desired - spec.nodes.replicas }),
    current: [...spread.values()].reduce((sum, count) => sum + count, 0),
    ready: ready.length,
    updated:
      hash === undefined
        ? (live.status?.nodes?.updated ?? 0)
        : pods.filter((pod) => isCurrent(observation, pod, { role: "node", hash })).length,
    summary: `${ready.length}/${desired}`,
    ...(zones.length === 0 ? {} : { zones }),
  };
}

function zoneOf({ metadata }: Pod): string {
  return metadata.labels?.["pika.io/zone"] ?? "";
}

/** The input from which `Ready`, `Reconciling` and `Stalled` are built. */
export function progressOf({ observation, blocker }: StatusInput): ProgressInput {
  const { live, spec, nowMs, pods, manager } = observation;
  const moves = manager.kind === "Leads" ? manager.status.moves : undefined;
  return {
    before: live.status?.conditions,
    generation: live.metadata.generation ?? 0,
    blocker,
    nowMs,
    deadlineMs: spec.progressDeadlineSeconds * 1000,
    progressedMs: Math.max(lastSyncMs(manager), moves?.progressedMs ?? 0, ...pods.map(becameReadyMs)),
    done: spec.suspend
      ? { reason: SUSPENDED, message: "no pods run; the data is kept" }
      : { reason: "Ready", message: "all nodes, tables and slots are ready" },
    // An external etcd should already be running. So `EtcdUnavailable` counts as a failure even during the cluster's first start.
    failures: spec.etcd?.external ? ["EtcdUnavailable"] : [],
    isUnstarted: live.status?.epoch === undefined,
  };
}

function aspects({ observation, plan, settings }: StatusInput, health: Health): Condition[] {
  const { spec, manager } = observation;
  const conditions: Condition[] = [];
  const add = (type: ConditionType, status: Condition["status"] | boolean, why: Why) =>
    conditions.push(makeCondition(type, status, why));
  const { result: inner, notAfterMs } = plan.certificates ?? {};
  const unusable = findRefusalOf(observation.refused, "tls");
  const forClients = unusable?.kind === "Fail" ? undefined : unusable;
  const certified =
    inner && inner.kind !== "Complete" ? inner : (forClients ?? findClientTlsFault(observation) ?? inner);
  if (certified?.kind === "Complete" && notAfterMs !== undefined) {
    const message = `the internal certificates are valid; the first expires at ${new Date(notAfterMs).toISOString()}`;
    add("CertificatesValid", true, { reason: "CertificatesValid", message });
  } else if (certified !== undefined && certified.kind !== "Complete") {
    add("CertificatesValid", false, certified);
  }
  if (spec.suspend)
    add("Suspended", true, { reason: SUSPENDED, message: "spec.suspend is true: no pods run; the data is kept" });
  if (manager.kind === "Leads") {
    const { slots, nodes } = manager.status;
    conditions.push(
      judgeAvailable(health, slots, nodes.ready > 0),
      judgeReplication(health, slots),
      judgeBalanced(manager, health),
    );
  } else if (!spec.suspend) {
    add("Available", "Unknown", { reason: "ManagerUnavailable", message: manager.message });
  }
  const rebuild = judgeRebuild(observation);
  if (rebuild) conditions.push(rebuild);
  const memory = plan.blueprint && judgeMemory(spec, settings.nodeOptions);
  if (memory) conditions.push(memory);
  const updating = judgeUpdate(observation, plan);
  if (updating) conditions.push(updating);
  const credentials = spec.suspend ? undefined : judgeCredentials(observation, plan);
  if (credentials) conditions.push(credentials);
  const resized = judgeSizes(observation, plan);
  if (resized) conditions.push(resized);
  if (plan.replacement?.condition) conditions.push(plan.replacement.condition);
  const { blocked, progress } = plan.spread ?? {};
  if (blocked) add("ScalingIn", true, { reason: "DrainBlocked", message: `${blocked.pod} cannot go: ${blocked.why}` });
  else if (progress !== undefined) add("ScalingIn", true, { reason: "Draining", message: progress });
  return conditions;
}

/**
 * Builds the `Updating` condition, which is present while pods are outdated or nodes have yet to apply their options.
 * The stored condition is kept while the state is unknown: if `plan.update` is missing,
 * or if the managers become unavailable during `ApplyingOptions`.
 */
function judgeUpdate(observation: ClusterObservation, plan: ClusterPlan): Condition | undefined {
  const { live, spec, manager } = observation;
  const stored = live.status?.conditions?.find(({ type }) => type === "Updating");
  if (!plan.update) return stored;
  const { outdatedCount, result } = plan.update;
  if (outdatedCount > 0) {
    const message = result.kind === "Wait" || result.kind === "Retry" ? result.message : "spec.update.paused is true";
    return makeCondition("Updating", true, { reason: spec.update.paused ? "Paused" : "RollingUpdate", message });
  }
  if (manager.kind === "Unavailable") return stored?.reason === "ApplyingOptions" ? stored : undefined;
  const missing = optionsMissing(manager, plan);
  return missing === undefined
    ? undefined
    : makeCondition("Updating", true, { reason: "ApplyingOptions", message: missing });
}

/**
 * Returns a message that says where the nodes' live options are not applied yet.
 * Returns undefined if they are applied everywhere.
 */
function optionsMissing(manager: LeadingManager, { desired }: ClusterPlan): string | undefined {
  const stored = manager.cluster.spec?.nodeConfig ?? {};
  if (manager.cluster.spec && desired && !isSameData(desired.spec.nodeConfig ?? {}, stored)) {
    return "sending the new node options to the managers";
  }
  const names = manager.status.behind?.config ?? [];
  return names.length > 0 ? `the options are not applied yet on ${listSome(names)}` : undefined;
}

/**
 * Builds the `CredentialsApplied` condition: whether every node uses the current administrator and table passwords, and the
 * current cluster secret.
 */
function judgeCredentials(observation: ClusterObservation, { desired }: ClusterPlan): Condition | undefined {
  const { manager, secretIds } = observation;
  const condition = (status: Condition["status"], reason: AnyReason, message: string) =>
    makeCondition("CredentialsApplied", status, { reason, message });
  if (secretIds.length > 2) {
    const message = `the cluster secret has ${secretIds.length} lines; it must have one, or two during a rotation`;
    return condition("False", "SecretMalformed", message);
  }
  if (manager.kind === "Unavailable") return condition("Unknown", "ManagerUnavailable", manager.message);
  const stored = manager.cluster.spec?.adminPasswordHashes;
  if (stored && desired && !isSameData(desired.spec.adminPasswordHashes, stored)) {
    return condition("False", "Applying", "sending the new administrator password to the managers");
  }
  const names = manager.status.behind?.credentials ?? [];
  if (names.length > 0)
    return condition("False", "Applying", `the passwords are not applied yet on ${listSome(names)}`);
  const others = processesWithOtherSecrets(manager, secretIds);
  if (others.length > 0) {
    return condition("False", "Applying", `the current cluster secret is not in use yet on ${listSome(others)}`);
  }
  return condition("True", "Applied", "every node uses the current passwords and the current cluster secret");
}

/**
 * Lists the processes that do not use the current cluster secrets yet. It checks the nodes and the leading manager.
 * @param wanted the ids of the current secrets. Their order matters.
 */
function processesWithOtherSecrets({ status, nodes }: LeadingManager, wanted: readonly string[]): string[] {
  const isOther = (ids: readonly string[] | undefined) => ids !== undefined && ids.join() !== wanted.join();
  const others = nodes.filter(({ state, secretIds }) => state !== "retired" && isOther(secretIds));
  return [...(isOther(status.secretIds) ? ["the leading manager"] : []), ...others.map(({ name }) => name)];
}

function judgeSizes(observation: ClusterObservation, { clusterId, spread }: ClusterPlan): Condition | undefined {
  if (clusterId === undefined || observation.claims.length === 0) return undefined;
  const inUse = spread?.spread ?? currentSpread(observation);
  const result = findSmallUnbound(observation, clusterId, inUse) ?? judgeClaims(observation, clusterId, inUse);
  if (result.kind !== "Complete") return makeCondition("StorageResized", false, result);
  return makeCondition("StorageResized", true, {
    reason: "Resized",
    message: "no volume is smaller than the spec says",
  });
}

/**
 * Plans one reconcile of a PikaCluster (docs/operator.md, "Flow"). The plan has the desired Kubernetes objects, the request to
 * the managers, and the results from which `Ready` is computed.
 * Pure and stateless: if the operator is killed between any two writes, the next operator computes the same plan.
 */

import { dropAbsent, isSameData } from "../../../../node/base/plain-data.ts";
import { countOf } from "../../../../node/base/text/count-of.ts";
import { matchRelease } from "../../../../node/base/transitions.ts";
import type { PutClusterRequest } from "../../../../node/meta/api/manager-api.ts";
import { failoverOf } from "../../../api/v1alpha1/cluster/failover.ts";
import { heldLevelOf } from "../../../api/v1alpha1/cluster/held-level.ts";
import { findConfigFault, liveConfigOf, startFlagsOf } from "../../../api/v1alpha1/cluster/node-config.ts";
import { clusterPlacementOf } from "../../../api/v1alpha1/table/placement.ts";
import { SECRETS } from "../../../kube/secret-reader.ts";
import { etcdReplicas } from "../../../resources/addresses.ts";
import { certificateNames } from "../../../resources/certificates.ts";
import {
  DEFAULT_REQUESTS,
  MEMORY_LIMITED,
  nameOf,
  nodeSetName,
  QUOTA_SIZE,
  type Role,
} from "../../../resources/child-names.ts";
import { clusterChildren } from "../../../resources/children.ts";
import { type ClusterBlueprint, etcdIsManaged, type PlannedChild } from "../../../resources/cluster-blueprint.ts";
import { DISRUPTION_BUDGETS, STATEFUL_SETS } from "../../../resources/kinds.ts";
import { disruptionBudget } from "../../../resources/network.ts";
import { nodeMemoryBytes } from "../../../resources/node-memory.ts";
import { totalOf } from "../../../resources/node-spread.ts";
import { inputHash } from "../../../resources/pod-inputs.ts";
import type { SetChoice } from "../../../resources/stateful-sets.ts";
import type { Claim, ClusterObservation, LeadingManager } from "../../core/cluster-observation.ts";
import { isServing } from "../../core/conditions.ts";
import { healthOfCluster } from "../../core/health/health.ts";
import { judgeReadiness } from "../../core/health/readiness.ts";
import { blockOnOldVersion, isStopped, isTooOld, isUnsupported, runningVersionOf } from "../../core/old-version.ts";
import type { ReadyReason } from "../../core/reasons/ready-reasons.ts";
import type { OperatorSettings } from "../../core/settings.ts";
import {
  BLOCKED_RETRY_MS,
  type Blocker,
  COMPLETE,
  POLL_MS,
  retry,
  type TaskName,
  type TaskOutcome,
  type TaskResult,
  waitFor,
} from "../../core/task.ts";
import { diagnosePods, findBlockedSet } from "../../pods/core/diagnose-pods.ts";
import { mayLoseNode } from "../../pods/core/node-budget.ts";
import { wantedNodeCount } from "../../pods/core/node-count.ts";
import { isReady, nodeChoices, podsOf, setChoice, setsOf } from "../../pods/core/node-sets.ts";
import { currentSpread, planSpread, type SpreadPlan } from "../../pods/core/plan-spread.ts";
import { outdatedPods, type PodRestart, planUpdate, type UpdatePlan } from "../../pods/core/plan-update.ts";
import { guardSavedSets, listPlaceholders } from "../../replacement/core/claim-templates.ts";
import type { SetPlacement } from "../../replacement/core/plan-placement.ts";
import { planReplacement, type ReplacementPlan } from "../../replacement/core/plan-replacement.ts";
import { judgeExternalAccess } from "../../status/core/external-status.ts";
import { joinNames } from "../../tls/core/certificate-facts.ts";
import {
  awaitFirstCertificate,
  findClientTlsFault,
  planClientCertificate,
  tlsConfigOf,
} from "../../tls/core/client-tls.ts";
import { type GeneratedPlan, planGeneratedCertificate } from "../../tls/core/generated-certificate.ts";
import { type CertificatePlan, planCertificates } from "../../tls/core/plan-certificates.ts";
import {
  type ClaimChange,
  hasSmallEtcdVolume,
  judgeAttributes,
  judgeClaims,
  planClaimRemovals,
  planClaims,
} from "../../volumes/core/plan-claims.ts";
import { isHeld, planUnbound, type UnboundPlan } from "../../volumes/core/unbound-claims.ts";
import { rolesOf, storedStateOf } from "../../volumes/core/volume-roles.ts";
import { readAdminPasswords } from "./admin-passwords.ts";
import { type AdoptionPlan, judgeMissingVolumes, planAdoption } from "./adoption.ts";
import { planAdoptionRecords } from "./adoption-record.ts";
import { judgeMembers, judgeStore, stuckMember } from "./etcd-members.ts";
import { isServiceExternal, listAnnounced, planExternalAccess } from "./external-addresses.ts";
import { identify, isBootstrapped } from "./identity.ts";
import { judgeRebuild } from "./metadata-rebuild.ts";
import { type Release, releaseOf } from "./release.ts";
import { findFieldFault, validateCluster } from "./validate-cluster.ts";

/** Random values for a new cluster's id and Secrets. The plan ignores a value if the cluster already has that id or Secret. */
export interface FreshValues {
  /** 32 random hex digits. */
  readonly clusterId: string;
  /** Both secrets are base64-encoded. */
  readonly clusterSecret: string;
  readonly adminSecret: string;
}

export interface PlanInput {
  readonly observation: ClusterObservation;
  readonly settings: OperatorSettings;
  readonly fresh: FreshValues;
  /** SHA-256 of a password in hex. */
  readonly hashPassword: (password: string) => string;
  /**
   * Why the next pod of the rolling update must not restart now.
   * If the first plan's restart turns out to be blocked, the reconcile sets this field and plans again.
   */
  readonly restartBlocker?: Blocker;
}

export interface ClusterPlan {
  readonly outcomes: readonly TaskOutcome[];
  /** Undefined if the cluster id cannot be determined. */
  readonly clusterId: string | undefined;
  /** The resolved settings from which the children are built. Undefined if the spec must not be applied. */
  readonly blueprint: ClusterBlueprint | undefined;
  /** The child objects, in the order in which they are applied. */
  readonly children: readonly PlannedChild[];
  /** The desired state to send to the leading manager. Undefined if the manager already has it, or if no manager leads. */
  readonly desired: PutClusterRequest | undefined;
  readonly spread: SpreadPlan | undefined;
  readonly update: UpdatePlan | undefined;
  /** The nodes' disruption budget with no room for an eviction. Present if a batch restart is next. */
  readonly closedBudget?: PlannedChild | undefined;
  /** A crash-looping etcd pod that must be recreated. */
  readonly recreate: PodRestart | undefined;
  readonly claims: readonly ClaimChange[];
  /** The patches that record the version and the TLS mode on the claims. */
  readonly records?: readonly ClaimChange[];
  /** The claims of removed nodes, to be deleted. */
  readonly removals: readonly Claim[];
  /** The plan to recreate claims that were never bound and no longer match the spec, together with their StatefulSets. */
  readonly unbound?: UnboundPlan;
  /** The next step of the volume replacement that `storage.replaceWith` requests. Absent if the spec cannot be applied. */
  readonly replacement?: ReplacementPlan;
  /** The pending changes to the internal certificates. Undefined if nothing may be written. */
  readonly certificates: CertificatePlan | undefined;
  /** The same for the generated certificate for clients. Absent if the cluster has none. */
  readonly generated?: GeneratedPlan | undefined;
  /** The next step of taking another cluster's id. The plan has nothing else meanwhile. */
  readonly adoption?: AdoptionPlan;
  /** Present if the cluster's version is too old to build pods for. `isSpecValid` says whether the spec counts as accepted. */
  readonly tooOld?: { readonly isSpecValid: boolean };
  /** The cluster is stopped, and only its status gets the spec's new version. The children follow in a later reconcile. */
  readonly recordsRelease?: true;
}

export function planCluster(input: PlanInput): ClusterPlan {
  const { observation, settings, fresh } = input;
  const validity = validateCluster(observation, settings);
  const identity = identify(observation, fresh.clusterId);
  const outcomes: TaskOutcome[] = [
    { task: "validate", result: validity.result },
    { task: "identity", result: identity.result },
  ];
  const { clusterId } = identity;
  const isFirst = observation.live.status?.clusterID === undefined;
  const isSound = validity.isUsable && identity.result.kind === "Complete";
  const nothing: ClusterPlan = {
    outcomes,
    clusterId,
    blueprint: undefined,
    children: [],
    desired: undefined,
    spread: undefined,
    update: undefined,
    recreate: undefined,
    claims: [],
    removals: [],
    certificates: undefined,
  };
  const adoption = planAdoption(observation);
  if (adoption) {
    const result = retry("Adopting", `adopting the cluster ${adoption.clusterId}`);
    return { ...nothing, outcomes: [{ task: "identity", result }], clusterId: adoption.clusterId, adoption };
  }
  const needsUpkeep = !isFirst && observation.sets.length > 0;
  if (clusterId === undefined || !(isSound || needsUpkeep)) return nothing;
  if (isFirst) {
    outcomes.push({ task: "secrets", result: retry("Creating", "the cluster is being created", 0) });
    return nothing;
  }
  const blueprint = resolve(input, clusterId);
  const certificates = judgeCertificates(observation, blueprint);
  const generated = planGeneratedCertificate(observation);
  const certified = { ...nothing, certificates, generated };
  const older = judgeAge(observation);
  if (older) {
    outcomes.push({ task: "desired state", result: older });
    // The observed spec may be outdated, so plan nothing but the certificates.
    // Those are safe to write, because each write fails if its Secret has changed since it was observed.
    return certified;
  }
  const update = planUpdate(observation, blueprint, input.restartBlocker);
  const replacement = planReplacement(observation, blueprint, update.outdatedCount > 0);
  const spread = planSpread(observation, replacement.spare);
  const planned = planChildren(input, blueprint, { spread, update, placements: replacement.placements });
  const forClients = isSound || observation.clientTls?.kept ? planClientCertificate(observation) : [];
  // A valid spec has another version than the running one only once the cluster has stopped.
  if (isTooOld(observation.live) && (!isSound || isUnsupported(blueprint.version))) {
    const faults = isSound
      ? (observation.refused ?? []).map(({ blocker }) => blocker)
      : [validity.result, identity.result];
    const result = blockOnOldVersion(observation, settings.programVersion, faults);
    const upkeep = planned.filter((child) => isUpkeep(child) || (isSound && child.resource === SECRETS));
    const desired = planPasswordOnly(input, clusterId);
    const children = [...forClients, ...upkeep];
    const tooOld = { isSpecValid: isSound };
    return { ...certified, outcomes: [{ task: "validate", result }], children, desired, tooOld };
  }
  const uncertified = awaitFirstCertificate(observation);
  if (isSound && uncertified) {
    outcomes.push({ task: "secrets", result: certificates.result }, { task: "secrets", result: uncertified });
    if (!needsUpkeep) return certified;
  }
  if (!isSound || uncertified) {
    const restored = certificates.isInPlace && !uncertified ? planDeletedSets(input, blueprint, spread) : [];
    const children = [...forClients, ...planned.filter(isUpkeep), ...restored];
    return { ...certified, children, desired: planPasswordOnly(input, clusterId) };
  }
  const running = runningVersionOf(observation.live);
  if (running !== undefined && running !== blueprint.version && isStopped(observation)) {
    // Store the new version before any pod starts. Once pods exist, a status with the old version would refuse the upgrade.
    outcomes.push({ task: "secrets", result: retry("Applying", `recording version ${blueprint.version}`) });
    return { ...certified, recordsRelease: true };
  }
  return planSoundSpec(input, certified, { blueprint, spread, update, replacement, planned, forClients });
}

interface SoundParts extends Pick<Judged, "spread" | "update" | "replacement"> {
  readonly blueprint: ClusterBlueprint;
  readonly planned: readonly PlannedChild[];
  /** The Secret with the certificate that nodes present to clients, if they have one. */
  readonly forClients: readonly PlannedChild[];
}

/** Completes the plan of a cluster whose spec can be applied. @param certified the plan so far, which has only the certificates. */
function planSoundSpec(
  input: PlanInput,
  certified: ClusterPlan & { readonly certificates: CertificatePlan },
  { blueprint, spread, update, replacement, planned, forClients }: SoundParts,
): ClusterPlan {
  const { observation } = input;
  const { clusterId } = blueprint;
  const { certificates } = certified;
  const outcomes = [...certified.outcomes];
  const unbound = planUnbound(observation);
  outcomes.push({ task: "secrets", result: certificates.result }, { task: "storage class", result: unbound.result });
  const desired = planDesired(input, clusterId, spread);
  const removals = planClaimRemovals(observation, clusterId);
  outcomes.push(...judge(observation, blueprint, { spread, desired, update, removals, replacement }));
  // Apply StatefulSets only once the internal certificates exist, because pods cannot start without them.
  // Also, a change of the CAs restarts etcd's pods, so the CAs must be known before those pods are created.
  const isDue = ({ resource, object }: PlannedChild): boolean =>
    resource !== STATEFUL_SETS || (certificates.isInPlace && !isHeld(unbound, object));
  const children = [...forClients, ...guardSavedSets(observation, planned.filter(isDue))];
  const claims = planClaims(observation, clusterId, spread);
  const stuck = stuckMember(observation);
  const recreate: PodRestart | undefined = stuck && { pod: stuck, role: "etcd", isBroken: true };
  const volumes = { claims, records: planAdoptionRecords(observation, blueprint), removals, unbound, replacement };
  const closedBudget = update.next?.batch && planClosedBudget(observation, blueprint, spread);
  const restarts = { update, closedBudget, recreate };
  return { ...certified, outcomes, blueprint, children, desired, spread, ...restarts, ...volumes };
}

function planClosedBudget(
  observation: ClusterObservation,
  blueprint: ClusterBlueprint,
  { spread }: SpreadPlan,
): PlannedChild {
  const mayBeOrphaned = listReplacingRoles(observation).includes("node");
  return disruptionBudget(blueprint, "node", { replicas: totalOf(spread), isOpen: false, mayBeOrphaned });
}

/** Lists the roles whose volumes are being replaced. */
function listReplacingRoles(observation: ClusterObservation): Role[] {
  return rolesOf(observation).filter((role) => storedStateOf(observation, role)?.replacement);
}

/**
 * Whether this object must be kept up to date even while the spec is invalid or does not match the existing volumes.
 * That is true only for PodDisruptionBudgets, because they must follow the health of the slots.
 * Certificates are maintained then too, but by a separate plan.
 */
function isUpkeep({ resource }: PlannedChild): boolean {
  return resource === DISRUPTION_BUDGETS;
}

/**
 * Recreates the StatefulSets that a volume replacement has deleted, even though the rest of the spec is blocked by a bad Secret
 * or by another cluster's volume. The StatefulSets are planned so that no pod is added, stopped or restarted.
 * Returns nothing if a spec field is invalid, because no pod may be started from such a spec.
 */
function planDeletedSets(input: PlanInput, blueprint: ClusterBlueprint, plan: SpreadPlan): PlannedChild[] {
  const names = listPlaceholders(input.observation);
  if (names.length === 0 || findFieldFault(input.observation, input.settings)) return [];
  const observation: ClusterObservation = { ...input.observation, spec: { ...input.observation.spec, suspend: false } };
  const unchanged = {
    spread: { ...plan, spread: currentSpread(observation) },
    update: { openSets: new Set<string>() },
    placements: [],
  };
  return planChildren({ ...input, observation }, blueprint, unchanged).filter(
    ({ resource, object }) => resource === STATEFUL_SETS && names.includes(object.metadata.name ?? ""),
  );
}

function judgeCertificates(observation: ClusterObservation, blueprint: ClusterBlueprint): CertificatePlan {
  return planCertificates({
    ...observation.certificates,
    namesOf: (role) => joinNames(certificateNames(blueprint, role)),
    isBundleLoaded: outdatedPods(observation, "etcd", inputHash(blueprint, "etcd")).length === 0,
    nowMs: observation.nowMs,
  });
}

/**
 * Returns a blocker if the managers have a newer generation of the spec than this operator sees.
 * That happens if the operator's cache is stale, or if it has lost the leadership without noticing.
 */
function judgeAge({ live, manager }: ClusterObservation): TaskResult | undefined {
  if (manager.kind === "Unavailable") return undefined;
  const { owner, generation } = manager.cluster;
  const seen = live.metadata.generation ?? 0;
  if (owner !== live.metadata.uid || generation <= seen) return undefined;
  const remedy = "if the API server was restored from a backup, edit the spec until its generation is higher";
  const message = `the managers already have generation ${generation}, but this operator sees ${seen}: ${remedy}`;
  return retry("Outdated", message);
}

function resolve({ observation, settings }: PlanInput, clusterId: string): ClusterBlueprint {
  const { live, spec, userSecrets } = observation;
  const { version, images } = releaseOf(observation, settings);
  const etcdTls = userSecrets.get(spec.etcd?.external?.tlsSecretRef?.name ?? "");
  // etcd's storage quota normally follows the volume size in the spec. While a volume is still smaller, keep the current quota.
  // Deriving it from that small volume could put the quota below the size of the existing data.
  const [etcd] = hasSmallEtcdVolume(observation, clusterId) ? setsOf(observation, "etcd") : [];
  return {
    namespace: live.metadata.namespace ?? "",
    name: live.metadata.name ?? "",
    spec,
    defaultTlsMode: observation.defaultTlsMode,
    clusterId,
    isBootstrapped: isBootstrapped(observation, clusterId),
    isRebuilding: judgeRebuild(observation)?.status === "True",
    hasRestores: observation.hasRestores,
    hasStandbys: observation.hasStandbys,
    isServiceExternal: isServiceExternal(observation),
    version,
    image: spec.image || images.pika,
    etcdImage: spec.etcd?.managed?.image || images.etcd,
    clusterDomain: settings.clusterDomain,
    etcdCas: caBundleOfEtcd(observation),
    hasEtcdCertificate: Boolean(etcdTls?.["tls.crt"] && etcdTls["tls.key"]),
    etcdUser: userSecrets.get(spec.etcd?.external?.authSecretRef?.name ?? "")?.username,
    etcdQuotaSize: etcd?.metadata.annotations?.[QUOTA_SIZE],
    nodeMemoryBytes: memoryOf(observation, settings),
    predatesMemoryLimit: predatesMemoryLimit(observation),
    hasDefaultRequests: hasDefaultRequests(observation),
    limits: observation.limits,
    omitsUserIds: settings.omitsUserIds,
    nodeFlags: startFlagsOf(spec.nodes.config, settings.nodeOptions),
  };
}

/** Returns the nodes' default memory limit, if they have one. Undefined for an invalid `nodes.config`, which validation reports. */
function memoryOf(observation: ClusterObservation, { nodeOptions }: OperatorSettings): number | undefined {
  const { config } = observation.spec.nodes;
  if (predatesMemoryLimit(observation) || findConfigFault(config, nodeOptions)) return undefined;
  return nodeMemoryBytes(config, nodeOptions);
}

/** Whether the cluster was created by an operator that set no memory limit. Its pods stay as they are. */
function predatesMemoryLimit(observation: ClusterObservation): boolean {
  const sets = setsOf(observation, "node");
  if (sets.length === 0) return observation.managerAnnotations?.[MEMORY_LIMITED] === "false";
  return !sets.some(({ metadata }) => metadata.annotations?.[MEMORY_LIMITED] === "true");
}

/** Whether the cluster's first StatefulSet was created with default requests, or will be. Other clusters' pods stay as they are. */
function hasDefaultRequests(observation: ClusterObservation): boolean {
  const { sets, live, managerAnnotations } = observation;
  if (sets.length > 0) return sets.some(({ metadata }) => metadata.annotations?.[DEFAULT_REQUESTS] === "true");
  return live.status?.epoch === undefined || managerAnnotations?.[DEFAULT_REQUESTS] === "true";
}

function caBundleOfEtcd({ certificates }: ClusterObservation): readonly string[] | undefined {
  const facts = certificates.roles.find(({ role }) => role === "etcd");
  return facts?.kind === "Known" ? facts.bundle?.map(({ fingerprint }) => fingerprint) : undefined;
}

interface SetPlans {
  readonly spread: SpreadPlan;
  readonly update: Pick<UpdatePlan, "openSets">;
  readonly placements: readonly SetPlacement[];
}

function planChildren(
  { observation, fresh }: PlanInput,
  blueprint: ClusterBlueprint,
  { spread: plan, update, placements }: SetPlans,
): PlannedChild[] {
  const { spec, secretVersions } = observation;
  const ownsAdmin = spec.auth?.adminSecretRef === undefined;
  const memberCounts: Readonly<Record<Role, number>> = {
    etcd: etcdReplicas(blueprint),
    manager: spec.manager.replicas,
    node: totalOf(plan.spread),
  };
  const { openSets } = update;
  const choose = (role: Role) =>
    setChoice(observation, setsOf(observation, role)[0], { members: memberCounts[role], openSets });
  const place = (name: string, choice: SetChoice): SetChoice => {
    const { placement, stage } = placements.find(({ set }) => set === name) ?? {};
    return placement ? { ...choice, placement, ...(stage !== "placed" && { isRestarting: true }) } : choice;
  };
  const nodes = [...nodeChoices(observation, plan, openSets)];
  return clusterChildren(blueprint, {
    secrets: {
      cluster: { value: observation.clusterSecret ?? fresh.clusterSecret, version: secretVersions.cluster },
      admin: ownsAdmin
        ? { value: observation.adminSecret ?? fresh.adminSecret, version: secretVersions.admin }
        : undefined,
    },
    etcd: place(nameOf(blueprint.name, "etcd"), choose("etcd")),
    manager: choose("manager"),
    nodes: new Map(nodes.map(([zone, choice]) => [zone, place(nodeSetName(blueprint.name, zone), choice)])),
    announced: listAnnounced(observation, plan.spread),
    memberCounts,
    mayLoseNode: mayLoseNode(observation),
    mayBeOrphaned: listReplacingRoles(observation),
  });
}

/**
 * Plans a request to the managers that changes only the administrator's password,
 * for when the rest of the spec cannot be applied.
 * That change must not wait, because the old password may have leaked.
 */
function planPasswordOnly({ observation, hashPassword }: PlanInput, clusterId: string): PutClusterRequest | undefined {
  const { live, manager } = observation;
  if (manager.kind === "Unavailable") return undefined;
  const { spec, owner, generation, clusterId: adopt } = manager.cluster;
  const adminPasswordHashes = readAdminPasswords(observation)?.passwords?.map((password) => hashPassword(password));
  if (!spec || !owner || owner !== live.metadata.uid || adopt !== clusterId || !adminPasswordHashes) return undefined;
  if (isSameData(spec.adminPasswordHashes, adminPasswordHashes)) return undefined;
  return { owner, generation, adopt, spec: { ...spec, adminPasswordHashes } };
}

/** The limit on the feature level. A rollback holds the level, which the managers would otherwise raise until the first of them is replaced. */
function planHeldLevel(
  { spec }: ClusterObservation,
  { status }: LeadingManager,
  { version }: Release,
): ReturnType<typeof heldLevelOf> {
  const held = heldLevelOf(spec);
  const { featureLevel } = matchRelease({ version });
  const ofManagers = matchRelease({ featureLevel: status.maxFeatureLevel ?? status.featureLevel });
  const isRollingBack = featureLevel < ofManagers.featureLevel;
  return isRollingBack ? { featureLevel: Math.min(held.featureLevel ?? featureLevel, featureLevel) } : held;
}

function planDesired(
  { observation, settings, hashPassword }: PlanInput,
  clusterId: string,
  { spread }: SpreadPlan,
): PutClusterRequest | undefined {
  const { live, spec, manager } = observation;
  if (manager.kind === "Unavailable") return undefined;
  const { passwords, fault } = readAdminPasswords(observation) ?? {};
  const adminPasswordHashes = fault
    ? manager.cluster.spec?.adminPasswordHashes
    : passwords?.map((password) => hashPassword(password));
  if (adminPasswordHashes === undefined) return undefined;
  const owner = live.metadata.uid ?? "";
  const generation = live.metadata.generation ?? 0;
  const { backup } = spec;
  const external = planExternalAccess(observation, spread);
  const wanted = {
    nodes: wantedNodeCount(observation),
    adminPasswordHashes,
    nodeConfig: { ...liveConfigOf(spec.nodes.config, settings.nodeOptions), ...tlsConfigOf(observation) },
    ...planHeldLevel(observation, manager, releaseOf(observation, settings)),
    // The nodes of a suspended cluster are down on purpose, so the managers must not replace them.
    ...failoverOf(spec.suspend ? { failover: { ...spec.failover, replaceAfterSeconds: 0 } } : spec),
    ...clusterPlacementOf(spec),
    ...(backup && { backup: { ...dropAbsent({ tables: backup.tables }), expectsHeld: true as const } }),
    ...(observation.machineZones && { machineZones: observation.machineZones }),
    ...(external && { external }),
  };
  const known = manager.cluster;
  if (known.clusterId !== clusterId) return undefined;
  const isKnown =
    known.owner === owner &&
    known.generation === generation &&
    known.spec?.nodes === wanted.nodes &&
    known.spec.featureLevel === wanted.featureLevel &&
    isSameData(known.spec.failover, wanted.failover) &&
    isSameData(known.spec.placement, wanted.placement) &&
    isSameData(known.spec.backup, wanted.backup) &&
    isSameData(known.spec.machineZones, wanted.machineZones) &&
    isSameData(known.spec.external, wanted.external) &&
    isSameData(known.spec.adminPasswordHashes, wanted.adminPasswordHashes) &&
    isSameData(known.spec.nodeConfig ?? {}, wanted.nodeConfig);
  return isKnown ? undefined : { owner, generation, adopt: known.clusterId, spec: wanted };
}

interface Judged {
  readonly replacement: ReplacementPlan;
  readonly spread: SpreadPlan;
  readonly desired: PutClusterRequest | undefined;
  readonly update: UpdatePlan;
  readonly removals: readonly Claim[];
}

function judge(observation: ClusterObservation, blueprint: ClusterBlueprint, judged: Judged): TaskOutcome[] {
  const { spec, manager } = observation;
  if (spec.suspend) {
    const left = observation.pods.length;
    const result =
      left === 0 ? COMPLETE : waitFor("Suspending", `${countOf(left, "pod has", "pods have")} not stopped yet`);
    return [{ task: "nodes", result }];
  }
  const etcd = etcdIsManaged(blueprint) ? judgeEtcd(observation, etcdReplicas(blueprint)) : COMPLETE;
  const managers = judgeRole(observation, "manager", spec.manager.replicas);
  const availability = manager.kind === "Unavailable" ? retry("ManagerUnavailable", manager.message) : COMPLETE;
  const isMismatch = manager.kind === "Leads" && manager.cluster.clusterId !== blueprint.clusterId;
  const mismatch = `the metadata belong to the cluster ${manager.kind === "Leads" ? manager.cluster.clusterId : ""}, this one is ${blueprint.clusterId}`;
  const hasStarted = isServing(observation.live.status?.conditions);
  const { harm, wait } = judgeReadiness(healthOfCluster(observation), hasStarted);
  // `Ready` shows the first incomplete result below. While a manager leads, a missing etcd member or manager only reduces
  // redundancy. `isSpare` then moves that result behind the result for nodes, because a missing node does more harm.
  const isSpare = (result: TaskResult): boolean => hasStarted && manager.kind === "Leads" && result.kind !== "Fail";
  const { result: replacing, explainsDownPods } = judged.replacement;
  const blocked = ROLES.map((role) => findBlockedSet(observation, role)).find((one) => one !== undefined);
  const store = judgeStore(observation);
  const offersAdoption = store.kind !== "Complete" && store.reason === "AdoptionMismatch";
  const results: [TaskName, TaskResult][] = [
    ["statefulsets", blocked ? retry(blocked.reason, blocked.message, BLOCKED_RETRY_MS) : COMPLETE],
    // An etcd member without its old volume cannot become ready before the adoption.
    ["etcd", isSpare(etcd) || offersAdoption ? COMPLETE : etcd],
    ["etcd", store],
    ["managers", isSpare(managers) ? COMPLETE : managers],
    ["managers", isMismatch ? waitFor("AdoptionMismatch", mismatch) : availability],
    ["volume replacement", explainsDownPods && managers.kind === "Complete" ? replacing : COMPLETE],
    ["nodes", judgeMissingVolumes(observation)],
    ["nodes", judgeRole(observation, "node", totalOf(judged.spread.spread))],
    ["clients", harm ?? COMPLETE],
    ["etcd", isSpare(etcd) ? etcd : COMPLETE],
    ["managers", isSpare(managers) ? managers : COMPLETE],
    ["update", judged.update.result],
    ["desired state", judged.desired ? retry("Applying", "sending the spec to the managers") : COMPLETE],
    ["volume replacement", replacing],
    ["storage", judgeClaims(observation, blueprint.clusterId, judged.spread.spread)],
    ["storage", judgeAttributes(observation, blueprint.clusterId, judged.spread.spread)],
    ["scale in", judgeScaleIn(judged)],
    ["slots", wait ?? (harm ? COMPLETE : judgeCounts(observation))],
    ["client certificate", findClientTlsFault(observation) ?? COMPLETE],
    ["external access", judgeExternalAccess(observation, judged.spread.spread)],
  ];
  return results.map(([task, result]) => ({ task, result }));
}

const ROLES: readonly Role[] = ["etcd", "manager", "node"];
const WORDS: Readonly<Record<Role, readonly [reason: ReadyReason, noun: string]>> = {
  etcd: ["EtcdUnavailable", "etcd members"],
  manager: ["ManagerUnavailable", "managers"],
  node: ["WaitingForNodes", "nodes"],
};

function judgeRole(observation: ClusterObservation, role: Role, wanted: number): TaskResult {
  const ready = podsOf(observation, role).filter(isReady).length;
  if (ready >= wanted) return COMPLETE;
  const [reason, noun] = WORDS[role];
  const why = diagnosePods(observation, role);
  const counts = `${ready} of ${wanted} ${noun} are ready`;
  if (why) return waitFor(why.reason, `${counts}: ${why.message}`);
  return waitFor(reason, `${counts} (${nameOf(observation.live.metadata.name ?? "", role)})`);
}

function judgeEtcd(observation: ClusterObservation, memberCount: number): TaskResult {
  return judgeMembers(observation, memberCount, judgeRole(observation, "etcd", memberCount));
}

function judgeScaleIn({ spread, removals }: Judged): TaskResult {
  const { blocked, progress, steps } = spread;
  if (blocked)
    return retry(
      "DrainBlocked",
      `${blocked.pod} cannot go: ${blocked.why}`,
      steps.length > 0 ? POLL_MS : BLOCKED_RETRY_MS,
    );
  if (progress !== undefined) return retry("ScalingIn", progress);
  const [claim] = removals;
  if (claim) return retry("ScalingIn", `the volume ${claim.metadata.name} of a removed node is being deleted`);
  return steps.length > 0 ? retry("ScalingOut", "cancelling the removal of nodes") : COMPLETE;
}

/**
 * Returns a blocker until the managers count all nodes and tables as ready.
 * Normally a finding reports an unready node or table, and this check is only a fallback. The finding can be missing if the state
 * changed between two requests of one poll, or if the managers have not received the current spec.
 */
function judgeCounts(observation: ClusterObservation): TaskResult {
  const { manager } = observation;
  if (manager.kind === "Unavailable") return COMPLETE;
  const { nodes, tables, behind } = manager.status;
  const wantedCount = wantedNodeCount(observation);
  if (nodes.ready < wantedCount)
    return retry("WaitingForNodes", `the managers know of ${nodes.ready} of ${wantedCount} ready nodes`);
  if (tables.ready < tables.total)
    return retry("TablesNotReady", `${tables.ready} of ${countOf(tables.total, "table is", "tables are")} ready`);
  const [late] = [...(behind?.config ?? []), ...(behind?.credentials ?? [])];
  return late === undefined
    ? COMPLETE
    : retry("Applying", `${late} has not applied the current options and passwords yet`);
}

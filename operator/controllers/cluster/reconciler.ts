/**
 * Brings a PikaCluster closer to its spec: observe, plan, apply, status (docs/operator.md, "Flow").
 * Invariants: its identity is in status before any child exists, apart from a cert-manager Certificate; status is written at the end, also after a failed
 * step; of what holds data it deletes only the volumes of retired nodes and lost machines, where the spec says so; a PikaCluster that is
 * being deleted is left to Kubernetes' garbage collector.
 * What it may not read it takes for unknown and not for absent: then it says so and changes nothing.
 */

import { randomHex, sha256 } from "../../../node/base/auth/mac.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { type KubeObject, keyOf, namespaceOf, objectKey } from "../../kube/core/api-object.ts";
import type { ObjectStore } from "../../kube/object-store.ts";
import { SECRETS } from "../../kube/secret-reader.ts";
import { type CertificateRole, secretNames } from "../../resources/child-names.ts";
import type { PlannedChild } from "../../resources/cluster-blueprint.ts";
import { inheritedOf } from "../../resources/inherited-metadata.ts";
import { PIKA_CLUSTERS } from "../../resources/kinds.ts";
import type { ReconcileResult, Reconciler } from "../../runtime/controller.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { ensureArchiver } from "../backup/archiver-reconciler.ts";
import type { ArchiverFacts } from "../backup/core/backup-status.ts";
import { BY_CLUSTER, type Caches } from "../caches.ts";
import { applyChildren, isAnyMissing, OWNER_GONE, ownerOf, removeStrays } from "../child-applier.ts";
import type { ClusterObservation, ClusterStatus, LiveCluster } from "../core/cluster-observation.ts";
import { deadlineLeftMs, isBriefOutage, type ProgressInput, progressConditions } from "../core/conditions.ts";
import type { StatusReport } from "../core/health/notices.ts";
import type { OperatorSettings } from "../core/settings.ts";
import { type Blocker, chooseBlocker, POLL_MS, retriesOf, retry } from "../core/task.ts";
import { findForbidden, forbiddenOf } from "../forbidden.ts";
import type { ManagerPoller } from "../manager-poller.ts";
import type { ManagerConnections } from "../manager-port.ts";
import { unlabelPods } from "../pods/batch-restarter.ts";
import { stepNodes } from "../pods/node-stepper.ts";
import { MissingPods } from "../pods/pod-refusals.ts";
import { findRestartBlocker, restartPod } from "../pods/pod-restarter.ts";
import type { RestartCall } from "../pods/restart-call.ts";
import type { ClusterMetrics } from "../status/cluster-metrics.ts";
import { progressOf, reportCluster } from "../status/core/cluster-status.ts";
import type { MonitoringFacts } from "../status/core/monitoring-status.ts";
import { eventsOfCluster } from "../status/core/status-events.ts";
import { PauseReporter } from "../status/pause-reporter.ts";
import { makeCertificates } from "../tls/certificate-maker.ts";
import { findUnusedCopy } from "../tls/core/client-tls.ts";
import { ensureIssuance } from "../tls/issuance-reconciler.ts";
import { changeClaims } from "../volumes/claim-changer.ts";
import { removeClaims } from "../volumes/claim-remover.ts";
import { ClaimWatch } from "../volumes/claim-watch.ts";
import { planRelease } from "../volumes/core/plan-claims.ts";
import type { ClaimFacts } from "../volumes/core/volume-growth.ts";
import type { OrphanVolumes } from "../volumes/orphan-volumes.ts";
import { removeUnbound } from "../volumes/unbound-remover.ts";
import type { VolumeReplacer } from "../volumes/volume-replacer.ts";
import { listCertifiedHosts } from "./core/external-addresses.ts";
import { type ClusterPlan, planCluster } from "./core/plan-cluster.ts";
import { planInheritance } from "./core/plan-inheritance.ts";
import { type SettledSpec, settleSpec, settleWithout } from "./core/settle-spec.ts";
import { findSecretFault, SECRET_FIELDS } from "./core/validate-cluster.ts";
import { patchMetadata } from "./metadata-patcher.ts";
import { MonitoringReconciler } from "./monitoring-reconciler.ts";
import { type ClusterObserver, clusterCaller } from "./observer.ts";
import { readUncached } from "./presence.ts";
import { ReadOnlyTokenReconciler } from "./read-only-token-reconciler.ts";

export interface ClusterReconcilerDeps {
  readonly runtime: OperatorRuntime;
  readonly caches: Caches;
  readonly observer: ClusterObserver;
  readonly connections: ManagerConnections;
  readonly poller: ManagerPoller;
  readonly orphans: OrphanVolumes;
  readonly replacer: VolumeReplacer;
  readonly settings: OperatorSettings;
  readonly clock: Clock;
  readonly metrics: ClusterMetrics;
}

const PASSWORD_SIZE_BYTES = 16;
const SECRET_SIZE_BYTES = 32;

export class ClusterReconciler implements Reconciler {
  readonly #deps: ClusterReconcilerDeps;
  readonly #pauses: PauseReporter;
  readonly #monitoring: MonitoringReconciler;
  readonly #token: ReadOnlyTokenReconciler;
  readonly #claims: ClaimWatch;
  readonly #missing = new MissingPods();

  constructor(deps: ClusterReconcilerDeps) {
    this.#deps = deps;
    this.#pauses = new PauseReporter(deps.runtime.events);
    this.#monitoring = new MonitoringReconciler(deps);
    this.#claims = new ClaimWatch(deps.clock);
    this.#token = new ReadOnlyTokenReconciler(deps);
  }

  async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { caches, connections, poller } = this.#deps;
    const namespace = namespaceOf(key);
    const live = caches.of(namespace).clusters.byKey(key);
    await this.#dropOrphans(key, live, signal);
    if (!live || live.metadata.deletionTimestamp !== undefined) {
      connections.forget(key);
      this.#pauses.forget(key);
      this.#missing.forget(key);
      this.#claims.forget(key);
      this.#monitoring.forget(key);
      this.#token.forget(key);
      poller.forget(key);
      this.#deps.replacer.forget(key);
      this.#deps.metrics.forget({ namespace, name: key.slice(namespace.length + 1) });
      return {};
    }
    // First, since much may stand in the way of the rest; and what fails here is thrown after the rest is done.
    const [released] = await Promise.allSettled([this.#releaseVolumes(live, signal)]);
    const result = await this.#reconcileLive(live, signal);
    if (released.status === "rejected") throw released.reason;
    const { requeueAfterMs = Number.POSITIVE_INFINITY } = result;
    const due = [requeueAfterMs, ...retriesOf([], released.value)].filter(Number.isFinite);
    return due.length === 0 ? {} : { requeueAfterMs: Math.min(...due) };
  }

  /** Volumes that came too late to go with an earlier PikaCluster of the name. */
  async #dropOrphans(key: string, live: LiveCluster | undefined, signal: AbortSignal): Promise<void> {
    const { runtime, orphans } = this.#deps;
    const caches = this.#deps.caches.of(namespaceOf(key));
    const changes = orphans.plan(key, live, caches.claims.byIndex(BY_CLUSTER, key));
    await changeClaims(changes, { runtime, caches, signal });
  }

  /** Volumes stay when the PikaCluster is deleted, unless it says otherwise. Answers what was refused, if anything. */
  #releaseVolumes(live: LiveCluster, signal: AbortSignal): Promise<Blocker | undefined> {
    const { runtime } = this.#deps;
    const caches = this.#deps.caches.of(live.metadata.namespace ?? "");
    const changes = planRelease(live, caches.claims.byIndex(BY_CLUSTER, keyOf(live)));
    return changeClaims(changes, { runtime, caches, signal });
  }

  async #reconcileLive(live: LiveCluster, signal: AbortSignal): Promise<ReconcileResult> {
    const caches = this.#deps.caches.of(live.metadata.namespace ?? "");
    const settled = settleSpec(live, this.#deps.settings);
    if (!("spec" in settled)) return this.#refuse(live, { blocker: settled, deadlineMs: 0 }, signal);
    const deadlineMs = settled.spec.progressDeadlineSeconds * 1000;
    const forbidden = findForbidden(caches);
    if (forbidden) return this.#refuse(live, { blocker: forbidden, deadlineMs }, signal);
    const isFirst = live.status?.clusterID === undefined;
    const result = await this.#bringCloser(settled, signal);
    // The status that has the identity now is the start of everything else.
    const hasIdentity = caches.clusters.byKey(keyOf(live))?.status?.clusterID !== undefined;
    return isFirst && hasIdentity ? { requeueAfterMs: 0 } : result;
  }

  /**
   * Observes the cluster under the spec that it works with. An edit that names an unusable Secret is refused here.
   * @param issuing the observation of the spec before that, whose Certificate must stay until cert-manager has issued it.
   */
  async #observe(settled: SettledSpec, signal: AbortSignal, issuing?: ClusterObservation): Promise<ClusterObservation> {
    const { observer, runtime, settings } = this.#deps;
    const { live, spec, refused } = settled;
    let seen: ClusterObservation;
    try {
      seen = await observer.observe(live, spec, signal);
    } catch (error) {
      const blocker = forbiddenOf(error);
      const next = blocker && settleWithout(settled, { blocker, suspects: SECRET_FIELDS }, settings);
      if (!next) throw error;
      return this.#observe(next, signal, issuing);
    }
    // Before the plan, which has no children until the Certificate's Secret exists.
    const names = { clusterDomain: settings.clusterDomain, externalHosts: listCertifiedHosts(seen) };
    const issuance = issuing ? issuing.issuance : await ensureIssuance(seen, { runtime, ...names, signal });
    const observation = { ...seen, refused, issuance };
    const fault = findSecretFault(observation);
    const next = fault && settleWithout(settled, fault, settings);
    return next ? this.#observe(next, signal, observation) : observation;
  }

  async #bringCloser(settled: SettledSpec, signal: AbortSignal): Promise<ReconcileResult> {
    const { runtime, settings } = this.#deps;
    const { live, spec } = settled;
    let observation: ClusterObservation;
    try {
      const seen = await this.#observe(settled, signal);
      const refusals = await this.#missing.explain(keyOf(live), seen, { client: runtime.client, signal });
      observation = { ...seen, refusals };
    } catch (error) {
      const blocker = forbiddenOf(error);
      if (!blocker) throw error;
      return this.#refuse(live, { blocker, deadlineMs: spec.progressDeadlineSeconds * 1000 }, signal);
    }
    const input = {
      observation,
      settings,
      fresh: {
        clusterId: randomHex(16),
        clusterSecret: encode(randomHex(SECRET_SIZE_BYTES)),
        adminSecret: encode(randomHex(PASSWORD_SIZE_BYTES)),
      },
      hashPassword: sha256,
    };
    let plan = planCluster(input);
    let stepBlocker: Blocker | undefined;
    let failure: unknown;
    const claims = { refused: new Set<string>(), unchangedMs: this.#claims.watch(keyOf(live), observation.claims) };
    try {
      const turn = plan.update?.turn;
      const restartBlocker = turn && (await findRestartBlocker(turn, this.#renewCall(observation, signal)));
      if (restartBlocker) plan = planCluster({ ...input, restartBlocker });
      stepBlocker = await this.#apply(observation, plan, { signal, refusedClaims: claims.refused });
      const unpatched = stepBlocker === OWNER_GONE ? undefined : await this.#passOnMetadata(observation, plan, signal);
      const lost = stepBlocker === OWNER_GONE ? undefined : await this.#replaceVolumes(observation, plan, signal);
      stepBlocker ??= unpatched ?? lost;
    } catch (error) {
      stepBlocker = forbiddenOf(error);
      if (!stepBlocker) failure = error;
      stepBlocker ??= retry("Failed", messageOf(error));
    }
    const blocker = chooseBlocker(plan.outcomes, stepBlocker);
    const archiver = stepBlocker === OWNER_GONE ? undefined : await this.#ensureArchiver(observation, plan, signal);
    const monitoring = stepBlocker === OWNER_GONE ? undefined : await this.#monitoring.ensure(observation, signal);
    // A plan has no children if this operator sees an outdated spec.
    if (stepBlocker !== OWNER_GONE && plan.children.length > 0) await this.#token.ensure(observation, signal);
    const requeueAfterMs = await this.#writeStatus(
      { observation, plan, blocker, stepBlocker, archiver, monitoring, claims },
      signal,
    );
    if (failure !== undefined) throw failure;
    return { requeueAfterMs };
  }

  #ensureArchiver(
    observation: ClusterObservation,
    { blueprint }: ClusterPlan,
    signal: AbortSignal,
  ): Promise<ArchiverFacts | undefined> {
    const { runtime, caches, observer, poller } = this.#deps;
    const { live, spec, clusterSecret } = observation;
    const connect = () => {
      const port = observer.connect(live, spec, clusterSecret);
      return port && poller.trackWrites(port, clusterCaller(keyOf(live)));
    };
    return ensureArchiver(observation, {
      runtime,
      caches: caches.of(live.metadata.namespace ?? ""),
      blueprint,
      connect,
      signal,
    });
  }

  /** What stands in the way of the plan, if anything does. */
  async #apply(
    observation: ClusterObservation,
    plan: ClusterPlan,
    { signal, refusedClaims }: { readonly signal: AbortSignal; readonly refusedClaims: Set<string> },
  ): Promise<Blocker | undefined> {
    const { runtime, caches, observer } = this.#deps;
    const { live, spec } = observation;
    const call = { writer: runtime.children, caches: caches.of(live.metadata.namespace ?? ""), signal };
    const ownerExists = async (): Promise<boolean> => (await readUncached(live, runtime, signal)) !== undefined;
    // A cache may know that the children of a deleted cluster are gone, and not yet that the cluster is.
    // The Secrets of certificates are not among the plan's children, and may be the first to go.
    const hasCertificateWork = plan.certificates?.authority !== undefined || (plan.certificates?.steps.length ?? 0) > 0;
    const mayCreate = hasCertificateWork || isAnyMissing(plan.children, call.caches);
    if (mayCreate && !(await ownerExists())) return OWNER_GONE;
    const certificates = await this.#makeCertificates(observation, plan, signal);
    const children = [...certificates, ...plan.children];
    const inherited = inheritedOf(spec);
    const applied = await applyChildren(children, { ...call, owner: ownerOf(live), inherited, ownerExists });
    if (applied.stepBlocker === OWNER_GONE) return OWNER_GONE;
    this.#reportCertificates(live, plan, applied.written);
    const kept = plan.blueprint && (await removeStrays(plan.children, { ...call, cluster: live }));
    const stepBlocker = applied.stepBlocker ?? kept;
    const refused = await changeClaims(plan.claims, { runtime, caches: call.caches, signal, refused: refusedClaims });
    // A deposed operator must not send managers what an older spec wanted; by (owner, generation) they refuse it anyway.
    if (!runtime.isLeading) return stepBlocker ?? refused;
    if (plan.blueprint && !applied.stepBlocker) await this.#removeUnusedCopy(observation, signal);
    if (plan.removals.length > 0) await removeClaims(plan.removals, { runtime, cluster: live, signal });
    if (plan.unbound) await removeUnbound(plan.unbound, { runtime, cluster: live, signal });
    await unlabelPods(observation.pods, { runtime, signal });
    const next = plan.update?.next ?? plan.recreate;
    const steps = plan.spread?.steps ?? [];
    if (!plan.desired && !next && steps.length === 0) return stepBlocker ?? refused;
    const connected = observer.connect(live, spec, observation.clusterSecret);
    const port = connected && this.#deps.poller.trackWrites(connected, clusterCaller(keyOf(live)));
    if (plan.desired) await port?.putCluster(plan.desired);
    const epoch = observation.manager.kind === "Leads" ? observation.manager.status.epoch : undefined;
    const stuck =
      port && epoch !== undefined ? await stepNodes(steps, { runtime, port, cluster: live, epoch }) : undefined;
    const held = next && (await restartPod(next, this.#renewCall(observation, signal)));
    return stepBlocker ?? refused ?? stuck ?? held;
  }

  async #replaceVolumes(
    observation: ClusterObservation,
    { blueprint }: ClusterPlan,
    signal: AbortSignal,
  ): Promise<Blocker | undefined> {
    const { live, spec, clusterSecret } = observation;
    const connect = () => this.#deps.observer.connect(live, spec, clusterSecret);
    return blueprint && this.#deps.replacer.replace({ observation, connect, signal });
  }

  /** Puts `spec.inheritedMetadata` on the pods and claims. */
  async #passOnMetadata(
    observation: ClusterObservation,
    { blueprint }: ClusterPlan,
    signal: AbortSignal,
  ): Promise<Blocker | undefined> {
    if (!blueprint) return undefined;
    const call = { runtime: this.#deps.runtime, caches: this.#deps.caches.of(blueprint.namespace), signal };
    return patchMetadata(planInheritance(observation, blueprint.clusterId), call);
  }

  async #removeUnusedCopy(observation: ClusterObservation, signal: AbortSignal): Promise<void> {
    const { live } = observation;
    const store = this.#deps.caches.of(live.metadata.namespace ?? "").children.get(SECRETS.plural);
    const copy = findUnusedCopy(observation);
    if (!copy || !store) return;
    await this.#deps.runtime.children.remove(copy, { owner: ownerOf(live), resource: SECRETS, store, signal });
  }

  #renewCall({ live, spec, clusterSecret }: ClusterObservation, signal: AbortSignal): RestartCall {
    const { runtime, observer } = this.#deps;
    return { runtime, port: observer.connect(live, spec, clusterSecret), cluster: live, spec, signal };
  }

  async #makeCertificates(
    observation: ClusterObservation,
    { certificates }: ClusterPlan,
    signal: AbortSignal,
  ): Promise<PlannedChild[]> {
    if (!certificates) return [];
    const { runtime, caches, settings } = this.#deps;
    const { live, nowMs } = observation;
    const { namespace = "", name = "" } = live.metadata;
    const store = caches.of(namespace).children.get(SECRETS.plural);
    if (!store) throw new Error("there is no cache of secrets");
    return makeCertificates(certificates, {
      place: { namespace, name, clusterDomain: settings.clusterDomain },
      observation: observation.certificates,
      secrets: observation.certificateSecrets,
      nowMs,
      writer: runtime.children,
      store,
      owner: ownerOf(live),
      inherited: inheritedOf(observation.spec),
      signal,
    });
  }

  /** An event for certificates that were issued anew; that a new cluster gets some is no news. */
  #reportCertificates(live: LiveCluster, { certificates }: ClusterPlan, written: readonly string[]): void {
    const { namespace = "", name = "" } = live.metadata;
    const object = (role: CertificateRole) => `Secret ${objectKey(namespace, secretNames.certificate(name, role))}`;
    const renewed = certificates?.steps.filter(({ role, version, issuer }) => {
      return version !== undefined && issuer !== undefined && written.includes(object(role));
    });
    const [first] = renewed ?? [];
    if (!renewed || !first) return;
    const roles = renewed.map(({ role }) => role).join(", ");
    this.#deps.runtime.events.record({
      resource: PIKA_CLUSTERS,
      object: live,
      type: "Normal",
      reason: "CertificatesRenewed",
      action: "Reconcile",
      message: `issued certificates for ${roles}, valid until ${new Date(first.notAfterMs).toISOString()}: ${first.why}`,
    });
  }

  async #writeStatus(
    state: {
      readonly observation: ClusterObservation;
      readonly plan: ClusterPlan;
      readonly blocker: Blocker | undefined;
      /** What stood in the way of the plan. */
      readonly stepBlocker: Blocker | undefined;
      readonly archiver: ArchiverFacts | undefined;
      readonly monitoring: MonitoringFacts | undefined;
      readonly claims: ClaimFacts;
    },
    signal: AbortSignal,
  ): Promise<number> {
    const input = { ...state, settings: this.#deps.settings };
    const { live, manager, nowMs } = state.observation;
    this.#countCertificates(live, state.plan.certificates?.notAfterMs);
    if (manager.kind === "Leads") this.#pauses.report(live, manager.nodes, nowMs);
    const progress = progressOf(input);
    const isHeldBack = isBriefOutage(progress, manager);
    const tooSoonMs = isHeldBack ? POLL_MS : await this.#write(live, reportCluster(input), signal);
    // What comes next depends on what is said.
    if (tooSoonMs !== undefined) return tooSoonMs;
    const due = retriesOf(state.plan.outcomes, state.stepBlocker);
    const deadlineMs = deadlineLeftMs(progress);
    if (deadlineMs !== undefined) due.push(deadlineMs);
    return Math.min(this.#deps.poller.idleDelayMs(keyOf(live)), ...due);
  }

  /** @param notAfterMs where this look knows it; else what was reported last stands, also for an operator that began since. */
  #countCertificates({ metadata, status }: LiveCluster, notAfterMs = Date.parse(status?.tls?.notAfter ?? "")): void {
    const { namespace = "", name = "" } = metadata;
    if (!Number.isNaN(notAfterMs)) this.#deps.metrics.setCertificateExpiry({ namespace, name }, notAfterMs);
  }

  /** Writes the status and sends its events. Returns the delay for another attempt if it could not be written yet. */
  async #write(
    live: LiveCluster,
    { status, notices }: StatusReport<ClusterStatus>,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    const { runtime, caches } = this.#deps;
    const clusters = caches.of(live.metadata.namespace ?? "").clusters;
    const store = clusters as unknown as ObjectStore<KubeObject>;
    const now = clusters.byKey(keyOf(live)) ?? live;
    // Another operator said which cluster this is: what was planned is of none.
    if (now.status?.clusterID !== live.status?.clusterID) return 0;
    const result = await runtime.status.write(now, status, { resource: PIKA_CLUSTERS, store, signal });
    if (result.kind === "Written") {
      for (const event of eventsOfCluster(now.status, status, notices)) {
        runtime.events.record({ resource: PIKA_CLUSTERS, object: live, ...event });
      }
    }
    return "retryAfterMs" in result ? result.retryAfterMs : undefined;
  }

  /** Says why nothing is done, and leaves the rest of the status as it was known last. */
  async #refuse(
    live: LiveCluster,
    why: { readonly blocker: Blocker; readonly deadlineMs: number },
    signal: AbortSignal,
  ): Promise<ReconcileResult> {
    this.#countCertificates(live);
    const generation = live.metadata.generation ?? 0;
    const progressInput: ProgressInput = {
      ...why,
      before: live.status?.conditions,
      generation,
      nowMs: this.#deps.clock.wallMs(),
      progressedMs: 0,
      done: { reason: "Ready", message: "" },
    };
    const progress = progressConditions(progressInput);
    const kept = (live.status?.conditions ?? []).filter(
      ({ type }) => !["Ready", "Reconciling", "Stalled"].includes(type),
    );
    const status = { ...live.status, observedGeneration: generation, conditions: [...progress, ...kept] };
    const tooSoonMs = await this.#write(live, { status, notices: [] }, signal);
    const againMs = why.blocker.kind === "Retry" ? why.blocker.afterMs : undefined;
    const due = [tooSoonMs, againMs, deadlineLeftMs(progressInput)].filter((afterMs) => afterMs !== undefined);
    return due.length === 0 ? {} : { requeueAfterMs: Math.min(...due) };
  }
}

function encode(text: string): string {
  return Buffer.from(text, "utf8").toString("base64");
}

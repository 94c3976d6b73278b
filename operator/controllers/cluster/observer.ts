/** Gathers the observed state on which a reconcile of a PikaCluster decides. Writes nothing. */

import { secretIdOf } from "../../../node/base/auth/cluster-secret.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { TlsMaterial } from "../../../node/base/tls/credentials.ts";
import { clientTlsOf, isExposed } from "../../api/v1alpha1/cluster/client-tls.ts";
import { previousKeyOf } from "../../api/v1alpha1/passwords.ts";
import { controllerUidOf, type KubeObject, keyOf, type Resource } from "../../kube/core/api-object.ts";
import type { ObjectReader } from "../../kube/object-reader.ts";
import { SECRETS, type Secret } from "../../kube/secret-reader.ts";
import { managerUrls } from "../../resources/addresses.ts";
import {
  type CaKind,
  certificateRoles,
  clientsCa,
  internalCa,
  sourceSecretName,
} from "../../resources/certificates.ts";
import { type CertificateRole, nameOf, nodeSetName, secretNames } from "../../resources/child-names.ts";
import { ADMIN_KEY, CLUSTER_SECRET_KEY, decodeClusterSecrets } from "../../resources/configuration.ts";
import { CONFIG_MAPS, DISRUPTION_BUDGETS, JOBS, SERVICES, STATEFUL_SETS } from "../../resources/kinds.ts";
import { BY_CLUSTER, type Caches } from "../caches.ts";
import type {
  ClusterObservation,
  ClusterSpec,
  LiveCluster,
  ManagerView,
  Pod,
  StatefulSet,
  UserSecret,
} from "../core/cluster-observation.ts";
import type { Caller, ManagerPoll, ManagerPoller } from "../manager-poller.ts";
import type { ManagerConnections, ManagerPort } from "../manager-port.ts";
import { isAuxiliaryPod, isManualRestore, isReady, podsOf } from "../pods/core/node-sets.ts";
import type { MachineZoneReader } from "../pods/machine-zones.ts";
import { awaitsPromotion, awaitsRestore, tableAccessOf, tableNameOf } from "../table/core/table-observation.ts";
import { CertificateReader, textsOf } from "../tls/certificate-reader.ts";
import { ClientCertificateReader } from "../tls/client-certificate-reader.ts";
import type { GeneratedObservation } from "../tls/core/client-certificate-facts.ts";
import { chooseDefaultTlsMode } from "../tls/core/default-mode.ts";
import { announcedAddresses } from "./core/external-addresses.ts";
import { neededSecrets } from "./core/validate-cluster.ts";

export interface ClusterObserverDeps {
  readonly caches: Caches;
  readonly reader: ObjectReader;
  readonly connections: ManagerConnections;
  readonly poller: ManagerPoller;
  readonly machineZones?: MachineZoneReader | undefined;
  readonly clock: Clock;
  readonly clusterDomain: string;
}

/** The part of an observation that is available without a manager. */
type ObservedObjects = Omit<ClusterObservation, "manager">;

export class ClusterObserver {
  readonly #deps: ClusterObserverDeps;
  readonly #certificates = new CertificateReader();
  readonly #clientCertificates = new ClientCertificateReader();

  constructor(deps: ClusterObserverDeps) {
    this.#deps = deps;
  }

  async observe(live: LiveCluster, spec: ClusterSpec, signal: AbortSignal): Promise<ClusterObservation> {
    const objects = await this.#observeObjects(live, spec, signal);
    // A table counts as orphaned only if no PikaTable declares it, both before and after the poll of the managers.
    // Otherwise a PikaTable that is created or deleted during the poll could make its table look orphaned.
    const before = this.#declaredTables(live);
    const { manager, tables } = await this.#askManager(objects);
    const after = this.#declaredTables(live);
    const orphanedTables = before && after && tables?.filter(({ name }) => !before.has(name) && !after.has(name));
    const openTables = tables?.filter(({ spec }) => spec.passwordHashes.length === 0).map(({ name }) => name);
    const seen = { ...objects, manager, orphanedTables, openTables };
    const machineZones = await this.#deps.machineZones?.read(seen, signal);
    const isExternal = isExposed(spec) || spec.tls.extraHosts !== undefined;
    return { ...seen, machineZones, ...(isExternal && this.#observeExternal(seen)) };
  }

  /** Observes the state that matters only for clients outside Kubernetes. */
  #observeExternal(seen: ClusterObservation): Partial<ClusterObservation> {
    const { live, spec, clientTls } = seen;
    const store = this.#deps.caches.of(live.metadata.namespace ?? "").children.get(SERVICES.plural);
    const services = store?.byIndex(BY_CLUSTER, keyOf(live)) ?? [];
    const announced = [...announcedAddresses(seen).values()].map(({ host }) => host);
    const hosts = new Set([...announced, ...(spec.tls.extraHosts ?? [])]);
    return {
      services: services.filter((service) => controllerUidOf(service) === live.metadata.uid),
      machineAddresses: this.#deps.machineZones?.externalAddresses(),
      uncertifiedHosts: clientTls?.kept && this.#clientCertificates.findUncovered(clientTls.kept.secret, [...hosts]),
    };
  }

  /** Returns the table names that the cluster's PikaTables declare, or undefined while the PikaTables cannot be listed. */
  #declaredTables(live: LiveCluster): ReadonlySet<string> | undefined {
    const { tables } = this.#deps.caches.of(live.metadata.namespace ?? "");
    if (!tables.hasSynced || tables.forbidden !== undefined) return undefined;
    return new Set(tables.byIndex(BY_CLUSTER, keyOf(live)).map(tableNameOf));
  }

  /** Returns a client for the cluster's managers, or undefined until the cluster secret and the operator's certificate exist. */
  connect(live: LiveCluster, spec: ClusterSpec, clusterSecret: string | undefined): ManagerPort | undefined {
    if (clusterSecret === undefined) return undefined;
    const { namespace = "", name = "" } = live.metadata;
    const [secret] = decodeClusterSecrets(clusterSecret);
    if (secret === undefined) return undefined;
    const tls = this.#ownCertificate(live);
    if (!tls) return undefined;
    const place = { namespace, name, spec, clusterDomain: this.#deps.clusterDomain };
    return this.#deps.connections.of(keyOf(live), { managers: managerUrls(place), secret, tls });
  }

  /** Like `connect`, but reads the operator's credentials first. For callers that have not observed the cluster. */
  async reach(live: LiveCluster, spec: ClusterSpec, signal: AbortSignal): Promise<ManagerPort | undefined> {
    const { name = "" } = live.metadata;
    const names = [secretNames.cluster(name), secretNames.certificate(name, "operator"), secretNames.ca(name)];
    const [secret] = await Promise.all(names.map((each) => this.#ownSecret(live, each, signal)));
    return this.connect(live, spec, secret?.data?.[CLUSTER_SECRET_KEY]);
  }

  /**
   * Returns the operator's client certificate, and the CA bundle that verifies the managers.
   * Returns undefined if the Secret is missing or invalid.
   */
  #ownCertificate(live: LiveCluster): TlsMaterial | undefined {
    const { namespace = "", name = "" } = live.metadata;
    const store = this.#deps.caches.of(namespace).children.get(SECRETS.plural);
    const secret = store?.get(namespace, secretNames.certificate(name, "operator")) as Secret | undefined;
    const beside = store?.get(namespace, secretNames.ca(name)) as Secret | undefined;
    const facts = this.#certificates.role("operator", secret, { owner: live, beside });
    if (!secret || facts.kind !== "Known") return undefined;
    const issuer = facts.bundle?.find(({ fingerprint }) => fingerprint === facts.certificate?.issuer);
    if (!issuer) return undefined;
    const { "ca.crt": ca = "", "tls.crt": cert = "", "tls.key": key = "" } = textsOf(secret);
    return { ca, cert, key };
  }

  async #observeObjects(live: LiveCluster, spec: ClusterSpec, signal: AbortSignal): Promise<ObservedObjects> {
    const { namespace = "", name = "" } = live.metadata;
    const caches = this.#deps.caches.of(namespace);
    const key = keyOf(live);
    const sets = await this.#observeSets(live, spec, signal);
    const config = await this.#child(live, { resource: CONFIG_MAPS, name: nameOf(name, "manager") }, signal);
    const budget = caches.children.get(DISRUPTION_BUDGETS.plural)?.get(namespace, nameOf(name, "node"));
    const userSecrets = new Map<string, UserSecret>();
    for (const needed of neededSecrets(spec)) {
      const secret = await caches.secrets.read(namespace, needed.name, { signal });
      userSecrets.set(needed.name, secret && (secret.data ?? {}));
    }
    const isNew = live.status?.clusterID === undefined;
    const ownSecret = async (secret: string) => (isNew ? undefined : this.#ownSecret(live, secret, signal));
    const [cluster, admin, internal] = await Promise.all([
      ownSecret(secretNames.cluster(name)),
      // Skip the generated admin Secret if the user supplies the password.
      // That Secret does not exist then, so each read would cost an API request.
      spec.auth?.adminSecretRef ? undefined : ownSecret(secretNames.admin(name)),
      this.#observeCertificates(live, { ca: internalCa(name), roles: certificateRoles({ spec }) }, signal),
    ]);
    const claims = caches.claims.byIndex(BY_CLUSTER, key);
    const defaultTlsMode = chooseDefaultTlsMode({ live, spec, claims });
    return {
      live,
      spec,
      sets,
      pods: caches.pods.byIndex(BY_CLUSTER, key).filter((pod) => !isAuxiliaryPod(pod)),
      volumeTrial: this.#observeTrial(live),
      tableAccess: caches.tables.byIndex(BY_CLUSTER, key).map(tableAccessOf),
      hasRestores:
        caches.tables.byIndex(BY_CLUSTER, key).some(awaitsRestore) ||
        caches.pods.byIndex(BY_CLUSTER, key).some(isManualRestore),
      hasStandbys: caches.tables.byIndex(BY_CLUSTER, key).some(awaitsPromotion),
      isNodeBudgetOpen: isOpen(budget, live),
      claims,
      managerConfig: (config as { data?: Record<string, string> } | undefined)?.data,
      managerAnnotations: config?.metadata.annotations,
      clusterSecret: cluster?.data?.[CLUSTER_SECRET_KEY],
      adminSecret: admin?.data?.[ADMIN_KEY],
      previousAdminSecret: admin?.data?.[previousKeyOf(ADMIN_KEY)],
      secretVersions: { cluster: cluster?.metadata.resourceVersion, admin: admin?.metadata.resourceVersion },
      secretIds: decodeClusterSecrets(cluster?.data?.[CLUSTER_SECRET_KEY]).map(secretIdOf),
      certificates: internal.facts,
      certificateSecrets: internal.secrets,
      userSecrets,
      defaultTlsMode,
      clientTls: await this.#observeClientTls({ live, spec, defaultTlsMode }, signal),
      nowMs: this.#deps.clock.wallMs(),
    };
  }

  #observeTrial(live: LiveCluster): ClusterObservation["volumeTrial"] {
    const { namespace = "", name = "", uid } = live.metadata;
    const { children, pods } = this.#deps.caches.of(namespace);
    const job = children.get(JOBS.plural)?.get(namespace, nameOf(name, "volume-trial"));
    if (!job || controllerUidOf(job) !== uid) return undefined;
    return { job, pods: podsOf({ pods: pods.byIndex(BY_CLUSTER, keyOf(live)) }, "volume-trial") };
  }

  /**
   * Returns the cluster's StatefulSets.
   * The plan builds on their current state, so it must not mistake an existing one as missing.
   * The cache misses a StatefulSet whose label was removed.
   * So an expected StatefulSet that is not cached is read from the API server.
   * A new cluster (no `status.epoch` yet) skips that read, because its StatefulSets may not exist yet.
   */
  async #observeSets(live: LiveCluster, spec: ClusterSpec, signal: AbortSignal): Promise<readonly StatefulSet[]> {
    const { namespace = "", name = "", uid } = live.metadata;
    const store = this.#deps.caches.of(namespace).children.get(STATEFUL_SETS.plural);
    const cached = (store?.byIndex(BY_CLUSTER, keyOf(live)) ?? []).filter((set) => controllerUidOf(set) === uid);
    const zones = live.status?.nodes?.zones?.filter(({ nodes = 0 }) => nodes > 0).map((zone) => zone.name) ?? [""];
    const names = [
      ...(spec.etcd?.external ? [] : [nameOf(name, "etcd")]),
      nameOf(name, "manager"),
      ...zones.map((zone) => nodeSetName(name, zone)),
    ];
    const missing = names.filter((each) => !cached.some(({ metadata }) => metadata.name === each));
    const isSettled = live.status?.epoch !== undefined;
    const found = await Promise.all(
      (isSettled ? missing : []).map((each) => this.#child(live, { resource: STATEFUL_SETS, name: each }, signal)),
    );
    // The cast is safe, because all these objects were read as StatefulSets.
    return [...cached, ...found.filter((set) => set !== undefined)] as readonly StatefulSet[];
  }

  /** Reads a CA and its certificates. Reads nothing until the cluster has an id, because no child is created before that. */
  async #observeCertificates(
    live: LiveCluster,
    { ca, roles }: { readonly ca: CaKind; readonly roles: readonly CertificateRole[] },
    signal: AbortSignal,
  ): Promise<Omit<GeneratedObservation, "place">> {
    const secretOf = (role: CertificateRole) => secretNames.certificate(live.metadata.name ?? "", role);
    const names = live.status?.clusterID === undefined ? [] : [ca.secretName, ...roles.map(secretOf)];
    const found = await Promise.all(names.map((name) => this.#find(live, { resource: SECRETS, name }, signal)));
    const secrets = new Map(found.flatMap((one) => (one ? [[one.metadata.name ?? "", one as Secret] as const] : [])));
    const beside = secrets.get(ca.secretName);
    const facts = {
      ca: this.#certificates.ca(beside, live, ca.retention !== undefined),
      roles: roles.map((role) => this.#certificates.role(role, secrets.get(secretOf(role)), { owner: live, beside })),
    };
    return { facts, secrets };
  }

  /**
   * Reads the Secrets for client TLS.
   * Reads nothing if the cluster has no client TLS,
   * because the operator's RBAC rules may allow only Secrets that are listed by name.
   */
  async #observeClientTls(
    declared: Pick<ClusterObservation, "live" | "spec" | "defaultTlsMode">,
    signal: AbortSignal,
  ): Promise<ObservedObjects["clientTls"]> {
    const { live, spec } = declared;
    const { namespace = "", name = "" } = live.metadata;
    const { source } = clientTlsOf(declared);
    if (source === undefined && live.status?.tls?.clients === undefined) return undefined;
    const { caches, clusterDomain } = this.#deps;
    const place = { namespace, name, clusterDomain };
    const read = (secret: Secret) => this.#clientCertificates.read(secret, place);
    const readNamed = (secret: string) => caches.of(namespace).secrets.read(namespace, secret, { signal });
    const issuer = { ca: clientsCa(name, spec.deletionPolicy), roles: ["generated"] } as const;
    const generated =
      source === "generated" ? { place, ...(await this.#observeCertificates(live, issuer, signal)) } : undefined;
    const isOwn = generated?.facts.roles[0]?.kind === "Known";
    const own = isOwn ? generated.secrets.get(secretNames.certificate(name, "generated")) : undefined;
    const named = sourceSecretName(name, spec.tls);
    const given = named === undefined ? own : await readNamed(named);
    const ref = spec.tls.clientCertificates?.caSecretRef;
    const caBundle = ref && this.#clientCertificates.readCas(await readNamed(ref.name), ref);
    const secret = await this.#ownSecret(live, secretNames.clients(name), signal);
    return { generated, given: given && read(given), kept: secret && { secret, certificate: read(secret) }, caBundle };
  }

  /**
   * Reads a Secret that the cluster owns.
   * A cache miss goes to the API server, so that an existing value is never generated again.
   */
  async #ownSecret(live: LiveCluster, name: string, signal: AbortSignal): Promise<Secret | undefined> {
    return (await this.#child(live, { resource: SECRETS, name }, signal)) as Secret | undefined;
  }

  /**
   * Reads a child of the cluster. Returns undefined if it is missing or has another owner,
   * such as an earlier cluster of the same name.
   */
  async #child(
    live: LiveCluster,
    child: { readonly resource: Resource; readonly name: string },
    signal: AbortSignal,
  ): Promise<KubeObject | undefined> {
    const found = await this.#find(live, child, signal);
    return found && controllerUidOf(found) === live.metadata.uid ? found : undefined;
  }

  /** Reads an object by name, regardless of its owner. */
  async #find(
    { metadata: { namespace = "" } }: LiveCluster,
    { resource, name }: { readonly resource: Resource; readonly name: string },
    signal: AbortSignal,
  ): Promise<KubeObject | undefined> {
    const { caches, reader } = this.#deps;
    const store = caches.of(namespace).children.get(resource.plural);
    return store && reader.read({ namespace, name }, { resource, store, signal });
  }

  async #askManager(
    objects: ObservedObjects,
  ): Promise<{ readonly manager: ManagerView; readonly tables?: ManagerPoll["tables"] }> {
    // A manager that is running but not ready is polled too, because it reports what blocks it.
    if (!podsOf(objects, "manager").some((pod) => isReady(pod) || isRunning(pod))) return { manager: NONE_READY };
    const port = this.connect(objects.live, objects.spec, objects.clusterSecret);
    if (!port)
      return {
        manager: { kind: "Unavailable", message: "the operator's credentials for the managers do not exist yet" },
      };
    const caller = clusterCaller(keyOf(objects.live));
    try {
      const poll = await this.#deps.poller.poll(port, caller);
      const isOwn = poll.cluster.clusterId === objects.live.status?.clusterID;
      return { manager: { kind: "Leads", ...poll }, ...(isOwn && { tables: poll.tables }) };
    } catch (error) {
      const code = error instanceof OperatingError ? { code: error.code } : {};
      const isBrief = this.#deps.poller.isBrief(caller.cluster, error);
      return { manager: { kind: "Unavailable", message: messageOf(error), isBrief, ...code } };
    }
  }
}

/** Identifies a PikaCluster as the caller of a poll of its managers. */
export function clusterCaller(key: string): Caller {
  return { cluster: key, object: "PikaCluster" };
}

/** Whether the nodes' disruption budget has room for one eviction, in either of its forms. */
function isOpen(budget: KubeObject | undefined, { status }: LiveCluster): boolean {
  type Budget = { readonly spec?: { readonly maxUnavailable?: number; readonly minAvailable?: number } };
  const { maxUnavailable, minAvailable = Number.NaN } = (budget as Budget | undefined)?.spec ?? {};
  return maxUnavailable === 1 || minAvailable < (status?.nodes?.current ?? 0);
}

function isRunning({ metadata, status }: Pod): boolean {
  if (metadata.deletionTimestamp !== undefined) return false;
  return status?.containerStatuses?.some(({ state }) => state?.running !== undefined) ?? false;
}

const NONE_READY: ManagerView = { kind: "Unavailable", message: "no manager is ready" };

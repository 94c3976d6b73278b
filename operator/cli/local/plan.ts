/**
 * Plans the local processes of one cluster from its manifests. Pure, so that `pika up` and `pika apply` get the same plan.
 * Unsupported fields are refused with a reason.
 * Fields that apply only on Kubernetes (pods, volumes, Services) are ignored with a notice.
 *
 * All processes listen on a loopback address. Their ports are offsets from a base, which defaults to 9200:
 * - Manager i: base + i.
 * - The archiver: base + 10.
 * - Node i: base + 21 + 10·i for clients. The next two ports are for peers and for HTTP.
 */

import type { OptionTable } from "../../../node/base/options.ts";
import { isSameData } from "../../../node/base/plain-data.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import type { RestoreSource } from "../../../node/meta/tables/restore-source.ts";
import type { ClientRouting } from "../../../node/meta/topology/topology.ts";
import { failoverOf } from "../../api/v1alpha1/cluster/failover.ts";
import { heldLevelOf } from "../../api/v1alpha1/cluster/held-level.ts";
import { findLevelFaults } from "../../api/v1alpha1/cluster/level-faults.ts";
import { findConfigFault, liveConfigOf, startFlagsOf } from "../../api/v1alpha1/cluster/node-config.ts";
import type { Located, Manifest, ManifestProblem } from "../../api/v1alpha1/manifest.ts";
import type { PikaCluster } from "../../api/v1alpha1/pika-cluster.ts";
import { clusterSpec } from "../../api/v1alpha1/pika-cluster.ts";
import { nameOfTable, type PikaTable } from "../../api/v1alpha1/pika-table.ts";
import { DEFAULT_CONSISTENT_REPLICAS } from "../../api/v1alpha1/table/consistency.ts";
import { type KeyLayout, keyLayoutOf } from "../../api/v1alpha1/table/distribution.ts";
import { readConfirmation } from "../../api/v1alpha1/table/eviction-guard.ts";
import { clusterPlacementOf, tablePlacementOf } from "../../api/v1alpha1/table/placement.ts";
import { sourceOfRestore } from "../../api/v1alpha1/table/restore-source.ts";
import {
  type LocalBackup,
  type LocalRestore,
  type LocalStandby,
  listIgnoredFields,
  planBackup,
  planRestore,
  planStandby,
} from "../backup/backup-plan.ts";
import { type ClientCertificateFiles, planClientCertificates } from "./client-certificates.ts";
import { listQuotaWarnings } from "./held-quotas.ts";
import { DEFAULT_HOST } from "./host.ts";
import {
  findSharedBindings,
  type LocalFeatures,
  type LocalPasswords,
  listPasswordWarnings,
  planFeatures,
  planPasswords,
} from "./logins.ts";
import { type LocalTls, planLocalTls } from "./tls.ts";

export interface LocalNode {
  readonly index: number;
  /** The name that the node's pod would have, such as `demo-nodes-0`. */
  readonly name: string;
  readonly zone: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly httpPort: number;
}

export interface LocalTable extends ReturnType<typeof tablePlacementOf>, KeyLayout, LocalPasswords, LocalFeatures {
  readonly name: string;
  readonly replicas: number;
  readonly minInSyncReplicas?: number | undefined;
  readonly consistency?: "Consistent";
  readonly replication?: "Synchronous" | "Asynchronous";
  readonly clientRouting: ClientRouting;
  readonly access?: "Open";
  readonly connectionSecret?: string;
  readonly connectionSecretOmitsSsl?: true;
  readonly restore?: LocalRestore;
  readonly restoreSource?: RestoreSource;
  readonly standby?: LocalStandby;
  /**
   * Set if the manifest explicitly says `orderedKeys: false`. This matters for a promoted standby: if its manifest omits
   * `orderedKeys`, it keeps the setting of its source table instead.
   */
  readonly statesUnordered?: true;
  /** The value of the annotation with which the user confirms a quota that would evict most of the table. */
  readonly confirmation?: string;
}

export interface LocalPlan {
  readonly cluster: string;
  /** The IP address that all processes listen on. An IPv6 address has no brackets here. */
  readonly host: string;
  readonly nodes: readonly LocalNode[];
  /** The nodes that a scale-in removes. They keep running until their replicas have moved. */
  readonly leaving: readonly LocalNode[];
  readonly onScaleIn: "Retain" | "Delete";
  /** The maximum number of nodes that a rolling restart stops at once. Defaults to 1. */
  readonly maxUnavailable?: number | undefined;
  readonly managerPorts: readonly number[];
  /**
   * The options from `spec.nodes.config`. `startFlags` has those that a node reads only at startup, keyed by flag.
   * `liveConfig` has those that can change at runtime.
   */
  readonly startFlags: Readonly<Record<string, string>>;
  readonly liveConfig: Readonly<Record<string, string>>;
  /** The upper limit for the feature level, from `spec.featureLevel`. */
  readonly heldLevel: ReturnType<typeof heldLevelOf>;
  readonly failover: ReturnType<typeof failoverOf>;
  readonly placement: ReturnType<typeof clusterPlacementOf>;
  /** The TLS settings for client connections. Absent if TLS is disabled. */
  readonly tls?: LocalTls;
  readonly clientCertificates?: ClientCertificateFiles;
  readonly backup?: LocalBackup;
  readonly tables: readonly LocalTable[];
  /**
   * The administrator's password, or "" if there is none. Without one, every connection to the table `default` has administrator
   * rights, as in a Redis without a password.
   */
  readonly adminPassword: string;
  readonly previousAdminPassword?: string;
  /** Notes for the user, for example about ignored fields or a reduced number of managers. */
  readonly notices: readonly string[];
}

export type LocalPlanResult =
  | { readonly ok: true; readonly plan: LocalPlan }
  | { readonly ok: false; readonly problems: readonly ManifestProblem[] };

export interface LocalPlanOptions {
  readonly portBase: number;
  readonly host?: string | undefined;
  /** Whether an etcd was given. Without one, only a single manager runs, because the embedded metadata store supports no more. */
  readonly hasEtcd: boolean;
  /** The options that `spec.nodes.config` may set. */
  readonly nodeOptions: OptionTable;
  /** Returns how many nodes the named cluster has from an earlier run. */
  readonly countMembers?: (cluster: string) => number;
}

const CLIENT_PORT_OFFSET = 21;
const PORTS_PER_NODE = 10;
/** The limit on local nodes, which keeps their ports within the valid range. */
const MAX_LOCAL_NODES = 64;

/** Plans the processes and tables of the manifest's single PikaCluster. If the manifest is invalid, returns its problems instead. */
export function planLocalCluster(manifest: Manifest, options: LocalPlanOptions): LocalPlanResult {
  const problems: ManifestProblem[] = [...manifest.problems];
  const cluster = manifest.clusters[0];
  if (problems.length > 0) return { ok: false, problems };
  if (!cluster) return { ok: false, problems: [missingCluster(manifest)] };
  for (const other of manifest.clusters.slice(1)) {
    problems.push(other.problem(["metadata", "name"], "is a second PikaCluster; run one `pika up` for each"));
  }
  problems.push(...refuseUnsupported(cluster, options));
  const tables: LocalTable[] = [];
  for (const located of manifest.tables) {
    const table = planTable(located, cluster.object, manifest);
    if (table.ok) tables.push(table.table);
    else problems.push(...table.problems);
  }
  const admin = planPasswords(cluster.object.spec.auth?.adminSecretRef, manifest);
  if (typeof admin === "string") problems.push(cluster.problem(["spec", "auth", "adminSecretRef"], admin));
  const { tls, notice, problem } = planLocalTls(cluster, manifest);
  const { files: clientCertificates, problems: ofClients } = planClientCertificates(cluster, manifest);
  const { backup, problems: ofBackup } = planBackup(cluster, manifest, options.portBase);
  problems.push(...findSharedBindings(manifest), ...(problem ? [problem] : []), ...ofClients, ...ofBackup);
  if (problems.length > 0 || typeof admin === "string") return { ok: false, problems };
  const plan = assemble(cluster.object, tables, { ...options, admin });
  const delivers = manifest.tables.some(({ object: { spec } }) =>
    [spec, ...(spec.users ?? [])].some(({ deliverTo }) => deliverTo?.length),
  );
  const ignored = [...listIgnoredFields(cluster.object, manifest), ...(delivers ? ["deliverTo"] : [])].map(
    describeIgnored,
  );
  const notices = [
    ...plan.notices,
    ...ignored,
    ...listPasswordWarnings(manifest, cluster.object),
    ...manifest.tables.flatMap(({ object }) => listQuotaWarnings(object)),
    ...(notice ? [notice] : []),
  ];
  const secure = tls && { tls, liveConfig: { ...plan.liveConfig, tlsMode: tls.mode } };
  const certified = clientCertificates && { clientCertificates };
  return { ok: true, plan: { ...plan, ...secure, ...certified, ...(backup && { backup }), notices } };
}

function assemble(
  cluster: PikaCluster,
  tables: readonly LocalTable[],
  options: LocalPlanOptions & { readonly admin: LocalPasswords },
): LocalPlan {
  const { spec } = cluster;
  const managerCount = options.hasEtcd ? spec.manager.replicas : 1;
  const notices: string[] = [];
  if (managerCount < spec.manager.replicas) {
    notices.push(
      `1 manager instead of ${spec.manager.replicas}: the embedded metadata store serves one process; use --etcd URL for all`,
    );
  }
  const wantedCount = spec.nodes.replicas;
  const nodeCount = Math.max(wantedCount, options.countMembers?.(cluster.metadata.name) ?? 0);
  const all = Array.from({ length: nodeCount }, (_, index) => planNode(cluster, index, options.portBase));
  const nodes = all.slice(0, wantedCount);
  if (nodeCount > wantedCount) {
    notices.push(
      `spec.nodes.replicas is ${wantedCount}, and the cluster has ${countOf(nodeCount, "node")}: the last ones leave once their replicas have moved`,
    );
  }
  notices.push(...kubernetesOnly(cluster).map(describeIgnored));
  return {
    cluster: cluster.metadata.name,
    host: options.host ?? DEFAULT_HOST,
    nodes,
    leaving: all.slice(nodes.length),
    onScaleIn: spec.nodes.storage.onScaleIn,
    maxUnavailable: spec.update.maxUnavailable,
    managerPorts: Array.from({ length: managerCount }, (_, index) => options.portBase + index),
    startFlags: startFlagsOf(spec.nodes.config, options.nodeOptions),
    liveConfig: liveConfigOf(spec.nodes.config, options.nodeOptions),
    heldLevel: heldLevelOf(spec),
    failover: failoverOf(spec),
    placement: clusterPlacementOf(spec),
    tables,
    adminPassword: options.admin.password,
    ...(options.admin.previousPassword !== undefined && { previousAdminPassword: options.admin.previousPassword }),
    notices,
  };
}

function planNode(cluster: PikaCluster, index: number, portBase: number): LocalNode {
  const clientPort = portBase + CLIENT_PORT_OFFSET + PORTS_PER_NODE * index;
  const zones = cluster.spec.nodes.zones.map(({ name }) => name).toSorted();
  return {
    index,
    name: `${cluster.metadata.name}-nodes-${index}`,
    zone: zones.length === 0 ? "" : (zones[index % zones.length] ?? ""),
    clientPort,
    peerPort: clientPort + 1,
    httpPort: clientPort + 2,
  };
}

function missingCluster(manifest: Manifest): ManifestProblem {
  const first = manifest.tables[0]?.problem([], "");
  return {
    file: first?.file ?? "the manifest",
    line: first?.line ?? 1,
    column: 1,
    field: "",
    message: "there is no PikaCluster in these files; give the file that has it with another -f",
  };
}

/** Lists the settings of the PikaCluster that a local cluster does not support. */
function refuseUnsupported(located: Located<PikaCluster>, options: LocalPlanOptions): ManifestProblem[] {
  const { spec } = located.object;
  const problems: ManifestProblem[] = [];
  const refuse = (path: readonly string[], reason: string) => {
    problems.push(located.problem(["spec", ...path], `not supported: ${reason}`));
  };
  for (const { field, reason } of findLevelFaults(spec)) refuse([field], reason);
  if (spec.etcd?.external && !options.hasEtcd) {
    refuse(["etcd", "external"], "locally the store is embedded; give the endpoints with --etcd URL");
  }
  if (spec.version !== "") refuse(["version"], "a local cluster runs the version of this program; leave it out");
  if (spec.nodes.storage.engine === "LevelDB") {
    refuse(["nodes", "storage", "engine"], "leave it out, and the nodes convert their data to RocksDB when they start");
  }
  if (spec.suspend) refuse(["suspend"], "stop a local cluster with `pika down`");
  const fault = findConfigFault(spec.nodes.config, options.nodeOptions);
  if (fault) problems.push(located.problem(["spec", "nodes", "config", fault.option], fault.message));
  if (spec.nodes.replicas > MAX_LOCAL_NODES) {
    refuse(["nodes", "replicas"], `at most ${MAX_LOCAL_NODES} nodes run on one machine`);
  }
  return problems;
}

function describeIgnored(field: string): string {
  return `${field} has no effect outside Kubernetes and is ignored`;
}

/**
 * Whether `spec.etcd` has settings that a local cluster should report as ignored.
 * The volume size does not count, because a manifest that is also used on Kubernetes needs to set it.
 */
function customizesEtcd({ etcd }: PikaCluster["spec"]): boolean {
  if (!etcd?.managed) return false;
  const sizeOnly = { nodes: {}, etcd: { managed: { storage: { size: etcd.managed.storage.size } } } };
  return !isSameData(etcd, clusterSpec.parse(sizeOnly).etcd);
}

/** Lists the fields that the PikaCluster sets but a local cluster ignores, because they apply only on Kubernetes. */
function kubernetesOnly(cluster: PikaCluster): string[] {
  const { spec } = cluster;
  const set: [string, boolean][] = [
    ["spec.image", spec.image !== ""],
    ["spec.nodes.maxReplicas", spec.nodes.maxReplicas !== undefined],
    ["spec.nodes.podTemplate", spec.nodes.podTemplate !== undefined],
    ["spec.manager.podTemplate", spec.manager.podTemplate !== undefined],
    ["spec.nodes.storage.storageClassName", spec.nodes.storage.storageClassName !== undefined],
    ["spec.nodes.storage.maxSize", spec.nodes.storage.maxSize !== undefined],
    ["spec.nodes.storage.volumeAttributesClassName", spec.nodes.storage.volumeAttributesClassName !== undefined],
    ["spec.nodes.storage.replaceWith", spec.nodes.storage.replaceWith !== undefined],
    ["spec.etcd.managed", customizesEtcd(spec)],
    ["spec.service.type", spec.service.type !== "ClusterIP"],
    ["spec.service.trafficDistribution", spec.service.trafficDistribution !== undefined],
    ["spec.service.announce", spec.service.announce !== undefined],
    ["spec.networkPolicy.clients", spec.networkPolicy.clients !== undefined],
    ["spec.monitoring", spec.monitoring.serviceMonitor || spec.monitoring.prometheusRule || spec.monitoring.dashboard],
  ];
  return set.filter(([, isSet]) => isSet).map(([field]) => field);
}

type TableResult =
  | { readonly ok: true; readonly table: LocalTable }
  | { readonly ok: false; readonly problems: readonly ManifestProblem[] };

function planTable(located: Located<PikaTable>, cluster: PikaCluster, manifest: Manifest): TableResult {
  const { spec } = located.object;
  const problems: ManifestProblem[] = [];
  const report = (path: readonly string[], message: string) => {
    problems.push(located.problem(["spec", ...path], message));
  };
  if (spec.clusterRef.name !== cluster.metadata.name) {
    report(["clusterRef", "name"], `is not the PikaCluster in these files, which is ${cluster.metadata.name}`);
  }
  const isConsistent = spec.consistency === "Consistent";
  const replicas =
    spec.replicas ?? (isConsistent ? DEFAULT_CONSISTENT_REPLICAS : Math.min(2, cluster.spec.nodes.replicas));
  if (replicas > cluster.spec.nodes.replicas) {
    const origin = spec.replicas === undefined ? " by default in a consistent table" : "";
    report(
      ["replicas"],
      `is ${replicas}${origin}; the cluster has ${countOf(cluster.spec.nodes.replicas, "node")}, one replica each at most`,
    );
  }
  const placed = tablePlacementOf(spec);
  const allowed = placed.placement && countAllowed(cluster, placed.placement);
  if (allowed !== undefined && allowed < replicas)
    report(
      ["placement"],
      `allows ${allowed} of the ${countOf(cluster.spec.nodes.replicas, "node")}, and replicas is ${replicas}`,
    );
  const { minInSyncReplicas = 0 } = spec;
  if (minInSyncReplicas >= replicas) {
    report(
      ["minInSyncReplicas"],
      `is ${minInSyncReplicas}; it counts followers, so it must be below replicas, which is ${replicas}`,
    );
  }
  const passwords = planPasswords(spec.passwordSecretRef, manifest);
  if (typeof passwords === "string") report(["passwordSecretRef"], passwords);
  const { clientRouting, connectionSecret } = spec;
  const { problems: ofFeatures, ...features } = planFeatures(located, manifest);
  const { restore, problems: ofRestore } = planRestore(located, cluster, manifest);
  const { standby, problems: ofStandby } = planStandby(located, cluster, manifest);
  problems.push(...ofFeatures, ...ofRestore, ...ofStandby);
  if (problems.length > 0 || typeof passwords === "string") return { ok: false, problems };
  const confirmation = readConfirmation(located.object.metadata);
  return {
    ok: true,
    table: {
      name: nameOfTable(located.object),
      ...keyLayoutOf(spec),
      replicas,
      clientRouting,
      ...passwords,
      ...(spec.access && { access: spec.access }),
      ...features,
      ...(connectionSecret ? { connectionSecret } : {}),
      ...(spec.connectionSecretOmitsSsl && { connectionSecretOmitsSsl: true }),
      ...(isConsistent && { consistency: "Consistent" }),
      ...(spec.replication && { replication: spec.replication }),
      ...(minInSyncReplicas > 0 && { minInSyncReplicas }),
      ...placed,
      ...(restore && { restore }),
      ...(spec.restore && { restoreSource: sourceOfRestore(spec.restore, nameOfTable(located.object)) }),
      ...(standby && { standby }),
      ...(spec.orderedKeys === false && { statesUnordered: true }),
      ...(confirmation !== undefined && { confirmation }),
    },
  };
}

function countAllowed(cluster: PikaCluster, { zones, nodes }: NonNullable<LocalTable["placement"]>): number {
  const all = Array.from({ length: cluster.spec.nodes.replicas }, (_, index) => planNode(cluster, index, 0));
  return all.filter(({ zone, name }) => (zones?.includes(zone) ?? true) && (nodes?.includes(name) ?? true)).length;
}

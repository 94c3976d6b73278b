/**
 * Builds the StatefulSets of nodes, managers and etcd.
 * - They use `Parallel` pod management, because ordered starts would deadlock etcd's bootstrap.
 * - They retain their volumes.
 * - Their strategy is `RollingUpdate` with `partition` equal to `replicas`, except while the operator restarts a pod.
 *   So a template change restarts nothing by itself, and a recreated pod keeps its old revision.
 */

import { DEFAULT_ETCD_SIZE } from "../api/v1alpha1/pika-cluster.ts";
import { nanosOf } from "../kube/core/quantity.ts";
import { etcdEndpoints, etcdReplicas, managerUrls, metadataPrefix } from "./addresses.ts";
import { etcdClientName, etcdPeerName } from "./certificates.ts";
import {
  CLUSTER_ID,
  DATA_CLAIM,
  DEFAULT_REQUESTS,
  labelsOf,
  MEMBER_CONTAINER,
  MEMBERS,
  MEMORY_LIMITED,
  nameOf,
  nodeSetName,
  PORTS,
  podHost,
  QUOTA_SIZE,
  RESTARTS_SINCE,
  type Role,
  secretNames,
  selectorOf,
  UNFILLED,
  ZONE_LABEL,
} from "./child-names.ts";
import { type ChildIntent, type ClusterBlueprint, childMetadata, type PlannedChild } from "./cluster-blueprint.ts";
import { STATEFUL_SETS } from "./kinds.ts";
import { quotaSizeOf } from "./pod-inputs.ts";
import { type Placement, withPlacement } from "./pod-placement.ts";
import {
  asArguments,
  clientTlsParts,
  httpProbe,
  LEAVING_SECONDS,
  LIVENESS,
  podTemplate,
  READINESS,
  SECRET_FILES,
  secretVolume,
  TLS_FOLDER,
  tlsFiles,
  tlsMount,
  type UserTemplate,
} from "./pods.ts";

type Fields = Readonly<Record<string, unknown>>;

/** The settings of a StatefulSet that the spec alone does not determine. */
export interface SetChoice {
  /** The number of pods to run. It is 0 while the cluster is suspended. */
  readonly replicas: number;
  /** The StatefulSet's desired size. Unlike `replicas`, it is not 0 while the cluster is suspended. Defaults to `replicas`. */
  readonly members?: number;
  /** The size in the existing volume claim template, which is immutable. Defaults to the size in the spec. */
  readonly claimSize?: string;
  /** The class in the existing volume claim template. Defaults to the class in the spec. */
  readonly claimClass?: Pick<StorageSpec, "storageClassName">;
  /** The annotations of the existing volume claim template, which is immutable. */
  readonly claimAnnotations?: Readonly<Record<string, string>>;
  /** Whether a pod is being restarted for an update. Pods that are created meanwhile get the newest revision. */
  readonly isRestarting?: boolean;
  /**
   * The value for the `RESTARTS_SINCE` annotation. A StatefulSet may carry the timestamp of a `kubectl rollout restart` from
   * before the operator supported that command. It is recorded here, so that the old request restarts no pod now.
   */
  readonly restartsSince?: string;
  /** Whether this set's zone has yet to get its share of the nodes. */
  readonly isUnfilled?: boolean;
  /** Present while one of the pods gets a new volume. */
  readonly placement?: Placement;
}

const DATA = "/data";
const MACHINE = { name: "PIKA_MACHINE", valueFrom: { fieldRef: { fieldPath: "spec.nodeName" } } };

/** Whether the user's template sets the environment variable, which one of our flags would override. */
function hasVariable(template: UserTemplate, variable: string): boolean {
  return template?.env?.some(({ name }) => name === variable) ?? false;
}

/**
 * Returns the `host` flag that makes a process listen on all IPv4 and IPv6 addresses.
 * The value is "" and not `::`, because `::` fails on a kernel without IPv6.
 * Returns no flag if the user's template sets `PIKA_HOST`.
 */
function listenFlags(template: UserTemplate): Readonly<Record<string, string>> {
  return hasVariable(template, "PIKA_HOST") ? {} : { host: "" };
}

/**
 * Load balancers and firewalls forget a connection that is idle for a few minutes, such as that of a blocked worker.
 * Keepalive probes prevent that. `spec.nodes.config.tcpKeepalive` overrides this flag without a restart.
 */
const KEEPALIVE_SECONDS = 60;

/** The shortest termination grace period that has room for the preStop sleep, warming and the slowest hand-over. */
const WARMING_GRACE_SECONDS = 30;

/** Returns the flag that skips warming after SIGTERM, if warming could get the node killed before it has handed over. */
function stopFlags(blueprint: ClusterBlueprint): Readonly<Record<string, number>> {
  const seconds = blueprint.spec.nodes.podTemplate?.terminationGracePeriodSeconds;
  const isShort = seconds !== undefined && seconds < WARMING_GRACE_SECONDS;
  return isShort ? { "stop-warming-seconds": 0 } : {};
}

/** Builds the StatefulSet of a zone's nodes. `zone` is "" in a cluster without zones. */
export function nodeSet(blueprint: ClusterBlueprint, zone: string, choice: SetChoice): PlannedChild {
  const { name, spec } = blueprint;
  const service = nameOf(name, "node");
  const tls = tlsMount(blueprint, "node");
  const forClients = clientTlsParts(blueprint);
  const zoneLabel = zone === "" ? {} : { [ZONE_LABEL]: zone };
  const ports = { port: PORTS.client, "peer-port": PORTS.peer, "http-port": PORTS.nodeHttp };
  const flags = {
    name: "$(POD_NAME)",
    "announce-host": podHost("$(POD_NAME)", service, blueprint),
    ...listenFlags(spec.nodes.podTemplate),
    ...ports,
    "data-dir": DATA,
    "secret-file": `${SECRET_FILES}/secret`,
    "inner-tls-dir": TLS_FOLDER,
    managers: managerUrls(blueprint).join(","),
    ...(zone === "" ? {} : { zone }),
    ...forClients.flags,
    "tcp-keepalive": KEEPALIVE_SECONDS,
    ...stopFlags(blueprint),
    // Every client of a pod is remote, and the operator gives new tables a password itself.
    // So protected mode could only lock out the clients of a table that was open in an earlier release.
    "protected-mode": "false",
    ...blueprint.nodeFlags,
  };
  const template = podTemplate(blueprint, {
    role: "node",
    template: spec.nodes.podTemplate,
    labels: zoneLabel,
    annotations: { ...forClients.annotations },
    image: blueprint.image,
    args: ["node", ...asArguments(flags)],
    env: [MACHINE],
    ports: [
      { name: "redis", containerPort: PORTS.client },
      { name: "peer", containerPort: PORTS.peer },
      { name: "http", containerPort: PORTS.nodeHttp },
    ],
    probes: {
      readiness: httpProbe("/readyz", PORTS.nodeHttp, READINESS),
      liveness: httpProbe("/healthz", PORTS.nodeHttp, LIVENESS),
    },
    mounts: [
      { name: DATA_CLAIM, mountPath: DATA },
      { name: "secret", mountPath: SECRET_FILES, readOnly: true },
      ...tls.mounts,
      ...forClients.mounts,
    ],
    volumes: [secretVolume("secret", secretNames.cluster(name)), ...tls.volumes, ...forClients.volumes],
    graceSeconds: 60,
    preStopSeconds: LEAVING_SECONDS,
    memoryBytes: blueprint.nodeMemoryBytes,
    ...(zone === "" ? {} : { zone }),
  });
  const object = statefulSet(blueprint, { role: "node", name: nodeSetName(name, zone), template, choice });
  const selector = { matchLabels: { ...selectorOf(name, "node"), ...zoneLabel } };
  const limited = blueprint.nodeMemoryBytes === undefined ? {} : { [MEMORY_LIMITED]: "true" };
  return planned({
    ...object,
    metadata: {
      ...object.metadata,
      labels: { ...object.metadata.labels, ...zoneLabel },
      annotations: { ...object.metadata.annotations, ...limited, ...(choice.isUnfilled && { [UNFILLED]: "true" }) },
    },
    spec: {
      ...(object.spec as Fields),
      selector,
      volumeClaimTemplates: [claim(blueprint, spec.nodes.storage, choice)],
    },
  });
}

export function managerSet(blueprint: ClusterBlueprint, choice: SetChoice): PlannedChild {
  const { name, spec } = blueprint;
  const service = nameOf(name, "manager");
  const external = spec.etcd?.external;
  const flags = {
    ...listenFlags(spec.manager.podTemplate),
    port: PORTS.manager,
    "metrics-port": PORTS.managerHttp,
    "announce-url": `https://${podHost("$(POD_NAME)", service, blueprint)}:${PORTS.manager}`,
    etcd: etcdEndpoints(blueprint).join(","),
    prefix: metadataPrefix(blueprint),
    "secret-file": `${SECRET_FILES}/secret`,
    "inner-tls-dir": TLS_FOLDER,
    ...(external ? {} : { "etcd-managed": "true" }),
  };
  const tls = tlsMount(blueprint, "manager");
  const credentials = external
    ? etcdCredentials(external, blueprint.hasEtcdCertificate)
    : { args: asArguments(OWN_ETCD_FLAGS), env: [], mounts: [], volumes: [] };
  const template = podTemplate(blueprint, {
    role: "manager",
    template: spec.manager.podTemplate,
    image: blueprint.image,
    args: ["manager", ...asArguments(flags), ...credentials.args],
    env: credentials.env,
    envFrom: [{ configMapRef: { name: service } }],
    ports: [
      { name: "http", containerPort: PORTS.manager },
      { name: "metrics", containerPort: PORTS.managerHttp },
    ],
    // The probes use the HTTP port, which the NetworkPolicy opens to all. The API port would fail in Istio's ambient mode, where
    // probes come from a link-local address that the policy does not admit.
    probes: {
      readiness: httpProbe("/readyz", PORTS.managerHttp, READINESS),
      liveness: httpProbe("/healthz", PORTS.managerHttp, LIVENESS),
    },
    mounts: [{ name: "secret", mountPath: SECRET_FILES, readOnly: true }, ...tls.mounts, ...credentials.mounts],
    volumes: [secretVolume("secret", secretNames.cluster(name)), ...tls.volumes, ...credentials.volumes],
    graceSeconds: 15,
  });
  return planned(statefulSet(blueprint, { role: "manager", name: service, template, choice }));
}

/** Managers authenticate to the managed etcd with their ordinary internal certificate. */
const OWN_ETCD_FLAGS = {
  "etcd-ca-file": tlsFiles.ca,
  "etcd-cert-file": tlsFiles.certificate,
  "etcd-key-file": tlsFiles.key,
};

type ExternalEtcd = NonNullable<NonNullable<ClusterBlueprint["spec"]["etcd"]>["external"]>;

/** The flags, variables and volumes with which managers authenticate to an external etcd. */
function etcdCredentials(external: ExternalEtcd, hasCertificate: boolean) {
  const tls = external.tlsSecretRef?.name;
  const auth = external.authSecretRef?.name;
  const folder = "/etc/pika/etcd-tls";
  const authFiles = "/etc/pika/etcd-auth";
  const certificate = { "etcd-cert-file": `${folder}/tls.crt`, "etcd-key-file": `${folder}/tls.key` };
  const userName = { secretKeyRef: { name: auth ?? "", key: "username" } };
  return {
    args: [
      ...(tls ? asArguments({ "etcd-ca-file": `${folder}/ca.crt`, ...(hasCertificate ? certificate : {}) }) : []),
      ...(auth ? asArguments({ "etcd-password-file": `${authFiles}/password` }) : []),
    ],
    env: auth ? [{ name: "PIKA_ETCD_USER", valueFrom: userName }] : [],
    mounts: [
      ...(tls ? [{ name: "etcd-tls", mountPath: folder, readOnly: true }] : []),
      ...(auth ? [{ name: "etcd-auth", mountPath: authFiles, readOnly: true }] : []),
    ],
    volumes: [...(tls ? [secretVolume("etcd-tls", tls)] : []), ...(auth ? [secretVolume("etcd-auth", auth)] : [])],
  };
}

/**
 * etcd's liveness probe, which AKS Automatic requires. It only opens a TCP connection, because neither HTTP check is suitable:
 * - `/health` fails without a quorum, which a restart does not fix.
 * - `/livez` is missing in older etcd images.
 *
 * etcd opens the port only after loading its data. `failureThreshold` allows ten minutes for that.
 */
const ETCD_LIVENESS = { tcpSocket: { port: PORTS.etcdHttp }, ...LIVENESS, failureThreshold: 60 };

export function etcdSet(blueprint: ClusterBlueprint, choice: SetChoice): PlannedChild {
  const { name, spec } = blueprint;
  const service = nameOf(name, "etcd");
  const storage = { size: DEFAULT_ETCD_SIZE, ...spec.etcd?.managed?.storage, members: etcdReplicas(blueprint) };
  const host = (pod: string) => podHost(pod, service, blueprint);
  const members = Array.from({ length: etcdReplicas(blueprint) }, (_, index) => `${service}-${index}`);
  const tls = tlsMount(blueprint, "etcd");
  const flags = {
    name: "$(POD_NAME)",
    "data-dir": `${DATA}/etcd`,
    // Go binds 0.0.0.0 as a dual-stack socket, so etcd also listens on IPv6.
    "listen-client-urls": `https://0.0.0.0:${PORTS.etcdClient}`,
    "advertise-client-urls": `https://${host("$(POD_NAME)")}:${PORTS.etcdClient}`,
    "listen-peer-urls": `https://0.0.0.0:${PORTS.etcdPeer}`,
    "initial-advertise-peer-urls": `https://${host("$(POD_NAME)")}:${PORTS.etcdPeer}`,
    "initial-cluster": members.map((pod) => `${pod}=https://${host(pod)}:${PORTS.etcdPeer}`).join(","),
    "initial-cluster-state": "new",
    "initial-cluster-token": blueprint.clusterId,
    "listen-metrics-urls": `http://0.0.0.0:${PORTS.etcdHttp}`,
    ...etcdTlsFlags(blueprint),
    "auto-compaction-mode": "periodic",
    "auto-compaction-retention": "1h",
    "quota-backend-bytes": quotaBytes(quotaSizeOf(blueprint)),
  };
  const template = podTemplate(blueprint, {
    role: "etcd",
    template: withoutProxies(spec.etcd?.managed?.podTemplate),
    image: blueprint.etcdImage,
    first: memberContainer(blueprint, flags),
    command: ["etcd"],
    args: [`--config-file=${ETCD_CONFIG}`],
    ports: [
      { name: "client", containerPort: PORTS.etcdClient },
      { name: "peer", containerPort: PORTS.etcdPeer },
      { name: "http", containerPort: PORTS.etcdHttp },
    ],
    probes: {
      readiness: httpProbe("/health", PORTS.etcdHttp, { ...READINESS, timeoutSeconds: 5 }),
      liveness: ETCD_LIVENESS,
    },
    mounts: [{ name: DATA_CLAIM, mountPath: DATA }, ...tls.mounts],
    volumes: [secretVolume("secret", secretNames.cluster(name)), ...tls.volumes],
    graceSeconds: 30,
  });
  const object = statefulSet(blueprint, { role: "etcd", name: service, template, choice });
  const annotations = { ...object.metadata.annotations, [QUOTA_SIZE]: quotaSizeOf(blueprint) };
  const volumeClaimTemplates = [claim(blueprint, storage, choice)];
  const metadata = { ...object.metadata, annotations };
  return planned({ ...object, metadata, spec: { ...(object.spec as Fields), volumeClaimTemplates } });
}

type EtcdPodTemplate = NonNullable<NonNullable<ClusterBlueprint["spec"]["etcd"]>["managed"]>["podTemplate"];

/**
 * Removes the proxy variables. etcd members would otherwise contact each other through the proxy,
 * which can rarely reach the cluster's pods.
 */
function withoutProxies(template: EtcdPodTemplate): EtcdPodTemplate {
  if (template?.env === undefined) return template;
  return { ...template, env: template.env.filter(({ name }) => !/^(https?|all)_proxy$/i.test(name)) };
}

/**
 * etcd's configuration file is deliberately on the data volume. If the volume is wiped under a running pod, the file is lost too,
 * which keeps etcd from restarting with no data.
 */
const ETCD_CONFIG = `${DATA}/etcd.json`;

/**
 * The init container that decides how the etcd member starts,
 * and writes its configuration file (docs/operator.md, "Managed etcd").
 */
function memberContainer(blueprint: ClusterBlueprint, flags: Readonly<Record<string, string | number | boolean>>) {
  const own = {
    "etcd-flags": JSON.stringify(flags),
    "config-file": ETCD_CONFIG,
    managers: managerUrls(blueprint).join(","),
    "secret-file": `${SECRET_FILES}/secret`,
    "inner-tls-dir": TLS_FOLDER,
    "report-file": "/dev/termination-log",
    "note-file": "/tmp/member-reported",
  };
  return {
    name: MEMBER_CONTAINER,
    image: blueprint.image,
    args: ["etcd-member", ...asArguments(own)],
    envFrom: [{ configMapRef: { name: nameOf(blueprint.name, "manager") } }],
    mounts: [
      { name: DATA_CLAIM, mountPath: DATA },
      { name: "secret", mountPath: SECRET_FILES, readOnly: true },
      ...tlsMount(blueprint, "etcd").mounts,
    ],
  };
}

/**
 * Returns etcd's TLS flags. etcd accepts only clients and peers with a specific name in their certificates.
 * This keeps out the nodes, whose certificates come from the same CA.
 * etcd rereads its certificate and key at each handshake, but reads the CAs only at startup.
 * So the CAs are part of the pods' input hash, and a change of CAs restarts etcd.
 */
function etcdTlsFlags(blueprint: ClusterBlueprint) {
  const { ca, certificate, key } = tlsFiles;
  const template = blueprint.spec.etcd?.managed?.podTemplate;
  // Turn off etcd's check that a peer's source address matches its certificate.
  // In a service mesh, the source address is the sidecar's.
  const skipsSourceCheck = !hasVariable(template, "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION");
  return {
    "cert-file": certificate,
    "key-file": key,
    "trusted-ca-file": ca,
    "client-cert-auth": true,
    "client-cert-allowed-hostname": etcdClientName(blueprint),
    "peer-cert-file": certificate,
    "peer-key-file": key,
    "peer-trusted-ca-file": ca,
    "peer-client-cert-auth": true,
    "peer-cert-allowed-hostname": etcdPeerName(blueprint),
    ...(skipsSourceCheck ? { "peer-skip-client-san-verification": true } : {}),
    // Disable the gRPC gateway. It would connect to its own etcd member without a valid client certificate, and the rejections
    // would fill the log.
    "enable-grpc-gateway": false,
  };
}

/**
 * etcd's quota as a share of its volume. The rest is left for the WAL and for defragmentation.
 * etcd advises against a quota above 8 GiB.
 */
const QUOTA_SHARE = 0.6;
const MAX_QUOTA_BYTES = 8 * 2 ** 30;

function quotaBytes(size: string): number {
  return Math.min(Math.floor(toBytes(size) * QUOTA_SHARE), MAX_QUOTA_BYTES);
}

/** Converts a Kubernetes quantity such as `10Gi` to bytes. Returns 0 if the text is not a quantity. */
export function toBytes(size: string): number {
  return Number((nanosOf(size) ?? 0n) / 1_000_000_000n);
}

interface SetParts {
  readonly role: Role;
  readonly name: string;
  readonly template: Fields;
  readonly choice: SetChoice;
}

function statefulSet(blueprint: ClusterBlueprint, { role, name, template, choice }: SetParts): ChildIntent {
  const updateStrategy = choice.isRestarting
    ? { type: "OnDelete" }
    : { type: "RollingUpdate", rollingUpdate: { partition: choice.replicas } };
  const metadata = childMetadata(blueprint, name, labelsOf(blueprint.name, role));
  return {
    metadata: {
      ...metadata,
      annotations: {
        [CLUSTER_ID]: blueprint.clusterId,
        [MEMBERS]: String(choice.members ?? choice.replicas),
        [RESTARTS_SINCE]: choice.restartsSince ?? "never",
        ...(blueprint.hasDefaultRequests && { [DEFAULT_REQUESTS]: "true" }),
      },
    },
    spec: {
      serviceName: nameOf(blueprint.name, role),
      replicas: choice.replicas,
      podManagementPolicy: "Parallel",
      updateStrategy,
      persistentVolumeClaimRetentionPolicy: { whenDeleted: "Retain", whenScaled: "Retain" },
      selector: { matchLabels: selectorOf(blueprint.name, role) },
      template: choice.placement ? withPlacement(template, choice.placement) : template,
    },
  };
}

interface StorageSpec {
  readonly size: string;
  readonly storageClassName?: string | undefined;
  /**
   * The number of etcd members, which must never change. It is stored in an annotation on etcd's claims, so that a PikaCluster
   * that is recreated on these volumes can be checked against it.
   */
  readonly members?: number;
}

function claim(blueprint: ClusterBlueprint, storage: StorageSpec, choice: SetChoice): Fields {
  const { storageClassName, members } = { ...storage, ...choice.claimClass };
  const count = members === undefined ? {} : { [MEMBERS]: String(members) };
  const annotations = choice.claimAnnotations ?? { [CLUSTER_ID]: blueprint.clusterId, ...count };
  return {
    metadata: { name: DATA_CLAIM, annotations },
    spec: {
      accessModes: ["ReadWriteOnce"],
      ...(storageClassName === undefined ? {} : { storageClassName }),
      resources: { requests: { storage: choice.claimSize ?? storage.size } },
    },
  };
}

function planned(object: ChildIntent): PlannedChild {
  return { resource: STATEFUL_SETS, object };
}

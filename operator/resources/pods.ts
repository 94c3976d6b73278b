/**
 * The parts of the pod template that all roles share. They meet the Pod Security standard "restricted": a non-root user, a
 * read-only root file system, no privileges, and no service account token.
 * The user's template is merged on top, but cannot override our labels and annotations.
 */

import { dropAbsent } from "../../node/base/plain-data.ts";
import { CLIENT_CA_FILE, clientTlsOf } from "../api/v1alpha1/cluster/client-tls.ts";
import type { PikaCluster } from "../api/v1alpha1/pika-cluster.ts";
import { withInherited } from "../kube/core/inherited-keys.ts";
import { affinityOf } from "./affinity.ts";
import {
  CLIENT_CERTIFICATES,
  CLIENT_TLS,
  type Component,
  INPUT_HASH,
  labelsOf,
  nameOf,
  type Role,
  secretNames,
} from "./child-names.ts";
import type { ClusterBlueprint } from "./cluster-blueprint.ts";
import { REQUESTS } from "./default-requests.ts";
import { inheritedOf } from "./inherited-metadata.ts";
import { fitMemoryBytes, fitRequests } from "./limit-ranges.ts";
import { withMemory } from "./node-memory.ts";
import { withEvictableVolumes } from "./platforms.ts";
import { inputHash } from "./pod-inputs.ts";

export type UserTemplate = PikaCluster["spec"]["nodes"]["podTemplate"];

type Fields = Readonly<Record<string, unknown>>;

/** The non-root user id that the images run as. Any other id works too. */
export const USER = 65_532;

export interface PodParts {
  readonly role: Component;
  readonly template: UserTemplate;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly image: string;
  /** Overrides the image's entrypoint. */
  readonly command?: readonly string[];
  readonly args: readonly string[];
  readonly env?: readonly Fields[];
  readonly envFrom?: readonly Fields[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly probes?: { readonly readiness: Fields; readonly liveness?: Fields };
  readonly mounts: readonly { readonly name: string; readonly mountPath: string; readonly readOnly?: boolean }[];
  readonly volumes: readonly Fields[];
  /** The init container. It also gets the user's `env` and `resources`, and the /tmp mount. */
  readonly first?: {
    readonly name: string;
    readonly image: string;
    readonly args: readonly string[];
    readonly envFrom: readonly Fields[];
    readonly mounts: PodParts["mounts"];
  };
  readonly graceSeconds: number;
  /** How long the process runs on after its pod was deleted, before it gets SIGTERM. It is part of the grace period. */
  readonly preStopSeconds?: number;
  /** The main container's memory if the user's template names none. Absent means no limit. */
  readonly memoryBytes?: number | undefined;
  /** The zone that the pods must run in, if any. */
  readonly zone?: string;
}

const CONTAINER_SECURITY = {
  allowPrivilegeEscalation: false,
  readOnlyRootFilesystem: true,
  capabilities: { drop: ["ALL"] },
};

const POD_NAME = { name: "POD_NAME", valueFrom: { fieldRef: { fieldPath: "metadata.name" } } };
const TMP = { name: "tmp", mountPath: "/tmp" };

/** The template of a role's StatefulSet. */
export function podTemplate(blueprint: ClusterBlueprint, parts: PodParts & { readonly role: Role }): Fields {
  const annotations = { ...parts.annotations, [INPUT_HASH]: inputHash(blueprint, parts.role) };
  return restrictedPod(blueprint, { ...parts, annotations });
}

/** The fields of a cluster that every pod template depends on. */
export type PodPlace = Pick<
  ClusterBlueprint,
  "namespace" | "name" | "spec" | "image" | "clusterDomain" | "omitsUserIds" | "hasDefaultRequests" | "limits"
>;

export function restrictedPod(
  blueprint: PodPlace,
  given: PodParts,
): { readonly metadata: Fields; readonly spec: Fields } {
  const parts = withDefaultResources(blueprint, given);
  const { role, template } = parts;
  const { name } = blueprint;
  const user = dropAbsent({
    nodeSelector: template?.nodeSelector,
    tolerations: template?.tolerations,
    topologySpreadConstraints: template?.topologySpreadConstraints,
    priorityClassName: template?.priorityClassName,
    runtimeClassName: template?.runtimeClassName,
    imagePullSecrets: template?.imagePullSecrets,
  });
  const metadata = {
    labels: { ...template?.labels, ...labelsOf(name, role), ...parts.labels },
    annotations: { ...template?.annotations, ...parts.annotations },
  };
  const merged = withInherited(metadata, inheritedOf(blueprint.spec));
  const ownVolumes = [{ name: "tmp", emptyDir: {} }, ...parts.volumes];
  return {
    metadata: withEvictableVolumes(merged, ownVolumes),
    spec: {
      ...user,
      serviceAccountName: template?.serviceAccountName ?? nameOf(name, role),
      automountServiceAccountToken: false,
      enableServiceLinks: false,
      terminationGracePeriodSeconds: template?.terminationGracePeriodSeconds ?? parts.graceSeconds,
      securityContext: {
        runAsNonRoot: true,
        ...(blueprint.omitsUserIds ? {} : { runAsUser: USER, runAsGroup: USER, fsGroup: USER }),
        fsGroupChangePolicy: "OnRootMismatch",
        seccompProfile: { type: "RuntimeDefault" },
        ...template?.securityContext,
      },
      affinity: affinityOf(name, { role, zone: parts.zone, affinity: template?.affinity }),
      ...(parts.first === undefined ? {} : { initContainers: [firstContainer(parts, parts.first)] }),
      containers: [mainContainer(parts), ...(template?.sidecars ?? [])],
      volumes: [...ownVolumes, ...(template?.volumes ?? [])],
    },
  };
}

function withDefaultResources({ hasDefaultRequests, limits }: PodPlace, parts: PodParts): PodParts {
  const { role, template, memoryBytes } = parts;
  const requests = hasDefaultRequests && Object.keys(template?.resources ?? {}).length === 0 && REQUESTS[role];
  return {
    ...parts,
    memoryBytes: memoryBytes && fitMemoryBytes(memoryBytes, limits),
    ...(requests && { template: { ...template, resources: { requests: fitRequests(requests, limits) } } }),
  };
}

/**
 * The preStop sleep of a node's pod, which gives Kubernetes' proxies time to learn that the pod is terminating.
 * Until they do, they still route new connections to the pod, and a node that was already stopping would refuse them.
 */
export const LEAVING_SECONDS = 5;

function lifecycleOf({ template, graceSeconds, preStopSeconds: seconds }: PodParts): Fields | undefined {
  const hasTime = seconds !== undefined && (template?.terminationGracePeriodSeconds ?? graceSeconds) >= 2 * seconds;
  return hasTime ? { preStop: { sleep: { seconds } } } : undefined;
}

function mainContainer(parts: PodParts): Fields {
  const { role, template, memoryBytes } = parts;
  const resources = memoryBytes === undefined ? template?.resources : withMemory(template?.resources, memoryBytes);
  return {
    name: role,
    image: parts.image,
    ...dropAbsent({ imagePullPolicy: template?.imagePullPolicy, command: parts.command, envFrom: parts.envFrom }),
    args: parts.args,
    env: [POD_NAME, ...(parts.env ?? []), ...(template?.env ?? [])],
    ...dropAbsent({ ports: parts.ports, readinessProbe: parts.probes?.readiness }),
    // Use the end of the log as the termination message, which users and the operator read after a container has failed.
    terminationMessagePolicy: "FallbackToLogsOnError",
    ...dropAbsent({ livenessProbe: parts.probes?.liveness, lifecycle: lifecycleOf(parts), resources }),
    securityContext: CONTAINER_SECURITY,
    volumeMounts: [TMP, ...parts.mounts, ...(template?.volumeMounts ?? [])],
  };
}

function firstContainer({ template }: PodParts, first: NonNullable<PodParts["first"]>): Fields {
  return {
    name: first.name,
    image: first.image,
    ...dropAbsent({ imagePullPolicy: template?.imagePullPolicy, resources: template?.resources }),
    args: first.args,
    env: [POD_NAME, ...(template?.env ?? [])],
    envFrom: first.envFrom,
    terminationMessagePolicy: "FallbackToLogsOnError",
    securityContext: CONTAINER_SECURITY,
    volumeMounts: [TMP, ...first.mounts],
  };
}

/** A probe of an HTTP path. */
export function httpProbe(path: string, port: number, limits: Fields): Fields {
  return { httpGet: { path, port }, ...limits };
}

/** Where a role's internal certificate is mounted. */
export const TLS_FOLDER = "/etc/pika/tls";
export const tlsFiles = {
  ca: `${TLS_FOLDER}/ca.crt`,
  certificate: `${TLS_FOLDER}/tls.crt`,
  key: `${TLS_FOLDER}/tls.key`,
};

/** The volume and the mount for a role's internal certificate. */
export function tlsMount({ name }: Pick<ClusterBlueprint, "name">, role: Role) {
  return {
    mounts: [{ name: "tls", mountPath: TLS_FOLDER, readOnly: true }],
    volumes: [secretVolume("tls", secretNames.certificate(name, role))],
  };
}

type ClientTlsParts = Required<Pick<PodParts, "annotations" | "mounts" | "volumes">> & {
  readonly flags: Readonly<Record<string, string>>;
};

const CLIENT_TLS_FOLDER = "/etc/pika/client-tls";

/**
 * Returns the node pods' flags, annotations and volumes for client TLS.
 * A node starts in the mode `preferred`, which accepts both TLS and plain connections.
 * It receives the spec's mode later, as a live option.
 */
export function clientTlsParts(blueprint: ClusterBlueprint): ClientTlsParts {
  const { name, spec } = blueprint;
  if (!clientTlsOf(blueprint).source) return { flags: {}, annotations: {}, mounts: [], volumes: [] };
  const { clientCertificates } = spec.tls;
  return {
    flags: {
      "tls-dir": CLIENT_TLS_FOLDER,
      "tls-mode": "preferred",
      ...(clientCertificates && { "tls-client-ca-file": `${CLIENT_TLS_FOLDER}/${CLIENT_CA_FILE}` }),
    },
    annotations: { [CLIENT_TLS]: "true", ...(clientCertificates && { [CLIENT_CERTIFICATES]: "true" }) },
    mounts: [{ name: "client-tls", mountPath: CLIENT_TLS_FOLDER, readOnly: true }],
    volumes: [secretVolume("client-tls", secretNames.clients(name))],
  };
}

/** Only root, which owns the files, and the pod's group may read a mounted Secret. */
const SECRET_MODE = 0o440;

/**
 * Builds a volume that mounts a Secret as files.
 * @param item if set, the only key to mount, and the name of its file.
 */
export function secretVolume(
  name: string,
  secretName: string,
  item?: { readonly key: string; readonly path: string },
): Fields {
  return { name, secret: { secretName, defaultMode: SECRET_MODE, ...(item && { items: [item] }) } };
}

/** Where the cluster secret is mounted. */
export const SECRET_FILES = "/etc/pika/secret";
export const READINESS = { periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 3 };
export const LIVENESS = { periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 };

/** Converts flags to `--flag value` arguments, and skips undefined values. */
export function asArguments(flags: Readonly<Record<string, string | number | undefined>>): string[] {
  return Object.entries(flags).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}`, String(value)]));
}

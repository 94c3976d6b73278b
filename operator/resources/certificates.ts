/**
 * The names in each role's internal certificate, and the Secrets that hold these certificates (docs/operator.md, "Internal
 * certificates"). Also builds the Secrets for client TLS and client connections. Pure.
 */

import { isIP, isIPv6 } from "node:net";
import { formatTime } from "../../node/base/text/format-time.ts";
import { isHostName } from "../api/v1alpha1/cluster/announce.ts";
import { BINDING_TYPE } from "../api/v1alpha1/table/binding.ts";
import type { Retention } from "../kube/child-writer.ts";
import { SECRETS } from "../kube/secret-reader.ts";
import {
  CA_BUNDLE_SINCE,
  type CertificateRole,
  CLUSTER_LABEL,
  type InternalRole,
  labelsOf,
  nameOf,
  PREVIOUS_UNTIL,
  type Role,
  retainedLabelsOf,
  secretNames,
} from "./child-names.ts";
import {
  type ChildIntent,
  type ClusterBlueprint,
  childMetadata,
  etcdIsManaged,
  type PlannedChild,
} from "./cluster-blueprint.ts";

/** The fields of a cluster that its host names depend on. */
export type ClusterPlace = Pick<ClusterBlueprint, "namespace" | "name" | "clusterDomain">;

/** The roles that have an internal certificate. */
export function certificateRoles(blueprint: Pick<ClusterBlueprint, "spec">): readonly InternalRole[] {
  return etcdIsManaged(blueprint) ? ["etcd", "manager", "node", "operator"] : ["manager", "node", "operator"];
}

/** Values of a Secret's keys, as text. */
export type SecretTexts = Readonly<Record<string, string>>;

/** The sorted subject alternative names of a role's certificate. The operator has only a client certificate, which needs none. */
export function certificateNames(place: ClusterPlace, role: CertificateRole): readonly string[] {
  if (role === "operator") return [];
  if (role === "generated") return clusterHosts(place).toSorted();
  const names = hostsOf(place, role).flatMap((host) => [host, `*.${host}`]);
  // These names are for connections from within the pod.
  if (role !== "node") names.push("localhost", "127.0.0.1");
  if (role === "manager") names.push(etcdClientName(place));
  return names.toSorted();
}

function hostsOf({ namespace, name, clusterDomain }: ClusterPlace, role: Role): readonly string[] {
  const service = `${nameOf(name, role)}.${namespace}.svc`;
  return [service, `${service}.${clusterDomain}`];
}

/**
 * The name that etcd requires in a client certificate. The nodes' certificates come from the same CA, but lack this name.
 * etcd's own certificate matches it through a wildcard, so that etcd's tools work inside its pods.
 */
export function etcdClientName(place: ClusterPlace): string {
  return `clients.${hostsOf(place, "etcd").at(-1)}`;
}

/** The name that etcd requires in a peer's certificate. */
export function etcdPeerName(place: ClusterPlace): string {
  return hostsOf(place, "etcd").at(-1) ?? "";
}

/** The common name of a role's certificate. */
export function certificateSubject(cluster: string, role: CertificateRole): string {
  if (role === "generated") return cluster;
  return role === "operator" ? `${cluster}-operator` : nameOf(cluster, role);
}

type Place = Pick<ClusterBlueprint, "namespace" | "name">;

/** One of a cluster's two CAs. */
export interface CaKind {
  readonly secretName: string;
  /** A word in the CA's subject. */
  readonly purpose: string;
  readonly retention?: Retention;
}

export function internalCa(cluster: string): CaKind {
  return { secretName: secretNames.ca(cluster), purpose: "inner" };
}

/** The CA of the generated certificate. Applications trust it, so it stays for as long as the cluster's volumes do. */
export function clientsCa(cluster: string, policy: Retention["policy"]): CaKind {
  return { secretName: secretNames.clientsCa(cluster), purpose: "TLS", retention: { policy, label: CLUSTER_LABEL } };
}

/**
 * The Secret with a CA and its key.
 * @param previousUntilMs the time for `PREVIOUS_UNTIL` in ms since 1970, if there is a previous CA.
 */
export function caSecret(
  place: Place,
  { secretName, retention }: CaKind,
  { texts, previousUntilMs }: { readonly texts: SecretTexts; readonly previousUntilMs?: number | undefined },
): PlannedChild {
  const annotations = previousUntilMs === undefined ? {} : { [PREVIOUS_UNTIL]: formatTime(previousUntilMs) };
  const metadata = childMetadata(place, secretName, retention ? retainedLabelsOf(place.name) : labelsOf(place.name));
  const object = { metadata: { ...metadata, annotations }, type: "Opaque", data: encoded(texts) };
  return { resource: SECRETS, object, ...(retention && { retention }) };
}

/**
 * The Secret `<cluster>-tls-<role>` with a certificate that the operator issues.
 * @param bundleSinceMs when the CAs in `ca.crt` last changed, in ms since 1970.
 */
export function certificateSecret(
  place: Place,
  role: CertificateRole,
  { texts, bundleSinceMs }: { readonly texts: SecretTexts; readonly bundleSinceMs: number },
): PlannedChild {
  const labels = labelsOf(place.name, role === "operator" || role === "generated" ? undefined : role);
  const metadata = childMetadata(place, secretNames.certificate(place.name, role), labels);
  const annotations = { [CA_BUNDLE_SINCE]: formatTime(bundleSinceMs) };
  const object = { metadata: { ...metadata, annotations }, type: "kubernetes.io/tls", data: encoded(texts) };
  return { resource: SECRETS, object };
}

/** The names by which clients reach the cluster's Service, the longest first. */
export function clientHosts({ namespace, name, clusterDomain }: ClusterPlace): readonly string[] {
  return [`${name}.${namespace}.svc.${clusterDomain}`, `${name}.${namespace}.svc`, `${name}.${namespace}`, name];
}

/**
 * Every name by which clients inside Kubernetes reach the nodes: those of the Service, those of the headless Service, and the
 * pod names that nodes announce to cluster and Sentinel clients.
 */
export function clusterHosts(place: ClusterPlace): readonly string[] {
  const headless = clientHosts({ ...place, name: nameOf(place.name, "node") });
  return [...clientHosts(place), ...headless, ...podWildcards(place)];
}

/** Whether `host` can be a subject alternative name. Strict clients refuse a whole certificate for one malformed name. */
export function isCertifiable(host: string): boolean {
  return isIP(host) !== 0 || isHostName(host.replace(/^\*\./, ""));
}

/** Returns one spelling for all forms of a host name or an IP address. OpenSSL prints `::a` as `0:0:0:0:0:0:0:A`. */
export function toCanonicalName(name: string): string {
  return (isIPv6(name) && URL.parse(`redis://[${name}]`)?.hostname.slice(1, -1)) || name.toLowerCase();
}

function podWildcards(place: ClusterPlace): readonly string[] {
  return hostsOf(place, "node").map((host) => `*.${host}`);
}

/** The Secret `<cluster>-tls-clients`, with the certificate that nodes present to clients. */
export function clientCertificateSecret(place: Place, texts: SecretTexts): PlannedChild {
  const metadata = childMetadata(place, secretNames.clients(place.name), labelsOf(place.name, "node"));
  return { resource: SECRETS, object: { metadata, type: "kubernetes.io/tls", data: encoded(texts) } };
}

type TlsSpec = ClusterBlueprint["spec"]["tls"];

/** Returns the Secret with the certificate for clients that the spec names, if it names one. */
export function sourceSecretName(cluster: string, { secretRef, certManager }: TlsSpec): string | undefined {
  return certManager ? secretNames.issued(cluster) : secretRef?.name;
}

export function issuedCertificateName(cluster: string): string {
  return `${cluster}-clients`;
}

/**
 * Builds the cert-manager Certificate for `spec.tls.certManager`.
 * It includes wildcard names for the node pods, because Redis Cluster clients connect to each node directly.
 */
export function issuedCertificate(
  place: ClusterPlace,
  { issuerRef }: NonNullable<TlsSpec["certManager"]>,
  externalHosts: readonly string[],
): ChildIntent {
  const { name } = place;
  const ipAddresses = externalHosts.filter((host) => isIP(host));
  const externalNames = externalHosts.filter((host) => !isIP(host));
  return {
    metadata: childMetadata(place, issuedCertificateName(name), labelsOf(name)),
    spec: {
      secretName: secretNames.issued(name),
      // Java refuses a self-signed certificate without a subject.
      commonName: name,
      dnsNames: [...clientHosts(place), ...podWildcards(place), ...externalNames],
      ...(ipAddresses.length > 0 && { ipAddresses }),
      usages: ["digital signature", "key encipherment", "server auth"],
      privateKey: { rotationPolicy: "Always" },
      issuerRef,
    },
  };
}

/** Builds the `connectionSecret` of a table or of a table's user. */
export function bindingSecret(place: Place, name: string, texts: SecretTexts): PlannedChild {
  const metadata = childMetadata(place, name, labelsOf(place.name));
  return { resource: SECRETS, object: { metadata, type: `servicebinding.io/${BINDING_TYPE}`, data: encoded(texts) } };
}

function encoded(texts: SecretTexts): Record<string, string> {
  const entries = Object.entries(texts).map(([key, text]) => [key, Buffer.from(text, "utf8").toString("base64")]);
  return Object.fromEntries(entries) as Record<string, string>;
}

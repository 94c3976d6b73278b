/**
 * Plans TLS for clients (docs/operator.md, "TLS for clients"): the nodes' certificate, their TLS mode, and the status of both.
 * Nodes mount the operator's copy of the last valid certificate, so an invalid renewal never keeps a node from starting. Pure.
 */

import { formatMoment } from "../../../../node/base/text/format-time.ts";
import { listSome } from "../../../../node/base/text/list-some.ts";
import { findValidityFault } from "../../../../node/base/tls/validity.ts";
import { CLIENT_CA_FILE, clientTlsOf } from "../../../api/v1alpha1/cluster/client-tls.ts";
import { decodeValues } from "../../../api/v1alpha1/passwords.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import type { Secret } from "../../../kube/secret-reader.ts";
import { clientCertificateSecret, issuedCertificateName, sourceSecretName } from "../../../resources/certificates.ts";
import { CLIENT_CERTIFICATES, CLIENT_TLS, secretNames } from "../../../resources/child-names.ts";
import type { PlannedChild } from "../../../resources/cluster-blueprint.ts";
import type { ClusterObservation, ClusterStatus } from "../../core/cluster-observation.ts";
import { makeCondition, type Why } from "../../core/conditions.ts";
import { type Blocker, waitFor } from "../../core/task.ts";
import { podsOf, setsOf } from "../../pods/core/node-sets.ts";
import type { GoodCertificate } from "./client-certificate-facts.ts";
import { planGeneratedCertificate } from "./generated-certificate.ts";

interface Choice {
  /** The certificate that the nodes should use. Undefined if there is no usable one. */
  readonly certificate?: GoodCertificate;
  /** The problem with the certificate's source, if any. */
  readonly fault?: Blocker | undefined;
}

type ClientsStatus = NonNullable<ClusterStatus["tls"]>["clients"];

const WARNING_MS = 14 * 86_400_000;
/**
 * A certificate gets no expiry warning while more than this share of its lifetime is left.
 * cert-manager renews when a third is left, so a timely renewal causes no warning.
 */
const WARNING_SHARE = 0.25;

/**
 * Returns the error in the nodes' certificate or in the CAs that verify clients.
 * It is returned even if the nodes keep running with the last good copy.
 */
export function findClientTlsFault(observation: ClusterObservation): Blocker | undefined {
  return chooseClientCertificate(observation).fault ?? chooseCas(observation).fault;
}

/**
 * Returns a blocker if the nodes have no usable certificate or client CAs to start with.
 * A bad renewal is no blocker, because the nodes keep the last good copy.
 * Nor is a certificate that the operator is about to generate, which `awaitFirstCertificate` reports.
 */
export function findClientTlsBlocker(observation: ClusterObservation): Blocker | undefined {
  const { certificate, fault } = chooseClientCertificate(observation);
  if (certificate === undefined && fault?.reason !== "Creating") return fault;
  const caBundle = chooseCas(observation);
  return caBundle.pem === undefined ? caBundle.fault : undefined;
}

/** Returns a blocker while the operator generates the first certificate. No node can start without it. */
export function awaitFirstCertificate(observation: ClusterObservation): Blocker | undefined {
  const { certificate, fault } = chooseClientCertificate(observation);
  return certificate === undefined && fault?.reason === "Creating" ? fault : undefined;
}

/** Returns the reason why cert-manager or the operator has not issued a current certificate. */
function findUnissued(observation: ClusterObservation): Blocker | undefined {
  if (observation.spec.tls.certManager) return observation.issuance?.fault;
  const result = planGeneratedCertificate(observation)?.result;
  return result?.kind === "Complete" ? undefined : result;
}

function chooseClientCertificate(observation: ClusterObservation): Choice {
  const { live, spec, clientTls, nowMs } = observation;
  const { source } = clientTlsOf(observation);
  if (source === undefined) return {};
  const cluster = live.metadata.name ?? "";
  const name = sourceSecretName(cluster, spec.tls) ?? secretNames.certificate(cluster, "generated");
  const unissued = findUnissued(observation);
  const { given, kept } = clientTls ?? {};
  const untimely = given?.kind === "Good" ? findValidityFault(given.validity, nowMs) : undefined;
  if (given?.kind === "Good" && untimely === undefined) return { certificate: given, fault: unissued };
  const reason = given === undefined ? "SecretNotFound" : "SecretInvalid";
  const wrong = given?.kind === "Bad" ? given.fault : `tls.crt ${untimely}`;
  const field = source === "generated" ? "spec.tls" : `spec.tls.${source}`;
  const message = `${field}: ${given ? `in Secret ${name} ${wrong}` : `there is no Secret ${name}`}`;
  const fault = unissued ?? waitFor(reason, message);
  if (kept?.certificate.kind !== "Good") return { fault };
  const { validity } = kept.certificate;
  const rest =
    validity.untilMs <= nowMs
      ? "the nodes' current certificate has expired, and clients refuse it"
      : `the nodes keep their current certificate, which expires at ${formatMoment(validity.untilMs)}`;
  return { certificate: kept.certificate, fault: { ...fault, message: `${fault.message}; ${rest}` } };
}

/** Chooses the CAs for verifying client certificates, which go into the Secret that the nodes mount. */
function chooseCas(observation: ClusterObservation): {
  readonly pem?: string | undefined;
  readonly fault?: Blocker;
} {
  const { caBundle, kept } = observation.clientTls ?? {};
  if (typeof caBundle === "string") return { pem: caBundle };
  // Keep the CAs while any pod or template requires client certificates, even if the spec no longer does.
  // Such a pod cannot start without them.
  const isUsed = nodeShapesOf(observation).some(requiresCertificate);
  const pem = (isUsed && decodeValues(kept?.secret.data)?.[CLIENT_CA_FILE]) || undefined;
  if (caBundle === undefined) return { pem };
  const rest = pem === undefined ? "" : "; the nodes keep their current CAs";
  return {
    pem,
    fault: waitFor(caBundle.reason, `spec.tls.clientCertificates.caSecretRef: ${caBundle.message}${rest}`),
  };
}

export function planClientCertificate(observation: ClusterObservation): PlannedChild[] {
  const { certificate } = chooseClientCertificate(observation);
  const { namespace = "", name = "" } = observation.live.metadata;
  if (certificate === undefined) return [];
  // If the client CAs are no longer needed, set their key in the Secret to "" instead of omitting it.
  // Server-side apply would not remove a key that the original create request wrote.
  const hadCas = observation.clientTls?.kept?.secret.data?.[CLIENT_CA_FILE] !== undefined;
  const pem = chooseCas(observation).pem ?? (hadCas ? "" : undefined);
  const texts = { ...certificate.texts, ...(pem !== undefined && { [CLIENT_CA_FILE]: pem }) };
  return [clientCertificateSecret({ namespace, name }, texts)];
}

/**
 * Returns the Secret with the operator's copy of the client TLS certificate, if that Secret is no longer needed.
 * That is so once the nodes should have no certificate, and no pod or pod template mounts the Secret.
 */
export function findUnusedCopy(observation: ClusterObservation): Secret | undefined {
  const isMounted = nodeShapesOf(observation).some(hasCertificate);
  return clientTlsOf(observation).source || isMounted ? undefined : observation.clientTls?.kept?.secret;
}

type PodShape = { readonly metadata?: { readonly annotations?: object | undefined } } | undefined;

/** Returns the node pods, and the pod templates of the nodes' StatefulSets. */
function nodeShapesOf(observation: ClusterObservation): PodShape[] {
  return [...podsOf(observation, "node"), ...setsOf(observation, "node").map(({ spec }) => spec?.template)];
}

function hasCertificate(pod: PodShape): boolean {
  return Object.hasOwn(pod?.metadata?.annotations ?? {}, CLIENT_TLS);
}

function requiresCertificate(pod: PodShape): boolean {
  return Object.hasOwn(pod?.metadata?.annotations ?? {}, CLIENT_CERTIFICATES);
}

/**
 * Returns the nodes' option `tlsMode`, which they apply without a restart.
 * In the mode `Required`, the option stays `preferred` until every pod mounts the certificate.
 * Otherwise some nodes would accept only TLS and others only plain connections, and no client could reach them all.
 */
export function tlsConfigOf(observation: ClusterObservation): { readonly tlsMode?: string } {
  const { mode, source } = clientTlsOf(observation);
  if (!source) return {};
  const mayRequire =
    observation.live.status?.tls?.clients?.mode === "Required" || podsOf(observation, "node").every(hasCertificate);
  return { tlsMode: mode === "Required" && !mayRequire ? "preferred" : mode.toLowerCase() };
}

/**
 * Computes `status.tls.clients`, from which the connection Secrets are built. Enabling TLS shows only once every node serves TLS.
 * Disabling TLS shows immediately.
 */
export function clientsStatusOf(observation: ClusterObservation): ClientsStatus {
  const { live, manager, clientTls } = observation;
  const wanted = clientTlsOf(observation).mode;
  const before = live.status?.tls?.clients;
  const { certificate } = chooseClientCertificate(observation);
  if (certificate === undefined) return clientTls?.kept && { mode: "Disabled" };
  const isSent =
    manager.kind === "Leads" &&
    manager.cluster.spec?.nodeConfig?.tlsMode === wanted.toLowerCase() &&
    (manager.status.behind?.config.length ?? 0) === 0;
  // Report the desired mode once all pods mount the certificate,
  // and the managers confirm that the nodes have applied the mode.
  // A new cluster needs no such confirmation, because its nodes serve TLS from the start.
  const isServed = podsOf(observation, "node").every(hasCertificate) && (isSent || before === undefined);
  const mode = isServed || wanted === "Disabled" ? wanted : (before?.mode ?? "Disabled");
  const { host, validity } = certificate;
  const shapes = nodeShapesOf(observation);
  return {
    mode,
    notAfter: formatMoment(validity.untilMs),
    ...(host === undefined ? {} : { host }),
    ...(shapes.length > 0 && shapes.every(requiresCertificate) && { requiresCertificate: true }),
  };
}

/**
 * Builds the condition `CertificateAtRisk`, for example for a certificate that expires soon.
 * Returns an empty list if there is no risk.
 */
export function judgeClientCertificate(observation: ClusterObservation): Condition[] {
  const { spec, live, nowMs } = observation;
  const { mode, source } = clientTlsOf(observation);
  const { certificate } = chooseClientCertificate(observation);
  if (certificate === undefined || mode === "Disabled") return [];
  const risk = (reason: Why["reason"], message: string) => [
    makeCondition("CertificateAtRisk", true, { reason, message }),
  ];
  const { fromMs, untilMs } = certificate.validity;
  if (untilMs - nowMs < Math.min(WARNING_MS, WARNING_SHARE * (untilMs - fromMs))) {
    const [reason, verb] =
      untilMs <= nowMs ? (["CertificateExpired", "ended"] as const) : (["CertificateExpiring", "ends"] as const);
    return risk(reason, `the certificate for clients ${verb} at ${formatMoment(untilMs)}: ${renewalOf(observation)}`);
  }
  const { uncertifiedHosts = [] } = observation;
  // The operator adds a missing host to its own certificate at once, or else reports why it cannot.
  if (uncertifiedHosts.length > 0 && source !== "generated") {
    const remedy = spec.tls.secretRef
      ? `add them to Secret ${spec.tls.secretRef.name}`
      : "cert-manager is asked to add them";
    const hosts = `the external hosts ${listSome(uncertifiedHosts)}`;
    return risk("CertificateNameMismatch", `the certificate for clients is not valid for ${hosts}: ${remedy}`);
  }
  if (certificate.host !== undefined) return [];
  const service = `${live.metadata.name}.${live.metadata.namespace}.svc`;
  const message = `the certificate for clients is not valid for any name of the Service, such as ${service}: clients that use such a name refuse it`;
  return risk("CertificateNameMismatch", message);
}

/** Says how a certificate that is about to expire gets renewed. */
function renewalOf({ live, spec, clientTls }: ClusterObservation): string {
  const name = live.metadata.name ?? "";
  if (spec.tls.secretRef) return `put a new one into Secret ${spec.tls.secretRef.name}`;
  if (spec.tls.certManager)
    return `kubectl describe certificate ${issuedCertificateName(name)} says why cert-manager has not renewed it`;
  const ca = clientTls?.generated?.facts.ca;
  return ca?.kind === "Known" && !ca.current.hasKey
    ? `Secret ${secretNames.clientsCa(name)} was lost, so a new CA will sign the next one: let all applications reload ca.crt now`
    : "the conditions CertificatesValid and Ready say why the operator has not renewed it";
}

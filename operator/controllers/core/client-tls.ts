/**
 * TLS for clients (docs/operator.md, "TLS for clients"): which certificate the nodes have, which mode they are told, and what
 * the status says of both. Nodes mount a copy of the last good certificate, so a bad renewal does not keep one from starting. Pure.
 */

import { findValidityFault } from "../../../node/base/validity.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import type { Secret } from "../../kube/secret-reader.ts";
import { clientCertificateSecret } from "../../resources/certificates.ts";
import { CLIENT_TLS } from "../../resources/child-names.ts";
import type { PlannedChild } from "../../resources/cluster-blueprint.ts";
import type { GoodCertificate } from "./client-certificate-facts.ts";
import type { ClusterObservation, ClusterStatus } from "./cluster-observation.ts";
import { makeCondition } from "./conditions.ts";
import { podsOf, setsOf } from "./node-sets.ts";
import { type Unfinished, waitFor } from "./task.ts";

interface Choice {
  /** What the nodes shall have; undefined where there is nothing that they could. */
  readonly certificate?: GoodCertificate;
  /** Why it is not what the spec names. */
  readonly fault?: Unfinished;
}

type ClientsStatus = NonNullable<ClusterStatus["tls"]>["clients"];

const WARNING_MS = 14 * 86_400_000;
/** A certificate of a short life is told later: cert-manager renews when a third is left. */
const WARNING_SHARE = 0.25;

export function chooseClientCertificate({ spec, clientTls, nowMs }: ClusterObservation): Choice {
  const name = spec.tls.secretRef?.name;
  if (name === undefined) return {};
  const { given, kept } = clientTls ?? {};
  const untimely = given?.kind === "Good" ? findValidityFault(given.validity, nowMs) : undefined;
  if (given?.kind === "Good" && untimely === undefined) return { certificate: given };
  const reason = given === undefined ? "SecretNotFound" : "SecretInvalid";
  const wrong = given?.kind === "Bad" ? given.fault : `tls.crt ${untimely}`;
  const message = `spec.tls.secretRef: ${given ? `in Secret ${name} ${wrong}` : `there is no Secret ${name}`}`;
  if (kept?.certificate.kind !== "Good") return { fault: waitFor(reason, message) };
  const { validity } = kept.certificate;
  const rest =
    validity.untilMs <= nowMs
      ? "the nodes' current certificate has expired, and clients refuse it"
      : `the nodes keep their current certificate, which expires at ${timeText(validity.untilMs)}`;
  return { certificate: kept.certificate, fault: waitFor(reason, `${message}; ${rest}`) };
}

export function planClientCertificate(observation: ClusterObservation): PlannedChild[] {
  const { certificate } = chooseClientCertificate(observation);
  const { namespace = "", name = "" } = observation.live.metadata;
  return certificate ? [clientCertificateSecret({ namespace, name }, certificate.texts)] : [];
}

/** Our copy, once the spec names no certificate and no pod can be made that mounts it. */
export function findUnusedCopy(observation: ClusterObservation): Secret | undefined {
  const templates = setsOf(observation, "node").map(({ spec }) => spec?.template);
  const isMounted = [...podsOf(observation, "node"), ...templates].some(hasCertificate);
  return observation.spec.tls.secretRef || isMounted ? undefined : observation.clientTls?.kept?.secret;
}

function hasCertificate(
  pod: { readonly metadata?: { readonly annotations?: object | undefined } } | undefined,
): boolean {
  return Object.hasOwn(pod?.metadata?.annotations ?? {}, CLIENT_TLS);
}

/** The nodes' live option. While some lack the certificate, none refuses plain clients: neither kind could reach them all. */
export function tlsConfigOf(observation: ClusterObservation): { readonly tlsMode?: string } {
  const { spec, live } = observation;
  if (spec.tls.secretRef === undefined) return {};
  const mayRequire =
    live.status?.tls?.clients?.mode === "Required" || podsOf(observation, "node").every(hasCertificate);
  return { tlsMode: spec.tls.mode === "Required" && !mayRequire ? "preferred" : spec.tls.mode.toLowerCase() };
}

/** Connection Secrets follow this, so it says TLS only once every node speaks it, and stops saying so at once. */
export function clientsStatusOf(observation: ClusterObservation): ClientsStatus {
  const { spec, live, manager, clientTls } = observation;
  const before = live.status?.tls?.clients;
  const { certificate } = chooseClientCertificate(observation);
  if (certificate === undefined) return clientTls?.kept && { mode: "Disabled" };
  const isTold =
    manager.kind === "Leads" &&
    manager.cluster.spec?.nodeConfig?.tlsMode === spec.tls.mode.toLowerCase() &&
    (manager.status.behind?.config.length ?? 0) === 0;
  // The nodes of a new cluster never speak anything else.
  const isServed = podsOf(observation, "node").every(hasCertificate) && (isTold || before === undefined);
  const mode = isServed || spec.tls.mode === "Disabled" ? spec.tls.mode : (before?.mode ?? "Disabled");
  const { host, validity } = certificate;
  return { mode, notAfter: timeText(validity.untilMs), ...(host === undefined ? {} : { host }) };
}

/** The condition `CertificateAtRisk`, present only while it holds. */
export function judgeClientCertificate(observation: ClusterObservation): Condition[] {
  const { spec, live, nowMs } = observation;
  const { certificate } = chooseClientCertificate(observation);
  if (certificate === undefined || spec.tls.mode === "Disabled") return [];
  const risk = (reason: string, message: string) => [makeCondition("CertificateAtRisk", true, { reason, message })];
  const { fromMs, untilMs } = certificate.validity;
  if (untilMs - nowMs < Math.min(WARNING_MS, WARNING_SHARE * (untilMs - fromMs))) {
    const [reason, verb] = untilMs <= nowMs ? ["CertificateExpired", "ended"] : ["CertificateExpiring", "ends"];
    const remedy = `put a new one into Secret ${spec.tls.secretRef?.name}`;
    return risk(reason, `the certificate for clients ${verb} at ${timeText(untilMs)}: ${remedy}`);
  }
  if (certificate.host !== undefined) return [];
  const service = `${live.metadata.name}.${live.metadata.namespace}.svc`;
  const message = `the certificate for clients is not valid for any name of the Service, such as ${service}: clients that use such a name refuse it`;
  return risk("CertificateNameMismatch", message);
}

function timeText(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+/, "");
}

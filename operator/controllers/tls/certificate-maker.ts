/**
 * Issues the certificates of one of a cluster's CAs as planned, and returns the desired Secrets.
 * - Each write is conditional on the resourceVersion that the plan saw.
 * - Secrets that need no change are returned too, so that manual edits are reverted.
 * - The CA's Secret is created empty, and then filled by a conditional write. If two operators race, only one CA is stored.
 */

import { type Issued, issueCa, issueCertificate } from "../../../node/base/tls/certificate-issuer.ts";
import type { ChildWriter, Owner } from "../../kube/child-writer.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import type { Metadata } from "../../kube/core/inherited-keys.ts";
import type { ObjectStore } from "../../kube/object-store.ts";
import { SECRETS, type Secret } from "../../kube/secret-reader.ts";
import {
  type CaKind,
  type ClusterPlace,
  caSecret,
  certificateNames,
  certificateSecret,
  certificateSubject,
  internalCa,
  type SecretTexts,
} from "../../resources/certificates.ts";
import { secretNames } from "../../resources/child-names.ts";
import type { PlannedChild } from "../../resources/cluster-blueprint.ts";
import { splitPem, textsOf } from "./certificate-reader.ts";
import type { CaFacts, CertificateObservation, KnownCertificate, RoleFacts } from "./core/certificate-facts.ts";
import {
  BACKDATED_MS,
  CA_LIFE_MS,
  type CaStep,
  type CertificatePlan,
  caBundleOf,
  type RoleStep,
} from "./core/plan-certificates.ts";

export interface CertificateCall {
  readonly place: ClusterPlace;
  /** Defaults to the internal CA. */
  readonly ca?: CaKind;
  /** The subject alternative names of the certificates. Defaults to those of each role. */
  readonly names?: readonly string[];
  readonly observation: CertificateObservation;
  /** The Secrets from which `observation` was parsed, by name. */
  readonly secrets: ReadonlyMap<string, Secret>;
  readonly nowMs: number;
  readonly writer: ChildWriter;
  readonly store: ObjectStore<KubeObject>;
  readonly owner: Owner;
  readonly inherited?: Metadata;
  readonly signal: AbortSignal;
}

/** Returns the Secrets to apply now: the CA's and those of the roles. */
export async function makeCertificates(plan: CertificatePlan, call: CertificateCall): Promise<PlannedChild[]> {
  const ca = await makeCa(plan.ca, call);
  const children: PlannedChild[] = ca ? [ca] : [];
  for (const facts of call.observation.roles) {
    const step = plan.steps.find(({ role }) => role === facts.role);
    const child = step ? await issueRole(step, call) : keepRole(facts, call);
    if (child) children.push(child);
  }
  return children;
}

function kindOf({ ca, place }: CertificateCall): CaKind {
  return ca ?? internalCa(place.name);
}

function caTexts(call: CertificateCall): SecretTexts {
  const secret = call.secrets.get(kindOf(call).secretName);
  return secret ? textsOf(secret) : {};
}

async function makeCa(step: CaStep | undefined, call: CertificateCall): Promise<PlannedChild | undefined> {
  const { place, writer, owner, store, signal, inherited } = call;
  if (step && step.version === undefined) {
    const { object, retention } = caSecret(place, kindOf(call), { texts: {} });
    await writer.reserve(object, { owner, resource: SECRETS, store, signal, inherited, retention });
    return undefined;
  }
  if (!step) return keepCa(call.observation.ca, call);
  const previousUntilMs = step.kind === "switch" ? step.previousUntilMs : undefined;
  const child = caSecret(place, kindOf(call), { texts: await changedCa(step, call), previousUntilMs });
  return { ...child, resourceVersion: step.version };
}

function keepCa(facts: CaFacts, call: CertificateCall): PlannedChild | undefined {
  if (facts.kind !== "Known") return undefined;
  const { previousUntilMs, version } = facts;
  const child = caSecret(call.place, kindOf(call), { texts: caTexts(call), previousUntilMs });
  return { ...child, resourceVersion: version };
}

async function changedCa(step: CaStep, call: CertificateCall): Promise<SecretTexts> {
  const { "ca.crt": ca = "", "ca.key": key, "next.crt": next = "", "next.key": nextKey = "" } = caTexts(call);
  const withKey = key === undefined ? {} : { "ca.key": key };
  switch (step.kind) {
    case "create": {
      const made = await newCa(call);
      return { "ca.crt": made.certificate, "ca.key": made.key };
    }
    case "adopt": {
      const made = await newCa(call);
      return { "ca.crt": findPem(step.fingerprint, call), "next.crt": made.certificate, "next.key": made.key };
    }
    case "stage": {
      const made = await newCa(call);
      return { "ca.crt": ca, ...withKey, "next.crt": made.certificate, "next.key": made.key };
    }
    case "switch":
      return { "ca.crt": next, "ca.key": nextKey, "previous.crt": ca };
    case "drop":
      return { "ca.crt": ca, ...withKey };
  }
}

function newCa(call: CertificateCall): Promise<Issued> {
  const notBeforeMs = call.nowMs - BACKDATED_MS;
  return issueCa(call.place.name, { notBeforeMs, notAfterMs: notBeforeMs + CA_LIFE_MS }, kindOf(call).purpose);
}

/** Finds the PEM of the CA with this fingerprint in the roles' CA bundles. */
function findPem(fingerprint: string, { observation, secrets, place }: CertificateCall): string {
  for (const facts of observation.roles) {
    const index =
      facts.kind === "Known" ? (facts.bundle?.findIndex((one) => one.fingerprint === fingerprint) ?? -1) : -1;
    const secret = secrets.get(secretNames.certificate(place.name, facts.role));
    if (index >= 0 && secret) return splitPem(textsOf(secret)["ca.crt"] ?? "")[index] ?? "";
  }
  throw new Error("no bundle contains the CA any more");
}

async function issueRole(step: RoleStep, call: CertificateCall): Promise<PlannedChild> {
  const { place, secrets, observation } = call;
  const { role, issuer, bundleSinceMs, version } = step;
  const ca = caTexts(call);
  const kept = secrets.get(secretNames.certificate(place.name, role));
  const { "tls.crt": certificate = "", "tls.key": key = "" } = kept ? textsOf(kept) : {};
  const name = issuer === "next" ? "next" : "ca";
  const by = { certificate: ca[`${name}.crt`] ?? "", key: ca[`${name}.key`] ?? "" };
  const { notBeforeMs, notAfterMs } = step;
  const order = {
    commonName: certificateSubject(place.name, role),
    names: call.names ?? certificateNames(place, role),
    notBeforeMs,
    notAfterMs,
  };
  const issued = issuer === undefined ? { certificate, key } : await issueCertificate(by, order);
  const texts = {
    "ca.crt": bundleText(observation.ca, ca),
    "tls.crt": issued.certificate,
    "tls.key": issued.key,
  };
  const child = certificateSecret(place, role, { texts, bundleSinceMs });
  return version === undefined ? child : { ...child, resourceVersion: version };
}

/** The PEM bundle of all CAs, in the fixed order that the planner expects. */
function bundleText(facts: CaFacts, texts: SecretTexts): string {
  if (facts.kind !== "Known") return "";
  const { current, next, previous } = facts;
  const pems = new Map([
    [current, texts["ca.crt"]],
    [next, texts["next.crt"]],
    [previous, texts["previous.crt"]],
  ]);
  return caBundleOf(facts)
    .map((one) => pems.get(one) ?? "")
    .join("");
}

function keepRole(facts: RoleFacts, { place, secrets }: CertificateCall): PlannedChild | undefined {
  const secret = secrets.get(secretNames.certificate(place.name, facts.role));
  if (facts.kind !== "Known" || !secret) return undefined;
  const known: KnownCertificate = facts;
  const { "ca.crt": ca = "", "tls.crt": certificate = "", "tls.key": key = "" } = textsOf(secret);
  const texts = { "ca.crt": ca, "tls.crt": certificate, "tls.key": key };
  const child = certificateSecret(place, facts.role, { texts, bundleSinceMs: known.bundleSinceMs });
  return { ...child, resourceVersion: known.version };
}

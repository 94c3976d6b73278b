/**
 * Issues a cluster's internal certificates as planned, and returns the desired Secrets.
 * Each write is conditional on the resourceVersion that the plan saw.
 * Secrets that need no change are returned too, so that manual edits are reverted.
 * The CA's Secret is first created empty and then filled by a conditional write, so two concurrent operators create only one CA.
 */

import { type Issued, issueAuthority, issueCertificate } from "../../../node/base/tls/certificate-issuer.ts";
import type { ChildWriter, Owner } from "../../kube/child-writer.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import type { Metadata } from "../../kube/core/inherited-keys.ts";
import type { ObjectStore } from "../../kube/object-store.ts";
import { SECRETS, type Secret } from "../../kube/secret-reader.ts";
import {
  authoritySecret,
  type ClusterPlace,
  certificateNames,
  certificateSecret,
  certificateSubject,
  type SecretTexts,
} from "../../resources/certificates.ts";
import { secretNames } from "../../resources/child-names.ts";
import type { PlannedChild } from "../../resources/cluster-blueprint.ts";
import { splitPem, textsOf } from "./certificate-reader.ts";
import type { AuthorityFacts, CertificateObservation, KnownCertificate, RoleFacts } from "./core/certificate-facts.ts";
import {
  AUTHORITY_LIFE_MS,
  type AuthorityStep,
  authoritiesOf,
  BACKDATED_MS,
  type CertificatePlan,
  type RoleStep,
} from "./core/plan-certificates.ts";

export interface CertificateCall {
  readonly place: ClusterPlace;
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
  const authority = await makeAuthority(plan.authority, call);
  const children: PlannedChild[] = authority ? [authority] : [];
  for (const facts of call.observation.roles) {
    const step = plan.steps.find(({ role }) => role === facts.role);
    const child = step ? await issueRole(step, call) : keepRole(facts, call);
    if (child) children.push(child);
  }
  return children;
}

function authorityTexts({ secrets, place }: CertificateCall): SecretTexts {
  const secret = secrets.get(secretNames.authority(place.name));
  return secret ? textsOf(secret) : {};
}

async function makeAuthority(
  step: AuthorityStep | undefined,
  call: CertificateCall,
): Promise<PlannedChild | undefined> {
  const { place, writer, owner, store, signal, inherited } = call;
  if (step && step.version === undefined) {
    const empty = authoritySecret(place, { texts: {} }).object;
    await writer.reserve(empty, { owner, resource: SECRETS, store, signal, inherited });
    return undefined;
  }
  if (!step) return keepAuthority(call.observation.authority, call);
  const previousUntilMs = step.kind === "switch" ? step.previousUntilMs : undefined;
  const child = authoritySecret(place, { texts: await changedAuthority(step, call), previousUntilMs });
  return { ...child, resourceVersion: step.version };
}

function keepAuthority(facts: AuthorityFacts, call: CertificateCall): PlannedChild | undefined {
  if (facts.kind !== "Known") return undefined;
  const { previousUntilMs, version } = facts;
  const child = authoritySecret(call.place, { texts: authorityTexts(call), previousUntilMs });
  return { ...child, resourceVersion: version };
}

async function changedAuthority(step: AuthorityStep, call: CertificateCall): Promise<SecretTexts> {
  const { "ca.crt": ca = "", "ca.key": key, "next.crt": next = "", "next.key": nextKey = "" } = authorityTexts(call);
  const withKey = key === undefined ? {} : { "ca.key": key };
  switch (step.kind) {
    case "create": {
      const made = await newAuthority(call);
      return { "ca.crt": made.certificate, "ca.key": made.key };
    }
    case "adopt": {
      const made = await newAuthority(call);
      return { "ca.crt": findPem(step.fingerprint, call), "next.crt": made.certificate, "next.key": made.key };
    }
    case "stage": {
      const made = await newAuthority(call);
      return { "ca.crt": ca, ...withKey, "next.crt": made.certificate, "next.key": made.key };
    }
    case "switch":
      return { "ca.crt": next, "ca.key": nextKey, "previous.crt": ca };
    case "drop":
      return { "ca.crt": ca, ...withKey };
  }
}

function newAuthority({ place, nowMs }: CertificateCall): Promise<Issued> {
  const notBeforeMs = nowMs - BACKDATED_MS;
  return issueAuthority(place.name, { notBeforeMs, notAfterMs: notBeforeMs + AUTHORITY_LIFE_MS });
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
  const authority = authorityTexts(call);
  const kept = secrets.get(secretNames.certificate(place.name, role));
  const { "tls.crt": certificate = "", "tls.key": key = "" } = kept ? textsOf(kept) : {};
  const name = issuer === "next" ? "next" : "ca";
  const by = { certificate: authority[`${name}.crt`] ?? "", key: authority[`${name}.key`] ?? "" };
  const { notBeforeMs, notAfterMs } = step;
  const order = {
    commonName: certificateSubject(place.name, role),
    names: certificateNames(place, role),
    notBeforeMs,
    notAfterMs,
  };
  const issued = issuer === undefined ? { certificate, key } : await issueCertificate(by, order);
  const texts = {
    "ca.crt": bundleText(observation.authority, authority),
    "tls.crt": issued.certificate,
    "tls.key": issued.key,
  };
  const child = certificateSecret(place, role, { texts, authoritiesSinceMs: bundleSinceMs });
  return version === undefined ? child : { ...child, resourceVersion: version };
}

/** The PEM bundle of all CAs, in the fixed order that the planner expects. */
function bundleText(facts: AuthorityFacts, texts: SecretTexts): string {
  if (facts.kind !== "Known") return "";
  const { current, next, previous } = facts;
  const pems = new Map([
    [current, texts["ca.crt"]],
    [next, texts["next.crt"]],
    [previous, texts["previous.crt"]],
  ]);
  return authoritiesOf(facts)
    .map((one) => pems.get(one) ?? "")
    .join("");
}

function keepRole(facts: RoleFacts, { place, secrets }: CertificateCall): PlannedChild | undefined {
  const secret = secrets.get(secretNames.certificate(place.name, facts.role));
  if (facts.kind !== "Known" || !secret) return undefined;
  const known: KnownCertificate = facts;
  const { "ca.crt": ca = "", "tls.crt": certificate = "", "tls.key": key = "" } = textsOf(secret);
  const texts = { "ca.crt": ca, "tls.crt": certificate, "tls.key": key };
  const child = certificateSecret(place, facts.role, { texts, authoritiesSinceMs: known.bundleSinceMs });
  return { ...child, resourceVersion: known.version };
}

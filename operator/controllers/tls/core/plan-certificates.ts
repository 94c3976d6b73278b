/**
 * Plans the issuance and rotation of a CA and its certificates (docs/operator.md, "Internal certificates"). Pure.
 * Invariants:
 * - A CA issues certificates only once all processes trust it: they were started with it, or have had it in `ca.crt` for `spreadMs`.
 *   That wait is shortened only if the old CA has expired or has lost its key.
 * - A CA is removed only after all its certificates have expired.
 * - A CA rotation takes one step at a time. Each write is conditional on the Secret's observed resourceVersion.
 *
 * A CA that is malformed, has expired, or did not issue the certificates in use is reported as an error.
 * The operator never replaces such a CA automatically.
 */

import { formatTime } from "../../../../node/base/text/format-time.ts";
import type { CertificateRole } from "../../../resources/child-names.ts";
import { COMPLETE, retry, type TaskResult, waitFor } from "../../core/task.ts";
import type {
  CertificateFacts,
  CertificateObservation,
  KnownCa,
  KnownCertificate,
  RoleFacts,
} from "./certificate-facts.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
export const CA_LIFE_MS = 3650 * DAY_MS;
export const CERTIFICATE_LIFE_MS = 90 * DAY_MS;
/** Certificates are backdated by this much to tolerate clock skew. */
export const BACKDATED_MS = HOUR_MS;
/**
 * The deadline for replacing a CA that has lost its private key and so cannot renew certificates.
 * Once a certificate has only this long left, the operator switches to the new CA, even if some processes do not trust it yet.
 */
const LAST_MS = 10 * DAY_MS;
/**
 * The time allowed for a new CA bundle to reach all processes. Mounted Secrets update within minutes, and processes reread them
 * twice a minute.
 */
const SPREAD_MS = DAY_MS;

export type CaStep =
  | { readonly kind: "create"; readonly version: string | undefined }
  /**
   * The CA's Secret was lost. This step recovers the CA's certificate, without its key, from a role's CA bundle.
   * The recovered CA stays trusted while a new CA is introduced.
   */
  | { readonly kind: "adopt"; readonly version: string | undefined; readonly fingerprint: string }
  | { readonly kind: "stage"; readonly version: string }
  | { readonly kind: "switch"; readonly version: string; readonly previousUntilMs: number }
  | { readonly kind: "drop"; readonly version: string };

export interface RoleStep {
  readonly role: CertificateRole;
  /** The resourceVersion of the role's Secret. Undefined if the Secret does not exist yet. */
  readonly version: string | undefined;
  /** The CA that issues the new certificate. Undefined if the certificate is kept and only its CA bundle is updated. */
  readonly issuer: "current" | "next" | undefined;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly bundleSinceMs: number;
  readonly why: string;
}

export interface CertificatePlan {
  readonly result: TaskResult;
  readonly ca: CaStep | undefined;
  readonly steps: readonly RoleStep[];
  /** Whether every role has a readable certificate and CA bundle, so that pods can start. */
  readonly isInPlace: boolean;
  /** The earliest expiry among the roles' certificates. */
  readonly notAfterMs: number | undefined;
}

export interface CertificateInput extends CertificateObservation {
  /** Returns the host names that a role's certificate must cover, joined by `joinNames`. */
  readonly namesOf: (role: CertificateRole) => string;
  /** Whether every etcd pod was started with the CA bundle that is now in its Secret. etcd does not reload CAs. */
  readonly isBundleLoaded: boolean;
  /** How long every bundle must have had the next CA before it signs. Defaults to a day. */
  readonly spreadMs?: number;
  /** Names the certificates in messages. Defaults to the internal ones. */
  readonly subject?: string;
  readonly nowMs: number;
}

export function planCertificates(input: CertificateInput): CertificatePlan {
  const { ca, roles, nowMs, subject = "the internal certificates" } = input;
  const creating = retry("Creating", `creating ${subject}`, 0);
  const ends = roles.flatMap((facts) => (facts.kind === "Known" ? (facts.certificate?.notAfterMs ?? []) : []));
  const isInPlace = roles.every(
    (facts) => facts.kind === "Known" && facts.bundle !== undefined && facts.certificate !== undefined,
  );
  const common = { isInPlace, notAfterMs: ends.length === 0 ? undefined : Math.min(...ends) };
  const idle = { ...common, ca: undefined, steps: [] };
  const foreign = [ca, ...roles].find((facts) => facts.kind === "Foreign");
  if (foreign) return { ...idle, result: retry("FieldConflict", foreign.message, 10_000) };
  if (ca.kind === "Absent") {
    const result = isInPlace ? COMPLETE : creating;
    return { ...idle, result, ca: planBirth(roles, ca.version, nowMs) };
  }
  const fault = ca.kind === "Known" ? findFault(ca, input) : ca.message;
  if (ca.kind !== "Known" || fault !== undefined) {
    return { ...idle, result: waitFor("CertificatesInvalid", fault ?? "") };
  }
  const step = planCa(ca, input);
  // If this reconcile changes the CAs, plan the roles' certificates in the next reconcile, against the changed CAs.
  const steps = step ? [] : roles.flatMap((facts) => planRole(facts, ca, input) ?? []);
  const isDone = isInPlace && !steps.some(({ role }) => isDead(roles, role, nowMs));
  const result = isDone ? COMPLETE : creating;
  return { ...common, result, ca: step, steps };
}

/**
 * Plans the step to take when the cluster has no CA. Normally the step is `create`.
 * If the CA's Secret was lost while certificates from that CA are still valid, the step is `adopt`.
 * It recovers the CA's certificate from a role's `ca.crt`, so that a normal rotation can replace the CA without an outage.
 */
function planBirth(roles: readonly RoleFacts[], version: string | undefined, nowMs: number): CaStep {
  const [youngest] = roles
    .flatMap((facts) => issuerInUse(facts, nowMs) ?? [])
    .toSorted((a, b) => b.notBeforeMs - a.notBeforeMs);
  return youngest ? { kind: "adopt", version, fingerprint: youngest.fingerprint } : { kind: "create", version };
}

/**
 * Finds the CA that issued a role's certificate in that role's CA bundle.
 * Returns undefined if the certificate or the CA is outside its validity period.
 */
function issuerInUse(facts: RoleFacts, nowMs: number): CertificateFacts | undefined {
  if (facts.kind !== "Known" || facts.certificate === undefined || !isAlive(facts.certificate, nowMs)) return undefined;
  const { issuer } = facts.certificate;
  return facts.bundle?.find((one) => one.fingerprint === issuer && isAlive(one, nowMs));
}

function isAlive({ notBeforeMs, notAfterMs }: CertificateFacts, nowMs: number): boolean {
  return notBeforeMs <= nowMs && nowMs < notAfterMs;
}

/** Returns the reason why the CA must not be used, or undefined if it is usable. */
function findFault({ current, next }: KnownCa, { roles, nowMs }: CertificateInput): string | undefined {
  const remedy = "delete the Secret to get a new CA";
  if (current.notBeforeMs > nowMs) {
    return `the CA is not valid before ${formatTime(current.notBeforeMs)}: check the operator's clock, or ${remedy}`;
  }
  if (current.notAfterMs <= nowMs && next === undefined) {
    return `the CA expired at ${formatTime(current.notAfterMs)}: ${remedy}`;
  }
  const inUse = roles.filter((facts) => issuerInUse(facts, nowMs) !== undefined) as readonly KnownCertificate[];
  const isKnown = inUse.some(({ bundle }) => bundle?.some(({ fingerprint }) => fingerprint === current.fingerprint));
  if (inUse.length === 0 || isKnown) return undefined;
  return "the CA did not issue the certificates in use: restore the old CA, or delete the Secret to rotate to a new one";
}

function planCa(ca: KnownCa, input: CertificateInput): CaStep | undefined {
  const { current, next, previous, previousUntilMs = 0, version } = ca;
  const { nowMs } = input;
  if (next) {
    const isDue = current.notAfterMs <= nowMs || isSpread(next, input) || (!current.hasKey && isLate(input));
    // Compute how long the current CA must stay trusted after `next` replaces it: until its last certificate has expired.
    const previousUntilMs = nowMs + CERTIFICATE_LIFE_MS + SPREAD_MS;
    return isDue ? { kind: "switch", version, previousUntilMs } : undefined;
  }
  if (previous) {
    const isUsed = input.roles.some(
      (facts) => facts.kind === "Known" && facts.certificate?.issuer === previous.fingerprint,
    );
    return previousUntilMs <= nowMs && !isUsed ? { kind: "drop", version } : undefined;
  }
  return isTwoThirdsOver(current, nowMs) ? { kind: "stage", version } : undefined;
}

/** Whether any role's certificate expires so soon that its renewal cannot wait. */
function isLate({ roles, nowMs }: CertificateInput): boolean {
  return roles.some(
    (facts) => facts.kind === "Known" && (facts.certificate?.notAfterMs ?? Number.POSITIVE_INFINITY) - LAST_MS <= nowMs,
  );
}

/** Whether every process that verifies certificates trusts this CA by now. */
function isSpread({ fingerprint }: CertificateFacts, input: CertificateInput): boolean {
  const { roles, isBundleLoaded, nowMs, spreadMs = SPREAD_MS } = input;
  return (
    isBundleLoaded &&
    roles.every(
      (facts) =>
        facts.kind === "Known" &&
        facts.bundle?.some((one) => one.fingerprint === fingerprint) &&
        facts.bundleSinceMs + spreadMs <= nowMs,
    )
  );
}

function isTwoThirdsOver({ notBeforeMs, notAfterMs }: CertificateFacts, nowMs: number): boolean {
  return nowMs >= notBeforeMs + ((notAfterMs - notBeforeMs) * 2) / 3;
}

/** The CAs that every bundle must contain, in a fixed order. */
export function caBundleOf({ current, next, previous }: KnownCa): readonly CertificateFacts[] {
  const all = [current, next, previous].filter((one) => one !== undefined);
  return all.toSorted((a, b) => a.notBeforeMs - b.notBeforeMs || (a.fingerprint < b.fingerprint ? -1 : 1));
}

function planRole(facts: RoleFacts, ca: KnownCa, input: CertificateInput): RoleStep | undefined {
  const { nowMs } = input;
  const known = facts.kind === "Known" ? facts : undefined;
  const why = whyIssued(known, ca, { names: input.namesOf(facts.role), nowMs });
  const { current, next } = ca;
  // If the current CA has lost its private key, the next CA must sign new certificates.
  // Peers may not trust the next CA yet, so issue a certificate only if it is urgent.
  const mayIssue = current.hasKey || why?.isUrgent === true;
  const isBundled = known !== undefined && hasCaBundle(known, ca);
  if (isBundled && (why === undefined || !mayIssue)) return undefined;
  const issuer = why === undefined || !mayIssue ? undefined : current.hasKey ? "current" : "next";
  const caEndMs = (issuer === "next" ? next : current)?.notAfterMs ?? 0;
  return {
    role: facts.role,
    version: known?.version,
    issuer,
    notBeforeMs: nowMs - BACKDATED_MS,
    notAfterMs: Math.min(nowMs - BACKDATED_MS + CERTIFICATE_LIFE_MS, caEndMs),
    bundleSinceMs: isBundled ? known.bundleSinceMs : nowMs,
    why: issuer === undefined ? "the CA bundle changed" : (why?.text ?? ""),
  };
}

function hasCaBundle({ bundle }: KnownCertificate, ca: KnownCa): boolean {
  const wanted = caBundleOf(ca).map(({ fingerprint }) => fingerprint);
  return bundle?.map(({ fingerprint }) => fingerprint).join() === wanted.join();
}

interface Due {
  readonly text: string;
  /** Whether the existing certificate is missing or would be rejected by peers. */
  readonly isUrgent: boolean;
}

function whyIssued(
  facts: KnownCertificate | undefined,
  ca: KnownCa,
  { names, nowMs }: { readonly names: string; readonly nowMs: number },
): Due | undefined {
  if (!facts) return { text: "there was none", isUrgent: true };
  const { certificate } = facts;
  if (!certificate) return { text: "it could not be read", isUrgent: true };
  const { current, next } = ca;
  const issuers = caBundleOf(ca);
  const issuer = issuers.find(({ fingerprint }) => fingerprint === certificate.issuer);
  if (!issuer) return { text: "another CA had issued it", isUrgent: true };
  if (!isAlive(certificate, nowMs)) return { text: "it was expired or not valid yet", isUrgent: true };
  if (certificate.names !== names) return { text: "its names changed", isUrgent: true };
  if (issuer !== current && !(issuer === next && !current.hasKey)) {
    return { text: "the CA was rotated", isUrgent: false };
  }
  // A certificate cannot outlive its CA, so renewing one that already expires with its CA would gain nothing.
  const isAsLongAsMayBe = certificate.notAfterMs >= issuer.notAfterMs;
  if (isTwoThirdsOver(certificate, nowMs) && !isAsLongAsMayBe) {
    return { text: "two thirds of its lifetime had passed", isUrgent: false };
  }
  return undefined;
}

/** Whether a role's certificate is missing, unreadable or outside its validity period. */
function isDead(roles: readonly RoleFacts[], role: CertificateRole, nowMs: number): boolean {
  const facts = roles.find((one) => one.role === role);
  return facts?.kind !== "Known" || facts.certificate === undefined || !isAlive(facts.certificate, nowMs);
}

/**
 * What is due of a cluster's inner certificates (docs/operator.md, "Internal certificates"). Pure.
 * Invariants: whoever checks a certificate has had its authority in `ca.crt` for a day, or has been started with it;
 * an authority is taken out only when no certificate of it can be alive; one step of an authority's renewal at a time,
 * planned on a version of its Secret and written to that version alone.
 * Refuses an authority that is malformed, expired, or not the one of the certificates that are in use: it is never replaced.
 */

import { formatTime } from "../../../../node/base/text/format-time.ts";
import type { CertificateRole } from "../../../resources/child-names.ts";
import { COMPLETE, retry, type TaskResult, waitFor } from "../../core/task.ts";
import type {
  CertificateFacts,
  CertificateObservation,
  KnownAuthority,
  KnownCertificate,
  RoleFacts,
} from "./certificate-facts.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
export const AUTHORITY_LIFE_MS = 3650 * DAY_MS;
export const CERTIFICATE_LIFE_MS = 90 * DAY_MS;
/** Clocks differ: certificates are good from a little before they are made. */
export const BACKDATED_MS = HOUR_MS;
/** Where the authority cannot issue any more, its next one does it from then on, whoever has not read it yet. */
const LAST_MS = 10 * DAY_MS;
/** Mounted files follow their Secret within minutes; processes look at them twice a minute. */
const SPREAD_MS = DAY_MS;

export type AuthorityStep =
  | { readonly kind: "create"; readonly version: string | undefined }
  /** Its Secret was lost: it goes on without its key, out of the bundle that has it, until a next one issues. */
  | { readonly kind: "adopt"; readonly version: string | undefined; readonly fingerprint: string }
  | { readonly kind: "stage"; readonly version: string }
  | { readonly kind: "switch"; readonly version: string; readonly previousUntilMs: number }
  | { readonly kind: "drop"; readonly version: string };

export interface RoleStep {
  readonly role: CertificateRole;
  /** Undefined where there is no Secret yet. */
  readonly version: string | undefined;
  /** By which authority; undefined where the certificate stays and its bundle alone is written. */
  readonly issuer: "current" | "next" | undefined;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly bundleSinceMs: number;
  readonly why: string;
}

export interface CertificatePlan {
  readonly result: TaskResult;
  readonly authority: AuthorityStep | undefined;
  readonly steps: readonly RoleStep[];
  /** Every role has a certificate and a bundle that can be read: pods can start. */
  readonly isInPlace: boolean;
  /** The first end of a role's certificate. */
  readonly notAfterMs: number | undefined;
}

export interface CertificateInput extends CertificateObservation {
  /** The names that each role's certificate shall have (`joinNames`). */
  readonly namesOf: (role: CertificateRole) => string;
  /** Whether all of etcd was started with the authorities that its Secret has: it does not read them again. */
  readonly isBundleLoaded: boolean;
  readonly nowMs: number;
}

export function planCertificates(input: CertificateInput): CertificatePlan {
  const { authority, roles, nowMs } = input;
  const ends = roles.flatMap((facts) => (facts.kind === "Known" ? (facts.certificate?.notAfterMs ?? []) : []));
  const isInPlace = roles.every(
    (facts) => facts.kind === "Known" && facts.bundle !== undefined && facts.certificate !== undefined,
  );
  const common = { isInPlace, notAfterMs: ends.length === 0 ? undefined : Math.min(...ends) };
  const idle = { ...common, authority: undefined, steps: [] };
  const foreign = [authority, ...roles].find((facts) => facts.kind === "Foreign");
  if (foreign) return { ...idle, result: retry("FieldConflict", foreign.message, 10_000) };
  if (authority.kind === "Absent") {
    const result = isInPlace ? COMPLETE : retry("Creating", "creating the internal certificates", 0);
    return { ...idle, result, authority: planBirth(roles, authority.version, nowMs) };
  }
  const fault = authority.kind === "Known" ? findFault(authority, input) : authority.message;
  if (authority.kind !== "Known" || fault !== undefined) {
    return { ...idle, result: waitFor("CertificatesInvalid", fault ?? "") };
  }
  const step = planAuthority(authority, input);
  // A step changes what the roles are compared with: they follow in the next look.
  const steps = step ? [] : roles.flatMap((facts) => planRole(facts, authority, input) ?? []);
  const isDone = isInPlace && !steps.some(({ role }) => isDead(roles, role, nowMs));
  const result = isDone ? COMPLETE : retry("Creating", "creating the internal certificates", 0);
  return { ...common, result, authority: step, steps };
}

/** A new authority; where certificates of one whose Secret is lost are in use, one that follows it without a gap. */
function planBirth(roles: readonly RoleFacts[], version: string | undefined, nowMs: number): AuthorityStep {
  const [youngest] = roles
    .flatMap((facts) => issuerInUse(facts, nowMs) ?? [])
    .toSorted((a, b) => b.notBeforeMs - a.notBeforeMs);
  return youngest ? { kind: "adopt", version, fingerprint: youngest.fingerprint } : { kind: "create", version };
}

/** The authority, out of its own bundle, of a certificate that is alive. */
function issuerInUse(facts: RoleFacts, nowMs: number): CertificateFacts | undefined {
  if (facts.kind !== "Known" || facts.certificate === undefined || !isAlive(facts.certificate, nowMs)) return undefined;
  const { issuer } = facts.certificate;
  return facts.bundle?.find((one) => one.fingerprint === issuer && isAlive(one, nowMs));
}

function isAlive({ notBeforeMs, notAfterMs }: CertificateFacts, nowMs: number): boolean {
  return notBeforeMs <= nowMs && nowMs < notAfterMs;
}

/** Why the authority must not be worked with. */
function findFault({ current, next }: KnownAuthority, { roles, nowMs }: CertificateInput): string | undefined {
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

function planAuthority(authority: KnownAuthority, input: CertificateInput): AuthorityStep | undefined {
  const { current, next, previous, previousUntilMs = 0, version } = authority;
  const { nowMs } = input;
  if (next) {
    const isDue = current.notAfterMs <= nowMs || isSpread(next, input) || (!current.hasKey && isLate(input));
    // Later ones of the present authority are not issued any more.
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

/** Whether a certificate is so close to its end that another one may not wait. */
function isLate({ roles, nowMs }: CertificateInput): boolean {
  return roles.some(
    (facts) => facts.kind === "Known" && (facts.certificate?.notAfterMs ?? Number.POSITIVE_INFINITY) - LAST_MS <= nowMs,
  );
}

/** Whether everybody who checks certificates knows this authority. */
function isSpread({ fingerprint }: CertificateFacts, { roles, isBundleLoaded, nowMs }: CertificateInput): boolean {
  return (
    isBundleLoaded &&
    roles.every(
      (facts) =>
        facts.kind === "Known" &&
        facts.bundle?.some((one) => one.fingerprint === fingerprint) &&
        facts.bundleSinceMs + SPREAD_MS <= nowMs,
    )
  );
}

function isTwoThirdsOver({ notBeforeMs, notAfterMs }: CertificateFacts, nowMs: number): boolean {
  return nowMs >= notBeforeMs + ((notAfterMs - notBeforeMs) * 2) / 3;
}

/** The authorities that every bundle shall have, in a fixed order. */
export function authoritiesOf({ current, next, previous }: KnownAuthority): readonly CertificateFacts[] {
  const all = [current, next, previous].filter((one) => one !== undefined);
  return all.toSorted((a, b) => a.notBeforeMs - b.notBeforeMs || (a.fingerprint < b.fingerprint ? -1 : 1));
}

function planRole(facts: RoleFacts, authority: KnownAuthority, input: CertificateInput): RoleStep | undefined {
  const { nowMs } = input;
  const known = facts.kind === "Known" ? facts : undefined;
  const why = whyIssued(known, authority, { names: input.namesOf(facts.role), nowMs });
  const { current, next } = authority;
  // Without its key only what cannot be waited for is issued: by the next one, which others may not know yet.
  const mayIssue = current.hasKey || why?.isUrgent === true;
  const isBundled = known !== undefined && hasAuthorities(known, authority);
  if (isBundled && (why === undefined || !mayIssue)) return undefined;
  const issuer = why === undefined || !mayIssue ? undefined : current.hasKey ? "current" : "next";
  const authorityEndMs = (issuer === "next" ? next : current)?.notAfterMs ?? 0;
  return {
    role: facts.role,
    version: known?.version,
    issuer,
    notBeforeMs: nowMs - BACKDATED_MS,
    notAfterMs: Math.min(nowMs - BACKDATED_MS + CERTIFICATE_LIFE_MS, authorityEndMs),
    bundleSinceMs: isBundled ? known.bundleSinceMs : nowMs,
    why: issuer === undefined ? "the CA bundle changed" : (why?.text ?? ""),
  };
}

function hasAuthorities({ bundle }: KnownCertificate, authority: KnownAuthority): boolean {
  const wanted = authoritiesOf(authority).map(({ fingerprint }) => fingerprint);
  return bundle?.map(({ fingerprint }) => fingerprint).join() === wanted.join();
}

interface Due {
  readonly text: string;
  /** Nobody takes the one that is there. */
  readonly isUrgent: boolean;
}

function whyIssued(
  facts: KnownCertificate | undefined,
  authority: KnownAuthority,
  { names, nowMs }: { readonly names: string; readonly nowMs: number },
): Due | undefined {
  if (!facts) return { text: "there was none", isUrgent: true };
  const { certificate } = facts;
  if (!certificate) return { text: "it could not be read", isUrgent: true };
  const { current, next } = authority;
  const issuers = authoritiesOf(authority);
  const issuer = issuers.find(({ fingerprint }) => fingerprint === certificate.issuer);
  if (!issuer) return { text: "another CA had issued it", isUrgent: true };
  if (!isAlive(certificate, nowMs)) return { text: "it was expired or not valid yet", isUrgent: true };
  if (certificate.names !== names) return { text: "its names changed", isUrgent: true };
  if (issuer !== current && !(issuer === next && !current.hasKey)) {
    return { text: "the CA was rotated", isUrgent: false };
  }
  // One that ends with its authority cannot be made to last longer.
  const isAsLongAsMayBe = certificate.notAfterMs >= issuer.notAfterMs;
  if (isTwoThirdsOver(certificate, nowMs) && !isAsLongAsMayBe) {
    return { text: "two thirds of its lifetime had passed", isUrgent: false };
  }
  return undefined;
}

/** Whether nobody takes a role's certificate any more. */
function isDead(roles: readonly RoleFacts[], role: CertificateRole, nowMs: number): boolean {
  const facts = roles.find((one) => one.role === role);
  return facts?.kind !== "Known" || facts.certificate === undefined || !isAlive(facts.certificate, nowMs);
}

/**
 * A model of a cluster's internal TLS certificates over years, for property tests. It has Secrets, an operator that is often down
 * and can die between writes, pods that reload their files late, and an etcd that reads its CAs only at startup.
 * Certificates are plain objects, not PEM. After each step, tests check that every role trusts every other role's certificate.
 */

import type {
  CertificateFacts,
  CertificateObservation,
  KnownCa,
  KnownCertificate,
  RoleFacts,
} from "../../../operator/controllers/tls/core/certificate-facts.ts";
import {
  BACKDATED_MS,
  CA_LIFE_MS,
  type CaStep,
  caBundleOf,
  planCertificates,
  type RoleStep,
} from "../../../operator/controllers/tls/core/plan-certificates.ts";
import type { CertificateRole } from "../../../operator/resources/child-names.ts";

const ROLES: readonly CertificateRole[] = ["etcd", "manager", "node", "operator"];

/** The certificate that a process currently presents, and the CAs that it trusts. */
interface Loaded {
  readonly certificate: NonNullable<KnownCertificate["certificate"]>;
  readonly bundle: readonly CertificateFacts[];
}

export class CertificateWorld {
  nowMs = Date.parse("2026-01-01T00:00:00Z");
  /** How often each kind of step has happened, such as `create` or `issue`. */
  readonly taken = new Map<string, number>();
  #count = 0;
  #version = 1;
  #calmFromMs = 0;
  #ca: CertificateObservation["ca"] = { kind: "Absent", version: undefined };
  readonly #roles = new Map<CertificateRole, RoleFacts>(ROLES.map((role) => [role, { role, kind: "Absent" }]));
  readonly #loaded = new Map<CertificateRole, Loaded>();

  /** Runs one reconcile, in which the operator dies after `writeCount` writes. Returns false if the plan had nothing to write. */
  operate(writeCount: number): boolean {
    const plan = planCertificates({
      ca: this.#ca,
      roles: [...this.#roles.values()],
      namesOf: () => "names",
      isBundleLoaded: this.#isEtcdLoaded(),
      nowMs: this.nowMs,
    });
    const writes: (() => void)[] = [];
    const { ca } = plan;
    if (ca) writes.push(() => this.#changeCa(ca));
    for (const step of plan.steps) writes.push(() => this.#changeRole(step));
    for (const write of writes.slice(0, writeCount)) write();
    return writes.length > 0;
  }

  /** Lets the role's process load its Secret. etcd reloads its certificate at any time, but its CAs only if `isStart` is set. */
  read(role: CertificateRole, isStart: boolean): void {
    const facts = this.#roles.get(role);
    if (facts?.kind !== "Known" || !facts.certificate || !facts.bundle) return;
    const before = this.#loaded.get(role);
    const bundle = role === "etcd" && !isStart && before ? before.bundle : facts.bundle;
    this.#loaded.set(role, { certificate: facts.certificate, bundle });
  }

  /**
   * Deletes the CA's Secret, unless the CA was changed or lost in the last 20 days.
   * A loss during a rotation would leave certificates from two CAs, and one of those CAs would no longer be known.
   */
  loseCa(): void {
    if (this.nowMs < this.#calmFromMs) return;
    this.#ca = { kind: "Absent", version: undefined };
    this.#note("lost");
  }

  /** Describes the first case in which one process would reject another's certificate. Returns undefined if there is none. */
  findDistrust(): string | undefined {
    for (const [server, shown] of this.#loaded) {
      const { certificate } = shown;
      if (certificate.notBeforeMs > this.nowMs || this.nowMs >= certificate.notAfterMs) return `${server} is expired`;
      for (const [client, { bundle }] of this.#loaded) {
        const issuer = bundle.find(({ fingerprint }) => fingerprint === certificate.issuer);
        if (!issuer) return `${client} does not know ${certificate.issuer}, which ${server}'s certificate is of`;
        if (this.nowMs >= issuer.notAfterMs) return `${certificate.issuer} is expired`;
      }
    }
    return undefined;
  }

  #isEtcdLoaded(): boolean {
    const facts = this.#roles.get("etcd");
    if (facts?.kind !== "Known") return false;
    return namesOf(this.#loaded.get("etcd")?.bundle) === namesOf(facts.bundle);
  }

  #changeCa(step: CaStep): void {
    this.#note(step.kind);
    const before = this.#ca;
    const none = { next: undefined, previous: undefined, previousUntilMs: undefined };
    const known = (over: Partial<KnownCa> & Pick<KnownCa, "current">): KnownCa => {
      return { kind: "Known", version: String(++this.#version), ...none, ...over };
    };
    if (step.kind === "create") this.#ca = known({ current: this.#newCa() });
    if (step.kind === "adopt") {
      const found = [...this.#roles.values()].flatMap((facts) => (facts.kind === "Known" ? (facts.bundle ?? []) : []));
      const current = found.find(({ fingerprint }) => fingerprint === step.fingerprint);
      if (current) this.#ca = known({ current: { ...current, hasKey: false }, next: this.#newCa() });
    }
    if (before.kind !== "Known") return;
    const { current, next } = before;
    if (step.kind === "stage") this.#ca = known({ current, next: this.#newCa() });
    if (step.kind === "drop") this.#ca = known({ current });
    if (step.kind === "switch" && next) {
      const { previousUntilMs } = step;
      this.#ca = known({ current: { ...next, hasKey: true }, previous: current, previousUntilMs });
    }
  }

  #newCa() {
    const notBeforeMs = this.nowMs - BACKDATED_MS;
    const fingerprint = `ca ${++this.#count}`;
    return { fingerprint, notBeforeMs, notAfterMs: notBeforeMs + CA_LIFE_MS, hasKey: true };
  }

  #changeRole({ role, issuer, notBeforeMs, notAfterMs, bundleSinceMs }: RoleStep): void {
    const ca = this.#ca;
    const before = this.#roles.get(role);
    if (ca.kind !== "Known") return;
    const by = issuer === "next" ? ca.next : ca.current;
    const kept = before?.kind === "Known" ? before.certificate : undefined;
    const fingerprint = `certificate ${++this.#count}`;
    const issued = { fingerprint, notBeforeMs, notAfterMs, issuer: by?.fingerprint, names: "names" };
    if (issuer !== undefined) this.#note("issue");
    this.#roles.set(role, {
      role,
      kind: "Known",
      version: String(++this.#version),
      bundle: caBundleOf(ca),
      bundleSinceMs,
      certificate: issuer === undefined ? kept : issued,
    });
  }

  #note(what: string): void {
    if (what !== "issue" && what !== "drop") this.#calmFromMs = this.nowMs + 20 * 86_400_000;
    this.taken.set(what, (this.taken.get(what) ?? 0) + 1);
  }
}

function namesOf(bundle: readonly CertificateFacts[] | undefined): string {
  return bundle?.map(({ fingerprint }) => fingerprint).join() ?? "";
}

/**
 * A cluster's inner certificates over years, for properties: Secrets, an operator that is often down and dies between
 * writes, pods that read their files late, etcd that reads authorities at its start alone. Certificates are facts, not PEM.
 * What it checks after each step: every role takes what every other role shows.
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

/** What a process shows and trusts now. */
interface Loaded {
  readonly certificate: NonNullable<KnownCertificate["certificate"]>;
  readonly bundle: readonly CertificateFacts[];
}

export class CertificateWorld {
  nowMs = Date.parse("2026-01-01T00:00:00Z");
  /** Of each kind, how many. */
  readonly taken = new Map<string, number>();
  #count = 0;
  #version = 1;
  #calmFromMs = 0;
  #ca: CertificateObservation["ca"] = { kind: "Absent", version: undefined };
  readonly #roles = new Map<CertificateRole, RoleFacts>(ROLES.map((role) => [role, { role, kind: "Absent" }]));
  readonly #loaded = new Map<CertificateRole, Loaded>();

  /** One reconcile of the operator, which dies after so many writes. False where nothing was due. */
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

  /** A process finds what its Secret has. etcd's authorities are read at its start. */
  read(role: CertificateRole, isStart: boolean): void {
    const facts = this.#roles.get(role);
    if (facts?.kind !== "Known" || !facts.certificate || !facts.bundle) return;
    const before = this.#loaded.get(role);
    const bundle = role === "etcd" && !isStart && before ? before.bundle : facts.bundle;
    this.#loaded.set(role, { certificate: facts.certificate, bundle });
  }

  /** Lost while it is being renewed, it would leave behind certificates of two, of which one is known no more. */
  loseCa(): void {
    if (this.nowMs < this.#calmFromMs) return;
    this.#ca = { kind: "Absent", version: undefined };
    this.#note("lost");
  }

  loseRole(role: CertificateRole): void {
    this.#roles.set(role, { role, kind: "Absent" });
  }

  /** Who does not take what whom shows, and why. */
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

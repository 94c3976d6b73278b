import { describe, expect, test } from "vitest";
import type {
  CertificateObservation,
  KnownCa,
  KnownCertificate,
  RoleFacts,
} from "../../../../../operator/controllers/tls/core/certificate-facts.ts";
import {
  CA_LIFE_MS,
  CERTIFICATE_LIFE_MS,
  planCertificates,
} from "../../../../../operator/controllers/tls/core/plan-certificates.ts";
import type { CertificateRole } from "../../../../../operator/resources/child-names.ts";

const DAY_MS = 86_400_000;
const NOW_MS = Date.parse("2030-01-01T00:00:00Z");
const ROLES: readonly CertificateRole[] = ["etcd", "manager", "node", "operator"];

/** Returns a CA that is `ageDays` old and is valid for ten years. */
function caOf(fingerprint: string, ageDays: number) {
  const notBeforeMs = NOW_MS - ageDays * DAY_MS;
  return { fingerprint, notBeforeMs, notAfterMs: notBeforeMs + CA_LIFE_MS, hasKey: true };
}

const A1 = caOf("a1", 100);
const A2 = caOf("a2", 5);

function known(over: Partial<KnownCa> = {}): KnownCa {
  const nothing = { next: undefined, previous: undefined, previousUntilMs: undefined };
  return { kind: "Known", version: "7", current: A1, ...nothing, ...over };
}

function certificateOf(ageDays: number, issuer: string | undefined = "a1", names = "names") {
  const notBeforeMs = NOW_MS - ageDays * DAY_MS;
  return { fingerprint: "c", notBeforeMs, notAfterMs: notBeforeMs + CERTIFICATE_LIFE_MS, issuer, names };
}

function role(name: CertificateRole, over: Partial<KnownCertificate> = {}): RoleFacts {
  const common = { kind: "Known", version: "3", bundle: [A1], bundleSinceMs: NOW_MS - 50 * DAY_MS } as const;
  return { role: name, ...common, certificate: certificateOf(10), ...over };
}

const all = (over: Partial<KnownCertificate> = {}) => ROLES.map((name) => role(name, over));

/** Returns the certificates of all roles, with `over` applied to the node's and `others` to the rest. */
const nodeIs = (over: Partial<KnownCertificate>, others: Partial<KnownCertificate> = {}) =>
  ROLES.map((name) => role(name, name === "node" ? over : others));

function plan(observation: Partial<CertificateObservation>, isBundleLoaded = true) {
  return planCertificates({
    ca: known(),
    roles: all(),
    ...observation,
    namesOf: () => "names",
    isBundleLoaded,
    nowMs: NOW_MS,
  });
}

const stepsOf = (observation: Partial<CertificateObservation>) =>
  plan(observation).steps.map(({ role: name, issuer, why }) => [name, issuer, why]);

test("no step is planned while all certificates are valid and recent", () => {
  expect(plan({})).toEqual({
    result: { kind: "Complete" },
    ca: undefined,
    steps: [],
    isInPlace: true,
    notAfterMs: NOW_MS + 80 * DAY_MS,
  });
});

describe("the CA", () => {
  test("is created before any certificate of a new cluster is issued", () => {
    const roles = ROLES.map((name) => ({ role: name, kind: "Absent" as const }));
    expect(plan({ ca: { kind: "Absent", version: undefined }, roles })).toMatchObject({
      ca: { kind: "create", version: undefined },
      steps: [],
      isInPlace: false,
      result: { kind: "Retry", reason: "Creating" },
    });
    expect(stepsOf({ roles })).toEqual(ROLES.map((name) => [name, "current", "there was none"]));
  });

  test("is replaced if its Secret was lost, and the certificates that it issued stay trusted meanwhile", () => {
    const lost = { kind: "Absent", version: "9" } as const;
    expect(plan({ ca: lost }).ca).toEqual({ kind: "adopt", version: "9", fingerprint: "a1" });
    expect(plan({ ca: lost }).result).toEqual({ kind: "Complete" });
    const expired = all({ certificate: certificateOf(91) });
    expect(plan({ ca: lost, roles: expired }).ca).toEqual({ kind: "create", version: "9" });
    const strange = all({ certificate: { ...certificateOf(10), issuer: undefined } });
    expect(plan({ ca: lost, roles: strange }).ca).toEqual({ kind: "create", version: "9" });
  });

  test("renews no certificate after its private key is lost, and the CA that will replace it issues only missing certificates", () => {
    const ca = known({ current: { ...A1, hasKey: false }, next: A2 });
    const bundle = { bundle: [A1, A2], bundleSinceMs: NOW_MS };
    expect(stepsOf({ ca })).toEqual(ROLES.map((name) => [name, undefined, "the CA bundle changed"]));
    const old = { ...bundle, certificate: certificateOf(70) };
    expect(stepsOf({ ca, roles: nodeIs(old, bundle) })).toEqual([]);
    const gone = { ...bundle, certificate: undefined };
    expect(stepsOf({ ca, roles: nodeIs(gone, bundle) })).toEqual([["node", "next", "it could not be read"]]);
    const issued = { ...bundle, certificate: certificateOf(1, "a2") };
    expect(stepsOf({ ca, roles: nodeIs(issued, bundle) })).toEqual([]);
  });

  const aged = caOf("a1", 2434);
  const bundled = (since: number) => all({ bundle: [aged, A2], bundleSinceMs: NOW_MS - since });
  test.each<[string, Partial<CertificateObservation>, boolean, string | undefined]>([
    [
      "gets a successor after two thirds of its lifetime",
      { ca: known({ current: aged }), roles: all({ bundle: [aged] }) },
      true,
      "stage",
    ],
    [
      "gets no successor before two thirds of its lifetime",
      { ca: known({ current: caOf("a1", 2433) }) },
      true,
      undefined,
    ],
    ["is not replaced while a CA bundle lacks the new CA", { ca: known({ current: aged, next: A2 }) }, true, undefined],
    [
      "is not replaced until every CA bundle has contained the new CA for a day",
      { ca: known({ current: aged, next: A2 }), roles: bundled(DAY_MS - 1) },
      true,
      undefined,
    ],
    [
      "is replaced once every CA bundle has contained the new CA for a day",
      { ca: known({ current: aged, next: A2 }), roles: bundled(DAY_MS) },
      true,
      "switch",
    ],
    [
      "is not replaced until etcd has restarted with the new bundle",
      { ca: known({ current: aged, next: A2 }), roles: bundled(DAY_MS) },
      false,
      undefined,
    ],
    [
      "keeps its predecessor during the overlap period",
      { ca: known({ current: A2, previous: aged, previousUntilMs: NOW_MS + 1 }), roles: bundled(DAY_MS) },
      true,
      undefined,
    ],
    [
      "keeps its predecessor after the overlap period if certificates still depend on it",
      { ca: known({ current: A2, previous: aged, previousUntilMs: NOW_MS }), roles: bundled(DAY_MS) },
      true,
      undefined,
    ],
    [
      "drops its predecessor after the overlap period once all certificates are reissued",
      {
        ca: known({ current: A2, previous: aged, previousUntilMs: NOW_MS }),
        roles: all({ bundle: [aged, A2], certificate: certificateOf(1, "a2") }),
      },
      true,
      "drop",
    ],
    [
      "is replaced when it has expired, even if CA bundles lack the new CA",
      { ca: known({ current: caOf("a1", 3651), next: A2 }) },
      false,
      "switch",
    ],
  ])("%s", (_, observation, isBundleLoaded, kind) => {
    expect(plan(observation, isBundleLoaded).ca?.kind).toBe(kind);
  });

  test("stays trusted for one certificate lifetime plus a day after a new CA takes over", () => {
    expect(plan({ ca: known({ current: aged, next: A2 }), roles: bundled(DAY_MS) }).ca).toEqual({
      kind: "switch",
      version: "7",
      previousUntilMs: NOW_MS + 91 * DAY_MS,
    });
  });

  test.each<[string, Partial<CertificateObservation>, string]>([
    ["malformed", { ca: { kind: "Malformed", message: "Secret a: ca.key is missing" } }, "ca.key is missing"],
    [
      "expired",
      { ca: known({ current: caOf("a1", 3651) }), roles: all({ certificate: certificateOf(95) }) },
      "expired at 2029-12-31",
    ],
    ["not valid yet", { ca: known({ current: caOf("a1", -1) }) }, "not valid before 2030-01-02"],
    ["not the issuer of the current certificates", { ca: known({ current: A2 }) }, "did not issue the certificates"],
  ])("is refused, not replaced, if it is %s", (_, observation, message) => {
    expect(plan(observation)).toMatchObject({
      ca: undefined,
      steps: [],
      result: { kind: "Wait", reason: "CertificatesInvalid", message: expect.stringContaining(message) },
    });
  });

  test("reports FieldConflict if its Secret or a role's Secret has another owner", () => {
    const foreign = { kind: "Foreign", message: "is not of this PikaCluster" } as const;
    for (const observation of [{ ca: foreign }, { roles: [{ role: "node", ...foreign } as const] }]) {
      expect(plan(observation)).toMatchObject({ steps: [], result: { reason: "FieldConflict" } });
    }
  });
});

describe("reissuing a certificate", () => {
  test.each<[string, Partial<KnownCertificate>, string | undefined]>([
    [
      "two thirds of the lifetime have passed",
      { certificate: certificateOf(60) },
      "two thirds of its lifetime had passed",
    ],
    ["just under two thirds of the lifetime have passed", { certificate: certificateOf(59.9) }, undefined],
    ["expired", { certificate: certificateOf(91) }, "it was expired or not valid yet"],
    ["not valid yet", { certificate: certificateOf(-1) }, "it was expired or not valid yet"],
    ["malformed", { certificate: undefined }, "it could not be read"],
    ["issued by another CA", { certificate: { ...certificateOf(1), issuer: undefined } }, "another CA had issued it"],
    ["the certificate's names have changed", { certificate: certificateOf(1, "a1", "others") }, "its names changed"],
  ])("happens only when needed: %s", (_, over, why) => {
    expect(stepsOf({ roles: nodeIs(over) })).toEqual(why === undefined ? [] : [["node", "current", why]]);
  });

  test("uses the current CA after a rotation", () => {
    const ca = known({ current: A2, previous: A1, previousUntilMs: NOW_MS + DAY_MS });
    const roles = nodeIs({ certificate: certificateOf(1, "a2"), bundle: [A1, A2] }, { bundle: [A1, A2] });
    expect(stepsOf({ ca, roles }).map(([name, issuer]) => [name, issuer])).toEqual([
      ["etcd", "current"],
      ["manager", "current"],
      ["operator", "current"],
    ]);
  });

  test("never extends it beyond the CA's expiry, and is skipped if the certificate already expires with the CA", () => {
    const current = caOf("a1", 3640);
    const ca = known({ current, next: A2 });
    const bundle = { bundle: [current, A2], bundleSinceMs: NOW_MS };
    const [step] = plan({ ca, roles: nodeIs({ ...bundle, certificate: undefined }, bundle) }).steps;
    expect(step?.notAfterMs).toBe(current.notAfterMs);
    const short = { ...certificateOf(80), notAfterMs: current.notAfterMs };
    expect(stepsOf({ ca, roles: nodeIs({ ...bundle, certificate: short }, bundle) })).toEqual([]);
  });

  test("keeps the cluster ready unless the old certificate has expired", () => {
    expect(plan({ roles: nodeIs({ certificate: certificateOf(61) }) }).result).toEqual({ kind: "Complete" });
    expect(plan({ roles: nodeIs({ certificate: certificateOf(91) }) }).result).toMatchObject({ reason: "Creating" });
  });
});

test("a manually edited CA bundle is rewritten, and its timestamp is reset to now", () => {
  for (const bundle of [[], [A2], [A1, A1], undefined]) {
    const [step] = plan({ roles: nodeIs({ bundle }) }).steps;
    expect(step).toMatchObject({ role: "node", bundleSinceMs: NOW_MS, version: "3" });
  }
});

/**
 * Validates a PikaCluster. Each fault names the fields whose edit may have caused it. Pure.
 * - A held level or an engine that the cluster's version lacks is `NotSupported`.
 * - A version that the operator does not know, or to which the cluster cannot roll, is `UnsupportedVersion`.
 * - An invalid option or an unusable memory limit is `InvalidSpec`.
 * - A missing or malformed Secret makes the reconcile wait.
 */

import { findLevelFaults } from "../../../api/v1alpha1/cluster/level-faults.ts";
import { findConfigFault } from "../../../api/v1alpha1/cluster/node-config.ts";
import { findPasswordFault } from "../../../api/v1alpha1/secret.ts";
import { secretNames } from "../../../resources/child-names.ts";
import { ADMIN_KEY } from "../../../resources/configuration.ts";
import type { ClusterObservation, ClusterSpec, UserSecret } from "../../core/cluster-observation.ts";
import { findNewUnusableLimit } from "../../core/memory-limits.ts";
import { isUnsupported } from "../../core/old-version.ts";
import type { OperatorSettings } from "../../core/settings.ts";
import { type Blocker, COMPLETE, fail, type TaskResult, waitFor } from "../../core/task.ts";
import { findClientTlsBlocker } from "../../tls/core/client-tls.ts";
import { findExposureFault } from "../../tls/core/default-mode.ts";
import { findPemFault } from "../../tls/core/pem-fault.ts";
import { readAdminPasswords } from "./admin-passwords.ts";
import { findSpecFault } from "./external-addresses.ts";
import { findOpenTablesFault } from "./open-tables.ts";
import { findRollingFault, findVersionFault, releaseOf } from "./release.ts";
import { describeRefused, partOf, type SpecFault } from "./spec-parts.ts";

const ENGINE_FIELD = "nodes.storage.engine";

type Declared = Pick<ClusterObservation, "live" | "spec">;

/** The fields that name Secrets which the cluster needs. */
export const SECRET_FIELDS = ["auth", "tls", "etcd"];

/** Returns the first error that can be found in the spec's fields, without reading Secrets. */
export function findFieldFault(declared: Declared, settings: OperatorSettings): SpecFault | undefined {
  const { spec } = declared;
  const blame = (reason: Parameters<typeof fail>[0], message: string | undefined, suspects: readonly string[]) =>
    message === undefined ? undefined : { blocker: fail(reason, message), suspects };
  const { version } = releaseOf(declared, settings);
  // A version that is too old may have a lower level and LevelDB. Refusing them would keep the cluster from being suspended.
  const isOld = isUnsupported(version);
  const [held] = isOld ? [] : findLevelFaults(spec, version);
  const option = findConfigFault(spec.nodes.config, settings.nodeOptions);
  const limit = findNewUnusableLimit(declared);
  return (
    blame("UnsupportedVersion", findVersionFault(declared, settings), ["version"]) ??
    (held && blame("NotSupported", `spec.${held.field}: ${held.reason}`, [held.field, "version"])) ??
    blame("NotSupported", isOld ? undefined : findEngineFault(spec, version), [ENGINE_FIELD, "version"]) ??
    (option && blame("InvalidSpec", `spec.nodes.config.${option.option} ${option.message}`, ["nodes.config"])) ??
    blame("InvalidSpec", findSpecFault(declared), [
      "service.announce",
      "nodes.zones",
      "nodes.replicas",
      "nodes.maxReplicas",
    ]) ??
    (limit && blame("InvalidSpec", limit.message, [partOf(limit.path)]))
  );
}

/**
 * Returns the first error that depends on the observed state: an upgrade or exposure that must wait, or an unusable Secret that the spec names.
 * The administrator's Secret is checked last, because no pod needs it.
 */
export function findObservedFault(observation: ClusterObservation): SpecFault | undefined {
  const blame = (blocker: Blocker | undefined, field: string) => blocker && { blocker, suspects: [field] };
  return (
    blame(findRollingFault(observation) ?? findOpenTablesFault(observation), "version") ??
    blame(findClientTlsBlocker(observation), "tls") ??
    blame(findExposureFault(observation), "service") ??
    blame(findEtcdSecretFault(observation), "etcd") ??
    blame(findAdminSecretFault(observation), "auth")
  );
}

export interface Validity {
  readonly result: TaskResult;
  /** Whether the spec can be applied. This can be true while `result` reports a refused edit, because the rest is still applied. */
  readonly isUsable: boolean;
}

export function validateCluster(observation: ClusterObservation, settings: OperatorSettings): Validity {
  const fault = findFieldFault(observation, settings) ?? findObservedFault(observation);
  // A bad admin Secret does not block a cluster that has already run, because its managers keep the last password.
  const isUsable = !fault || (fault.suspects.includes("auth") && observation.live.status?.epoch !== undefined);
  const refused = describeRefused(observation.refused);
  return { result: (isUsable ? (refused ?? fault?.blocker) : fault?.blocker) ?? COMPLETE, isUsable };
}

function findEngineFault(spec: ClusterSpec, version: string): string | undefined {
  if (spec.nodes.storage.engine !== "LevelDB") return undefined;
  return `spec.${ENGINE_FIELD}: nodes of ${version} have only RocksDB: set this field to RocksDB, or remove it`;
}

interface Needed {
  readonly field: string;
  readonly name: string;
  readonly keys: readonly string[];
}

/** The Secrets that the spec names, with the keys that they must have. */
export function neededSecrets(spec: ClusterSpec): Needed[] {
  const { auth, etcd } = spec;
  const needed: Needed[] = [];
  const admin = auth?.adminSecretRef;
  if (admin) needed.push({ field: "spec.auth.adminSecretRef", name: admin.name, keys: [admin.key] });
  const tls = etcd?.external?.tlsSecretRef;
  if (tls) needed.push({ field: "spec.etcd.external.tlsSecretRef", name: tls.name, keys: ["ca.crt"] });
  const login = etcd?.external?.authSecretRef;
  if (login) {
    needed.push({ field: "spec.etcd.external.authSecretRef", name: login.name, keys: ["username", "password"] });
  }
  return needed;
}

function findMissingSecret({ spec, userSecrets }: ClusterObservation, part: string): Blocker | undefined {
  for (const { field, name, keys } of neededSecrets(spec).filter(({ field }) => field.startsWith(`spec.${part}.`))) {
    const secret = userSecrets.get(name);
    if (secret === undefined) return waitFor("SecretNotFound", `${field}: there is no Secret ${name}`);
    const missing = keys.find((key) => (secret[key] ?? "") === "");
    if (missing) return waitFor("SecretNotFound", `${field}: Secret ${name} has no value for the key ${missing}`);
  }
  return undefined;
}

function findEtcdSecretFault(observation: ClusterObservation): Blocker | undefined {
  const missing = findMissingSecret(observation, "etcd");
  const tls = observation.spec.etcd?.external?.tlsSecretRef;
  if (missing || !tls) return missing;
  const torn = findTlsFault(observation.userSecrets.get(tls.name) ?? {});
  return torn ? waitFor("SecretInvalid", `spec.etcd.external.tlsSecretRef: in Secret ${tls.name} ${torn}`) : undefined;
}

function findAdminSecretFault(observation: ClusterObservation): Blocker | undefined {
  if (!observation.spec.auth?.adminSecretRef) return findOwnPasswordFault(observation);
  const fault = readAdminPasswords(observation)?.fault;
  return (
    findMissingSecret(observation, "auth") ??
    (fault && waitFor(fault.reason, `spec.auth.adminSecretRef: ${fault.message}`))
  );
}

/** Validates the admin password that the operator generated, because a user may have edited its Secret. */
function findOwnPasswordFault(observation: ClusterObservation): Blocker | undefined {
  const { live, adminSecret } = observation;
  if (adminSecret === undefined) return undefined;
  const where = `the value of ${ADMIN_KEY} in Secret ${secretNames.admin(live.metadata.name ?? "")} (delete it to get a new one)`;
  const fault = findPasswordFault(Buffer.from(adminSecret, "base64").toString("utf8"));
  const message = fault ? `${where} ${fault}` : readAdminPasswords(observation)?.fault?.message;
  return message === undefined ? undefined : waitFor("SecretInvalid", message);
}

/**
 * Validates the TLS Secret of an external etcd. If the Secret is malformed, a starting manager would exit, and a running manager
 * would ignore the change.
 */
function findTlsFault(secret: NonNullable<UserSecret>): string | undefined {
  const texts = ["ca.crt", "tls.crt", "tls.key"].map((key) =>
    Buffer.from(secret[key] ?? "", "base64").toString("latin1"),
  );
  const [ca = "", certificate = "", key = ""] = texts;
  if ((certificate === "") !== (key === "")) {
    const [lacking, given] = certificate === "" ? ["tls.crt", "tls.key"] : ["tls.key", "tls.crt"];
    return `${lacking} is missing: it is required together with ${given}`;
  }
  const faults = [
    ["ca.crt", findPemFault(ca, "certificate")],
    ...(certificate === ""
      ? []
      : [
          ["tls.crt", findPemFault(certificate, "certificate")],
          ["tls.key", findPemFault(key, "private key")],
        ]),
  ];
  const [name, fault] = faults.find(([, found]) => found !== undefined) ?? [];
  return fault && `${name} ${fault}`;
}

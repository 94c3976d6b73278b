/**
 * Decides on the password of a table whose spec has neither `passwordSecretRef` nor `access` (docs/operator.md, "Generated
 * passwords"). Pure. Invariants:
 * - The operator never creates such a table without a password.
 * - A generated Secret is written only while the managers lack its table, or have it with `access: Open`.
 * - A generated Secret never replaces a password that the table got from elsewhere.
 */

import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { decodeValues, readPasswords } from "../../../api/v1alpha1/passwords.ts";
import { declaresAccess } from "../../../api/v1alpha1/table/access.ts";
import { hasHeardNodes } from "../../../api/v1alpha1/table/eviction-guard.ts";
import { generatedPasswordRef } from "../../../api/v1alpha1/table/password-ref.ts";
import type { Secret } from "../../../kube/secret-reader.ts";
import { CLUSTER_ID, GENERATED_FOR } from "../../../resources/child-names.ts";
import { BLOCKED_RETRY_MS, type Blocker, retry } from "../../core/task.ts";
import { findConflict } from "./successor.ts";
import {
  awaitsPromotion,
  awaitsRestore,
  knownTableOf,
  passwordRefOf,
  type TableObservation,
  type TableStatus,
  tableNameOf,
} from "./table-observation.ts";

export type PasswordStep =
  /** The table keeps what the managers have stored. */
  | { readonly kind: "Keep" }
  /** The table uses the generated Secret as it is. */
  | { readonly kind: "Use" }
  /** The Secret is recorded as this PikaTable's, and gets a new password if `isRenewed`. Then the table uses it. */
  | { readonly kind: "Write"; readonly isRenewed: boolean }
  /** The table needs a generated password, and cannot have one now. */
  | { readonly kind: "Wait"; readonly blocker: Blocker };

/** Whether the table may use a generated Secret, so that it has to be read. An existing open table costs no request. */
export function mayUseGenerated(observation: TableObservation): boolean {
  const { live, spec, siblings } = observation;
  if (declaresAccess(spec) || findConflict(live, siblings)) return false;
  const hasPassword = (knownTableOf(observation)?.spec.passwordHashes.length ?? 0) > 0;
  return wasInUse(observation) || hasPassword || needsNewPassword(observation);
}

/** Whether the table is about to be created, or has just lost `access: Open`. A standby must get its source's password instead. */
export function needsNewPassword(observation: TableObservation): boolean {
  const { live, cluster, manager } = observation;
  if (manager.kind !== "Leads" || manager.clusterId !== cluster?.status?.clusterID) return false;
  if (cluster.metadata.deletionTimestamp !== undefined) return false;
  const known = knownTableOf(observation);
  return known ? known.spec.access === "Open" : !awaitsPromotion(live);
}

export function wasInUse({ live }: TableObservation): boolean {
  return live.status?.generatedSecret?.inUse === true;
}

/** @param secret the Secret that has the name of the table's generated one. */
export function planPassword(
  observation: TableObservation,
  secret: Secret | undefined,
  hashPassword: (password: string) => string,
): PasswordStep {
  const ref = generatedPasswordRef({ metadata: observation.live.metadata, spec: observation.spec });
  const { passwords } = readPasswords(ref, () => decodeValues(secret?.data));
  if (needsNewPassword(observation)) return planNewPassword(observation, secret, passwords !== undefined);
  // The status tells an edited Secret from a stale one. A PikaTable that adopts the table has none, and compares the passwords.
  const stored = knownTableOf(observation)?.spec.passwordHashes ?? [];
  const isStored = passwords?.some((password) => stored.includes(hashPassword(password))) ?? false;
  return secret && (wasInUse(observation) || isStored) ? { kind: "Use" } : { kind: "Keep" };
}

function planNewPassword(observation: TableObservation, secret: Secret | undefined, isFilled: boolean): PasswordStep {
  const { live, cluster } = observation;
  if (!secret) return planRenewal(observation);
  const { name, annotations = {}, deletionTimestamp } = secret.metadata;
  if (deletionTimestamp !== undefined)
    return { kind: "Wait", blocker: retry("Terminating", `Secret ${name} is being deleted`) };
  if (annotations[GENERATED_FOR] === undefined) {
    const message = `Secret ${name} was created by somebody else, and the table's generated password needs that name: delete it, or name it in spec.passwordSecretRef`;
    return { kind: "Wait", blocker: retry("FieldConflict", message, BLOCKED_RETRY_MS) };
  }
  if (!isFilled) return planRenewal(observation);
  const isOfCluster = annotations[CLUSTER_ID] === cluster?.status?.clusterID;
  if (isOfCluster && (annotations[GENERATED_FOR] === live.metadata.uid || wasInUse(observation)))
    return { kind: "Use" };
  return isRestoredInPlace(observation) ? { kind: "Write", isRenewed: false } : planRenewal(observation);
}

/** Managers with restored metadata can lack a table until the nodes report it, and a new password would lock out its clients. */
function planRenewal({ manager }: TableObservation): PasswordStep {
  if (manager.kind === "Leads" && hasHeardNodes(manager.status)) return { kind: "Write", isRenewed: true };
  return { kind: "Wait", blocker: retry("Applying", "waiting for a node to report whether it has the table") };
}

function isRestoredInPlace({ live, spec }: TableObservation): boolean {
  const name = tableNameOf(live);
  return awaitsRestore(live) && (spec.restore?.table ?? name) === name;
}

/** Whether the table keeps a stored password that no Secret is known to have. */
export function isPasswordUnknown(observation: TableObservation, known: TableReply | undefined): boolean {
  if (!known || observation.spec.access === "Open" || passwordRefOf(observation)) return false;
  return known.spec.passwordHashes.length > 0;
}

/** Computes `status.generatedSecret`. It stays when the table gets another password, and so does its default connection Secret. */
export function generatedSecretPartOf(observation: TableObservation): Pick<TableStatus, "generatedSecret"> {
  const { live, spec, isPasswordGenerated = false } = observation;
  if (!isPasswordGenerated && live.status?.generatedSecret === undefined) return {};
  const { name } = generatedPasswordRef({ metadata: live.metadata, spec });
  return { generatedSecret: { name, inUse: isPasswordGenerated } };
}

/** Returns the name of the table's own connection Secret, or "" if it has none. */
export function connectionSecretOf(observation: TableObservation): string {
  const { live, spec } = observation;
  const hasDefault = generatedSecretPartOf(observation).generatedSecret !== undefined;
  return spec.connectionSecret ?? (hasDefault ? `${live.metadata.name}-connection` : "");
}

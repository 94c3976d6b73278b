/**
 * Plans the passwords, users and quota of a PikaTable to send to the managers, and lists the refused fields. Pure.
 * Invariant: an error elsewhere in the spec never delays a change to a user or a password,
 * because that change may be a revocation.
 */

import { dropAbsent, isSameData } from "../../../../node/base/plain-data.ts";
import type { TableDeclaration, TableReply } from "../../../../node/meta/api/manager-api.ts";
import { decodeValues, type Passwords, readPasswords } from "../../../api/v1alpha1/passwords.ts";
import {
  convertFeatures,
  describeFieldFault,
  type FieldFault,
  type TableFeatures,
} from "../../../api/v1alpha1/table/features.ts";
import { canonicalJson } from "../../../kube/core/intent.ts";
import { type Blocker, fail, waitFor } from "../../core/task.ts";
import { type HeldQuotaPlan, planHeldQuota } from "./held-quota.ts";
import { passwordRefOf, type TableObservation } from "./table-observation.ts";

export interface UsersPlan {
  readonly features: TableFeatures;
  /** The refused fields, in the order of the spec. */
  readonly faults: readonly (Blocker & { readonly field: string })[];
  /** The error in `spec.quota`, if any. It blocks the creation of a new table, which must not start without its limit. */
  readonly quotaFault: Blocker | undefined;
  /** A quota change that waits for the user's confirmation. Until then it is not sent to the managers, and `faults` reports it. */
  readonly heldQuota: HeldQuotaPlan | undefined;
  /** The passwords by user name. A user is included only once the managers have its current passwords. */
  readonly storedPasswords: ReadonlyMap<string, Passwords>;
  /** The hashes of the table's own passwords. Undefined while its Secret cannot be used, and empty without a Secret. */
  readonly passwordHashes: string[] | undefined;
  /** The table's own passwords. Undefined until the managers have stored them, and while they keep others. */
  readonly storedTablePasswords: readonly string[] | undefined;
}

/** Reads the table's own passwords from its Secret. The list is empty if it has no such Secret. */
export function readTablePasswords(observation: TableObservation): {
  readonly passwords: readonly string[];
  readonly fault?: Blocker;
} {
  const { spec, password, unreadable, generatedFault } = observation;
  const subject = spec.passwordSecretRef ? "spec.passwordSecretRef" : "the generated password";
  const refuse = (why: Blocker) => ({ passwords: [], fault: { ...why, message: `${subject}: ${why.message}` } });
  if (generatedFault?.isNeeded) return refuse(generatedFault.blocker);
  const ref = passwordRefOf(observation);
  if (!ref) return { passwords: [] };
  const { passwords, fault } = readPasswords(ref, () => decodeValues(password));
  return fault ? refuse(unreadable?.get(ref.name) ?? waitFor(fault.reason, fault.message)) : { passwords };
}

export function planUsers(
  observation: TableObservation,
  known: TableReply | undefined,
  hashPassword: (password: string) => string,
): UsersPlan {
  const { spec, userSecrets } = observation;
  const lookup = (name: string) => decodeValues(userSecrets?.get(name));
  const { features, faults, passwords } = convertFeatures(spec, { lookup, hashPassword, stored: known?.spec });
  const hashesOf = (name: string, { users }: TableFeatures) =>
    users?.find((user) => user.name === name)?.passwordHashes.join();
  const stored = isOwn(observation, known)
    ? [...passwords].filter(([name]) => hashesOf(name, known.spec) === hashesOf(name, features))
    : [];
  const quotaFault = faults.find(({ path }) => path[0] === "quota");
  const own = readTablePasswords(observation);
  const passwordHashes = own.fault ? undefined : own.passwords.map((password) => hashPassword(password));
  const isStored = isOwn(observation, known) && isSameData(known.spec.passwordHashes, passwordHashes);
  const heldQuota = planHeldQuota(observation, known, features.quota);
  return {
    passwordHashes,
    storedTablePasswords: isStored ? own.passwords : undefined,
    features: heldQuota ? dropAbsent({ ...features, quota: heldQuota.quota }) : features,
    faults: [
      ...faults.map((fault) => ({ ...judgeFault(fault, observation), field: fault.path.join(".") })),
      ...(heldQuota ? [{ ...heldQuota.fault, field: "quota" }] : []),
    ],
    heldQuota,
    quotaFault: quotaFault && judgeFault(quotaFault, observation),
    storedPasswords: new Map(stored),
  };
}

/**
 * Plans an update of only the credentials, for when the rest of the spec cannot be applied.
 * Returns up to two requests, to be tried in order:
 * 1. Set the table's password and the desired users.
 * 2. Set the table's password, and only remove the deleted users.
 *    This works even if the managers refuse the desired users as too large.
 *
 * Returns no request if the users and the password are up to date.
 */
export function planCredentialsOnly(
  observation: TableObservation,
  known: TableReply | undefined,
  { features, passwordHashes }: UsersPlan,
): TableDeclaration[] {
  if (!isOwn(observation, known)) return [];
  const { users: stored = [], ...rest } = known.spec;
  // This fallback exists to revoke access. If the managers store no users for the table, there are none to revoke.
  const wanted = stored.length === 0 ? [] : (features.users ?? []);
  const remaining = stored.filter(({ name }) => wanted.some((user) => user.name === name));
  const specs = [wanted, remaining].map(
    (users) =>
      dropAbsent({
        ...rest,
        // This fallback may change the table's password, but never removes it. The user may have meant to replace the password with a
        // setting that was refused, which would leave the table unprotected. A removal can wait, because it revokes no access.
        ...(passwordHashes?.length && { passwordHashes, access: undefined }),
        ...(users.length > 0 && { users }),
      }) as TableDeclaration["spec"],
  );
  const distinct = new Map(specs.map((spec) => [canonicalJson(spec), spec]));
  distinct.delete(canonicalJson(known.spec));
  const intent = { owner: known.owner, generation: observation.live.metadata.generation ?? 0 };
  return [...distinct.values()].map((spec) => ({ ...intent, spec }));
}

export function isOwn(
  { live, cluster, manager }: TableObservation,
  known: TableReply | undefined,
): known is TableReply {
  const isRightCluster = manager.kind === "Leads" && manager.clusterId === cluster?.status?.clusterID;
  return isRightCluster && known !== undefined && known.owner === live.metadata.uid;
}

function judgeFault(fault: FieldFault, { spec, unreadable }: TableObservation): Blocker {
  if (fault.reason === "InvalidSpec") return fail(fault.reason, describeFieldFault(fault));
  const forbidden = unreadable?.get(spec.users?.[Number(fault.path[1])]?.passwordSecretRef.name ?? "");
  if (forbidden) return { ...forbidden, message: describeFieldFault({ ...fault, message: forbidden.message }) };
  return waitFor(fault.reason, describeFieldFault(fault));
}

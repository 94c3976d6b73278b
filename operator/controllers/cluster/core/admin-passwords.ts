/** The administrator's passwords, from the Secret that the spec names or from the one that the operator generates. Pure. */

import { decodeValues, type PasswordsResult, previousKeyOf, readPasswords } from "../../../api/v1alpha1/passwords.ts";
import { secretNames } from "../../../resources/child-names.ts";
import { ADMIN_KEY } from "../../../resources/configuration.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";

/** Reads the administrator's passwords. Returns undefined while the generated Secret has no password yet. */
export function readAdminPasswords(observation: ClusterObservation): PasswordsResult | undefined {
  const { live, spec, userSecrets, adminSecret, previousAdminSecret = "" } = observation;
  const ref = spec.auth?.adminSecretRef;
  if (ref) return readPasswords(ref, (name) => decodeValues(userSecrets.get(name)));
  if (adminSecret === undefined) return undefined;
  const values = decodeValues({ [ADMIN_KEY]: adminSecret, [previousKeyOf(ADMIN_KEY)]: previousAdminSecret });
  return readPasswords({ name: secretNames.admin(live.metadata.name ?? ""), key: ADMIN_KEY }, () => values);
}

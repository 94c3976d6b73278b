/**
 * Builds the condition `PasswordDoubtful`. It is present while a password has characters that were probably not intended, such as
 * a trailing space. The password is still used unchanged. Pure.
 */

import { findPasswordDoubt } from "../../../../node/base/text/password-doubt.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { secretNames } from "../../../resources/child-names.ts";
import { ADMIN_KEY } from "../../../resources/configuration.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import { passwordRefOf, type TableObservation } from "../../table/core/table-observation.ts";

/** Reports the first doubtful password of the table or its users. */
export function judgeTablePasswords(observation: TableObservation): Condition[] {
  const { spec, password, userSecrets } = observation;
  const ref = passwordRefOf(observation);
  const field = spec.passwordSecretRef ? "spec.passwordSecretRef: " : "";
  const own = ref ? judgePassword(`${field}the value of ${ref.key} in Secret ${ref.name}`, password?.[ref.key]) : [];
  const ofUsers = (spec.users ?? []).flatMap(({ passwordSecretRef: { name, key } }, index) =>
    judgePassword(
      `spec.users[${index}].passwordSecretRef: the value of ${key} in Secret ${name}`,
      userSecrets?.get(name)?.[key],
    ),
  );
  return [...own, ...ofUsers].slice(0, 1);
}

export function judgeAdminPassword({ live, spec, adminSecret, userSecrets }: ClusterObservation): Condition[] {
  const ref = spec.auth?.adminSecretRef;
  if (!ref)
    return judgePassword(
      `the value of ${ADMIN_KEY} in Secret ${secretNames.admin(live.metadata.name ?? "")}`,
      adminSecret,
    );
  const where = `spec.auth.adminSecretRef: the value of ${ref.key} in Secret ${ref.name}`;
  return judgePassword(where, userSecrets.get(ref.name)?.[ref.key]);
}

function judgePassword(where: string, encoded = ""): Condition[] {
  const found = findPasswordDoubt(Buffer.from(encoded, "base64").toString("utf8"));
  if (found === undefined) return [];
  return [makeCondition("PasswordDoubtful", true, { reason: "PasswordDoubtful", message: `${where} ${found}` })];
}

/**
 * Plans what a team's Secret gets once both sides have consented. Pure.
 * A password is delivered only if the managers have it for this PikaTable, and it is generated or its Secret is annotated as this table's.
 * Without that annotation, whoever may edit a PikaTable could name any Secret in `passwordSecretRef` and receive its value.
 */

import { PASSWORD_OF, passwordOwnerOf } from "../../../api/v1alpha1/table/delivery.ts";
import type { Why } from "../../core/conditions.ts";
import { entriesOf, guardOf, type Login, withKeptPassword } from "../../table/core/plan-binding.ts";
import { type TableObservation, tableNameOf } from "../../table/core/table-observation.ts";
import { planEmptying, planFilling, readDelivered, type SecretChanges, type TeamSecret } from "./team-secret.ts";

export interface DeliveryFacts {
  readonly secret: TeamSecret;
  readonly source: string;
  /** The `ca.crt` of the certificate that nodes present to clients. Undefined without TLS. */
  readonly ca: string | undefined;
}

export interface DeliveryPlan {
  readonly changes: SecretChanges;
  /** Why the Secret will not hold the current login after the changes. */
  readonly fault?: Why;
}

export function planDelivery(
  observation: TableObservation,
  login: Login,
  { secret, source, ca }: DeliveryFacts,
): DeliveryPlan {
  const fill = (one: Login) => planFilling(secret, source, entriesOf(observation, one, { ca, before: secret.texts }));
  if (!login.passwords) {
    // A filled Secret keeps its password, but still needs a new CA.
    const kept = withKeptPassword(login, readDelivered(secret, source));
    const message = "the cluster does not have this password from this PikaTable yet; the other conditions say why";
    return { changes: kept ? fill(kept).changes : {}, fault: { reason: "Pending", message } };
  }
  const refusal = findPasswordRefusal(observation, login);
  if (refusal)
    return { changes: planEmptying(secret, source), fault: { reason: "PasswordNotShared", message: refusal } };
  const { changes, taken } = fill(login);
  if (taken.length === 0) return { changes };
  const message = `the Secret has keys that the operator did not write: remove ${taken.join(", ")}`;
  return { changes, fault: { reason: "FieldConflict", message } };
}

function findPasswordRefusal(observation: TableObservation, { user, ref }: Login): string | undefined {
  if (!ref || (user === undefined && observation.isPasswordGenerated)) return undefined;
  const { live, spec, passwordOwners } = observation;
  const leak = guardOf(observation)(ref);
  if (leak) return leak;
  const owner = passwordOwnerOf(spec.clusterRef.name, tableNameOf(live));
  const owners = passwordOwners?.get(ref.name)?.split(",") ?? [];
  if (owners.some((each) => each.trim() === owner)) return undefined;
  return `the password's Secret ${ref.name} does not have the annotation ${PASSWORD_OF}=${owner}`;
}

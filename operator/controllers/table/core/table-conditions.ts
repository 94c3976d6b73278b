/**
 * Builds the parts of a PikaTable's status that describe its password, its users and its quota.
 * The conditions are omitted unless they are True. Pure.
 */

import { formatMoment } from "../../../../node/base/text/format-time.ts";
import { andMore } from "../../../../node/base/text/list-some.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { findVerifiedPercent } from "../../../../node/meta/reports/quota-report.ts";
import { declaresAccess } from "../../../api/v1alpha1/table/access.ts";
import { PASSWORD_UNKNOWN } from "../../../api/v1alpha1/table/password-ref.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { makeCondition } from "../../core/conditions.ts";
import { keepConditions, type Report } from "../../core/health/notices.ts";
import { sizeText } from "../../status/core/usage.ts";
import { isPasswordUnknown } from "./plan-password.ts";
import type { TablePlan } from "./plan-table.ts";
import { passwordRefOf, type TableObservation, type TableStatus } from "./table-observation.ts";

export const FIELDS_REFUSED = "FieldsRefused";
export const ACCESS_AT_RISK = "AccessAtRisk";

const MAX_LISTED_FAULTS = 10;

export function reportUsers(observation: TableObservation, { users, known }: TablePlan): Report {
  const { live, spec } = observation;
  const conditions: Condition[] = [];
  const faults = users?.faults ?? [];
  if (faults[0]) {
    const lines = faults.slice(0, MAX_LISTED_FAULTS).map(({ message }) => message);
    lines.push(...andMore(faults.length - lines.length));
    conditions.push(makeCondition(FIELDS_REFUSED, true, { reason: faults[0].reason, message: lines.join("\n") }));
  }
  // While the managers do not report the table, its previous condition says whether it has no stored password.
  const wasOpen = live.status?.conditions?.some(({ type }) => type === ACCESS_AT_RISK);
  const keepsNone = known ? known.spec.passwordHashes.length === 0 : wasOpen;
  if (spec.users?.length && (spec.access === "Open" || (!passwordRefOf(observation) && keepsNone))) {
    const remedy = spec.access ? "replace spec.access with spec.passwordSecretRef" : "set spec.passwordSecretRef";
    const message = `the table has users but no password, so anybody can log in as the table with all rights: ${remedy}`;
    conditions.push(makeCondition(ACCESS_AT_RISK, true, { reason: "NoTablePassword", message }));
  }
  // A new entry in `subjects` causes a new Warning event. Include the generation, so that the user is warned again if the field
  // is still refused after an edit.
  const subjects = faults.map(({ field }) => `${field} of generation ${live.metadata.generation}`);
  const notices = conditions
    .filter(({ type }) => type === FIELDS_REFUSED)
    .map(({ type, reason, message }) => ({ condition: type, reason, message, subjects }));
  return { conditions, notices };
}

/** Builds the condition `PasswordUnknown`. It keeps its previous value while no manager answers. */
export function reportUnknownPassword(observation: TableObservation, { users, known }: TablePlan): Report {
  const { live, spec, manager, generatedFault } = observation;
  if (manager.kind === "Unavailable" && !declaresAccess(spec))
    return keepConditions(live.status, (type) => type === PASSWORD_UNKNOWN);
  if (!users || !isPasswordUnknown(observation, known)) return { conditions: [] };
  const message = [
    "the table keeps its stored password, but the operator knows no Secret with it, so it cannot put it into a connection Secret",
    "Set spec.passwordSecretRef to a Secret with that password or a new one. Only spec.access: Open removes the password",
    ...(generatedFault ? [`The table's generated Secret cannot be checked: ${generatedFault.blocker.message}`] : []),
  ].join(". ");
  const why = { reason: PASSWORD_UNKNOWN, message } as const;
  return {
    conditions: [makeCondition(PASSWORD_UNKNOWN, true, why)],
    notices: [{ condition: PASSWORD_UNKNOWN, ...why, subjects: [] }],
  };
}

/** The progress of a size verification is rounded down to this step, so that it causes few writes of the status. */
const VERIFIED_STEP_PERCENT = 5;

/**
 * Computes `status.quota`.
 * @param bytes the table's rounded size from the status, so that `status.quota` changes no more often than that size.
 */
export function quotaPartOf(
  { live, manager }: TableObservation,
  known: TableReply | undefined,
  bytes: number | undefined,
): Pick<TableStatus, "quota"> {
  if (manager.kind === "Unavailable") return live.status?.quota ? { quota: live.status.quota } : {};
  const maxBytes = known?.spec.quota?.maxBytes;
  if (known === undefined || maxBytes === undefined || bytes === undefined) return {};
  const startMs = known.quota?.evictionStartMs;
  const evictionStartTime = startMs === undefined ? live.status?.quota?.evictionStartTime : formatMoment(startMs);
  const percent = findVerifiedPercent(known);
  return {
    quota: {
      usedPercent: Math.round((100 * bytes) / maxBytes),
      summary: `${sizeText(bytes)}/${sizeText(maxBytes)}`,
      ...(percent !== undefined && { verifiedPercent: percent - (percent % VERIFIED_STEP_PERCENT) }),
      ...(evictionStartTime !== undefined && { evictionStartTime }),
    },
  };
}

/** The names of the users created by ACL SETUSER. The previous names are kept while the managers do not report the table. */
export function dynamicUsersPartOf(
  { live }: TableObservation,
  known: TableReply | undefined,
): Pick<TableStatus, "dynamicUsers"> {
  const dynamicUsers = known ? known.dynamicUsers : live.status?.dynamicUsers;
  return dynamicUsers?.length ? { dynamicUsers } : {};
}

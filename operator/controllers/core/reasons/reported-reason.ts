/**
 * Defines the type of a condition's or an event's reason.
 * A reason is either listed in this folder or reported by another process. Pure.
 */

import type { Reason } from "../../../diagnosis/reasons.ts";
import type { ConditionReason } from "./condition-types.ts";
import type { ReadyReason } from "./ready-reasons.ts";

/** A condition's reason or type that is not defined in this folder, but comes from a finding or from a manager's error code. */
export type ReportedName = string & { readonly brand: "ReportedName" };

export type AnyReason = ReadyReason | ConditionReason | Reason | ReportedName;

const NAME_PATTERN = /^[A-Z][A-Za-z0-9]{0,63}$/;

/**
 * Converts a finding's reason or a manager's error code to the `reason` of a condition.
 * A malformed code becomes `Failed`, because one invalid reason would make the API server refuse the whole status.
 */
export function reportedReason(code: string): ReportedName {
  return (NAME_PATTERN.test(code) ? code : "Failed") as ReportedName;
}

/** Marks a condition type from operator/diagnosis/reasons.ts as a `ReportedName`. */
export function reportedType(type: string): ReportedName {
  return type as ReportedName;
}

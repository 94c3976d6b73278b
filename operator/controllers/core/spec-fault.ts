/**
 * Reports a spec that the API server has accepted but the operator's schema refuses. This happens if the CRD cannot express a
 * check. It also happens if the CRD is newer than the operator, as after a rollback. Pure.
 */

import type { z } from "zod";
import { type Blocker, fail } from "./task.ts";

type Issue = z.ZodError["issues"][number];

/**
 * Whether the validation error is about a field or enum value that this operator does not know.
 * The API server has accepted that field or value, so the installed CRD must be newer than the operator.
 */
function isUnknown({ code }: Issue): boolean {
  return code === "unrecognized_keys" || code === "invalid_value";
}

export function isOfNewerCrd({ issues }: z.ZodError): boolean {
  return issues.some(isUnknown);
}

export function failOnSchema({ issues }: z.ZodError): Blocker {
  const unknown = issues.find(isUnknown);
  const issue = unknown ?? issues[0];
  const field = ["spec", ...(issue?.path ?? [])].join(".");
  const remedy = unknown
    ? "the CRD comes from a newer operator: upgrade the operator, or remove this field"
    : "correct or remove this field";
  return fail("InvalidSpec", `${field}: ${issue?.message ?? "it is not understood"}; ${remedy}`);
}

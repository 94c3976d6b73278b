/**
 * A spec that the API server has accepted and this program does not understand: its CRD is of a newer one, as after a
 * rollback. Nothing is done then: what an unknown field asks for must not be undone by who does not know it. Pure.
 */

import type { z } from "zod";
import { fail, type Unfinished } from "./task.ts";

export function strangeSpec({ issues: [issue] }: z.ZodError): Unfinished {
  const field = ["spec", ...(issue?.path ?? [])].join(".");
  const remedy = "the CRD comes from a newer operator: upgrade the operator, or remove this field";
  return fail("InvalidSpec", `${field}: ${issue?.message ?? "it is not understood"}; ${remedy}`);
}

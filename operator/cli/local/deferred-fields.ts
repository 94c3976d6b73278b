/**
 * Defers the fields of a spec that need a higher feature level than the cluster has.
 * - An existing cluster or table keeps the old value of a deferred field. All other changes are applied.
 * - A new table is not created yet, because it would lack a guarantee that its manifest asks for.
 *
 * This file needs no list of such fields, because the managers' error names the field and its level.
 */

import { isDeepStrictEqual } from "node:util";
import { codeOf } from "../../../node/base/errors.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import { type FieldLevel, readLevelRefusal, withStoredField } from "../../manager/core/field-levels.ts";

export interface DeferredField extends FieldLevel {
  /** The table whose spec has the field. Absent for a field of the cluster's spec. */
  readonly table?: string | undefined;
  /**
   * What happened to the rest of the spec:
   * - "applied": the other fields were applied.
   * - "unchanged": the whole old spec stays in force for now.
   * - "notCreated": the table is new, and is not created yet.
   */
  readonly rest: "applied" | "unchanged" | "notCreated";
}

/**
 * Sends the spec `wanted` to the managers by calling `put`. If they refuse a field because it needs a higher feature level, that
 * field is deferred: the spec is sent again with the field's old value.
 * @param stored the spec that the managers have now, or undefined if they have none.
 * @returns the deferred fields; empty if the whole spec was applied.
 */
export async function putOrDefer<Spec extends object>(
  wanted: Spec,
  stored: Spec | undefined,
  put: (spec: Spec) => Promise<unknown>,
): Promise<DeferredField[]> {
  const refused: FieldLevel[] = [];
  const finish = (rest: DeferredField["rest"]) => refused.map((field) => ({ ...field, rest }));
  for (let spec = wanted; ; ) {
    try {
      await put(spec);
      return finish("applied");
    } catch (error) {
      const later = readLevelRefusal(error);
      // A retry sends a mixed spec: old values for the deferred fields, and new values for the rest.
      // If that mix is invalid, the managers answer `NotSupported`. Then defer the whole change instead of failing.
      if (later === undefined && refused.length > 0 && codeOf(error) === "NotSupported") return finish("unchanged");
      if (later === undefined) throw error;
      if (!refused.some(({ field }) => field === later.field)) refused.push(later);
      if (stored === undefined) return finish("notCreated");
      const reduced = withStoredField(spec, stored, later.field);
      if (isDeepStrictEqual(reduced, spec)) return finish("unchanged");
      spec = reduced;
    }
  }
}

/** Returns the plan without the tables and logins whose creation was deferred until the feature level rises. */
export function withoutDeferredTables<Plan extends { readonly tables: readonly { readonly name: string }[] }>(
  plan: Plan,
  deferred: readonly DeferredField[],
): Plan {
  const missing = new Set(deferred.filter(({ rest }) => rest === "notCreated").map(({ table }) => table));
  const userless = new Set(deferred.filter(({ field }) => field === "users").map(({ table }) => table));
  const tables = plan.tables.filter(({ name }) => !missing.has(name));
  return { ...plan, tables: tables.map((table) => (userless.has(table.name) ? { ...table, logins: [] } : table)) };
}

const MEANWHILE: Readonly<Record<DeferredField["rest"], string>> = {
  applied: "all other fields are applied",
  unchanged: "no other change of it is applied before that",
  notCreated: "the table is created then",
};

const WHEN_APPLIED =
  "the feature level rises after ten healthy minutes, unless spec.featureLevel holds it; `pika up` then applies the waiting fields";

export function findDeferred(deferred: readonly DeferredField[]): Finding[] {
  return deferred.map(({ table, field, level, rest }) =>
    makeFinding("FieldDeferred", {
      title: `spec.${field} waits for feature level ${level}`,
      text: `${table === undefined ? "cluster" : `table ${table}`}: spec.${field} waits for feature level ${level}; ${MEANWHILE[rest]}`,
      remedy: WHEN_APPLIED,
      tables: table === undefined ? [] : [table],
    }),
  );
}

/** Returns a note for each deferred field, and a final note that says when the feature level rises. */
export function describeDeferred(deferred: readonly DeferredField[]): string[] {
  return deferred.length === 0 ? [] : [...findDeferred(deferred).map(({ text }) => text), WHEN_APPLIED];
}

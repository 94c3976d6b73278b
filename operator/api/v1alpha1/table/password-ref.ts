/**
 * Says which Secret holds the password of a PikaTable on Kubernetes: the one that the spec names, or the one that the operator
 * generated. Pure.
 */

import type { SecretKeyRef } from "../passwords.ts";
import { declaresAccess } from "./access.ts";

/** The condition of a table that keeps a password which no Secret is known to have. */
export const PASSWORD_UNKNOWN = "PasswordUnknown";

/** The part of a PikaTable that decides where its password is. */
export interface PasswordHolder {
  readonly metadata: { readonly name?: string | undefined };
  readonly spec: {
    readonly clusterRef: { readonly name: string };
    readonly tableName?: string | undefined;
    readonly passwordSecretRef?: SecretKeyRef | undefined;
    readonly access?: "Open" | undefined;
  };
  readonly status?: { readonly generatedSecret?: { readonly inUse?: boolean | undefined } | undefined } | undefined;
}

/**
 * Returns where the operator keeps the table's generated password: `<cluster>.<table>.password`.
 * Names of clusters and tables have no dots, so no two tables share this name, and no other Secret of the operator has it.
 * It does not depend on the name of a PikaTable with a `tableName`, so it survives a rename.
 */
export function generatedPasswordRef({ metadata, spec }: PasswordHolder): SecretKeyRef {
  return { name: `${spec.clusterRef.name}.${spec.tableName || metadata.name}.password`, key: "password" };
}

/** Whether the name is reserved for the generated password of some table of some cluster. */
export function isGeneratedSecretName(name: string): boolean {
  return /^[^.]+\.[^.]+\.password$/.test(name);
}

/**
 * Returns the Secret key with the table's password. Returns undefined if the table is open, or keeps a password that no Secret has.
 * @param isGenerated whether the table uses its generated password. Only the operator knows that better than the status.
 */
export function effectivePasswordRef(
  table: PasswordHolder,
  isGenerated = table.status?.generatedSecret?.inUse === true,
): SecretKeyRef | undefined {
  if (declaresAccess(table.spec)) return table.spec.passwordSecretRef;
  return isGenerated ? generatedPasswordRef(table) : undefined;
}

/** The rules for `spec.access` and `spec.passwordSecretRef`, which the operator and `pika up` share. Pure. */

export const OPEN_EXCLUDES_PASSWORD =
  "cannot be Open in a table with a password: remove spec.access, or remove spec.passwordSecretRef to open the table";

interface AccessSpec {
  readonly access?: "Open" | undefined;
  readonly passwordSecretRef?: unknown;
  readonly restore?: unknown;
  readonly replicaOf?: unknown;
}

/** Whether the spec has a password or `access: Open`. */
export function declaresAccess({ access, passwordSecretRef }: AccessSpec): boolean {
  return access === "Open" || passwordSecretRef !== undefined;
}

const REMEDY = "or set spec.access to Open if anybody who can connect may use the data";

/**
 * The error text for a standby with neither field, and otherwise undefined. A generated password would lock out the clients that
 * come from the source. Call it only for a table that the managers do not have yet.
 */
export function findStandbyAccessFault(spec: AccessSpec): string | undefined {
  if (spec.replicaOf === undefined || declaresAccess(spec)) return undefined;
  return `a new standby does not get its source's password: set spec.passwordSecretRef to a Secret with that password, ${REMEDY}`;
}

/** The same for a table with `spec.restore`. Only `pika up` needs it, because the operator generates a password. */
export function findRestoreAccessFault(spec: AccessSpec): string | undefined {
  if (spec.restore === undefined || declaresAccess(spec)) return undefined;
  return `a restored table does not get its source's password: set spec.passwordSecretRef, ${REMEDY}`;
}

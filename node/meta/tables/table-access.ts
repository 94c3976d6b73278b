/** A table's own password and `access: Open` (docs/formats/metadata.md, "Passwords"). Pure. */

/** A table's spec, or its entry in a topology. */
interface TableAccess {
  readonly passwordHashes: readonly string[];
  readonly access?: "Open" | undefined;
}

/** Whether the table has neither a password nor `access: Open`. */
export function omitsAccess({ passwordHashes, access }: TableAccess): boolean {
  return passwordHashes.length === 0 && access === undefined;
}

/** Only `access: Open` removes a password. So a spec that has neither gets the hashes of `stored`. */
export function withKeptPassword<Spec extends TableAccess>(spec: Spec, stored: TableAccess | undefined): Spec {
  return stored && omitsAccess(spec) ? { ...spec, passwordHashes: [...stored.passwordHashes] } : spec;
}

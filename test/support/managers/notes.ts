/** Reads the notes of a manager's reply about the status or a table. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { listNotes } from "../../../operator/diagnosis/notes.ts";

export function notesOf({ findings }: { readonly findings: readonly Finding[] }): string[] {
  return listNotes(findings);
}

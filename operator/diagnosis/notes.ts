/** Picks out the findings that decide whether a cluster is ready, and those that explain why it is not. Pure. */

import type { Finding } from "../../node/meta/api/findings-api.ts";
import { describeFinding } from "./finding.ts";
import { rowOf } from "./reasons.ts";

const MAX_NOTES = 100;
const WRITE_FAULTS: ReadonlySet<string> = new Set(["DiskFull", "DiskWriteFailed", "DataDamaged", "PeerUnreachable"]);

/** Whether writes fail in slots that have a leader. */
export function hasWriteFault(findings: readonly Finding[]): boolean {
  return findings.some(({ reason, severity }) => WRITE_FAULTS.has(reason) && severity === "error");
}

/** Returns one line for each finding that `pika up` and `pika apply` print. */
export function listNotes(findings: readonly Finding[]): string[] {
  return findings
    .filter(({ reason }) => rowOf(reason)?.isNote)
    .slice(0, MAX_NOTES)
    .map(describeFinding);
}

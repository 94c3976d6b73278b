/**
 * Derives the status fields `notes`, `failoverObstacles` and `writeFaults` from the findings.
 * API clients before 0.4.0 know no findings, and read these fields instead. Pure.
 */

import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { StatusReply } from "../../node/meta/api/manager-api.ts";
import { describeFinding } from "./finding.ts";
import { rowOf } from "./reasons.ts";

/** The maximum number of entries in the `notes` field of the manager's status reply. A table's `notes` have no limit. */
export const MAX_NOTES = 100;

const WRITE_FAULTS: ReadonlySet<string> = new Set(["DiskFull", "DiskWriteFailed", "DataDamaged", "PeerUnreachable"]);
const MOVE_BLOCKERS: ReadonlySet<string> = new Set(["InsufficientCapacity", "MoveBlocked"]);

export function deriveStatusFields(
  findings: readonly Finding[],
): Pick<StatusReply, "notes" | "failoverObstacles" | "writeFaults"> {
  const writeFaults = findings
    .filter(({ reason, severity }) => WRITE_FAULTS.has(reason) && severity === "error")
    .map((finding) => ({ reason: finding.reason, text: describeFinding(finding) }));
  return {
    failoverObstacles: findings.filter(({ reason }) => reason === "NoFailoverCandidate").map(describeFinding),
    ...(writeFaults.length > 0 && { writeFaults }),
    notes: findings.filter(isNote).slice(0, MAX_NOTES).map(describeFinding),
  };
}

/**
 * Builds the `notes` field of a table's API reply from its findings.
 * Findings about the table and its blocked moves become notes. Findings about its nodes do not.
 */
export function deriveTableNotes(findings: readonly Finding[]): string[] {
  const isOwn = ({ reason, tables }: Finding) =>
    rowOf(reason)?.about === "table" || (MOVE_BLOCKERS.has(reason) && tables.length > 0);
  return findings.filter((finding) => isNote(finding) && isOwn(finding)).map(describeFinding);
}

function isNote({ reason }: Finding): boolean {
  return rowOf(reason)?.isNote === true;
}

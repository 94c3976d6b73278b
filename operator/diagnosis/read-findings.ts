/**
 * Extracts the findings from a manager's replies, for the operator, the CLI and the console. Pure.
 * Managers before 0.4.0 send no findings.
 * For them, the diagnosis runs here, and each of their notes becomes a finding with the note's text.
 */

import type { NamedBackup } from "../../node/meta/api/backup-api.ts";
import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../node/meta/api/manager-api.ts";
import { type Diagnosis, diagnose } from "./diagnose.ts";
import { namesOf, type PreviousFinding, type TableFacts } from "./facts.ts";
import { makeFinding } from "./finding.ts";
import { MAX_NOTES } from "./released-fields.ts";
import { mergeFindings } from "./remarks.ts";
import { describeSettling } from "./rules/control-plane.ts";

export interface Replies {
  readonly status: StatusReply;
  readonly nodes: readonly NodeReply[];
  readonly tables: readonly TableReply[];
  readonly backups?: readonly NamedBackup[] | undefined;
  /**
   * The findings of the caller's previous poll. The rules use them to keep a finding from flapping near its threshold.
   * Needed only with managers before 0.4.0, because newer managers run the rules themselves.
   */
  readonly previous?: readonly PreviousFinding[];
}

/** The cluster's findings, the most harmful first. They may have reasons that this version does not know. */
export function readFindings(replies: Replies): Finding[] {
  const { status, tables } = replies;
  if (status.findings !== undefined) return status.findings;
  const cutOff = status.notes.length < MAX_NOTES ? [] : tables;
  const notes = [
    ...status.notes.map((text) => showNote(text, status.isReady, [])),
    ...cutOff.flatMap(({ name, notes, isReady }) =>
      notes.map((text) => showNote(`table ${name}: ${text}`, isReady, [name])),
    ),
  ];
  return mergeFindings(diagnoseReplies(replies).ofCluster(), notes);
}

/** One table's findings, the most harmful first. Texts about the table itself omit its name. */
export function readTableFindings(replies: Omit<Replies, "tables">, table: TableReply): Finding[] {
  if (table.findings !== undefined) return table.findings;
  const notes = table.notes.map((text) => showNote(text, table.isReady, [table.name]));
  return mergeFindings(diagnoseReplies({ ...replies, tables: [table] }).ofTable(table), notes);
}

function showNote(text: string, isReady: boolean, tables: string[]): Finding {
  return makeFinding("ManagerNote", {
    severity: isReady ? "info" : "warning",
    title: "The manager has a note",
    text,
    tables,
  });
}

function diagnoseReplies({ status, nodes, tables, backups = [], previous = [] }: Replies): Diagnosis {
  const reported = listReported(status, tables);
  return diagnose({
    status,
    nodes,
    tables,
    backups,
    previous,
    reported,
    holdersOf: (table) => guessHolders(table, nodes),
  });
}

/**
 * Converts the status fields of a manager before 0.4.0, such as `failoverObstacles`, to findings.
 * It covers only the findings that the rules cannot derive themselves.
 */
function listReported(status: StatusReply, tables: readonly TableReply[]): Finding[] {
  const unserved = namesOf(tables.filter(({ slots }) => slots.withLeader < slots.total));
  return [
    ...(status.isSettling ? [describeSettling("this manager was just elected")] : []),
    ...(status.failoverObstacles ?? []).map((text) =>
      makeFinding("NoFailoverCandidate", { title: "A failover is blocked", text, tables: unserved }),
    ),
    ...(status.writeFaults ?? [])
      .filter(({ reason }) => reason === "PeerUnreachable")
      .map(({ text }) => makeFinding("PeerUnreachable", { title: "Nodes cannot reach each other", text })),
  ];
}

/**
 * Estimates which nodes hold a table's replicas, because an old manager's replies name only the leaders.
 * If the table is missing a replica, every node that is down is assumed to hold it.
 */
function guessHolders({ id, slots }: TableFacts, nodes: readonly NodeReply[]): Map<string, number> {
  const isWhole = slots.withLeader === slots.total && slots.underReplicated === 0;
  return new Map(
    nodes.flatMap(({ name, isAlive, isReady, leads, load }): [string, number][] => {
      if (load?.tables.some(([table]) => table === id)) return [[name, Math.min(leads, slots.total)]];
      return isWhole || (isAlive && isReady) ? [] : [[name, 0]];
    }),
  );
}

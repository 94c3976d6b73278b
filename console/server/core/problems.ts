/** The findings of a cluster, a table or a node as the page shows them, with the health in one sentence. Pure. */

import { countOf } from "../../../node/base/text/count-of.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { renderCommands } from "../../../operator/diagnosis/commands.ts";
import { gatherFindings } from "../../../operator/diagnosis/gather-findings.ts";
import { judgeHealth } from "../../../operator/diagnosis/health.ts";
import { mergeFindings } from "../../../operator/diagnosis/remarks.ts";
import type { Action, Health, Problem } from "../../api/views.ts";
import type { Snapshot, Target } from "./snapshot.ts";
import { toSentence } from "./wording.ts";

const MAX_PROBLEMS = 100;
const MAX_NAMES = 20;

export interface Diagnosis {
  readonly health: Health;
  readonly problems: readonly Problem[];
}

export function diagnoseCluster(snapshot: Snapshot, target: Target): Diagnosis {
  const { nodes, tables } = snapshot;
  const served = tables.length === 0 ? "there is no table yet" : `${countOf(tables.length, "table")} in service`;
  const calm = `The cluster is healthy: ${countOf(nodes.length, "node")} ready, and ${served}.`;
  const { health, problems } = present(gatherFindings(snapshot, target), calm, target);
  const isSettling = health.level === "unknown";
  return { health, problems: isSettling ? listProcessProblems(snapshot.processFindings ?? [], target) : problems };
}

/** Lists the problems of the cluster's processes or pods, which are all that is known without a manager. */
export function listProcessProblems(findings: readonly Finding[], target: Target): Problem[] {
  return mergeFindings([], findings).map((finding) => toProblem(finding, target));
}

export function diagnoseTable(table: TableReply, target: Target): Diagnosis {
  const calm = `Table ${table.name} is healthy: every slot has a leader and all its replicas.`;
  return present(table.findings, calm, target);
}

export function diagnoseNode(snapshot: Snapshot, name: string, target: Target): Diagnosis {
  const concerns = ({ reason, nodes }: Finding) => reason === "ManagerSettling" || nodes.includes(name);
  return present(gatherFindings(snapshot, target).filter(concerns), `${name} is healthy.`, target);
}

function present(findings: readonly Finding[], calm: string, target: Target): Diagnosis {
  const health = judgeHealth(findings, calm);
  // The health is unknown until a new manager has heard from the nodes. Meanwhile, show only the health sentence.
  const shown = health.level === "unknown" ? [] : findings.slice(0, MAX_PROBLEMS);
  return { health, problems: shown.map((finding) => toProblem(finding, target)) };
}

function toProblem(finding: Finding, target: Target): Problem {
  const { severity, title, text, remedy, figures = [], manual } = finding;
  const advice = remedy === "" && severity !== "info" && manual !== undefined ? `see ${manual}` : remedy;
  const parts = [text === title ? "" : text, figures.join("; "), advice].filter((part) => part !== "");
  const action = toAction(finding);
  return {
    severity,
    title,
    remedy: renderCommands(parts.map(toSentence).join(" "), target),
    tables: finding.tables.slice(0, MAX_NAMES),
    nodes: finding.nodes.slice(0, MAX_NAMES),
    ...(action && { action }),
  };
}

/** Returns the action that a finding suggests. Returns undefined if there is none, or if this version does not know its kind. */
function toAction({ action }: Finding): Action | undefined {
  const { kind, node } = action ?? {};
  if (kind === "rebalance") return { kind };
  return (kind === "undoDrain" || kind === "undoHandOver") && node !== undefined ? { kind, node } : undefined;
}

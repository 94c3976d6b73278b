/** Collects the findings of a PikaCluster or PikaTable, assigns them to conditions, and formats them as messages. Pure. */

import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { specInForce } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { arePodsBlocked, awaitPods } from "../../../diagnosis/blocked-pods.ts";
import { renderCommands } from "../../../diagnosis/commands.ts";
import { describeFinding } from "../../../diagnosis/finding.ts";
import { findSingleControlPlane } from "../../../diagnosis/rules/single-control-plane.ts";
import { findBlockedSet } from "../../pods/core/diagnose-pods.ts";
import type { TableObservation } from "../../table/core/table-observation.ts";
import type { ClusterObservation } from "../cluster-observation.ts";
import type { ResourceKind } from "../reasons/condition-types.ts";
import { type Route, routeFinding } from "./routing.ts";

export interface ShownFinding extends Finding {
  readonly route: Route;
}

/** The findings of a resource, the most harmful first. */
export type Health = readonly ShownFinding[];

const MAX_LINES = 8;

/** Returns the cluster's findings, or an empty list while no manager leads. */
export function healthOfCluster(observation: ClusterObservation): Health {
  const { manager } = observation;
  if (manager.kind === "Unavailable") return [];
  const { findings } = manager.status;
  return route(findBlockedSet(observation, "node") ? awaitPods(findings) : findings, "PikaCluster");
}

/** Returns the table's findings, or an empty list while the managers do not report the table. */
export function healthOfTable({ cluster, manager }: TableObservation, known: TableReply | undefined): Health {
  if (manager.kind === "Unavailable" || known === undefined) return [];
  // A consistent table elects its leaders without the managers.
  const needsManagers = (known.presentConsistency ?? known.spec.consistency) !== "Consistent";
  const findings = [...known.findings, ...(needsManagers ? findSingleControlPlane(specInForce(cluster)) : [])];
  return route(arePodsBlocked(cluster?.status?.conditions) ? awaitPods(findings) : findings, "PikaTable");
}

function route(findings: readonly Finding[], kind: ResourceKind): Health {
  return findings.map((finding) => ({ ...finding, route: routeFinding(finding, kind) }));
}

export function findingsOfCondition(health: Health, type: string): Health {
  return health.filter(({ route }) => route.condition === type);
}

/** Formats a finding's text and remedy. Commands are written as `kubectl pika` commands. */
export function formatFinding(finding: Pick<Finding, "text" | "remedy">): string {
  return renderCommands(describeFinding(finding), { program: "kubectl pika", flags: [] });
}

/** Formats up to `MAX_LINES` findings, one per line, and counts the rest. */
export function formatFindings(findings: readonly Pick<Finding, "text" | "remedy">[]): string {
  const rest = findings.length - MAX_LINES;
  const more = rest > 0 ? [`\`kubectl pika status\` lists ${rest} more`] : [];
  return [...findings.slice(0, MAX_LINES).map(formatFinding), ...more].join("\n");
}

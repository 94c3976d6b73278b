/**
 * Corrects the managers' advice while Kubernetes cannot create a cluster's pods. Pure.
 * The managers know nothing of Kubernetes, so they offer to give up the data of nodes whose volumes are intact.
 */

import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { Reason } from "./reasons.ts";

const ADVISING_LOSS: readonly string[] = ["NoFailoverCandidate", "MajorityLost"] satisfies Reason[];
const REMEDY = "first let the StatefulSet create its pods. The PikaCluster's condition Ready names what blocks it";

/** Whether a PikaCluster's conditions say that Kubernetes refuses its pods. */
export function arePodsBlocked(conditions?: readonly { readonly type: string; readonly reason?: string }[]): boolean {
  return conditions?.some(({ type, reason }) => type === "Ready" && reason === "PodsRefused") ?? false;
}

export function awaitPods(findings: readonly Finding[]): Finding[] {
  return findings.map((finding) => (ADVISING_LOSS.includes(finding.reason) ? { ...finding, remedy: REMEDY } : finding));
}

/** Makes `PodsBlocked` the first finding, because it causes the findings about missing nodes. */
export function putBlockedFirst(findings: readonly Finding[]): readonly Finding[] {
  const blocked = findings.find(({ reason }) => reason === "PodsBlocked");
  return blocked ? [blocked, ...awaitPods(findings.filter((finding) => finding !== blocked))] : findings;
}

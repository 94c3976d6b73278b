/** Explains why figures are missing from a view: the managers do not answer, or nodes are down or slow. Pure. */

import type { MissingNode } from "../../../node/meta/api/insight-api.ts";
import { joinNames } from "../../../operator/diagnosis/wording.ts";
import type { Outage } from "../../api/views.ts";
import type { Target } from "./snapshot.ts";
import { toSentence } from "./wording.ts";

interface Failure {
  readonly code: string | undefined;
  readonly message: string;
}

/**
 * Why one part of a view, named by `what`, may be incomplete: its request has failed,
 * or some nodes did not contribute to the reply.
 */
export interface Gap {
  readonly what: string;
  readonly failure: Failure | undefined;
  readonly missing: readonly MissingNode[];
}

const MISSING_REASONS: Readonly<Record<MissingNode["reason"], string>> = {
  down: "down",
  silent: "no answer in time",
};

export function explainGaps(gaps: readonly Gap[]): string[] {
  const failed = gaps.flatMap(({ what, failure }) => (failure ? [{ what, why: toSentence(failure.message) }] : []));
  const missing = gaps.flatMap((gap) => gap.missing);
  return [
    ...[...Map.groupBy(failed, ({ why }) => why)].map(
      ([why, group]) => `Not shown: ${group.map(({ what }) => what).join("; ")}. ${why}`,
    ),
    ...explainMissing("Traffic, keys and slow commands leave out", missing),
  ];
}

/**
 * Names the nodes whose data is missing, in one sentence for each reason. Example: "The sample leaves out demo-nodes-1 (down)."
 * @param opening the words before the nodes' names.
 */
export function explainMissing(opening: string, missing: readonly MissingNode[]): string[] {
  return [...Map.groupBy(missing, ({ reason }) => reason)].map(([reason, group]) => {
    const names = joinNames([...new Set(group.map(({ node }) => node))]);
    return `${opening} ${names} (${MISSING_REASONS[reason]}).`;
  });
}

export function describeOutage(failure: Failure, lastAnswerMs: number | undefined, target: Target): Outage {
  const check =
    target.namespace === undefined
      ? "Check that the cluster's managers run."
      : `Check the pods of the managers and of etcd in namespace ${target.namespace}.`;
  const remedy =
    failure.code === "ManagerUnproven"
      ? "The cluster's secret may have been rotated. Start the console again."
      : `${check} Nodes keep serving without them, but nothing fails over or moves. The console keeps trying.`;
  return { reason: toSentence(failure.message), remedy, lastAnswerMs: lastAnswerMs ?? null };
}

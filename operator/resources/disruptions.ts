/** The settings that help archiver, restore and replicator pods survive shutdowns, evictions and machine failures. Pure. */

import type { UserTemplate } from "./pods.ts";

/**
 * How long a pod tolerates a dead machine.
 * Kubernetes' default is 300 s, but these pods are stateless, so an early replacement costs little.
 */
const DEAD_MACHINE_SECONDS = 30;
const DEAD_MACHINE_TAINTS = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];

/**
 * Adds short tolerations, so that the pod is replaced soon if its machine dies.
 * The user's own tolerations for these taints take precedence.
 */
export function withQuickReplacement(template: UserTemplate): NonNullable<UserTemplate> {
  const own = template?.tolerations ?? [];
  const isCovered = (taint: string): boolean =>
    own.some(({ key, effect }) => (!key || key === taint) && (!effect || effect === "NoExecute"));
  const added = DEAD_MACHINE_TAINTS.filter((taint) => !isCovered(taint)).map((key) => ({
    key,
    operator: "Exists",
    effect: "NoExecute",
    tolerationSeconds: DEAD_MACHINE_SECONDS,
  }));
  return { ...template, tolerations: [...own, ...added] };
}

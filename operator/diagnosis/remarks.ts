/** Separates findings that are problems from purely informational ones ("remarks"), and sorts the problems first. Pure. */

import type { Finding } from "../../node/meta/api/findings-api.ts";

/**
 * Whether a finding is only informational. `ManagerSettling` is treated as a problem despite its severity `info`, because it
 * makes all other findings uncertain.
 */
export function isRemark({ reason, severity }: Finding): boolean {
  return severity === "info" && reason !== "ManagerSettling";
}

/** Appends `more` to `ranked`, and moves the informational findings (see `isRemark`) to the end. The order is otherwise kept. */
export function mergeFindings(ranked: readonly Finding[], more: readonly Finding[]): Finding[] {
  return [...ranked, ...more].sort((a, b) => Number(isRemark(a)) - Number(isRemark(b)));
}

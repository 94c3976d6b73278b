/** Distinguishes problems from mere remarks, and keeps the problems first when lists are joined. Pure. */

import type { Finding } from "../../node/meta/api/findings-api.ts";

/** Whether a finding is only informational. `ManagerSettling` does not count, because it makes all other findings uncertain. */
export function isRemark({ reason, severity }: Finding): boolean {
  return severity === "info" && reason !== "ManagerSettling";
}

/** Joins two lists, with all problems before all remarks. Within each group, `ranked` keeps its order and precedes `more`. */
export function mergeFindings(ranked: readonly Finding[], more: readonly Finding[]): Finding[] {
  return [...ranked, ...more].sort((a, b) => Number(isRemark(a)) - Number(isRemark(b)));
}

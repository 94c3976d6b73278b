/** Distinguishes problems from mere remarks, and keeps the problems first when lists are joined. Pure. */

import type { Finding } from "../../node/meta/api/findings-api.ts";

/** A settling manager is no remark, because it qualifies all other findings. */
export function isRemark({ reason, severity }: Finding): boolean {
  return severity === "info" && reason !== "ManagerSettling";
}

/** Among the problems and among the remarks, `ranked` keeps its order and comes before `more`. */
export function mergeFindings(ranked: readonly Finding[], more: readonly Finding[]): Finding[] {
  return [...ranked, ...more].sort((a, b) => Number(isRemark(a)) - Number(isRemark(b)));
}

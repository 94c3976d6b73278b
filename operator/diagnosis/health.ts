/** The health of a cluster or a table in one sentence, for `pika status` and the console. Pure. */

import { countOf } from "../../node/base/text/count-of.ts";
import type { Finding } from "../../node/meta/api/findings-api.ts";

export interface Health {
  readonly level: "ok" | "warning" | "error" | "unknown";
  readonly sentence: string;
}

/**
 * Summarizes findings as a health level and one sentence. The level is the worst severity, and the sentence describes the most
 * harmful finding. Findings of severity `info` are not problems.
 * @param calm the sentence to use if there is no problem.
 */
export function judgeHealth(findings: readonly Finding[], calm: string): Health {
  const settling = findings.find(({ reason }) => reason === "ManagerSettling");
  if (settling !== undefined) return { level: "unknown", sentence: `${settling.title}.` };
  const [worst, ...others] = findings.filter(({ severity }) => severity !== "info");
  if (worst === undefined) return { level: "ok", sentence: calm };
  const more = `, and there ${others.length === 1 ? "is" : "are"} ${countOf(others.length, "more problem")}`;
  return {
    level: findings.some(({ severity }) => severity === "error") ? "error" : "warning",
    sentence: `${worst.title}${others.length > 0 ? more : ""}.`,
  };
}

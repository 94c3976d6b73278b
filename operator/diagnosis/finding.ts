/** Builds a finding with the defaults from reasons.ts, and formats a finding as one line. Pure. */

import type { Finding } from "../../node/meta/api/findings-api.ts";
import { REASONS, type Reason } from "./reasons.ts";
import { capitalize } from "./wording.ts";

/** What is wrong, and what to do. */
export type Explanation = Pick<Finding, "text" | "remedy">;

export type FindingDetails = Pick<Finding, "title" | "text"> & Partial<Omit<Finding, "reason" | "manual">>;

export function makeFinding(reason: Reason, details: FindingDetails): Finding {
  const { severity, manual } = REASONS[reason];
  return { reason, severity, remedy: "", nodes: [], tables: [], manual: `docs/${manual}`, ...details };
}

/** Text and remedy as one line, for a condition, an event, a note or an error. */
export function describeFinding({ text, remedy }: Explanation): string {
  if (remedy === "") return text;
  // If the text already contains a colon, start a new sentence for the remedy instead of adding a second colon.
  return text.includes(": ") ? `${text}. ${capitalize(remedy)}` : `${text}: ${remedy}`;
}

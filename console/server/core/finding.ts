/** A problem while it is being collected. Pure. */

import type { Problem } from "../../api/views.ts";

export interface Finding extends Pick<Problem, "severity" | "title" | "remedy" | "action"> {
  readonly tables?: readonly string[];
  readonly nodes?: readonly string[];
  /** The managers' notes that it stands for, so that they are not shown twice. */
  readonly notes?: readonly string[];
}

export const SEE_MANUAL = "If this lasts, see docs/operations/troubleshoot.md.";

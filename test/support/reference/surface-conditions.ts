/** Lists the condition types and reasons that the operator reports, including the reasons of events, as lines of surface.txt. */

import { CONDITIONS } from "../../../operator/controllers/core/reasons/condition-types.ts";
import { EVENT_REASONS } from "../../../operator/controllers/core/reasons/event-reasons.ts";
import { READY_REASONS } from "../../../operator/controllers/core/reasons/ready-reasons.ts";
import { REASONS } from "../../../operator/diagnosis/reasons.ts";

export function conditionLines(): string[] {
  const types = ["Ready", "Reconciling", "Stalled", ...Object.keys(CONDITIONS)];
  const tables = [...Object.values(CONDITIONS).map(({ reasons }) => reasons), READY_REASONS, EVENT_REASONS, REASONS];
  return [...types.map((type) => `condition ${type}`), ...tables.flatMap(Object.keys).map((name) => `reason ${name}`)];
}

/** The conditions of a PikaTable with a range that is far larger or hotter than the others. Each is present only while it holds. Pure. */

import type { TableReply } from "../../../node/meta/manager-api.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import { makeCondition } from "./conditions.ts";
import type { TableObservation } from "./table-observation.ts";

const TYPES = ["RangeTooLarge", "RangeTooHot"] as const;

/** While the managers do not know, the last word stays, so that an election repeats no event. */
export function judgeRanges({ live, manager }: TableObservation, known: TableReply | undefined): Condition[] {
  return TYPES.flatMap((kind) => {
    if (manager.kind === "Away" || known?.isSettling)
      return (live.status?.conditions ?? []).filter(({ type }) => type === kind);
    const uneven = known?.unevenRanges?.find((range) => range.kind === kind);
    if (uneven === undefined) return [];
    const message = uneven.message.replaceAll("`pika ", "`kubectl pika ");
    return [makeCondition(kind, true, { reason: kind, message })];
  });
}

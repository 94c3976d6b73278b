/** The plan of `pika apply --recreate`. Pure. */

import { formatTime } from "../../../node/base/text/format-time.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import type { StandbySpec } from "../../../node/meta/api/standby-api.ts";
import type { StepPlan } from "../../../node/meta/safety/step-plan.ts";
import type { LocalRestore } from "./backup-plan.ts";

export interface ObservedRecreation {
  readonly table: Pick<TableReply, "name" | "keys" | "spec" | "standby">;
  readonly clusterId: string;
  readonly restore: Pick<LocalRestore, "table" | "clusterId" | "hasOwnUrl">;
  /** As the manifest has it. */
  readonly replicaOf: StandbySpec | undefined;
  /** What the dry run of the restore has printed. */
  readonly dryRun: string;
}

export function planRecreation({ table, clusterId, restore, replicaOf, dryRun }: ObservedRecreation): StepPlan {
  const moment = /^moment: (\S+)$/m.exec(dryRun)?.[1];
  const isOpen = table.spec.readOnly !== true && (table.standby?.state ?? "Promoted") === "Promoted";
  return {
    step: "recreate",
    effect: `delete table ${table.name}${isOpen ? ", which is open for writes," : ""} and fill it from the archive`,
    victim: { name: table.name, clusterId, keyCount: table.keys },
    source: {
      name: `table ${restore.table}`,
      clusterId: /^source: table \S+ of cluster (\w+)/m.exec(dryRun)?.[1],
      isClusterChosen: restore.hasOwnUrl || restore.clusterId !== undefined,
      moment: replicaOf === undefined ? moment && `as of ${moment}` : "as its standby",
    },
    spent: replicaOf && findSpentPromotion(table, replicaOf),
  };
}

/** A former primary may follow its old source again, but only after a manifest without `replicaOf` has been applied. */
function findSpentPromotion(
  { name, spec, standby }: ObservedRecreation["table"],
  wanted: StandbySpec,
): string | undefined {
  const isSameSource = spec.replicaOf?.url === wanted.url && spec.replicaOf.table === wanted.table;
  if (standby?.state !== "Promoted" || (wanted.promote === undefined && !isSameSource)) return undefined;
  const when = standby.promotedMs === undefined ? "" : ` at ${formatTime(standby.promotedMs)}`;
  return `table ${name} was promoted${when}, and its manifest still has spec.replicaOf`;
}

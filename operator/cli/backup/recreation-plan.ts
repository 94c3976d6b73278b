/** Builds the plan of `pika apply --recreate`: what would be deleted and restored, and what blocks that. Pure. */

import { present } from "../../../node/base/assert.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type { TableReply, TableSpec } from "../../../node/meta/api/manager-api.ts";
import type { StandbySpec } from "../../../node/meta/api/standby-api.ts";
import type { StepPlan } from "../../../node/meta/safety/step-plan.ts";
import { countMarkOf } from "../../../node/meta/tables/key-count.ts";
import { MAX_SIZE_OVERESTIMATE, type RestorePreview } from "./archive-queries.ts";
import type { LocalRestore } from "./backup-plan.ts";

export interface ObservedRecreation {
  /** The table that would be deleted. */
  readonly table: Pick<
    TableReply,
    "id" | "name" | "keys" | "isCountPartial" | "spec" | "standby" | "restore" | "slots"
  >;
  readonly clusterId: string;
  /** The spec of the new table. */
  readonly wanted: TableSpec;
  readonly restore: Pick<LocalRestore, "table" | "clusterId" | "hasOwnUrl">;
  readonly preview: RestorePreview;
}

/** The backup state of the table that `--recreate` would delete. */
export interface VictimArchive {
  readonly isArchived: boolean;
  /** Whether the table is being archived now or was archived earlier. */
  readonly wasArchived: boolean;
  /** Describes why the archive may lack some of the table's writes. Undefined only if the archive has them all. */
  readonly gap: string | undefined;
}

interface QuotaExcess {
  /**
   * True if the data certainly does not fit,
   * because the estimate exceeds the quota by more than its margin of error (`MAX_SIZE_OVERESTIMATE`).
   */
  readonly isCertain: boolean;
  readonly sizes: string;
  readonly remedy: string;
}

const MIB = 1024 * 1024;

export function planRecreation(observed: ObservedRecreation, archive: VictimArchive): StepPlan {
  const { table, clusterId, restore, preview } = observed;
  const { replicaOf } = observed.wanted;
  const isOpen = table.spec.readOnly !== true && !isStandby(table);
  const evidence = archive.gap && `table ${table.name} may have writes that are in no archive (${archive.gap})`;
  const remedy = archive.isArchived
    ? "Fix what `pika status` reports, or wait until the archiver has caught up, and try again"
    : `Add the table to spec.backup.tables, apply that without spec.restore, and run \`pika backup create NAME --table ${table.name} --wait\``;
  const isPromised = promisesArchive(observed, archive.wasArchived);
  return {
    step: "recreate",
    effect: `delete table ${table.name}${isOpen ? ", which is open for writes," : ""} and fill it from the archive`,
    victim: { name: table.name, clusterId, keyCount: table.keys, countMark: countMarkOf(table) },
    source: {
      name: `table ${restore.table}`,
      clusterId: preview.clusterId,
      isClusterChosen: restore.hasOwnUrl || restore.clusterId !== undefined,
      moment: replicaOf === undefined ? `as of ${formatTime(preview.timeMs)}` : "as its standby",
    },
    spent: replicaOf && findSpentPromotion(table, replicaOf),
    blocker: findBlocker(observed),
    unarchived: evidence && isPromised ? { evidence, remedy } : undefined,
    problems: [evidence ?? [], findQuotaRisk(observed) ?? []].flat(),
  };
}

/**
 * `--recreate` deletes a table. Returns whether the user would expect the deleted data to remain restorable from the archive.
 * That is so, except in these cases:
 * - The old table cannot be archived: it has lost slots, is being restored, or is a standby.
 * - The new table is a standby, or is restored from another cluster.
 * - The old table was never archived, and the new one is restored from a table with another name.
 */
export function promisesArchive(observed: ObservedRecreation, wasArchived: boolean): boolean {
  const { table, clusterId, wanted, restore, preview } = observed;
  if (table.slots.lost > 0 || table.restore?.state === "restoring" || isStandby(table)) return false;
  if (wanted.replicaOf !== undefined || preview.clusterId !== clusterId) return false;
  return wasArchived || restore.table === table.name;
}

function isStandby({ standby }: ObservedRecreation["table"]): boolean {
  return standby !== undefined && standby.state !== "Promoted";
}

/** Returns the reason why the new table's restore could not finish. Undefined if there is none. */
function findBlocker(observed: ObservedRecreation): StepPlan["blocker"] {
  const refusal = `table ${observed.table.name} was left as it is, because`;
  const excess = findQuotaExcess(observed);
  return excess?.isCertain ? `${refusal} ${excess.sizes}: ${excess.remedy}` : undefined;
}

/**
 * Returns a warning if the restored data may or may not fit the quota: the estimated size exceeds the quota, but by less than the
 * estimate's margin of error. This is typical when a full cache is restored.
 */
function findQuotaRisk(observed: ObservedRecreation): string | undefined {
  const excess = findQuotaExcess(observed);
  if (excess === undefined || excess.isCertain) return undefined;
  return `${excess.sizes}. If they do not fit, the table stays closed until you ${excess.remedy} and apply that without --recreate`;
}

/**
 * Compares the estimated size of the restored data with `quota.maxBytes`.
 * Returns undefined if the data fits, and otherwise the texts for a message.
 * An eviction policy does not make it fit, because a table evicts nothing while it is restored.
 */
function findQuotaExcess({ wanted, preview }: ObservedRecreation): QuotaExcess | undefined {
  const maxBytes = wanted.quota?.maxBytes;
  if (maxBytes === undefined) return undefined;
  const neededBytes = present(preview.neededBytes, "the size of a restore into a table with a quota");
  if (neededBytes <= maxBytes) return undefined;
  return {
    isCertain: neededBytes > MAX_SIZE_OVERESTIMATE * maxBytes,
    sizes: `the restored data need about ${formatBytes(neededBytes)}, and quota.maxBytes is ${formatBytes(maxBytes)}`,
    remedy: `raise the quota to at least ${Math.ceil(neededBytes / MIB)}Mi`,
  };
}

/**
 * Returns an error message if the table is a promoted standby whose manifest still has the `replicaOf` from before the promotion.
 * Such a table is not recreated as a standby of the same source until the user has applied a manifest without `replicaOf`.
 */
function findSpentPromotion(
  { name, spec, standby }: ObservedRecreation["table"],
  wanted: StandbySpec,
): string | undefined {
  const isSameSource = spec.replicaOf?.url === wanted.url && spec.replicaOf.table === wanted.table;
  if (standby?.state !== "Promoted" || (wanted.promote === undefined && !isSameSource)) return undefined;
  const when = standby.promotedMs === undefined ? "" : ` at ${formatTime(standby.promotedMs)}`;
  return `table ${name} was promoted${when}, and its manifest still has spec.replicaOf`;
}

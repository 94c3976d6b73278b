/**
 * Reports orphaned tables, which still serve clients although no PikaTable declares them.
 * Deleting a PikaTable with `deletionPolicy: Retain` leaves such a table. Pure.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import { keepConditions, type Report } from "../../core/health/notices.ts";

const TABLES_ORPHANED = "TablesOrphaned";
const MAX_LISTED = 8;

/**
 * Builds the `TablesOrphaned` condition, with one line per table. It keeps its previous value while the managers or PikaTables
 * cannot be read.
 */
export function reportOrphans({ live, orphanedTables }: ClusterObservation): Report {
  if (orphanedTables === undefined) return keepConditions(live.status, (type) => type === TABLES_ORPHANED);
  if (orphanedTables.length === 0) return { conditions: [] };
  // Sort the newest tables first. The list is truncated, and old orphans must not hide a table whose PikaTable was just deleted.
  const listed = orphanedTables.toSorted((a, b) => b.id - a.id);
  const lines = listed.slice(0, MAX_LISTED).map((table) => ({ subjects: [table.name], message: describe(table) }));
  const rest = listed.slice(MAX_LISTED).map(({ name }) => name);
  if (rest.length > 0)
    lines.push({
      subjects: rest,
      message: `${countOf(rest.length, "more table has", "more tables have")} no PikaTable: ${rest.join(", ")}`,
    });
  const message = lines.map((line) => line.message).join("\n");
  return {
    conditions: [makeCondition(TABLES_ORPHANED, true, { reason: "PikaTableMissing", message })],
    notices: lines.map((line) => ({ condition: TABLES_ORPHANED, reason: TABLES_ORPHANED, ...line })),
  };
}

/**
 * A table's `splitKeys` are printed only if their JSON is at most this long.
 * All orphaned tables must fit into one condition message.
 */
const MAX_SPLIT_KEYS_LENGTH = 120;

function listLayoutFields(name: string, { slots, splitKeys, orderedKeys }: TableReply["spec"]): string[] {
  if (splitKeys === undefined) return [`slots: ${slots}`, ...(orderedKeys ? ["orderedKeys: true"] : [])];
  const list = JSON.stringify(splitKeys);
  const shown =
    list.length > MAX_SPLIT_KEYS_LENGTH
      ? `<table.spec.splitKeys of kubectl pika status --table ${name} -o json>`
      : list;
  return ["distribution: Range", `splitKeys: ${shown}`];
}

function describe({ name, spec }: TableReply): string {
  const hasPassword = spec.passwordHashes.length > 0;
  const fields = [
    `tableName: ${name}`,
    ...listLayoutFields(name, spec),
    ...(hasPassword ? [] : ["access: Open"]),
    ...(spec.keyCount ? [`keyCount: ${spec.keyCount}`] : []),
    ...(spec.replicas === null ? [] : [`replicas: ${spec.replicas}`]),
    ...(spec.consistency === "Consistent" ? ["consistency: Consistent"] : []),
    ...(spec.replication ? [`replication: ${spec.replication}`] : []),
  ];
  return (
    `table ${name} has no PikaTable and still serves ${hasPassword ? "with its old password" : "without a password"}. ` +
    `To adopt it, create a PikaTable with {${fields.join(", ")}}. ` +
    "To delete it, also set deletionPolicy: Delete, wait until that PikaTable is Ready, and delete it"
  );
}

/** Findings caused by a table's own settings: quotas, a restore, a change of mode, or too few replicas. Pure. */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { namesOf, type RuleInput, type TableFacts } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { capitalize, nameTables } from "../wording.ts";

function titleOf(tables: readonly TableFacts[], singular: string, plural: string): Pick<Finding, "title" | "tables"> {
  const names = namesOf(tables);
  return { title: `${capitalize(nameTables(names))} ${names.length === 1 ? singular : plural}`, tables: names };
}

export function findQuotas({ tables }: RuleInput): Finding[] {
  const full = tables.filter(({ quota }) => quota?.isFull);
  const throttled = tables.filter(({ quota }) => quota?.isThrottled);
  return [
    ...(full.length > 0 ? [describeFull(full)] : []),
    ...(throttled.length > 0 ? [describeThrottled(throttled)] : []),
  ];
}

function describeFull(tables: readonly TableFacts[]): Finding {
  const { maxBytes, evictionPolicy } = (tables.length === 1 ? tables[0]?.spec.quota : undefined) ?? {};
  const limit = maxBytes === undefined ? "" : ` (${formatBytes(maxBytes)})`;
  const cause = evictionPolicy === undefined ? "" : ` and ${evictionPolicy} finds no key to evict`;
  return makeFinding("TableFull", {
    ...titleOf(tables, "is full", "are full"),
    text: `${tables.length === 1 ? "the" : "each"} table has reached spec.quota.maxBytes${limit}${cause}, so writes that grow it get OOM`,
    remedy: "delete keys or raise the limit",
  });
}

function describeThrottled(tables: readonly TableFacts[]): Finding {
  const limit = tables.length === 1 ? tables[0]?.spec.quota?.maxOpsPerSecond : undefined;
  return makeFinding("Throttled", {
    ...titleOf(tables, "is throttled", "are throttled"),
    text: `commands are delayed, because clients send more than spec.quota.maxOpsPerSecond${limit === undefined ? "" : ` (${limit})`}`,
    remedy: "look at the hottest keys, or raise the limit",
  });
}

export function findRestores({ tables }: RuleInput): Finding[] {
  return tables.flatMap((table) => {
    if (table.restore?.state !== "restoring") return [];
    const problem = table.restore.progress?.problem;
    return makeFinding("Restoring", {
      ...titleOf([table], problem ? "is closed, and its restore has stopped" : "is being restored", ""),
      text: `is closed to clients until its restore ends${problem ? `; the restore has stopped: ${problem.message}` : ""}`,
    });
  });
}

/**
 * Reports tables whose mode is being changed.
 * A table is skipped if the manager has already reported what blocks its change.
 */
export function findModeChanges({ tables, reported }: RuleInput): Finding[] {
  return tables.flatMap((table) => {
    const { name, mode, nextMode: next } = table;
    if (next === undefined) return [];
    if (reported.some((one) => one.reason === "ChangingConsistency" && one.tables.includes(name))) return [];
    return makeFinding("ChangingConsistency", {
      ...titleOf([table], `is changing to ${next}`, ""),
      text: `the table is changing from ${mode} to ${next}`,
    });
  });
}

/** Reports tables whose service is interrupted if a single node restarts or is lost. */
export function findFragility({ tables }: RuleInput): Finding[] {
  const minInSyncOf = ({ spec, presentConsistency = spec.consistency }: TableFacts) =>
    presentConsistency === "Consistent" ? 0 : (spec.minInSyncReplicas ?? 0);
  const fragile = tables.filter((table) => table.replicas <= minInSyncOf(table) + 1);
  return [...Map.groupBy(fragile, minInSyncOf)].map(([minInSync, alike]) => {
    const subject = titleOf(alike, "depends on every one of its nodes", "depend on every one of their nodes");
    if (minInSync === 0) {
      const text =
        "each slot has one replica: it pauses while its node restarts or is down, and is lost with that node's disk";
      return makeFinding("SingleReplica", { ...subject, text, remedy: "raise spec.replicas" });
    }
    return makeFinding("NoSpareFollower", {
      ...subject,
      text: `minInSyncReplicas is ${minInSync} and needs every follower: a slot refuses writes (NOREPLICAS) while one of its nodes restarts or is down`,
      remedy: `raise spec.replicas to ${minInSync + 2}`,
    });
  });
}

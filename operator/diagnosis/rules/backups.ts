/** The continuous backup and named backups. Pure. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { namesOf, type RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";

export function findBackupFaults({ status: { backup } }: RuleInput): Finding[] {
  if (backup === undefined) return [];
  const { health, problem, notes } = backup;
  // The first note repeats `problem`.
  const remarks = notes
    .slice(problem === undefined ? 0 : 1)
    .map((text) => makeFinding("BackupNote", { title: "The backup has a note", text }));
  if (problem === undefined || health === "unknown") return remarks;
  const worst = makeFinding(health === "failing" ? "BackupFailing" : "BackupStarting", {
    title: `The backup is ${health}`,
    text: problem.message,
    tables: namesOf(backup.tables.filter((table) => table.problem !== undefined)),
  });
  return [worst, ...remarks];
}

export function findFailedBackups({ backups }: RuleInput): Finding[] {
  return backups.flatMap(({ name, state, problem, tables = [] }) => {
    if (state !== "failed") return [];
    return makeFinding("BackupFailed", {
      title: `Backup ${name} has failed`,
      text: `backup ${name} has failed${problem ? `: ${problem.message}` : ""}`,
      remedy: problem ? "" : "see the archiver's log",
      tables,
    });
  });
}

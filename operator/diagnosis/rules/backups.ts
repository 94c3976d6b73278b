/** Reports problems of the continuous backup and of named backups. Pure. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { namesOf, type RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";

const DAMAGE_SHOWN_MS = 86_400_000;

export function findBackupFaults({ status: { backup } }: RuleInput): Finding[] {
  if (backup === undefined) return [];
  const { health, problem, notes } = backup;
  // If `problem` is set, skip the first note, which only repeats it.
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

/**
 * Reports objects that the archive has recently lost, and an overdue integrity check.
 * The archiver repairs such damage, but the user must still find its cause. Ages are measured at the archiver's last report.
 */
export function findArchiveDamage({ status: { backup } }: RuleInput): Finding[] {
  const { tables = [], reportedMs = 0, check } = backup ?? {};
  const damaged = tables.filter(({ damage }) => damage && reportedMs - damage.foundMs < DAMAGE_SHOWN_MS);
  const [newest] = damaged.toSorted((a, b) => (b.damage?.foundMs ?? 0) - (a.damage?.foundMs ?? 0));
  const findings: Finding[] = [];
  if (newest?.damage !== undefined) {
    const { foundMs, message } = newest.damage;
    const others = damaged.length > 1 ? ` and of ${damaged.length - 1} more` : "";
    findings.push(
      makeFinding("ArchiveDamaged", {
        title: "The archive has lost objects",
        text: `at ${new Date(foundMs).toJSON()} the archive had lost objects of table ${newest.name}${others} (${message})`,
        remedy: "find out what deletes or changes them, such as a lifecycle rule of the bucket",
        tables: namesOf(damaged),
      }),
    );
  }
  if (check !== undefined && reportedMs > check.deadlineMs) {
    findings.push(
      makeFinding("BackupCheckOverdue", {
        title: "The check of the archive is overdue",
        text: `a check of the archive was due by ${new Date(check.deadlineMs).toJSON()}, and none has finished`,
        remedy: "read the archiver's log, and raise spec.backup.verifyPeriodHours if the archive is too large for it",
      }),
    );
  }
  return findings;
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

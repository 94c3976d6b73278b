/** Tests how the leading manager turns the archiver's check results into status, findings, events and metrics. */

import { expect, test } from "vitest";
import { Metrics } from "../../../../node/base/metrics.ts";
import { observeBackup } from "../../../../operator/manager/backup/backup-metrics.ts";
import { SILENT_MS } from "../../../../operator/manager/backup/core/backup-status.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";

const NEXT_RUN = "b".repeat(16);
const DAMAGED = { reason: "ArchiveDamaged", message: "objects are gone" };
const reasonsOf = ({ status }: ScriptedBackup) => status.findings?.map(({ reason }) => reason) ?? [];

test("ArchiveDamaged is reported for a day after damage is found, and BackupCheckOverdue once a check misses its deadline", async () => {
  const cluster = await ScriptedBackup.start({});
  const metrics = new Metrics();
  observeBackup(metrics, () => cluster.play.session);
  const { nowMs } = cluster;
  const report = (foundMs: number, deadlineMs: number) =>
    cluster.report({
      tables: [cluster.archived("t", { damage: { foundMs, message: "a part is missing" } })],
      check: { last: { timeMs: nowMs, result: "Failed" }, deadlineMs },
    });
  await report(nowMs - 86_400_000, nowMs - 1000);
  expect(reasonsOf(cluster).filter((reason) => /Archive|Backup/.test(reason))).toEqual(["BackupCheckOverdue"]);
  await report(nowMs, nowMs + 60_000);
  expect(reasonsOf(cluster).filter((reason) => /Archive|Backup/.test(reason))).toEqual(["ArchiveDamaged"]);
  expect((await metrics.text()).split("\n")).toEqual(
    expect.arrayContaining(
      [
        `last_damage_timestamp_seconds ${nowMs / 1000}`,
        `last_check_timestamp_seconds ${nowMs / 1000}`,
        `check_deadline_timestamp_seconds ${(nowMs + 60_000) / 1000}`,
        "is_check_failed 1",
      ].map((line) => `pika_manager_backup_${line}`),
    ),
  );
});

test("a new archiver is told up to which time its predecessor archived each table, unless the archive URL has changed", async () => {
  const cluster = await ScriptedBackup.start({});
  const { id, windows } = cluster.archived();
  expect(await cluster.report()).not.toHaveProperty("reported");
  await cluster.skip(2 * SILENT_MS);
  const first = { run: NEXT_RUN, tables: [] };
  expect((await cluster.report(first)).reported).toEqual([{ id, untilMs: windows[0]?.untilMs }]);
  expect(await cluster.report({ ...first, url: "s3://other" })).not.toHaveProperty("reported");
});

test("the status lists no restorable window once a new archiver reports a damaged archive without windows", async () => {
  const cluster = await ScriptedBackup.start({});
  await cluster.report();
  await cluster.skip(1000);
  await cluster.report({ run: NEXT_RUN, tables: [cluster.archived("t", { windows: [], problem: DAMAGED })] });
  expect(cluster.status.backup).toMatchObject({ health: "failing", tables: [{ windows: [] }] });
});

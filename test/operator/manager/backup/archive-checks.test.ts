/** Tests how the leading manager turns the archiver's check results into status, findings, events and metrics. */

import { describe, expect, test } from "vitest";
import { Metrics } from "../../../../node/base/metrics.ts";
import { observeBackup } from "../../../../operator/manager/backup/backup-metrics.ts";
import { RECORD_STEP_MS } from "../../../../operator/manager/backup/core/archive-record.ts";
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

describe("an archive that lacks its history", () => {
  const problemOf = ({ status }: ScriptedBackup) => status.backup?.problem?.reason;

  /** Elects a new manager, starts the archiver `run`, and returns the moment that it is told to find. */
  async function restartAll(cluster: ScriptedBackup, run: string): Promise<number> {
    cluster.play.clock.advance(120_000);
    await cluster.play.elect();
    return (await cluster.report({ run, tables: [] })).reported?.[0]?.untilMs ?? 0;
  }

  async function report(cluster: ScriptedBackup, run: string, earlier?: { untilMs: number; isFound: boolean }) {
    await cluster.report({ run, tables: [cluster.archived("t", { earlier })] });
    await cluster.skip(1000);
  }

  async function startLost() {
    const cluster = await ScriptedBackup.start({});
    const untilMs = cluster.nowMs;
    await report(cluster, "a".repeat(16));
    expect(await restartAll(cluster, NEXT_RUN)).toBe(untilMs);
    await report(cluster, NEXT_RUN, { untilMs, isFound: false });
    expect(problemOf(cluster)).toBe("ArchiveLost");
    return { cluster, untilMs };
  }

  test("fails the backup through elections and restarts, until an archiver finds the history again", async () => {
    const { cluster, untilMs } = await startLost();
    const run = "c".repeat(16);
    expect(await restartAll(cluster, run)).toBe(untilMs);
    await report(cluster, run);
    expect(cluster.status.findings).toContainEqual(
      expect.objectContaining({ reason: "BackupFailing", text: expect.stringContaining("accept-loss --archive") }),
    );
    await cluster.report({ run, problem: { reason: "StoreAccessDenied", message: "no" } });
    expect(problemOf(cluster)).toBe("StoreAccessDenied");
    await report(cluster, run, { untilMs, isFound: true });
    expect(cluster.status.backup?.health).toBe("healthy");
  });

  test("can be accepted, and the history since then is watched in its place", async () => {
    const { cluster, untilMs } = await startLost();
    expect(await cluster.play.post("/v1/backup/accept-loss")).toEqual({ tables: ["t"] });
    const laterMs = cluster.nowMs;
    for (let i = 0; i < 2; i++) await report(cluster, NEXT_RUN, { untilMs, isFound: false });
    expect(cluster.status.backup?.health).toBe("healthy");
    expect(await cluster.play.post("/v1/backup/accept-loss")).toEqual({ tables: [] });
    expect(await restartAll(cluster, "c".repeat(16))).toBe(laterMs);
  });

  test("is no loss at another URL, or after the backup was switched off", async () => {
    const moved = (await startLost()).cluster;
    await moved.report({ run: "c".repeat(16), url: "s3://other" });
    await moved.skip(1000);
    const { cluster: stopped } = await startLost();
    for (const backup of [undefined, {}]) await stopped.configure(backup);
    await report(stopped, NEXT_RUN);
    expect([problemOf(moved), problemOf(stopped)]).toEqual([undefined, undefined]);
  });

  test("is detected with one write to the metadata for each hour of a growing window", async () => {
    const cluster = await ScriptedBackup.start({});
    const { nowMs: startMs } = cluster;
    const storedAfter = async (grownMs: number) => {
      const windows = [{ fromMs: startMs - 1, untilMs: startMs + grownMs }];
      await cluster.report({ tables: [cluster.archived("t", { windows })] });
      await cluster.skip(1000);
      return (cluster.play.state.tables.get(cluster.sent().id)?.archive?.untilMs ?? 0) - startMs;
    };
    const stored = [await storedAfter(0), await storedAfter(RECORD_STEP_MS), await storedAfter(RECORD_STEP_MS + 1)];
    expect(stored).toEqual([0, 0, RECORD_STEP_MS + 1]);
  });
});

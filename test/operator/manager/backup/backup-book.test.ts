/** The marks, status and metrics of the backup, as a leading manager derives them from the archivers' reports. */

import { expect, test } from "vitest";
import { Metrics } from "../../../../node/base/metrics.ts";
import type { TableBackup } from "../../../../node/meta/api/backup-api.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { observeBackup } from "../../../../operator/manager/backup/backup-metrics.ts";
import {
  BEHIND_MS,
  FIRST_REPORT_MS,
  RESUME_MS,
  SILENT_MS,
} from "../../../../operator/manager/backup/core/backup-status.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";

const SECOND_RUN = "b".repeat(16);
const DENIED = { reason: "AccessDenied", message: "check the credentials" };
const healthOf = ({ status: { backup } }: ScriptedBackup) =>
  `${backup?.health} ${backup?.problem?.reason ?? ""}`.trim();

/** Sends an archiver's report for the table every 20 s, and returns the distinct backup health values that result. */
async function reportFor(cluster: ScriptedBackup, durationMs: number, table: TableBackup): Promise<string[]> {
  const healths = new Set<string>();
  for (let ms = 0; ms <= durationMs; ms += 20_000) {
    if (ms > 0) await cluster.skip(20_000);
    await cluster.report({ tables: [table] });
    healths.add(healthOf(cluster));
  }
  return [...healths];
}

test("tables are marked as archived according to the spec, including tables that are created later", async () => {
  const cluster = await ScriptedBackup.start();
  expect(cluster.status.backup).toBeUndefined();
  expect(cluster.sent()).not.toHaveProperty("isArchived");
  await cluster.configure({});
  await cluster.putTable("u");
  expect([cluster.sent().isArchived, cluster.sent("u").isArchived]).toEqual([true, true]);
  await cluster.configure({ tables: ["u"] });
  await cluster.putTable("u", { clientRouting: "Redirect" });
  await cluster.play.elect();
  expect([cluster.sent().isArchived, cluster.sent("u").isArchived]).toEqual([undefined, true]);
  await cluster.configure(undefined);
  expect(cluster.sent("u")).not.toHaveProperty("isArchived");
});

test("after restoring metadata that predates spec.backup, archiving continues and no backup is pruned", async () => {
  const cluster = await ScriptedBackup.start();
  const restoreMetadata = await cluster.play.copyMetadata();
  await cluster.configure({});
  await restoreMetadata();
  await cluster.play.pass(1000);
  expect(cluster.sent().isArchived).toBe(true);
  expect(await cluster.report()).not.toHaveProperty("wanted");
});

test("a backup becomes healthy once the archiver reports a base copy, and fails when the archiver goes silent", async () => {
  const cluster = await ScriptedBackup.start({});
  await cluster.skip(SILENT_MS);
  expect(healthOf(cluster)).toBe("starting WaitingForArchiver");
  await cluster.report({ tables: [] });
  expect(healthOf(cluster)).toBe("starting FirstBaseCopy");
  const table = cluster.archived();
  const { fromMs, untilMs } = table.windows[0] ?? {};
  expect(await cluster.report()).toEqual({ epoch: cluster.play.state.epoch, wanted: [] });
  expect(cluster.status.backup).toEqual({
    health: "healthy",
    url: "s3://b/p",
    archiverCount: 1,
    reportedMs: untilMs,
    tables: [table],
    notes: [],
    restorableFromMs: fromMs,
    restorableUntilMs: untilMs,
    lastBaseCopyMs: fromMs,
  });
  await cluster.skip(BEHIND_MS);
  expect(healthOf(cluster)).toBe("failing ArchiverSilent");
  expect(cluster.status).toMatchObject({ isReady: true, backup: { restorableUntilMs: untilMs, archiverCount: 0 } });
  expect(await reportFor(cluster, RESUME_MS, table)).toEqual(["starting CatchingUp", "failing ArchiveBehind"]);
  await cluster.report({ tables: [table], problem: DENIED });
  expect(cluster.status.backup?.problem).toEqual(DENIED);
  await cluster.report({ tables: [cluster.archived("t", { problem: DENIED })] });
  expect(cluster.status.backup?.problem?.message).toBe("table t: check the credentials");
});

test("a restorable window that ends in the future is reported as ClockWrong", async () => {
  const cluster = await ScriptedBackup.start({});
  const { fromMs = 0, untilMs = 0 } = cluster.archived().windows[0] ?? {};
  const reportAhead = (leadMs: number) =>
    cluster.report({ tables: [cluster.archived("t", { windows: [{ fromMs, untilMs: untilMs + leadMs }] })] });
  await reportAhead(10_000);
  expect(healthOf(cluster)).toBe("healthy");
  await reportAhead(3_600_000);
  expect(healthOf(cluster)).toBe("failing ClockWrong");
});

test("the backup is failing if the archiver never starts, or the spec names an unknown table", async () => {
  const cluster = await ScriptedBackup.start({ tables: ["t", "ordres"] });
  expect(healthOf(cluster)).toBe("failing UnknownTable");
  expect(cluster.status.backup?.problem?.message).toContain("names table ordres,");
  await cluster.skip(FIRST_REPORT_MS);
  expect(healthOf(cluster)).toBe("failing ArchiverSilent");
});

test("backup health does not turn to failing right after a manager election or an archiver restart", async () => {
  const cluster = await ScriptedBackup.start({});
  await cluster.report();
  await cluster.play.elect();
  await cluster.skip(RESUME_MS - 1000);
  expect(healthOf(cluster)).toBe("unknown ManagerSettling");
  await cluster.report();
  await cluster.skip(1000);
  await cluster.report({ run: SECOND_RUN, tables: [] });
  expect(cluster.status.backup).toMatchObject({ health: "healthy", archiverCount: 1, notes: [] });
  await cluster.play.elect();
  await cluster.skip(RESUME_MS);
  expect(healthOf(cluster)).toBe("failing ArchiverSilent");
});

test("after a pause in archiving, a lagging archive counts as CatchingUp for a grace period instead of failing", async () => {
  const cluster = await ScriptedBackup.start({});
  const old = cluster.archived("t", { windows: [{ fromMs: 0, untilMs: cluster.nowMs - BEHIND_MS }] });
  await cluster.play.elect();
  for (const reason of ["LeaderUnreachable", "FallingBehind"]) {
    await cluster.report({ tables: [{ ...old, problem: { reason, message: "" } }] });
    expect(healthOf(cluster)).toBe("starting CatchingUp");
  }
  await cluster.report({ tables: [{ ...old, problem: DENIED }] });
  expect(healthOf(cluster)).toBe("failing AccessDenied");
  // An archiver restart must not restart the grace period, or a crash loop would hide a stalled backup.
  expect(await reportFor(cluster, RESUME_MS, old)).toContain("failing ArchiveBehind");
  await cluster.report({ run: SECOND_RUN, tables: [] });
  await cluster.report({ run: SECOND_RUN, tables: [old] });
  expect(healthOf(cluster)).toBe("failing ArchiveBehind");
  await cluster.configure({ tables: [] });
  await cluster.configure({});
  await cluster.report({ run: SECOND_RUN, tables: [old] });
  expect(healthOf(cluster)).toBe("starting CatchingUp");
  await cluster.report({ run: SECOND_RUN });
  expect(healthOf(cluster)).toBe("healthy");
});

test("the backup stays healthy, with a note, if the bucket locks objects for longer than the retention period", async () => {
  const cluster = await ScriptedBackup.start({});
  await cluster.report({ isRetentionLocked: true });
  expect(cluster.status.backup).toMatchObject({ health: "healthy", notes: [expect.stringContaining("bucket's lock")] });
});

test("with two archivers, backup health follows the working one, whichever reported last", async () => {
  const cluster = await ScriptedBackup.start({});
  const stuck = { run: SECOND_RUN, problem: DENIED, tables: [cluster.archived("t", { problem: DENIED })] };
  await cluster.report(stuck);
  for (let round = 0; round < 4; round++) {
    await cluster.skip(1000);
    await cluster.report(round % 2 === 0 ? {} : stuck);
    expect(healthOf(cluster)).toBe("healthy");
  }
  expect(cluster.status.backup?.notes).toEqual([
    "2 archivers are writing to s3://b/p; one is enough",
    "one archiver fails: check the credentials",
  ]);
  await cluster.skip(5000);
  await cluster.report(stuck);
  expect(healthOf(cluster)).toBe("failing AccessDenied");
});

test("the restorable window starts after the last gap in the archive, and is not shortened by a newly created table", async () => {
  const cluster = await ScriptedBackup.start({});
  await cluster.putTable("u");
  const { nowMs } = cluster;
  const young = cluster.archived("u", { windows: [{ fromMs: nowMs, untilMs: nowMs }] });
  const windows = [
    { fromMs: nowMs - 9000, untilMs: nowMs - 7000 },
    { fromMs: nowMs - 3000, untilMs: nowMs },
  ];
  for (let i = 0; i < 2; i++) await cluster.report({ tables: [cluster.archived("t", { windows }), young] });
  const { backup, incidents } = cluster.status;
  const span = `between ${new Date(nowMs - 7000).toISOString()} and ${new Date(nowMs - 3000).toISOString()}`;
  expect(backup).toMatchObject({ health: "healthy", restorableFromMs: nowMs - 3000, restorableUntilMs: nowMs });
  expect(backup?.notes).toEqual([expect.stringContaining(span)]);
  expect(incidents).toEqual([{ kind: "BackupGap", atMs: nowMs - 3000, text: expect.stringContaining(span) }]);
});

test("the backup metrics show the restorable window and the health", async () => {
  const cluster = await ScriptedBackup.start({});
  const metrics = new Metrics();
  observeBackup(metrics, () => cluster.play.session);
  for (const uploadedBytes of [100, 350]) await cluster.report({ uploadedBytes });
  const lines = (await metrics.text()).split("\n");
  for (const line of [
    "is_healthy 1",
    "is_failing 0",
    `restorable_until_timestamp_seconds ${cluster.nowMs / 1000}`,
    "last_gap_timestamp_seconds 0",
    "uploaded_bytes_total 250",
  ]) {
    expect(lines).toContain(`pika_manager_backup_${line}`);
  }
});

test("an archiver of the previous release caps the feature level until a newer archiver reports, even if the old one has gone silent", async () => {
  const cluster = await ScriptedBackup.start({});
  const { backups } = cluster.play.session;
  await cluster.report({ maxFeatureLevel: MIN_FEATURE_LEVEL });
  await cluster.skip(SILENT_MS);
  expect(backups.archiverLevel).toBe(MIN_FEATURE_LEVEL);
  await cluster.report({ run: SECOND_RUN });
  expect(backups.archiverLevel).toBe(MAX_FEATURE_LEVEL);
});

test.each([
  [MIN_FEATURE_LEVEL, `upgrade it, because feature level ${MAX_FEATURE_LEVEL} needs that`],
  [MAX_FEATURE_LEVEL, `too old for feature level ${MAX_FEATURE_LEVEL}: upgrade it`],
])("the backup status explains why an older archiver must be upgraded: level %i", async (featureLevel, text) => {
  const cluster = await ScriptedBackup.start({});
  await cluster.report({ maxFeatureLevel: MIN_FEATURE_LEVEL });
  const { session, state } = cluster.play;
  const status = session.backups.status({ ...state, settings: { ...state.settings, featureLevel } });
  expect(status?.notes).toEqual([expect.stringContaining(text)]);
});

test.each([undefined, MIN_FEATURE_LEVEL - 1])(
  "an archiver with the highest level %s is refused",
  async (maxFeatureLevel) => {
    const { play } = await ScriptedBackup.start({});
    const report = {
      run: SECOND_RUN,
      url: "file:///archive",
      tables: [],
      backups: [],
      uploadedBytes: 0,
      maxFeatureLevel,
    };
    expect(await play.post("/v1/backup/report", report)).toMatchObject({
      error: { code: "ProtocolVersion", message: expect.stringContaining("this archiver is too old") },
    });
    expect(play.session.backups.archiverLevel).toBe(MAX_FEATURE_LEVEL);
  },
);

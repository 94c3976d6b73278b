import { expect, test } from "vitest";
import { MAX_NAMED_BACKUPS, type NamedBackup } from "../../../../../node/meta/api/backup-api.ts";
import {
  type BackupObservation,
  backupStatusOf,
  type LiveBackup,
  planHolds,
} from "../../../../../operator/controllers/backup/core/named-backups.ts";
import { CLUSTER_ID, NOW_MS, observe } from "../../../../support/operator/cluster-observations.ts";

const { live: cluster } = observe({ backup: { url: "s3://bucket" } });

function backupOf(index: number, status?: LiveBackup["status"]): LiveBackup {
  const creationTimestamp = new Date(NOW_MS + index * 1000).toISOString();
  const metadata = { name: `b${index}`, uid: `${index}`, generation: 1, creationTimestamp };
  return { metadata, spec: { clusterRef: { name: "demo" } }, ...(status && { status }) };
}

const known = (more: Partial<NamedBackup> = {}): NamedBackup => ({
  id: "1",
  name: "b1",
  isHeld: true,
  state: "pending",
  requestedMs: 0,
  ...more,
});

function statusOf(live: LiveBackup, over: Partial<BackupObservation> = {}) {
  return backupStatusOf({
    live,
    cluster,
    siblings: [live],
    known: undefined,
    deadlineMs: 600_000,
    nowMs: NOW_MS,
    ...over,
  });
}

const reportedBackupOf = (...call: Parameters<typeof statusOf>) =>
  statusOf(...call)
    .conditions?.map(({ type, status, reason }) => `${type}=${status} ${reason}`)
    .at(-1);

test("the list of held backups is sent to each new manager, and whenever it changes", () => {
  const unheld = known({ id: "9", isHeld: false });
  expect(planHolds([], cluster, { backups: [], isHeldKnown: false })).toEqual([]);
  expect(planHolds([backupOf(1)], cluster, { backups: [known(), unheld], isHeldKnown: true })).toBeUndefined();
  expect(planHolds([backupOf(2)], cluster, { backups: [known()], isHeldKnown: true })).toEqual([
    { id: "2", name: "b2" },
  ]);
});

test("a PikaBackup from an earlier cluster of the same name is not taken again", () => {
  const earlier = backupOf(1, { time: "2026-01-01T00:00:00Z", clusterID: "f".repeat(32) });
  expect(planHolds([earlier], cluster, { backups: [], isHeldKnown: true })).toBeUndefined();
});

test("a PikaBackup beyond MAX_NAMED_BACKUPS waits with TooManyBackups instead of displacing an older backup", () => {
  const siblings = Array.from({ length: MAX_NAMED_BACKUPS + 1 }, (_, index) => backupOf(MAX_NAMED_BACKUPS - index));
  expect(planHolds(siblings, cluster, { backups: [], isHeldKnown: true })?.at(-1)?.id).toBe(`${MAX_NAMED_BACKUPS - 1}`);
  expect(reportedBackupOf(backupOf(MAX_NAMED_BACKUPS), { siblings })).toBe("Reconciling=True TooManyBackups");
});

test("a pending PikaBackup reports whether it waits for its cluster, for spec.backup or for the archive", () => {
  expect(reportedBackupOf(backupOf(1), { cluster: undefined })).toBe("Reconciling=True ClusterNotFound");
  expect(statusOf(backupOf(1), { cluster: undefined }).conditions?.[0]?.message).toContain(
    "must be in the namespace of its cluster",
  );
  expect(reportedBackupOf(backupOf(1), { cluster: observe().live })).toBe("Reconciling=True BackupNotConfigured");
  const pending = statusOf(backupOf(1), { known: known({ problem: { reason: "X", message: "no such table" } }) });
  expect(pending.conditions?.[0]).toMatchObject({
    status: "Unknown",
    reason: "WaitingForArchive",
    message: "no such table",
  });
});

test("a pending PikaBackup shows the archive's error until the archive is healthy again", () => {
  const withHealth = (status: "True" | "False" | "Unknown", reason: string) => ({
    cluster: { ...cluster, status: { conditions: [{ type: "BackupHealthy", status, reason, message: "" }] } },
  });
  const failing = statusOf(backupOf(1), withHealth("False", "BucketNotFound"));
  expect(failing.problem).toBe("BucketNotFound");
  expect(statusOf(backupOf(1, failing), withHealth("True", "Archiving"))).not.toHaveProperty("problem");
  expect(statusOf(backupOf(1), withHealth("Unknown", "FirstBaseCopy"))).not.toHaveProperty("problem");
});

test("a ready PikaBackup stays ready if the managers or the cluster are gone, until the backup is reported as failed", () => {
  const ready = statusOf(backupOf(1), { known: known({ state: "ready", timeMs: NOW_MS + 250, sizeBytes: 1_234_567 }) });
  expect(ready).toMatchObject({ time: "2026-01-02T03:05:00.250Z", clusterID: CLUSTER_ID, sizeBytes: 1_234_567 });
  for (const over of [{}, { known: known() }, { cluster: undefined }])
    expect(statusOf(backupOf(1, ready), over)).toEqual(ready);
  const failed = statusOf(backupOf(1, ready), { known: known({ state: "failed" }) });
  expect(reportedBackupOf(backupOf(1, failed))).toBe("Stalled=True BackupFailed");
});

test("a pending PikaBackup stores its `recordedTime`, and the operator resends that time if the managers lose it", () => {
  const status = statusOf(backupOf(1), { known: known({ timeMs: NOW_MS }) });
  expect([status.recordedTime, status.time]).toEqual([new Date(NOW_MS).toISOString(), undefined]);
  expect(planHolds([backupOf(1, status)], cluster, { backups: [], isHeldKnown: false })).toEqual([
    { id: "1", name: "b1", timeMs: NOW_MS },
  ]);
  expect(reportedBackupOf(backupOf(1, { ...status, clusterID: "f".repeat(32) }))).toBe("Stalled=True BackupFailed");
});

test("if a backup was taken long after its PikaBackup was created, the condition's message gives the delay", () => {
  const { conditions } = statusOf(backupOf(1), { known: known({ state: "ready", timeMs: NOW_MS + 61_000 }) });
  expect(conditions?.[0]?.message).toContain("it is 60 s after the creation of this PikaBackup");
});

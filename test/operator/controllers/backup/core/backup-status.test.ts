import { expect, test } from "vitest";
import type { BackupStatus } from "../../../../../node/meta/api/backup-api.ts";
import {
  type ArchiverFacts,
  backupConditions,
  backupPartOf,
} from "../../../../../operator/controllers/backup/core/backup-status.ts";
import type {
  ClusterObservation,
  ClusterStatus,
  Pod,
} from "../../../../../operator/controllers/core/cluster-observation.ts";
import { waitFor } from "../../../../../operator/controllers/core/task.ts";
import { eventsOfCluster } from "../../../../../operator/controllers/status/core/status-events.ts";
import { leads, NOW_MS, observe } from "../../../../support/operator/cluster-observations.ts";

const SPEC = { backup: { url: "s3://bucket" } };
const FACTS: ArchiverFacts = { fault: undefined, holdFault: undefined, deployment: undefined, pods: [] };
const SILENT = { health: "failing", problem: { reason: "ArchiverSilent", message: "no report" } } as const;

function seen(said: Partial<BackupStatus>, status: ClusterStatus = {}): ClusterObservation {
  const backup: BackupStatus = { health: "healthy", archiverCount: 1, tables: [], notes: [], ...said };
  const observation = observe(SPEC, { manager: leads(3, { backup }) });
  return { ...observation, live: { ...observation.live, status } };
}

const healthOf = (observation: ClusterObservation, facts: Partial<ArchiverFacts> = {}) =>
  backupConditions(observation, { ...FACTS, ...facts }).map(({ status, reason }) => `${status} ${reason}`);

test("a cluster without spec.backup has no backup status and no backup condition", () => {
  expect([backupPartOf(observe()), backupConditions(observe(), undefined)]).toEqual([{}, []]);
});

test("the backup status shows the time and result of the last archive check, and when damage was last found", () => {
  const check = { last: { timeMs: NOW_MS, result: "Failed" }, deadlineMs: NOW_MS } as const;
  expect(backupPartOf(seen({ check, lastDamageMs: NOW_MS - 1000 })).backup).toEqual({
    lastCheckTime: "2026-01-02T03:05:00Z",
    lastCheckResult: "Failed",
    lastDamageTime: "2026-01-02T03:04:59Z",
  });
});

test("the status rounds the restorable window inwards to whole seconds, and advances the window's end only once a minute", () => {
  const fromMs = NOW_MS - 3_600_000;
  const at = (untilMs: number, status: ClusterStatus, restorableFromMs = fromMs + 1) =>
    backupPartOf(seen({ restorableFromMs, restorableUntilMs: untilMs }, status));
  const first = at(NOW_MS + 999, {});
  expect(first).toEqual({
    backup: { restorableFrom: "2026-01-02T02:05:01Z", restorableUntil: "2026-01-02T03:05:00Z" },
  });
  expect(at(NOW_MS + 59_000, first)).toEqual(first);
  expect(at(NOW_MS + 60_000, first).backup?.restorableUntil).toBe("2026-01-02T03:06:00Z");
  expect(at(NOW_MS - 1000, first).backup?.restorableUntil).toBe("2026-01-02T03:04:59Z");
  expect(at(NOW_MS + 2000, first, NOW_MS).backup?.restorableFrom).toBe("2026-01-02T03:05:00Z");
  expect(at(NOW_MS + 900, first, NOW_MS + 100)).toEqual({});
});

test("the status keeps the restorable window during a manager outage and right after a manager election", () => {
  const status = { backup: { restorableUntil: "2026-01-02T03:05:00Z" }, conditions: backupConditions(seen({}), FACTS) };
  const settling = seen({ health: "unknown" }, status);
  const down = { ...settling, manager: { kind: "Unavailable", message: "none" } } as const;
  expect([healthOf(settling), healthOf(down)]).toEqual([["True Archiving"], ["Unknown ManagerUnavailable"]]);
  expect([backupPartOf(settling), backupPartOf(down)]).toEqual([{ backup: status.backup }, { backup: status.backup }]);
});

test("BackupHealthy reports a specific cause such as ImagePullFailed in preference to ArchiverSilent", () => {
  const container = { name: "archiver", state: { waiting: { reason: "ImagePullBackOff" } } };
  const pods = [{ metadata: { name: "p" }, status: { containerStatuses: [container] } } as Pod];
  const deployment = { metadata: {}, status: { conditions: [{ type: "ReplicaFailure", status: "True" }] } };
  expect(healthOf(seen(SILENT))).toEqual(["False ArchiverSilent"]);
  expect(healthOf(seen(SILENT), { pods })).toEqual(["False ImagePullFailed"]);
  expect(healthOf(seen(SILENT), { deployment })).toEqual(["False PodsRefused"]);
  expect(healthOf(seen({}), { fault: waitFor("SecretNotFound", "") })).toEqual(["False SecretNotFound"]);
  expect(healthOf(seen({ ...SILENT, problem: { reason: "", message: "" } }))).toEqual(["False Failed"]);
  expect(healthOf(seen({ health: "starting", problem: { reason: "FirstBaseCopy", message: "" } }))).toEqual([
    "Unknown FirstBaseCopy",
  ]);
  expect(healthOf(observe({ ...SPEC, suspend: true }))).toEqual(["Unknown Suspended"]);
  expect(healthOf(seen({}), { holdFault: waitFor("DefinitionMissing", "") })).toEqual([
    "True Archiving",
    "True DefinitionMissing",
  ]);
});

test("an archiver on a dead machine is reported as PodUnreachable until its replacement runs", () => {
  const metadata = { name: "old", deletionTimestamp: new Date(NOW_MS - 60_000).toISOString() };
  const stuck = { metadata, status: { phase: "Running" } } as Pod;
  const healthWith = (phase: string) => healthOf(seen(SILENT), { pods: [stuck, { metadata: {}, status: { phase } }] });
  expect(["Pending", "Running"].flatMap(healthWith)).toEqual(["False PodUnreachable", "False ArchiverSilent"]);
});

test("a backup failure and the recovery each emit one event", () => {
  const [good, bad] = [{}, SILENT].map((said) => ({ conditions: backupConditions(seen(said), FACTS) }));
  const eventsBetween = (before = {}, after = {}) =>
    eventsOfCluster(before, after).map(({ type, reason }) => `${type} ${reason}`);
  expect([eventsBetween(good, bad), eventsBetween(bad, bad), eventsBetween(bad, good)]).toEqual([
    ["Warning ArchiverSilent"],
    [],
    ["Normal Archiving"],
  ]);
});

import { expect, test } from "vitest";
import type { RestoreProgress, RestoreStatus } from "../../../../../node/meta/api/backup-api.ts";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { type Job, judgeRestore } from "../../../../../operator/controllers/backup/core/judge-restore.ts";
import {
  findRestoreFault,
  findUnsentSource,
  isJobSpent,
  isRestoreDue,
  planJob,
  restorePartOf,
} from "../../../../../operator/controllers/backup/core/plan-restore.ts";
import type { Pod } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { retry } from "../../../../../operator/controllers/core/task.ts";
import { planTable } from "../../../../../operator/controllers/table/core/plan-table.ts";
import type {
  TableObservation,
  TableStatus,
} from "../../../../../operator/controllers/table/core/table-observation.ts";
import { INPUT_HASH } from "../../../../../operator/resources/child-names.ts";
import { hashPassword, NOW_MS, observe } from "../../../../support/operator/cluster-observations.ts";
import { seeTable } from "../../../../support/operator/table-observations.ts";

const TIME = "2026-01-01T00:00:00Z";
const COMPLETED: TableStatus = { restore: { phase: "Completed", completionTime: "2026-01-02T03:00:00Z" } };
const PROGRESS: RestoreProgress = {
  timeMs: Date.parse(TIME),
  doneSlots: 1,
  totalSlots: 4,
  doneBytes: 250,
  totalBytes: 1000,
  keyCount: 7,
  bytesPerSecond: 50,
  secondsLeft: 15,
};
const ago = (seconds: number): string => new Date(NOW_MS - seconds * 1000).toISOString();

interface Scene {
  readonly restore?: object;
  readonly status?: TableStatus;
  readonly known?: TableReply;
  readonly version?: string;
}

function seen({
  restore = { url: "s3://bucket", time: TIME },
  status = {},
  known,
  version = "0.9.0",
}: Scene = {}): TableObservation {
  const live = {
    metadata: { name: "orders", uid: "new", generation: 1 },
    spec: { clusterRef: { name: "demo" }, restore },
    status,
  };
  const { live: cluster } = observe({ nodes: {} });
  return {
    ...seeTable({ restore }, { known }),
    live,
    siblings: [live],
    cluster: { ...cluster, status: { ...cluster.status, version, epoch: 7 } },
  };
}

const tableOf = (owner: string, restore?: RestoreStatus): TableReply =>
  ({ name: "orders", owner, spec: { slots: 64, ...(restore && { restore: true }) }, restore }) as TableReply;
const restored = (timeMs: number): RestoreStatus => ({
  state: "restored",
  progress: { ...PROGRESS, timeMs },
  finishedMs: NOW_MS,
});
const LATEST = { url: "s3://bucket" };
const FIRST = { ...LATEST, backup: "first" };
const restoredFrom = (source: Record<string, string>): TableReply => ({
  ...tableOf("old", restored(1)),
  restoreSource: { table: "orders", ...source },
});
const restoredByHand = (timeMs: number): TableReply => ({ ...tableOf("old"), restore: restored(timeMs) });

test("a restore's source is sent to the managers unless they are too old, and is not sent twice", () => {
  const sourceOf = (scene: Scene) => planTable(seen({ restore: FIRST, ...scene }), hashPassword).desired?.restoreSource;
  const source = { table: "orders", ...FIRST };
  expect(sourceOf({})).toEqual(source);
  const { spec } = planTable(seen(), hashPassword).desired ?? {};
  const known = { ...tableOf("new", restored(1)), generation: 1, spec } as TableReply;
  expect(sourceOf({ known, status: COMPLETED })).toEqual(source);
  expect(findUnsentSource(seen({ restore: FIRST, version: "0.3.0" }), known)).toBeUndefined();
  expect(findUnsentSource(seen({ restore: FIRST }), restoredFrom(FIRST))).toBeUndefined();
});

test.each<[string, Scene, string]>([
  ["a new table", {}, "closed"],
  ["no archive to restore from", { restore: {} }, "InvalidSpec"],
  ["an existing table that was never restored", { known: tableOf("old") }, "Immutable"],
  ["an existing table restored to another time", { known: tableOf("old", restored(1)) }, "Immutable"],
  ["an existing table restored to the requested time", { known: tableOf("old", restored(Date.parse(TIME))) }, "closed"],
  ["an existing table restored from the same backup", { restore: FIRST, known: restoredFrom(FIRST) }, "closed"],
  [
    "an existing table restored to the latest time, as requested",
    { restore: LATEST, known: restoredFrom(LATEST) },
    "closed",
  ],
  [
    "a change of the source backup",
    { restore: { ...FIRST, backup: "second" }, known: restoredFrom(FIRST) },
    "Immutable",
  ],
  ["a change of the source table", { restore: { ...FIRST, table: "carts" }, known: restoredFrom(FIRST) }, "Immutable"],
  [
    "a change of the archive URL",
    { restore: { ...FIRST, url: "s3://other" }, known: restoredFrom(FIRST) },
    "Immutable",
  ],
  ["a change of `expiries`", { restore: { ...FIRST, expiries: "Drop" }, known: restoredFrom(FIRST) }, "Immutable"],
  ["a change from a named backup to the latest time", { restore: LATEST, known: restoredFrom(FIRST) }, "Immutable"],
  [
    "a table restored through spec.restore, with no recorded source",
    { restore: FIRST, known: tableOf("old", restored(1)) },
    "closed",
  ],
  ["a manually restored table, with no time requested", { restore: LATEST, known: restoredByHand(1) }, "Immutable"],
  ["a table manually restored to the requested time", { known: restoredByHand(Date.parse(TIME)) }, "open"],
  ["an existing table that is being restored", { known: tableOf("old", { state: "restoring" }) }, "closed"],
  ["a table recovered by a metadata rebuild", { known: tableOf("") }, "Immutable"],
  [
    "a table recovered by a metadata rebuild during its restore",
    { known: tableOf(""), status: { restore: { phase: "Running" } } },
    "closed",
  ],
  ["a completed restore in a new cluster that has no archive", { restore: {}, status: COMPLETED }, "open"],
])(
  "with `spec.restore`, planTable decides whether the table is closed to clients, open or blocked: %s",
  (_what, scene, expected) => {
    const { desired, blocker } = planTable(seen(scene), hashPassword);
    expect(desired ? (desired.spec.restore ? "closed" : "open") : blocker?.reason).toBe(expected);
  },
);

test("a completed restore does not run again, and its Job is kept for a while before it is cleaned up", () => {
  const restoring = tableOf("new", { state: "restoring" });
  expect(isRestoreDue(seen(), restoring)).toBe(true);
  expect(isRestoreDue(seen(), tableOf("new", restored(1)))).toBe(false);
  expect(isRestoreDue(seen({ status: COMPLETED }), restoring)).toBe(false);
  const completed = seen({ status: COMPLETED });
  expect([seen(), completed, { ...completed, nowMs: NOW_MS + 600_000 }].map(isJobSpent)).toEqual([false, false, true]);
});

const jobOf = (status = {}, hash = "a"): Job => ({
  metadata: { name: "j", creationTimestamp: ago(60), annotations: { [INPUT_HASH]: hash } },
  status,
});
const podOf = (container: object): Pod =>
  ({ metadata: { name: "p" }, status: { containerStatuses: [{ name: "restore", ...container }] } }) as Pod;

test("a restore Job that is outdated or ended prematurely is deleted, and the next Job waits until the old pod has stopped", () => {
  const step = (job: Job | undefined, pods: Pod[] = []) => planJob({ job, pods }, jobOf(), NOW_MS);
  const ended = (seconds: number) =>
    jobOf({ conditions: [{ type: "Complete", status: "True", lastTransitionTime: ago(seconds) }] });
  expect([step(undefined), step(undefined, [podOf({})]), step(jobOf())]).toEqual(["create", undefined, undefined]);
  expect([step(jobOf({}, "b")), step(ended(5)), step(ended(50))]).toEqual(["remove", undefined, "remove"]);
});

test("after a restore pod fails, RestoreFailed is shown until the restore reports new progress", () => {
  const judge = (container: object | undefined, said: Partial<RestoreStatus> = {}) => {
    const facts = { job: jobOf(), pods: container ? [podOf(container)] : [] };
    const { kind, reason, message } = judgeRestore({ state: "restoring", ...said }, facts, NOW_MS);
    return `${kind} ${reason}: ${message}`;
  };
  const after = (exitCode: number, state: object = { running: {} }) => ({
    state,
    lastState: { terminated: { exitCode, finishedAt: ago(10), message: "opening\nno such bucket\n" } },
  });
  const problem = { ...PROGRESS, problem: { reason: "X", message: "too early" } };
  expect(judge(after(1, { waiting: { reason: "CrashLoopBackOff" } }))).toMatch(
    /^Retry RestoreFailed: .*: no such bucket$/,
  );
  expect(judge(after(2), { progress: problem, reportedMs: NOW_MS - 11_000 })).toMatch(
    /^Fail RestoreFailed: .*: too early$/,
  );
  expect(judge(after(137))).toMatch(/^Retry RestoreFailed: .*SIGKILL/);
  expect(judge(after(1), { progress: PROGRESS, reportedMs: NOW_MS })).toMatch(
    /^Retry Restoring: restoring the moment 2026/,
  );
  expect(judge({}, { progress: problem, reportedMs: NOW_MS - 90_000 })).toBe("Retry Restoring: Job j is starting");
  expect(judge({ state: { waiting: { reason: "ErrImagePull" } } })).toMatch(/^Retry ImagePullFailed/);
  expect(judge(undefined)).toMatch(/^Retry PodsRefused/);
  const afterEviction = { job: { ...jobOf(), status: { failed: 1 } }, pods: [] };
  expect(judgeRestore({ state: "restoring" }, afterEviction, NOW_MS).reason).toBe("Restoring");
});

test("the restore status follows the progress reports, and survives a change of the leading manager", () => {
  const running = restorePartOf(seen(), tableOf("new", { state: "restoring", progress: PROGRESS }), undefined);
  const kept = { time: "2026-01-01T00:00:00.000Z", percent: 25, keys: 7 };
  expect(running.restore).toEqual({ phase: "Running", ...kept, bytesPerSecond: 50, secondsLeft: 15 });
  expect(restorePartOf(seen({ status: running }), undefined, undefined)).toEqual(running);
  const failing = restorePartOf(
    seen({ status: running }),
    tableOf("new", { state: "restoring" }),
    retry("RestoreFailed", ""),
  );
  expect(failing.restore).toEqual({ phase: "Failing", ...kept });
  expect(restorePartOf(seen({ status: COMPLETED }), tableOf("new", { state: "restoring" }), undefined)).toEqual(
    COMPLETED,
  );
});

test("a restore is refused if its pod's memory limit is too low, unless the restore has already completed", () => {
  const restore = { url: "s3://bucket", podTemplate: { resources: { limits: { memory: "32Mi" } } } };
  expect(findRestoreFault(seen({ restore }), undefined)?.message).toMatch(/^spec.restore.podTemplate.* is 32Mi/);
  expect(findRestoreFault(seen({ restore, status: COMPLETED }), undefined)).toBeUndefined();
});

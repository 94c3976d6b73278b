/** Tests the status of a PikaTable when Kubernetes disrupts the pods of its restore. */

import { expect, test } from "vitest";
import type { RestoreStatus } from "../../../../../node/meta/api/backup-api.ts";
import { judgeRestore } from "../../../../../operator/controllers/backup/core/judge-restore.ts";
import { planJob } from "../../../../../operator/controllers/backup/core/plan-restore.ts";
import type { Pod } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { NOW_MS } from "../../../../support/operator/cluster-observations.ts";

const ago = (seconds: number): string => new Date(NOW_MS - seconds * 1000).toISOString();
const JOB = { metadata: { name: "j", creationTimestamp: ago(600) } };
const COUNTS = { doneSlots: 1, totalSlots: 4, doneBytes: 1, totalBytes: 4, keyCount: 7, bytesPerSecond: 1, timeMs: 0 };

function said(secondsAgo: number, reason?: string): RestoreStatus {
  const problem = reason && { problem: { reason, message: reason } };
  return { state: "restoring", reportedMs: NOW_MS - secondsAgo * 1000, progress: { ...COUNTS, ...problem } };
}

const container = (fields: object) => ({ containerStatuses: [{ name: "restore", ...fields }] });
const old = (status: object, metadata = {}) =>
  ({ metadata: { name: "old", creationTimestamp: ago(500), ...metadata }, spec: { nodeName: "m1" }, status }) as Pod;
const next = (status: object) => ({ metadata: { name: "new", creationTimestamp: ago(20) }, status }) as Pod;
const disruption = (message: string) => ({ conditions: [{ type: "DisruptionTarget", status: "True", message }] });

const KILLED = { phase: "Failed", ...container({ state: { terminated: { exitCode: 137, finishedAt: ago(30) } } }) };
const EVICTED = old({ ...KILLED, ...disruption(""), reason: "Evicted", message: "low on memory" });
const OVERFLOWN = old({ ...KILLED, reason: "Evicted", message: "exceeds the limit" });
const PREEMPTED = old({ phase: "Running", ...disruption("preempting") }, { deletionTimestamp: ago(-20) });
const CUT_OFF = {
  phase: "Running",
  conditions: [
    { type: "Ready", status: "False" },
    { type: "ContainersReady", status: "True" },
  ],
};
const STUCK = old(CUT_OFF, { deletionTimestamp: ago(100) });
const RUNNING = next({ phase: "Running", ...container({ state: { running: {} } }) });
const NO_ROOM = { type: "PodScheduled", status: "False", reason: "Unschedulable", message: "no room" };
const crashing = (terminated: object) =>
  next({
    phase: "Running",
    ...container({
      state: { waiting: { reason: "CrashLoopBackOff" } },
      lastState: { terminated: { finishedAt: ago(5), ...terminated } },
    }),
  });

test.each<[string, Pod[], RestoreStatus, RegExp]>([
  ["the pod was evicted", [EVICTED], said(30, "Stopped"), /^Retry Restoring: .*replacing its pod old.*low on memory$/],
  ["the pod was preempted", [PREEMPTED], said(1, "Stopped"), /^Retry Restoring: .*replacing its pod old.*preempting$/],
  ["a replacement pod is starting", [RUNNING, EVICTED], said(30, "Stopped"), /^Retry Restoring: Job j is starting$/],
  ["a replacement pod reports progress", [RUNNING, EVICTED], said(1), /^Retry Restoring: restoring the moment/],
  [
    "a replacement pod is unschedulable",
    [EVICTED, next({ phase: "Pending", conditions: [NO_ROOM] })],
    said(30, "GaveUp"),
    /^Retry PodUnschedulable: new: no room; .*spec.restore$/,
  ],
  ["the pod exceeded its storage limit", [OVERFLOWN, RUNNING], said(30), /^Retry RestoreFailed: .*scratch.size/],
  ["the scratch space is full", [RUNNING], said(1, "ScratchFull"), /^Retry RestoreFailed: .*spec.restore.scratch.size/],
  [
    "the pod was OOM-killed",
    [crashing({ exitCode: 137, reason: "OOMKilled" })],
    said(6),
    /^Retry RestoreFailed: .*OOMKilled/,
  ],
  ["the target refused a key", [crashing({ exitCode: 2 })], said(6, "KeyRefused"), /^Fail RestoreFailed/],
  [
    "the pod's machine is dead",
    [old(CUT_OFF)],
    said(60),
    /^Retry PodUnreachable: old runs on .* m1.*the Job replaces it/,
  ],
  [
    "the old pod is stuck on a dead machine and its replacement is pending",
    [STUCK, next({ phase: "Pending" })],
    said(200),
    /^Retry PodUnreachable: old/,
  ],
  ["the pod on a dead machine was replaced", [STUCK, RUNNING], said(1), /^Retry Restoring: restoring the moment/],
  [
    "an unreachable pod still reports progress",
    [STUCK, crashing({ exitCode: 1 })],
    said(1),
    /^Retry Restoring: restoring/,
  ],
])("judgeRestore reports the state of a restore: %s", (_what, pods, report, expected) => {
  const { kind, reason, message } = judgeRestore(report, { job: JOB, pods }, NOW_MS);
  expect(`${kind} ${reason}: ${message}`).toMatch(expected);
});

test("a new restore Job waits for the previous Job's terminating pod, unless that pod is on a dead machine", () => {
  const steps = [PREEMPTED, STUCK].map((pod) => planJob({ job: undefined, pods: [pod] }, JOB, NOW_MS));
  expect(steps).toEqual([undefined, "create"]);
});

test("a restore with refused keys names the command that opens its table", () => {
  const job = { metadata: { ...JOB.metadata, namespace: "shop", labels: { "pika.io/cluster": "main" } } };
  const facts = { job, pods: [crashing({ exitCode: 2 })], tableName: "orders" };
  expect(judgeRestore(said(6, "KeyRefused"), facts, NOW_MS).message).toContain(
    "`kubectl pika restore orders --accept-missing -n shop --cluster main`",
  );
});

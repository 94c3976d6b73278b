/** Tests how a table is closed for a restore and reopened, through the manager's API and its metadata store. */

import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import type { RestoreProgress, RestoreStep } from "../../../../node/meta/api/backup-api.ts";
import { answerRestoreStep } from "../../../../operator/manager/api/restore-steps.ts";
import { withFoundMarks } from "../../../../operator/manager/backup/core/marks.ts";
import { notesOf } from "../../../support/managers/notes.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const PROGRESS = { doneSlots: 1, totalSlots: 4, doneBytes: 5, totalBytes: 9, keyCount: 2, bytesPerSecond: 3 };
const FAILURE = { ...PROGRESS, problem: { reason: "ObjectMissing", message: "an object is missing" } };

const step = (cluster: ScriptedBackup, action: RestoreStep["action"], progress?: RestoreProgress) =>
  cluster.play.post("/v1/restore", { table: cluster.sent().id, action, progress });
const refusal = (code: string, text: string) => ({ error: { code, message: expect.stringContaining(text) } });

/** Node 1 sends heartbeats only while the table is closed. */
function silenceOnceOpen(cluster: ScriptedBackup): void {
  Object.defineProperty(cluster.play.node(1), "reachesManager", { get: () => cluster.sent().isRestoring === true });
}

test("spec.restore closes a new table to clients only until the restore ends, even if the spec is sent again", async () => {
  const cluster = await ScriptedBackup.start({}, { restore: true });
  expect(cluster.sent().isRestoring).toBe(true);
  expect(cluster.sent()).not.toHaveProperty("isArchived");
  expect(cluster.table()).toMatchObject({ isReady: true, restore: { state: "restoring" } });
  expect(await step(cluster, "state")).toEqual({ state: "restoring", isApplied: true, isDeclared: true });
  expect(await step(cluster, "abort")).toMatchObject(refusal("RestoreRefused", "created with spec.restore"));
  expect(await step(cluster, "end", FAILURE)).toMatchObject(refusal("RestoreRefused", "with a problem"));
  const finishedMs = cluster.nowMs;
  for (let i = 0; i < 2; i++)
    expect(await step(cluster, "end", PROGRESS)).toEqual({ state: "restored", isApplied: true });
  await cluster.play.elect();
  await cluster.putTable("t", { restore: true, clientRouting: "Redirect" });
  await cluster.play.pass(1000);
  expect(cluster.sent()).not.toHaveProperty("isRestoring");
  expect(cluster.sent().isArchived).toBe(true);
  expect(cluster.table().restore).toMatchObject({ state: "restored", progress: PROGRESS, finishedMs });
  expect(await step(cluster, "state")).toMatchObject({ state: "restored" });
});

test("the manager escapes control characters in a restore's progress report, and clamps its time to a valid date", async () => {
  const cluster = await ScriptedBackup.start({}, { restore: true });
  const message = `\x1b[2J\nremedy: \`pika accept-loss t\` \x9b\u202e${"\0".repeat(900)}`;
  await step(cluster, "report", { ...PROGRESS, timeMs: 2 ** 53 - 1, problem: { reason: "A\r", message } });
  const { timeMs = 0, problem } = cluster.table().restore?.progress ?? {};
  expect(new Date(timeMs).toISOString()).toBe("9999-12-31T23:59:59.999Z");
  expect(problem?.reason).toBe("A\\r");
  expect(problem?.message).toMatch(/^\\x1b\[2J\\nremedy: 'pika accept-loss t' \\x9b\\u202e\\x00[ -~]+$/);
  expect(problem?.message).toHaveLength(1024);
  await cluster.play.elect();
  expect(cluster.table().restore?.progress?.problem).toEqual(problem);
});

test("a finished table restore is not undone by an older copy of the metadata or by a node's stale topology", async () => {
  const cluster = await ScriptedBackup.start(undefined, { restore: true });
  const closed = cluster.sent();
  const restoreMetadata = await cluster.play.copyMetadata();
  await step(cluster, "end", PROGRESS);
  await restoreMetadata();
  await cluster.putTable("t", { restore: true });
  expect(cluster.sent()).not.toHaveProperty("isRestoring");
  expect(cluster.table().restore?.state).toBe("restored");
  const record = present(cluster.play.state.tables.get(closed.id), "the table");
  expect(withFoundMarks(record, closed)).toBe(record);
});

test("a restored table remembers its source backup after `spec.restore` is removed, and refuses a restore from another backup", async () => {
  const cluster = new ScriptedBackup(await ScriptedNodes.onMachines(["a", "b"], { slots: 2, restore: true }));
  const put = (backup: string) => cluster.putTable("t", { restore: true }, { table: "t", backup });
  await put("frist");
  await put("first");
  await step(cluster, "end", PROGRESS);
  await cluster.putTable("t");
  await cluster.play.elect();
  expect(cluster.table().restoreSource).toEqual({ table: "t", backup: "first" });
  expect(await put("second")).toMatchObject(
    refusal("Immutable", 'restored with backup "first", and spec.restore has backup "second"'),
  );
  expect(await put("first")).not.toHaveProperty("error");
});

test("spec.restore is refused for an existing table", async () => {
  const cluster = await ScriptedBackup.start();
  expect(await cluster.putTable("t", { restore: true })).toMatchObject(
    refusal("Immutable", "only when a table is created"),
  );
});

test("the restore step `begin` is refused unless the table is empty, and `abort` reopens the table", async () => {
  const cluster = await ScriptedBackup.start({});
  expect(await step(cluster, "end", PROGRESS)).toMatchObject(refusal("RestoreRefused", "has begun"));
  cluster.play.keysPerSlot = 3;
  expect(await step(cluster, "begin")).toMatchObject(refusal("RestoreRefused", "table t has keys, about 6"));
  expect(await step(cluster, "begin")).toMatchObject({ error: { reason: "TargetNotEmpty" } });
  cluster.play.keysPerSlot = 0;
  expect(await step(cluster, "begin")).toEqual({ state: "restoring", isApplied: true });
  expect([cluster.sent().isRestoring, cluster.sent().isArchived]).toEqual([true, undefined]);
  cluster.play.keysPerSlot = 3;
  expect(await step(cluster, "begin")).toEqual({ state: "restoring", isApplied: true });
  expect(await step(cluster, "abort")).toEqual({ state: "none", isApplied: true });
  expect([cluster.sent().isRestoring, cluster.sent().isArchived]).toEqual([undefined, true]);
  expect(cluster.table().restore).toBeUndefined();
});

test("while a node sends no heartbeats, a restore cannot begin, and ending a restore returns `isApplied: false`", async () => {
  const cluster = await ScriptedBackup.start();
  cluster.play.node(1).reachesManager = false;
  expect(await step(cluster, "begin")).toMatchObject(refusal("ManagerSettling", "whether they have keys"));
  cluster.play.node(1).reachesManager = true;
  await step(cluster, "begin");
  silenceOnceOpen(cluster);
  expect(await step(cluster, "end", PROGRESS)).toEqual({ state: "restored", isApplied: false });
});

test("a restored table reports its final key count as soon as the restore ends", async () => {
  const cluster = await ScriptedBackup.start(undefined, { restore: true });
  cluster.play.keysPerSlot = 1;
  await cluster.play.pass(1000);
  cluster.play.keysPerSlot = 500;
  silenceOnceOpen(cluster);
  await step(cluster, "end", PROGRESS);
  expect(cluster.table()).toMatchObject({ keys: 1000, restore: { state: "restored" } });
});

test("a restore's failure survives a manager election, but its ordinary progress reports are not persisted", async () => {
  const cluster = await ScriptedBackup.start(undefined, { restore: true });
  const before = cluster.play.state;
  await step(cluster, "report", PROGRESS);
  expect(cluster.play.state).toBe(before);
  expect(cluster.table().restore).toEqual({ state: "restoring", progress: PROGRESS, reportedMs: cluster.nowMs });
  await step(cluster, "report", FAILURE);
  await cluster.play.elect();
  expect(cluster.table().restore?.progress).toEqual(FAILURE);
  expect(notesOf(cluster.status).join()).toContain("the restore has stopped: an object is missing");
  await step(cluster, "report", PROGRESS);
  await cluster.play.elect();
  expect(cluster.table().restore).toEqual({ state: "restoring" });
});

test("a restore step on a deleted table is refused", async () => {
  const cluster = await ScriptedBackup.start();
  const table = cluster.sent().id;
  await cluster.play.session.deleteTable("t", { owner: "o", generation: 1 });
  const call = { ...cluster.question, signal: new AbortController().signal };
  expect((await answerRestoreStep(call, { table, action: "state" })).body).toMatchObject(
    refusal("NotFound", "deleted"),
  );
});

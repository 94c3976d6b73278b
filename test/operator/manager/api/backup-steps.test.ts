/** Tests requests for named backups, through the manager's API and its metadata store. */

import { expect, test } from "vitest";
import { type BackupRequest, MAX_NAMED_BACKUPS } from "../../../../node/meta/api/backup-api.ts";
import { answerHoldBackups } from "../../../../operator/manager/api/backup-steps.ts";
import {
  KEEP_FINISHED_MS,
  MAX_PENDING_MS,
  settleBackups,
} from "../../../../operator/manager/backup/core/named-backups.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";

const NIGHTLY = { id: "1", name: "nightly" };
const READY = { ...NIGHTLY, state: "ready", timeMs: 77, sizeBytes: 5 } as const;
const FAILED = { ...NIGHTLY, state: "failed", problem: { reason: "Missing", message: "it is gone" } } as const;

const create = ({ play }: ScriptedBackup, request: object) => play.post("/v1/backups", request);
const hold = (cluster: ScriptedBackup, held: BackupRequest[]) => answerHoldBackups(cluster.question, held);
const refusal = (code: string, text: string) => ({ error: { code, message: expect.stringContaining(text) } });

test("a backup request is idempotent, and keeps its state across manager elections", async () => {
  const cluster = await ScriptedBackup.start({});
  const { epoch } = cluster.play.state;
  for (let i = 0; i < 2; i++) expect(await create(cluster, NIGHTLY)).toMatchObject({ state: "pending", isHeld: false });
  expect(cluster.play.state.epoch).toBe(epoch);
  await cluster.play.elect();
  expect((await cluster.report()).wanted).toEqual([{ ...NIGHTLY, isHeld: false }]);
  await cluster.report({ backups: [READY] });
  await cluster.play.pass(600);
  await cluster.play.elect();
  expect(await create(cluster, NIGHTLY)).toMatchObject(READY);
  expect((await cluster.report()).wanted).toEqual([{ ...NIGHTLY, isHeld: false, timeMs: 77 }]);
  expect(await create(cluster, { ...NIGHTLY, id: "2" })).toMatchObject(refusal("NameInUse", "is ready"));
  expect(await create(cluster, { ...NIGHTLY, name: "other" })).toMatchObject(refusal("NameInUse", "another request"));
});

test("a backup request is refused with the reason if backups are off, a table is not archived, or the name is invalid", async () => {
  const cluster = await ScriptedBackup.start();
  expect(await create(cluster, NIGHTLY)).toMatchObject(refusal("NotSupported", "set spec.backup"));
  await cluster.configure({ tables: ["t", "r"] });
  await cluster.putTable("u");
  await cluster.putTable("r", { restore: true });
  for (const [request, code, text] of [
    [{ tables: ["x"] }, "NotFound", "there is no table x"],
    [{ tables: ["t", "u"] }, "NotSupported", "table u is not archived: add it"],
    [{ tables: ["r"] }, "NotSupported", "until its restore has ended"],
    [{ tables: [] }, "NotSupported", "is empty"],
    [{ name: "../Up" }, "BadRequest", "name: must be lower-case"],
  ] as const) {
    expect(await create(cluster, { ...NIGHTLY, ...request })).toMatchObject(refusal(code, text));
  }
  expect(cluster.backups.backups).toEqual([]);
});

test("a backup request fails only once every archiver has given up on it, and its name can then be reused", async () => {
  const cluster = await ScriptedBackup.start({});
  cluster.answerPositions();
  await cluster.report();
  await create(cluster, NIGHTLY);
  await cluster.report({ backups: [{ ...NIGHTLY, state: "pending" }] });
  await cluster.play.pass(600);
  for (const state of ["pending", "failed"] as const) {
    await cluster.report({ run: "b".repeat(16), backups: [FAILED] });
    await cluster.report({ backups: [{ ...FAILED, state }] });
    await cluster.play.pass(600);
    expect(cluster.backups.backups).toMatchObject([{ ...FAILED, state }]);
  }
  await create(cluster, { ...NIGHTLY, id: "2" });
  expect(cluster.backups.backups).toMatchObject([{ id: "2", state: "pending" }]);
  await cluster.configure(undefined);
  expect(cluster.backups.backups).toMatchObject([{ state: "failed", problem: { reason: "BackupNotConfigured" } }]);
});

test("a pending backup times out and is later removed, unless a PikaBackup holds it", async () => {
  const cluster = await ScriptedBackup.start({});
  await create(cluster, NIGHTLY);
  await hold(cluster, [{ id: "2", name: "kept" }]);
  const settle = (state = cluster.play.state, afterMs = 0) =>
    settleBackups(state, () => undefined, cluster.nowMs + afterMs);
  expect(settle()).toBe(cluster.play.state);
  const late = settle(undefined, MAX_PENDING_MS);
  expect(late.backups?.get("1")).toMatchObject({ state: "failed", problem: { reason: "TimedOut" } });
  const later = settle(late, MAX_PENDING_MS + KEEP_FINISHED_MS);
  expect([...(later.backups?.values() ?? [])]).toMatchObject([{ id: "2", state: "pending" }]);
});

test("retention is paused until the leading manager has received the list of held backups", async () => {
  const cluster = await ScriptedBackup.start({ expectsHeld: true });
  const { epoch } = cluster.play.state;
  expect(await cluster.report()).toEqual({ epoch, wantedSoFar: [] });
  expect(cluster.status.backup?.notes.join()).toContain("retention is paused");
  await hold(cluster, [NIGHTLY]);
  await cluster.report({ backups: [READY] });
  await cluster.play.pass(600);
  await cluster.play.elect();
  const wanted = [{ ...NIGHTLY, isHeld: true, timeMs: 77 }];
  expect(await cluster.report()).toEqual({ epoch, wantedSoFar: wanted });
  expect(cluster.backups).toMatchObject({ isHeldKnown: false, backups: [READY] });
  expect((await hold(cluster, [NIGHTLY])).body).toMatchObject({ isHeldKnown: true, backups: [READY] });
  expect(await cluster.report({ backups: [FAILED] })).toEqual({ epoch, wanted });
  await cluster.play.pass(600);
  await cluster.play.elect();
  expect(cluster.backups.backups).toMatchObject([{ ...FAILED, timeMs: 77 }]);
  await hold(cluster, []);
  await cluster.play.elect();
  expect(cluster.backups.backups).toEqual([]);
});

test("held backups stay pending while their table does not exist, and count towards MAX_NAMED_BACKUPS", async () => {
  const cluster = await ScriptedBackup.start({});
  await hold(cluster, [{ ...NIGHTLY, tables: ["later"] }]);
  expect(cluster.backups.backups).toMatchObject([{ state: "pending", problem: { reason: "UnknownTable" } }]);
  await create(cluster, { id: "f-f", name: "displaced" });
  const many = Array.from({ length: MAX_NAMED_BACKUPS }, (_, i) => ({ id: `${i}`, name: `b${i}` }));
  await hold(cluster, many);
  await cluster.play.elect();
  expect(cluster.backups.backups.filter(({ isHeld }) => isHeld)).toHaveLength(MAX_NAMED_BACKUPS);
  expect(await create(cluster, { id: "f-f", name: "more" })).toMatchObject(refusal("NotSupported", "at most 1024"));
});

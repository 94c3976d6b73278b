/** A move keeps its old replica until the archiver releases it, or until the archive has stalled for too long. */

import { expect, test } from "vitest";
import type { BackupReport } from "../../../../node/meta/api/backup-api.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";

/** Drains node 1, which has one of the two slots of a table with one replica. @param report the archiver's last report, if any. */
async function drainAfter(report: Partial<BackupReport> | undefined): Promise<ScriptedBackup> {
  const scripted = await ScriptedBackup.start({}, { replicas: 1 });
  if (report !== undefined) await scripted.report(report);
  expect(scripted.play.holds).toEqual([1, 1]);
  await scripted.play.post("/v1/nodes/demo-nodes-1/drain", { owner: "o", isDraining: true });
  await scripted.play.pass(8000);
  return scripted;
}

test("a drained node keeps its replica, and says why, until the archiver releases it", async () => {
  const scripted = await drainAfter({});
  const { play } = scripted;
  await scripted.skip(65_000);
  await scripted.report();
  await play.pass(2000);
  expect([play.holds, play.leads]).toEqual([
    [2, 1],
    [2, 0],
  ]);
  expect(play.session.mover.summary?.obstacles).toMatchObject([{ reason: "ArchiveBehind", nodes: ["demo-nodes-1"] }]);
  await scripted.report({ releasedReplicas: play.slots.flatMap(({ move }) => move?.from ?? []) });
  await play.pass(2000);
  expect(play.holds).toEqual([2, 0]);
});

test("the replica goes once the archive has not grown for an hour", async () => {
  const scripted = await drainAfter({});
  await scripted.skip(3_500_000);
  expect(scripted.play.holds).toEqual([2, 1]);
  await scripted.skip(100_000);
  expect(scripted.play.holds).toEqual([2, 0]);
});

test("on a full disk, the replica goes once the archive has not grown for a minute", async () => {
  const scripted = await drainAfter({});
  scripted.play.node(1).roomBytes = 0;
  await scripted.skip(40_000);
  expect(scripted.play.holds).toEqual([2, 1]);
  await scripted.skip(20_000);
  expect(scripted.play.holds).toEqual([2, 0]);
});

test("a move does not wait if the table has never had a window", async () => {
  expect((await drainAfter(undefined)).play.holds).toEqual([2, 0]);
});

/** Tests retention over many simulated days: its request counts, the objects that it keeps, and buckets with an object lock. */

import { expect, test } from "vitest";
import { PruneMemory } from "../../../backup/archive/core/prune-memory.ts";
import { parseStamp } from "../../../backup/archive/names.ts";
import { prune } from "../../../backup/archive/prune.ts";
import { IDLE_SEAL_MS } from "../../../node/meta/api/backup-api.ts";
import { lockBucket } from "../../support/backup/bucket-lock.ts";
import { CountingStore } from "../../support/backup/counting-store.ts";
import { HOUR_MS } from "../../support/backup/model-archive.ts";
import { RetentionDays } from "../../support/backup/retention-days.ts";

const DAY_MS = 24 * HOUR_MS;
const SMALL = { slots: 2, retentionDays: 1, sealMs: HOUR_MS / 4, copyHours: 24 };
/** The daily LIST requests that do not depend on the number of tables: each hour, one for named backups and one for tables. */
const SHARED_LISTS_A_DAY = 2 * 24;

function oldestAgeHours({ archive }: RetentionDays): number {
  return (archive.nowMs - (parseStamp(archive.keys(/log/)[0] ?? "")?.timeMs ?? 0)) / HOUR_MS;
}

test("retention of 100 idle tables needs at most 3,000 LISTs and 20,000 GETs a day, or twice that after a restart", async () => {
  const days = new RetentionDays({ slots: 64, retentionDays: 1, graceHours: 24, sealMs: IDLE_SEAL_MS, copyHours: 24 });
  await days.passHours(3 * 24 + 6);
  const steady = await days.passHours(24);
  await days.restart();
  const restarted = await days.passHours(24);
  for (const [counts, factor] of [[steady, 1] as const, [restarted, 2] as const]) {
    expect(counts.delete).toBeGreaterThanOrEqual(DAY_MS / IDLE_SEAL_MS);
    expect(100 * (counts.list - SHARED_LISTS_A_DAY) + SHARED_LISTS_A_DAY).toBeLessThanOrEqual(factor * 3000);
    expect(100 * counts.get).toBeLessThanOrEqual(factor * 20_000);
  }
});

test.each([7, 60])(
  "retention skips a table only if the table has nothing to delete (base copies every %i hours)",
  async (copyHours) => {
    const days = new RetentionDays({ ...SMALL, sealMs: HOUR_MS, copyHours });
    const { archive, heldNames } = days;
    let deletedCount = 0;
    for (let hour = 1; hour <= 100; hour++) {
      if (hour === 3 && (await archive.nameBackup("held"))) heldNames.add("held");
      if (hour === 93) heldNames.clear();
      const horizonMs = days.horizonMs + HOUR_MS - 1000;
      deletedCount += (await days.passHours(1)).delete;
      const sets = { heldNames, archivedFolders: new Set([archive.folder]) };
      const options = { clusterId: archive.table.clusterId, horizonMs, nowMs: archive.nowMs, ...sets };
      expect([hour, await prune(archive.store, options)]).toMatchObject([hour, { deletedObjects: 0 }]);
    }
    expect(deletedCount).toBeGreaterThan(50);
  },
);

test("an object lock that is shorter than the retention period blocks no deletion", async () => {
  const days = new RetentionDays(SMALL);
  const lock = lockBucket(days.archive.store, DAY_MS, () => days.archive.nowMs);
  expect((await days.passHours(4 * 24)).delete).toBeGreaterThan(0);
  expect([lock.refused, days.memory.isLocked]).toEqual([[], false]);
});

test("if an object lock outlasts the retention period, objects are deleted as their locks expire, with few refused requests", async () => {
  const days = new RetentionDays(SMALL);
  const { archive } = days;
  const lock = lockBucket(archive.store, 4 * DAY_MS, () => archive.nowMs);
  await days.passHours(6 * 24);
  lock.refused.length = 0;
  await days.passHours(24);
  expect(days.memory.isLocked).toBe(true);
  expect(lock.refused.length).toBeLessThanOrEqual(20);
  expect(oldestAgeHours(days)).toBeLessThanOrEqual(4 * 24 + 13);
  await archive.expectRestore({ timeMs: days.horizonMs });
  lock.ageMs = 0;
  await days.passHours(12);
  expect(days.memory.isLocked).toBe(false);
  expect(oldestAgeHours(days)).toBeLessThanOrEqual(2 * 24 + 1);
});

test("an expired named backup stays restorable while an object lock prevents its deletion", async () => {
  const days = new RetentionDays(SMALL);
  const { archive } = days;
  await days.passHours(30);
  const lock = lockBucket(archive.store, 3 * DAY_MS, () => archive.nowMs);
  archive.nowMs += 2 * DAY_MS;
  await archive.nameBackup("late");
  await days.passHours(2 * 24);
  expect(lock.refused).toContainEqual(expect.stringContaining("late.json"));
  await archive.expectRestore({ backup: "late" });
  await days.passHours(2 * 24);
  await expect(archive.expectRestore({ backup: "late" })).rejects.toMatchObject({ code: "BackupNotFound" });
});

test("retention sends few requests for a table that is no longer archived, and deletes it all when its object lock ends", async () => {
  const days = new RetentionDays(SMALL);
  const { archive } = days;
  lockBucket(archive.store, 3 * DAY_MS, () => archive.nowMs);
  await days.passHours(2);
  const keys = archive.keys(/./);
  const store = new CountingStore(archive.store);
  const sets = { heldNames: new Set<string>(), archivedFolders: new Set<string>(), memory: new PruneMemory() };
  const passHours = async (count: number) => {
    for (let hour = 0; hour < count; hour++) {
      archive.nowMs += HOUR_MS;
      await prune(store, {
        clusterId: archive.table.clusterId,
        horizonMs: days.horizonMs,
        nowMs: archive.nowMs,
        ...sets,
      });
    }
  };
  await passHours(23);
  expect(store.takeCounts().list).toBeLessThan(SHARED_LISTS_A_DAY + 15);
  await passHours(47);
  expect(store.takeCounts().delete).toBeLessThan(10);
  expect([archive.keys(/./), sets.memory.isLocked]).toEqual([keys, true]);
  await passHours(14);
  expect([archive.keys(/./), sets.memory.isLocked]).toEqual([[], false]);
});

import { expect, test } from "vitest";
import { readNewestLog } from "../../../backup/archive/catalog.ts";
import { confirmMoment } from "../../../backup/archive/confirm-moment.ts";
import { packDocument } from "../../../backup/archive/container.ts";
import { PruneMemory } from "../../../backup/archive/core/prune-memory.ts";
import { findMoment } from "../../../backup/archive/moments.ts";
import { namedBackupKey, settingsKey } from "../../../backup/archive/names.ts";
import { ABANDONED_AFTER_MS, type PruneOptions, prune } from "../../../backup/archive/prune.ts";
import { verifyTable } from "../../../backup/archive/verify-table.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { Prng } from "../../../node/base/prng.ts";
import { drawSome, HOUR_MS, ModelArchive, START_MS } from "../../support/backup/model-archive.ts";
import { seeds } from "../../support/random-budget.ts";

function pruneAt(archive: ModelArchive, horizonMs: number, changes: Partial<PruneOptions> = {}) {
  const { store, table, nowMs, folder } = archive;
  const sets = { heldNames: new Set<string>(), archivedFolders: new Set([folder]) };
  return prune(store, { clusterId: table.clusterId, horizonMs, nowMs, ...sets, ...changes });
}

/** Archives six hours of writes, with base copies in hours 1, 3 and 5, and a named backup in hour 2. */
async function sixHours(archive = new ModelArchive()) {
  const hours = [];
  for (let hour = 1; hour <= 6; hour++) {
    hours.push(await archive.passHour({ copies: hour % 2 === 1 }));
    if (hour === 2) await archive.nameBackup("second");
  }
  return { archive, keys: hours.map(({ key }) => key), lastMs: hours[5]?.timeMs ?? 0 };
}

function failAfterDeletes(archive: ModelArchive, count: number): void {
  let left = count;
  archive.store.before = (operation) => {
    if (operation === "delete" && left-- <= 0) throw new Error("interrupted");
  };
}

/** Makes the store refuse to delete a random eighth of its objects, as if an administrator had put holds on them. */
function lockSome(archive: ModelArchive, random: Prng): void {
  const locked = new Set([...archive.store.objects.keys()].filter(() => random.nextBelow(8) === 0));
  archive.store.before = (operation, key) => {
    if (operation === "delete" && locked.has(key)) throw new OperatingError("ObjectLocked", "locked");
  };
}

function ignoreInterruption(error: Error): void {
  if (error.message !== "interrupted") throw error;
}

test.each(seeds({ first: 1, count: 10 }))(
  "windows and held backups stay restorable after any prune, even one that is interrupted or refused (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const archive = new ModelArchive();
    const heldNames = new Set<string>();
    const memory = new PruneMemory();
    let horizonMs = START_MS;
    await archive.passHour();
    for (let round = 0; round < 4; round++) {
      for (let step = 0; step < 40; step++) await archive.takeRandomStep(random);
      if (random.nextBelow(2) === 0 && (await archive.nameBackup(`b${round}`))) heldNames.add(`b${round}`);
      const { timeMs } = await archive.passHour();
      horizonMs =
        drawSome(random, archive.momentsIn([{ fromMs: horizonMs, untilMs: Math.max(horizonMs, timeMs) }]), 1)[0] ?? 0;
      await archive.clip(horizonMs);
      failAfterDeletes(archive, random.nextBelow(2) === 0 ? random.nextBelow(10) : Number.POSITIVE_INFINITY);
      if (random.nextBelow(3) === 0) lockSome(archive, random);
      // The clock jumps in every round, so that retention examines the table each time instead of skipping it.
      // Each run still uses the results that the earlier runs have cached in `memory`.
      const nowMs = archive.nowMs + (round % 2) * 2 * ABANDONED_AFTER_MS;
      await pruneAt(archive, horizonMs, { heldNames, memory, nowMs }).catch(ignoreInterruption);
      const windows = (await readNewestLog(archive.store, archive.folder)).log?.header.windows ?? [];
      const verdict = await verifyTable(archive.store, {
        table: archive.table,
        folder: archive.folder,
        backups: [],
        onRead: () => {},
      });
      expect(verdict).toMatchObject({ lost: [], problems: [] });
      const moments = archive.momentsIn(windows);
      for (const ms of [...moments.slice(0, 1), ...drawSome(random, moments, 2)])
        await archive.expectRestore({ timeMs: ms });
      for (const backup of heldNames) await archive.expectRestore({ backup });
    }
  },
);

test("prune deletes expired base copies, log objects and named backups, and returns their count and size", async () => {
  const { archive, keys, lastMs } = await sixHours();
  await archive.clip(lastMs);
  const sizeOf = () => [archive.store.objects.size, Buffer.concat([...archive.store.objects.values()]).length] as const;
  const [count, size] = sizeOf();
  const deleted: string[] = [];
  archive.store.before = (operation, key) => operation === "delete" && deleted.push(key);
  expect(await pruneAt(archive, lastMs)).toEqual({
    deletedObjects: count - sizeOf()[0],
    deletedBytes: size - sizeOf()[1],
  });
  expect(deleted.slice(0, 3).map((key) => key.split("/").at(-1))).toEqual(["second.json", "done.json", "000000"]);
  expect(archive.keys(/done/)).toHaveLength(2);
  expect(archive.keys(/log/).slice(0, -1)).toEqual(keys.slice(3));
  await archive.expectRestore({ timeMs: lastMs });
  expect(await pruneAt(archive, lastMs)).toEqual({ deletedObjects: 0, deletedBytes: 0 });
});

test("prune keeps the objects of a held backup, and deletes the log between that backup and the window", async () => {
  const { archive, keys, lastMs } = await sixHours();
  await archive.clip(lastMs);
  await pruneAt(archive, lastMs, { heldNames: new Set(["second"]) });
  expect(archive.keys(/done/)).toHaveLength(4);
  expect(archive.keys(/log/).slice(0, -1)).toEqual(keys.toSpliced(2, 1));
  await archive.expectRestore({ backup: "second" });
});

test("prune deletes no expired objects while the window in the table's newest log object still covers them", async () => {
  const { archive, lastMs } = await sixHours();
  const before = archive.keys(/./);
  await pruneAt(archive, lastMs);
  expect(archive.keys(/./)).toEqual(before);
});

test("prune keeps an older base copy if a failover has invalidated the newer one", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  await archive.passHour();
  archive.write(0);
  archive.beginCopy(archive.first, 0);
  archive.failOver(0, 1);
  await archive.finishCopies(archive.first);
  const { timeMs } = await archive.passHour();
  await archive.clip(timeMs);
  await pruneAt(archive, timeMs);
  await archive.expectRestore({ timeMs });
});

test("prune deletes a table's expired settings objects, except the newest", async () => {
  const { archive, lastMs } = await sixHours();
  const keys = [1, 2].map((timeMs) => settingsKey(archive.folder, { timeMs, run: archive.first.run }));
  for (const key of keys) await archive.store.put(key, packDocument(archive.table));
  await archive.clip(lastMs);
  await pruneAt(archive, lastMs);
  expect(archive.keys(/settings/)).toEqual(keys.slice(1));
});

test("prune deletes nothing while the JSON document of a held backup is damaged", async () => {
  const { archive, lastMs } = await sixHours();
  await archive.clip(lastMs);
  archive.damage(namedBackupKey(archive.table.clusterId, "second"), -20);
  const count = archive.store.objects.size;
  await expect(pruneAt(archive, lastMs, { heldNames: new Set(["second"]) })).rejects.toThrow("second.json is damaged");
  expect(archive.store.objects.size).toBe(count);
});

test("prune deletes the parts of an unfinished base copy only once they are a day old", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  const part = `${archive.folder}base/00000/${String(archive.nowMs).padStart(14, "0")}-${"f".repeat(16)}/000000`;
  archive.store.objects.set(part, Buffer.from("part"));
  expect((await pruneAt(archive, 0, { nowMs: archive.nowMs + ABANDONED_AFTER_MS })).deletedObjects).toBe(0);
  expect((await pruneAt(archive, 0, { nowMs: archive.nowMs + ABANDONED_AFTER_MS + 1 })).deletedObjects).toBe(1);
  expect(archive.store.objects.has(part)).toBe(false);
});

test("for a table that is no longer archived, prune removes windows and backups first, and the data after a grace period", async () => {
  const { archive, lastMs } = await sixHours();
  const query = { table: archive.table.name };
  const moment = await findMoment(archive.store, query);
  const retired = { archivedFolders: new Set<string>(), nowMs: lastMs + 48 * HOUR_MS };
  const withdrawal = { beforeMs: lastMs + 9 * HOUR_MS, level: 3 };
  for (const horizonMs of [0, withdrawal.beforeMs]) {
    await pruneAt(archive, horizonMs, { ...retired, withdrawal });
    await expect(findMoment(archive.store, query)).rejects.toMatchObject({ code: "NothingRestorable" });
    expect(archive.keys(/backups\//)).toEqual([]);
    await confirmMoment(archive.store, moment);
  }
  const later = { ...withdrawal, beforeMs: lastMs + 20 * HOUR_MS };
  await pruneAt(archive, withdrawal.beforeMs + 1, { ...retired, withdrawal: later });
  expect(archive.keys(/./)).toEqual([]);
});

test("prune keeps all of a table that is no longer archived until it expires, and then deletes only that table's objects", async () => {
  const { archive, lastMs } = await sixHours();
  const other = await sixHours(new ModelArchive({ clusterId: "d".repeat(32) }, archive.store));
  await archive.store.put(
    settingsKey(archive.folder, { timeMs: 1, run: archive.first.run }),
    packDocument(archive.table),
  );
  const strays = [`${archive.folder}log/README`, `${archive.table.clusterId}/notes/a`];
  for (const key of strays) archive.store.objects.set(key, Buffer.from("kept"));
  const [own, others] = [archive.keys(/./), other.archive.keys(/./)];
  const retired = { archivedFolders: new Set<string>(), nowMs: lastMs + 48 * HOUR_MS };
  await pruneAt(archive, lastMs + HOUR_MS, { ...retired, heldNames: new Set(["second"]) });
  await pruneAt(archive, lastMs, retired);
  expect(archive.keys(/./)).toEqual(own);
  for (let round = 0; round < own.length; round++) {
    failAfterDeletes(archive, 1);
    await pruneAt(archive, lastMs + HOUR_MS, retired).catch(ignoreInterruption);
  }
  expect([...archive.store.objects.keys()].filter((key) => key.startsWith(archive.table.clusterId))).toEqual(strays);
  expect(other.archive.keys(/./)).toEqual(others);
});

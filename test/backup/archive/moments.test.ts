import { expect, test } from "vitest";
import { findMoment, type MomentQuery, momentAt } from "../../../backup/archive/moments.ts";
import { tableKey } from "../../../backup/archive/names.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";
import { HOUR_MS, ModelArchive, START_MS } from "../../support/backup/model-archive.ts";

const OTHER_CLUSTER = "d".repeat(32);

async function twoHours(archive = new ModelArchive()) {
  const first = await archive.passHour();
  await archive.nameBackup("nightly");
  const second = await archive.passHour();
  const find = (query: Partial<MomentQuery> = {}) => findMoment(archive.store, { table: "orders", ...query });
  return { archive, first, second, find };
}

function failure(code: string, text: string) {
  return { code, message: expect.stringContaining(text) };
}

test("findMoment resolves the latest moment, a time or a backup's name to a log object", async () => {
  const { archive, first, second, find } = await twoHours();
  expect(await find()).toEqual({
    folder: archive.folder,
    table: archive.table,
    timeMs: second.timeMs,
    logKey: second.key,
    notes: [],
  });
  expect(await find({ timeMs: first.timeMs })).toMatchObject({ logKey: first.key });
  expect(await find({ timeMs: first.timeMs + 1 })).toMatchObject({ logKey: second.key });
  expect(await find({ backup: "nightly" })).toMatchObject({ timeMs: first.timeMs, logKey: first.key });
  expect(await momentAt(archive.store, await find())).toEqual(await find());
});

test("the error for a time outside the restore windows lists the windows", async () => {
  const { archive, second, find } = await twoHours();
  archive.loseLog(archive.first, 0);
  const { timeMs: lastMs } = await archive.passHour();
  for (const timeMs of [START_MS, second.timeMs + 1, lastMs + 1, -1, 9e15]) {
    const text = `to ${formatTime(second.timeMs)}, 2026-01-01T03:00:00`;
    await expect(find({ timeMs })).rejects.toMatchObject(failure("TimeOutsideWindow", text));
  }
});

test("findMoment refuses a time that retention has removed from the window, although older log objects still cover it", async () => {
  const { archive, first, second, find } = await twoHours();
  await archive.clip(second.timeMs);
  await expect(find({ timeMs: first.timeMs })).rejects.toMatchObject({ code: "TimeOutsideWindow" });
});

test("the error for an unknown table, cluster or backup lists those that the archive has", async () => {
  const { archive, find } = await twoHours();
  new ModelArchive({ id: 2, name: "users" }, archive.store);
  for (const [query, code, text] of [
    [{ table: "order" }, "TableNotInArchive", "its tables are orders, users"],
    [{ clusterId: OTHER_CLUSTER }, "TableNotInArchive", `its clusters are ${archive.table.clusterId}`],
    [{ backup: "weekly" }, "BackupNotFound", "it has nightly"],
    [{ backup: "../nightly" }, "BackupNotFound", "it has nightly"],
    [{ table: "users", backup: "nightly" }, "BackupNotFound", "its tables are orders"],
    [{ table: "users" }, "NothingRestorable", "first base copy"],
  ] as const) {
    await expect(find(query)).rejects.toMatchObject(failure(code, text));
  }
  await expect(findMoment(new MemoryObjectStore(), { table: "a" })).rejects.toThrow("it is empty, so check its URL");
});

test("if a table was deleted and recreated, findMoment picks the table id that has the requested time or backup", async () => {
  const old = await twoHours();
  const archive = new ModelArchive({ id: 2 }, old.archive.store);
  archive.nowMs += 5 * HOUR_MS;
  await archive.passHour();
  expect(await old.find()).toMatchObject({ folder: archive.folder, notes: [expect.stringContaining("table id 1")] });
  expect(await old.find({ timeMs: old.second.timeMs })).toMatchObject({ folder: old.archive.folder, notes: [] });
  expect(await old.find({ backup: "nightly" })).toMatchObject({ folder: old.archive.folder });
});

test("if two clusters share an archive, findMoment asks for --cluster-id when both have the requested moment", async () => {
  const { archive, first, find } = await twoHours();
  const other = await twoHours(new ModelArchive({ clusterId: OTHER_CLUSTER }, archive.store));
  const { timeMs } = await other.archive.passHour();
  for (const query of [{}, { timeMs: first.timeMs }, { backup: "nightly" }]) {
    await expect(find(query)).rejects.toThrow(/cluster c{32}.*cluster d{32}.*--cluster-id/);
    expect(await find({ ...query, clusterId: OTHER_CLUSTER })).toMatchObject({ folder: other.archive.folder });
  }
  expect(await find({ timeMs })).toMatchObject({ folder: other.archive.folder });
  await other.archive.nameBackup("staging");
  for (const query of [{ timeMs }, { backup: "staging" }]) {
    const ofOwner = (ownClusterId: string) => find({ ...query, ownClusterId });
    await expect(ofOwner(archive.table.clusterId)).rejects.toThrow(/cluster d{32}, and this is cluster c{32}/);
    for (const id of [OTHER_CLUSTER, "e".repeat(32)])
      expect(await ofOwner(id)).toMatchObject({ folder: other.archive.folder });
  }
});

test("if the newest log object is damaged, a query for the latest moment fails instead of returning an older one", async () => {
  const { archive, first, second, find } = await twoHours();
  archive.damage(second.key, 0);
  await expect(find()).rejects.toMatchObject(failure("ArchiveDamaged", `to ${formatTime(first.timeMs)}`));
  expect(await find({ timeMs: first.timeMs })).toMatchObject({ logKey: first.key });
});

test("a damaged table.json is named in the error, and other tables can still be found", async () => {
  const { archive, find } = await twoHours();
  const users = new ModelArchive({ id: 2, name: "users" }, archive.store);
  await users.passHour();
  users.damage(tableKey(users.folder), -20);
  expect(await find()).toMatchObject({ folder: archive.folder });
  await expect(find({ table: "users" })).rejects.toMatchObject(failure("ArchiveDamaged", tableKey(users.folder)));
});

test("for a recreated table, the latest moment comes from the new table, even if the old table has later timestamps", async () => {
  const { archive, find } = await twoHours();
  const later = new ModelArchive({ id: 2 }, archive.store);
  await later.passHour();
  expect((await find()).table.id).toBe(2);
});

test("a resumed restore fails if its backup's name now belongs to another backup", async () => {
  const { archive, second, find } = await twoHours();
  const fixed = { ...(await find({ backup: "nightly" })), backup: "nightly" };
  expect(await momentAt(archive.store, fixed)).toMatchObject({ logKey: fixed.logKey });
  await archive.nameBackup("nightly");
  expect(await find({ backup: "nightly" })).toMatchObject({ logKey: second.key });
  await expect(momentAt(archive.store, fixed)).rejects.toMatchObject(failure("BackupNotFound", "start over"));
});

test("findMoment ignores entries that a failover discarded and a lagging archiver stored afterwards", async () => {
  const model = new ModelArchive({ slots: 1 });
  model.store.clock = { wallMs: () => model.nowMs };
  await model.catchUp(model.first);
  await model.startArchiver(1);
  const lagging = model.archivers[1] as ModelArchive["first"];
  model.write(0);
  model.fetch(lagging, 0);
  model.failOver(0, 1);
  const key = await model.catchUp(model.first);
  const timeMs = model.first.stored?.window?.untilMs ?? 0;
  lagging.log.sealedMs = model.nowMs;
  await model.seal(lagging);
  await model.catchUp(model.first);
  expect(await findMoment(model.store, { table: "orders", timeMs })).toMatchObject({ logKey: key });
  await model.expectRestore({ timeMs });
});

import { expect, test } from "vitest";
import { readNewestLog } from "../../../backup/archive/catalog.ts";
import { walkChains } from "../../../backup/archive/chains.ts";
import { findMoment } from "../../../backup/archive/moments.ts";
import { Prng } from "../../../node/base/prng.ts";
import { drawSome, ModelArchive } from "../../support/backup/model-archive.ts";
import { seeds } from "../../support/random-budget.ts";

test.each(seeds({ first: 1, count: 10 }))(
  "a restore to any moment gives the data that the leaders had then, despite failovers and two archivers (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const archive = new ModelArchive();
    await archive.passHour();
    for (let step = 0; step < 120; step++) await archive.takeRandomStep(random);
    const { log } = await readNewestLog(archive.store, archive.folder);
    const moments = archive.momentsIn(log?.header.windows ?? []);
    expect(moments.length).toBeGreaterThan(0);
    for (const timeMs of drawSome(random, moments, 12)) await archive.expectRestore({ timeMs });
  },
);

test("walkChains picks the newest base copy before the target time, and counts the bytes to read", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  await archive.passHour({ copies: true });
  const { key, timeMs } = await archive.passHour();
  await archive.passHour({ copies: true });
  const chains = await walkChains(archive.store, await findMoment(archive.store, { table: "orders", timeMs }));
  expect(chains.bases.map(({ copy }) => copy.position.index)).toEqual([2, 2]);
  expect(chains.logs.map((log) => log.key)).toEqual([key]);
  expect(chains.logBytes).toEqual([52, 52]);
  expect(chains.totalBytes).toBe(2 * 52 + 4 * 58);
});

test("a restore falls back on an older base copy when the newest copy's done.json is damaged", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  await archive.passHour({ copies: true });
  archive.damage(archive.keys(/done/).at(-1) as string, -20);
  await archive.expectRestore({});
});

test("the error of a failed restore names the missing log entries and the damaged objects", async () => {
  const archive = new ModelArchive();
  const before = await archive.passHour();
  const { key } = await archive.passHour();
  await archive.passHour();
  archive.damage(key, 0);
  await expect(archive.expectRestore({})).rejects.toThrow(`has entry 2 of slot 0, entry 2 of slot 1 (damaged: ${key})`);
  await archive.expectRestore({ timeMs: before.timeMs });
  for (const done of archive.keys(/00001\/.*done/)) archive.store.objects.delete(done);
  await expect(archive.expectRestore({})).rejects.toThrow("no complete base copy of slot 1");
});

test("findMoment reports damage if a log object is missing and a failover has discarded the entries that it held", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  const { key, timeMs } = await archive.passHour();
  archive.failOver(0, 1);
  archive.write(0);
  archive.fetch(archive.first, 0, 0);
  await archive.seal(archive.first);
  archive.store.objects.delete(key);
  await expect(findMoment(archive.store, { table: "orders", timeMs })).rejects.toMatchObject({
    code: "ArchiveDamaged",
  });
});

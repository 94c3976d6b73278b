import { expect, test } from "vitest";
import { readHistory } from "../../../backup/changes/read-history.ts";
import { ModelArchive } from "../../support/backup/model-archive.ts";

function read({ store, folder }: ModelArchive) {
  const filter = { match: undefined, database: undefined, isDeletesOnly: false };
  const request = { folder, ...filter, sinceMs: undefined, untilMs: undefined, limit: 10, onProgress: () => {} };
  return readHistory(store, request, {});
}

test("the history reports the time between two windows as a gap, but not as damage", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  await archive.passHour();
  expect(await read(archive)).toMatchObject({ gaps: [], isDamaged: false });
  archive.write(0);
  const lostMs = archive.nowMs;
  archive.loseLog(archive.first, 0);
  await archive.passHour();
  const { gaps, windows, isDamaged } = await read(archive);
  expect([windows.length, gaps.length, isDamaged]).toEqual([2, 1, false]);
  expect(gaps[0]?.fromMs).toBeLessThanOrEqual(lostMs);
  expect(gaps[0]?.untilMs).toBeGreaterThanOrEqual((windows[1]?.fromMs ?? 0) - 1);
});

test("the history reports a missing log object inside a window as both a gap and damage", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  const { key } = await archive.passHour();
  await archive.passHour();
  archive.store.objects.delete(key);
  expect(await read(archive)).toMatchObject({ gaps: [{}], isDamaged: true, problems: [] });
});

/** Tests that reading an archive forwards finds the same log chains as a restore, which searches backwards. */

import { expect, test } from "vitest";
import { isVoided } from "../../../backup/archive/core/slot-trail.ts";
import { type TailEntry, tailLog } from "../../../backup/archive/tail.ts";
import { Prng } from "../../../node/base/prng.ts";
import { ModelArchive } from "../../support/backup/model-archive.ts";
import { seeds } from "../../support/random-budget.ts";

async function readAll(archive: ModelArchive, span: { sinceMs?: number; untilMs?: number } = {}) {
  const query = { folder: archive.folder, sinceMs: 0, untilMs: Number.POSITIVE_INFINITY, select: () => 0, ...span };
  const events = await Array.fromAsync(tailLog(archive.store, query));
  let entries: TailEntry<number>[] = [];
  for (const event of events) {
    if (event.kind === "entries") entries.push(...event.entries);
    if (event.kind === "rewind") entries = entries.filter((one) => one.slot !== event.slot || !isVoided(one, event));
  }
  const gaps = events.filter((event) => event.kind === "gap");
  return { entries, gaps, damage: events.filter((event) => event.kind === "damage") };
}

test.each(seeds({ first: 1, count: 20 }))(
  "tailing the archive yields each entry once or reports a gap, despite failovers and two archivers (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const archive = new ModelArchive();
    const { timeMs: startMs } = await archive.passHour();
    for (let step = 0; step < 100; step++) await archive.takeRandomStep(random);
    for (const archiver of archive.archivers) await archive.catchUp(archiver);
    const { entries, gaps } = await readAll(archive);
    const isInGap = (timeMs: number) => gaps.some(({ fromMs, untilMs }) => fromMs <= timeMs && timeMs <= untilMs);
    for (const slot of [0, 1]) {
      const given = entries.filter((entry) => entry.slot === slot).map(({ timeMs }) => timeMs);
      const written = archive.timesOf(slot).filter((timeMs) => timeMs > startMs);
      expect(new Set(given).size).toBe(given.length);
      expect(written.filter((timeMs) => !given.includes(timeMs) && !isInGap(timeMs))).toEqual([]);
      if (gaps.length === 0) expect(given).toEqual(written);
    }
  },
);

test("tailing yields the entries of the requested span in time order, even if one slot was archived later", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  const sinceMs = archive.nowMs + 2;
  for (const slot of [0, 1, 0, 1, 0]) archive.write(slot);
  archive.fetch(archive.first, 0);
  await archive.seal(archive.first);
  await archive.passHour();
  const { entries } = await readAll(archive, { sinceMs, untilMs: sinceMs + 2 });
  expect(entries.map(({ slot, timeMs }) => [slot, timeMs - sinceMs])).toEqual([
    [1, 0],
    [0, 1],
    [1, 2],
  ]);
});

test("tailing omits an entry that a failover after the requested span discarded, even if the slot gets no more writes", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  await archive.passHour();
  const untilMs = archive.nowMs;
  archive.failOver(0, 1);
  await archive.catchUp(archive.first);
  expect((await readAll(archive, { untilMs })).entries.map(({ slot }) => slot)).toEqual([1]);
});

test.each([0, 1])(
  "tailing yields an entry that one failover discarded and a second failover brought back (archiver %i)",
  async (at) => {
    const archive = new ModelArchive();
    await archive.passHour();
    await archive.startArchiver(1);
    const sinceMs = archive.nowMs;
    archive.write(0);
    for (const archiver of archive.archivers) await archive.catchUp(archiver);
    archive.failOver(0, 1);
    await archive.catchUp(archive.first);
    archive.failBack(0);
    await archive.catchUp(archive.archivers[at] ?? archive.first);
    expect((await readAll(archive, { sinceMs })).entries.map(({ timeMs }) => timeMs)).toEqual([sinceMs + 1]);
  },
);

test("tailing continues past a damaged log object, and reports a gap if the span's first object is missing", async () => {
  const archive = new ModelArchive();
  const first = await archive.passHour();
  const second = await archive.passHour();
  await archive.passHour();
  archive.damage(second.key, -1);
  const damaged = await readAll(archive);
  expect([damaged.damage.length, damaged.entries.length]).toEqual([1, 2]);
  archive.store.objects.delete(second.key);
  const { gaps } = await readAll(archive, { sinceMs: first.timeMs + 1000 });
  expect(gaps[0]?.fromMs).toBeLessThan(second.timeMs);
  expect(gaps[0]?.untilMs).toBeGreaterThan(second.timeMs);
});

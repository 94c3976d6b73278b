/** Tests `ChangeReader` on a model archive, and on an archive that a real archiver is writing. */

import { expect, test, vi } from "vitest";
import { ChangeReader, createCursor } from "../../../backup/changes/change-reader.ts";
import type { ChangeEvent } from "../../../backup/changes/core/change-events.ts";
import { type Cursor, cursorSchema } from "../../../backup/changes/core/cursor.ts";
import { findNamesakes } from "../../../backup/changes/select-table.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { Prng } from "../../../node/base/prng.ts";
import { MAX_CLOCK_OFFSET_MS } from "../../../node/meta/reports/clock-report.ts";
import { ArchiverWorld } from "../../support/backup/archiver-world.ts";
import { CountingStore } from "../../support/backup/counting-store.ts";
import { HOUR_MS, ModelArchive } from "../../support/backup/model-archive.ts";
import { seeds } from "../../support/random-budget.ts";

async function open(store: ObjectStore, sinceMs?: number): Promise<ChangeReader> {
  const [table] = await findNamesakes(store, { table: "orders", clusterId: undefined });
  return restart(store, await createCursor(store, table, { sinceMs }));
}

function restart(store: ObjectStore, cursor: Cursor): ChangeReader {
  const saved = cursorSchema.parse(JSON.parse(JSON.stringify(cursor)));
  return new ChangeReader(store, { cursor: saved, hasArguments: false });
}

/** Reads the available events, and returns a short description of each. */
async function read(reader: ChangeReader): Promise<string[]> {
  const describe = (event: ChangeEvent) => {
    if (event.type === "change") return `${event.isVoided ? "voided " : ""}${event.keys}`;
    return event.type === "gap" ? `gap ${event.slots}` : event.type;
  };
  return (await Array.fromAsync(reader.read())).flat().map(describe);
}

async function startArchive(): Promise<ModelArchive> {
  const archive = new ModelArchive();
  await archive.passHour();
  return archive;
}

test.each(seeds({ first: 1, count: 30 }).flatMap((seed) => [false, true].map((failsBack) => ({ seed, failsBack }))))(
  "the change reader reports each key after its last change, despite failovers, two archivers and restarts: %j",
  async ({ seed, failsBack }) => {
    const random = new Prng(seed);
    const archive = await startArchive();
    const loseLog = archive.loseLog.bind(archive);
    let hasLostLog = false;
    archive.loseLog = (...call) => {
      hasLostLog = true;
      loseLog(...call);
    };
    const failOver = vi.spyOn(archive, "failOver");
    let reader = await open(archive.store);
    const written = new Map<string, { readonly slot: number; readonly timeMs: number }>();
    const write = (slot: number) => {
      archive.write(slot, `SET k${written.size} v`);
      written.set(`k${written.size}`, { slot, timeMs: archive.nowMs });
    };
    const exists = (key: string) =>
      archive.timesOf(written.get(key)?.slot ?? 0).includes(written.get(key)?.timeMs ?? 0);
    // `copy` models a consumer's cache of the table.
    // The consumer rereads a key when a change event names it, and rereads a whole slot after a gap event.
    const copy = new Set<string>();
    const refresh = (key: string) => (exists(key) ? copy.add(key) : copy.delete(key));
    let lastAtCursor = [0, 0];
    const given = new Set<string>();
    const consume = async (batchCount: number) => {
      let left = batchCount;
      // A read resumes at the cursor, and a second archiver may have stored an older object there since the last read.
      // So the order of events is checked only from the cursor on.
      const lastIn = [...lastAtCursor];
      for await (const events of reader.read()) {
        if (events.length === 0) lastAtCursor = [...lastIn];
        for (const event of events) {
          if (event.type === "gap") {
            expect(hasLostLog || failsBack).toBe(true);
            for (const [key, { slot }] of written) if (event.slots.includes(slot)) refresh(key);
          }
          if (event.type !== "change") continue;
          const key = String(event.keys);
          refresh(key);
          if (event.isVoided || given.has(key)) continue;
          given.add(key);
          if (!failsBack) expect(event.timeMs).toBeGreaterThan(lastIn[event.slot] as number);
          lastIn[event.slot] = event.timeMs;
        }
        if (--left === 0) break;
      }
    };
    for (let step = 0; step < 120; step++) {
      const failoverCount = failOver.mock.calls.length;
      await archive.takeRandomStep(random, write);
      if (failsBack && random.nextBelow(12) === 0) archive.failBack(random.nextBelow(2));
      // Let an archiver catch up with the new leader first.
      // The consumer reads the table directly, so it could otherwise see writes of a leader that no archiver ever saw, and no
      // event could undo those.
      if (failsBack && failOver.mock.calls.length > failoverCount) {
        archive.nowMs += MAX_CLOCK_OFFSET_MS + 1;
        await archive.catchUp(archive.archivers[random.nextBelow(2)] ?? archive.first);
      }
      if (random.nextBelow(4) === 0) await consume(1 + random.nextBelow(6));
      if (random.nextBelow(4) === 0) reader = restart(archive.store, reader.cursor);
    }
    const catchUp = async () => {
      for (const archiver of archive.archivers) await archive.catchUp(archiver);
      await consume(Number.POSITIVE_INFINITY);
    };
    await catchUp();
    // If the archiver that last confirmed a slot's position is gone, the reader cannot tell a failover from lagging archivers
    // until MAX_CLOCK_OFFSET_MS has passed.
    if (reader.cursor.slots.some((slot) => !archive.archivers.some(({ run }) => run === slot?.archiver))) {
      archive.nowMs += MAX_CLOCK_OFFSET_MS + 1;
      await catchUp();
    }
    expect([...written.keys()].filter((key) => exists(key) && !copy.has(key))).toEqual([]);
    // Check only keys that an event has named. After a gap, the consumer may have read a write that was lost and never archived.
    expect([...copy].filter((key) => !exists(key) && given.has(key))).toEqual([]);
  },
);

test("a restarted change reader reports the keys of writes lost in a failover, even if the new leader's clock is behind", async () => {
  const archive = await startArchive();
  const reader = await open(archive.store);
  for (const key of ["a", "b", "c"]) {
    archive.write(0, `SET ${key} v`);
    await archive.catchUp(archive.first);
  }
  expect(await read(reader)).toEqual(["a", "b", "c"]);
  archive.failOver(0, 2);
  archive.nowMs -= HOUR_MS;
  await archive.catchUp(archive.first);
  const next = restart(archive.store, reader.cursor);
  expect(await read(next)).toEqual(["voided c", "voided b"]);
  archive.write(0, "SET d v");
  await archive.catchUp(archive.first);
  expect(await read(next)).toEqual(["d"]);
});

test.each([
  { isRestarted: false, later: [] },
  { isRestarted: true, later: ["d"] },
])(
  "the change reader reports keys again when a second failover brings back their lost writes: %o",
  async ({ isRestarted, later }) => {
    const archive = await startArchive();
    const reader = await open(archive.store);
    for (const key of ["a", "b", "c"]) {
      archive.write(0, `SET ${key} v`);
      await archive.catchUp(archive.first);
    }
    await read(reader);
    archive.failOver(0, 2);
    await archive.catchUp(archive.first);
    expect(await read(reader)).toEqual(["voided c", "voided b"]);
    archive.failBack(0);
    if (isRestarted) await archive.startArchiver(0);
    for (const key of later) archive.write(0, `SET ${key} v`);
    await archive.catchUp(archive.first);
    expect(await read(restart(archive.store, reader.cursor))).toEqual(["b", "c", ...later]);
  },
);

test.each([[[]], [["d"]]])(
  "the change reader reports writes that were lost and came back, from an archiver that saw neither failover (later keys: %j)",
  async (later) => {
    const archive = await startArchive();
    await archive.startArchiver(1);
    const second = archive.archivers[1] as typeof archive.first;
    const reader = await open(archive.store);
    for (const key of ["a", "b", "c"]) {
      archive.write(0, `SET ${key} v`);
      for (const archiver of archive.archivers) await archive.catchUp(archiver);
    }
    await read(reader);
    archive.failOver(0, 2);
    await archive.catchUp(archive.first);
    expect(await read(reader)).toEqual(["voided c", "voided b"]);
    archive.failBack(0);
    for (const key of later) archive.write(0, `SET ${key} v`);
    await archive.catchUp(second);
    expect(await read(restart(archive.store, reader.cursor))).toEqual(["b", "c", ...later]);
  },
);

test("the change reader reports a gap if it can no longer read the entries that a failover discarded", async () => {
  const archive = await startArchive();
  const reader = await open(archive.store);
  archive.write(1, "SET a v");
  const key = await archive.catchUp(archive.first);
  await read(reader);
  archive.store.objects.delete(key);
  archive.failOver(1, 1);
  await archive.catchUp(archive.first);
  expect(await read(reader)).toEqual(["gap 1"]);
});

test("the change reader finds a log object that a second archiver stores late, with a key before the cursor", async () => {
  const archive = await startArchive();
  await archive.startArchiver(1);
  const second = archive.archivers[1] as typeof archive.first;
  const reader = await open(archive.store);
  archive.write(0, "SET late v");
  archive.fetch(second, 0);
  archive.write(1, "SET early v");
  archive.fetch(archive.first, 1);
  await archive.seal(archive.first);
  expect(await read(reader)).toEqual(["early"]);
  await archive.seal(second);
  archive.write(0, "SET next v");
  await archive.catchUp(second);
  expect(await read(reader)).toEqual(["late", "next"]);
});

test("the change reader reports a gap only for changes that are expired, damaged or older than the archive", async () => {
  const archive = await startArchive();
  const startMs = archive.nowMs;
  const reader = await open(archive.store);
  expect(await read(reader)).toEqual([]);
  const keys: string[] = [];
  for (const key of ["a", "b", "c"]) {
    archive.write(0, `SET ${key} v`);
    keys.push(await archive.catchUp(archive.first));
  }
  expect(await read(await open(archive.store, archive.timesOf(0).at(-2)))).toEqual(["b", "c"]);
  expect(await read(await open(archive.store, startMs - HOUR_MS))).toEqual(["gap 0,1", "a", "b", "c"]);
  archive.damage(keys[1] as string, -1);
  expect(await read(restart(archive.store, reader.cursor))).toEqual(["a", "damage", "gap 0", "c"]);
  for (const key of archive.keys(/log\//).slice(0, -1)) archive.store.objects.delete(key);
  expect(await read(reader)).toEqual(["gap 0", "c"]);
});

test("a poll of the change reader costs one LIST, plus one GET for each new log object", async () => {
  const archive = await startArchive();
  const store = new CountingStore(archive.store);
  const reader = await open(store);
  await read(reader);
  store.takeCounts();
  for (let poll = 0; poll < 40; poll++) await read(reader);
  await archive.passHour();
  await read(reader);
  expect(store.takeCounts()).toMatchObject({ list: 41, get: 1 });
});

test("the change reader follows a real archiver through its restart and a failover that loses writes", async () => {
  const world = await ArchiverWorld.create();
  const first = world.startArchiver();
  await world.archived();
  const reader = await open(world.store);
  await world.write(2);
  await world.archived();
  const kept = await read(reader);
  expect(kept.toSorted()).toEqual(["key-0", "key-0", "key-1", "key-1"]);
  await world.write(1, { isReplicated: false });
  await world.archived();
  expect(await read(reader)).toEqual(["key-2", "key-2"]);
  await first.stop();
  await world.failOver(1);
  await world.write(1);
  world.startArchiver();
  await world.archived();
  const events = await read(restart(world.store, reader.cursor));
  expect(events.toSorted()).toEqual(["key-3", "key-3", "voided key-2", "voided key-2"]);
  await world.archivers[0]?.stop();
});

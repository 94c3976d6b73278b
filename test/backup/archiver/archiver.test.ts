/** Tests the archiver against real data planes. Every moment in the windows that it reports must be restorable. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { CatalogTable } from "../../../backup/archive/catalog.ts";
import { readTable } from "../../../backup/archive/documents.ts";
import { baseDoneKey, basesFolder, namedBackupKey, settingsFolder, tableKey } from "../../../backup/archive/names.ts";
import { unpackPart } from "../../../backup/archive/objects.ts";
import { describeSource } from "../../../backup/standby/source/find-source.ts";
import { isIndexKind } from "../../../node/engine/format/key-codec.ts";
import { MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { ArchiverWorld, DAY_MS, FOLDER, ORDERS, SLOTS } from "../../support/backup/archiver-world.ts";
import { awaitRetention } from "../../support/backup/await-retention.ts";
import { failStore, startWorld } from "../../support/backup/started-archiver.ts";
import { budget } from "../../support/random-budget.ts";
import { CLUSTER } from "../../support/topology-arbitrary.ts";

const HOUR_MS = 3_600_000;

function countKeys(world: ArchiverWorld, prefix: string, suffix = ""): number {
  return [...world.store.objects.keys()].filter((key) => key.startsWith(prefix) && key.endsWith(suffix)).length;
}

const countCopies = (world: ArchiverWorld) => countKeys(world, basesFolder(FOLDER), baseDoneKey(""));

async function expectPresentRestorable(world: ArchiverWorld): Promise<void> {
  const nowMs = await world.write();
  await world.archived();
  expect(await world.restore(nowMs)).toEqual(await world.current());
}

test("the archive can be restored to the exact millisecond of each write, and to the millisecond before", async () => {
  const { world } = await startWorld();
  const times = [await world.write(), await world.write(50), await world.write()];
  await expectPresentRestorable(world);
  for (const timeMs of times.flatMap((one) => [one - 1, one])) {
    expect((await world.restore(timeMs)).positions).toEqual(world.positionsAt(timeMs));
  }
  expect(world.report).toMatchObject({ name: "orders", windows: [{}], problem: undefined, copy: undefined });
  expect(countCopies(world)).toBe(SLOTS);
});

test("archived objects carry the cluster's feature level, so that the previous release can read them", async () => {
  const world = await ArchiverWorld.create();
  world.featureLevel = MIN_FEATURE_LEVEL;
  await world.write(20);
  world.startArchiver();
  await world.archived();
  world.wanted = [{ id: "1", name: "held", isHeld: true, ...world.recordMoment() }];
  await world.until(() => world.store.objects.has(namedBackupKey(CLUSTER, "held")));
  const levels = [...world.store.objects].map(([key, bytes]) =>
    key.endsWith(".json") ? JSON.parse(bytes.toString()).level : bytes.readUInt16BE(6),
  );
  expect(new Set(levels)).toEqual(new Set([MIN_FEATURE_LEVEL]));
});

test("the archiver archives a table that has never had a write", async () => {
  const world = await ArchiverWorld.create();
  world.startArchiver();
  await world.archived();
  await expectPresentRestorable(world);
});

test("the archiver stores a table's ranges in table.json, and stores a new description when the table's settings change", async () => {
  const firstKeys = ["Zw==", ""];
  const table = { ...ORDERS, firstKeys, orderedKeys: true } as const;
  const world = await ArchiverWorld.create(1, table);
  const running = world.startArchiver();
  await world.archived();
  const bounds = [{ fromMs: 0, firstKeys }];
  expect(await readTable(world.store, FOLDER)).toMatchObject({ distribution: "Range", orderedKeys: true, bounds });
  world.table = { ...table, replicas: 2 };
  world.epoch++;
  await world.until(() => countKeys(world, settingsFolder(FOLDER)) > 0);
  await expectPresentRestorable(world);
  world.table = undefined;
  world.epoch++;
  await world.until(() => running.archiver.report.tables.length === 0);
  await running.stop();
  expect(await readTable(world.store, FOLDER)).toMatchObject({ replicas: 2, bounds });
});

test("the archive records that a table is read-only", async () => {
  const world = await ArchiverWorld.create(1, { ...ORDERS, readOnly: true });
  const running = world.startArchiver();
  await world.archived();
  await running.stop();
  expect((await readTable(world.store, FOLDER))?.readOnly).toBe(true);
});

test("the archive records that a table is approximate", async () => {
  const world = await ArchiverWorld.create(1, { ...ORDERS, keyCount: "Approximate" });
  const running = world.startArchiver();
  await world.write(20);
  await world.archived();
  await expectPresentRestorable(world);
  await running.stop();
  const { content } = JSON.parse(String(world.store.objects.get(tableKey(FOLDER))));
  expect(content.keyCount).toBe("Approximate");
  const table = await readTable(world.store, FOLDER);
  expect(table && describeSource({ folder: FOLDER, table } as CatalogTable).keyCount).toBe("Approximate");
});

test("a base copy has all that a snapshot has, except the ordered index", async () => {
  const world = await ArchiverWorld.create(1, { ...ORDERS, orderedKeys: true });
  await world.write(20);
  const source = await world.finish(world.machine(0).replica(0).openSnapshot());
  const kinds: number[] = [];
  for (let some = await source.next(1024); some.length > 0; some = await source.next(1024)) {
    kinds.push(...some.map(({ key }) => key[0] as number));
  }
  await source.close();
  expect(kinds.filter(isIndexKind).length).toBeGreaterThan(1);
  world.startArchiver();
  await world.archived();
  const parts = [...world.store.objects].filter(([key]) => /base\/00000\/.*\/\d+$/.test(key));
  const unpacked = await Promise.all(parts.map(([key, bytes]) => unpackPart({ key, bytes })));
  const archived = unpacked.flatMap(({ entries }) => [...entries]).map(({ key }) => key[0]);
  expect(archived).toEqual(kinds.filter((kind) => !isIndexKind(kind)));
  await expectPresentRestorable(world);
});

test("the archiver takes base copies from followers, not from the leader", async () => {
  const world = await ArchiverWorld.create();
  await world.write();
  for (const slot of world.slots) world.machine(0).replica(slot).openSnapshot = () => expect.unreachable();
  world.startArchiver();
  await world.archived();
  await expectPresentRestorable(world);
});

test("a stopping archiver stores the last writes, and the next archiver continues without a new base copy", async () => {
  const { world, running } = await startWorld();
  const lastMs = await world.write();
  await running.stop();
  expect(await world.restore(lastMs)).toEqual(await world.current());
  await world.write();
  world.startArchiver();
  await expectPresentRestorable(world);
  expect([countCopies(world), world.report?.windows.length]).toEqual([SLOTS, 1]);
});

describe("failovers", () => {
  test("the archiver finds the new leader while the managers are down", async () => {
    const { world } = await startWorld();
    world.isManagerUp = false;
    await world.failOver(2);
    await expectPresentRestorable(world);
    expect(world.report?.windows).toHaveLength(1);
  });

  test("archived writes that a failover lost can still be restored by choosing a time before the failover", async () => {
    const { world } = await startWorld();
    await expectPresentRestorable(world);
    const lostMs = await world.write(5, { isReplicated: false });
    await world.archived();
    await world.failOver(1);
    await expectPresentRestorable(world);
    expect((await world.restore(lostMs)).positions).toEqual(world.positionsAt(lostMs));
    expect([countCopies(world), world.report?.windows.length]).toEqual([SLOTS, 1]);
  });

  test("a new window starts if a failover loses writes that the base copy contains", async () => {
    const world = await ArchiverWorld.create();
    await world.write();
    await world.write(5, { isReplicated: false });
    world.startArchiver();
    await world.archived();
    await world.failOver(1);
    await world.write();
    await world.until(() => world.report?.windows.length === 2);
    await expectPresentRestorable(world);
  });

  test("the archiver repeats a base copy if a failover invalidates it during the upload", async () => {
    const world = await ArchiverWorld.create();
    await world.write();
    await world.write(5, { isReplicated: false });
    const parts = Promise.withResolvers<void>();
    let heldCount = 0;
    world.store.before = (_, key) => key.startsWith(basesFolder(FOLDER)) && ++heldCount && parts.promise;
    world.startArchiver();
    await world.until(() => heldCount >= SLOTS);
    await world.failOver(1);
    await world.write();
    parts.resolve();
    await world.archived();
    await expectPresentRestorable(world);
  });

  test("the archiver fetches entries from a follower if the new leader was built from a snapshot and lacks them", async () => {
    const { world } = await startWorld();
    const heal = [0, 1, 2].map((node) => world.cut(node));
    await world.write(10);
    for (const slot of world.slots) await world.recopy(world.machine(1), slot);
    await world.failOver(1);
    for (const one of heal) one();
    await expectPresentRestorable(world);
    expect([countCopies(world), world.report?.windows.length]).toEqual([SLOTS, 1]);
  });
});

test("replicas keep log entries until the archiver has stored them", async () => {
  const { world } = await startWorld();
  const heal = world.cut(0);
  const firstIndex = world.machine(1).replica(0).last.index + 1;
  await world.write(200);
  await world.until(() => world.report?.problem?.reason === "LeaderUnreachable");
  expect(world.report?.problem?.message).toContain("demo-nodes-1: there is no connection to it");
  for (const { plane } of world.machines) await world.finish(plane.save().then(() => plane.logTrimmer.trim()));
  for (const machine of world.machines) expect(machine.replica(0).firstIndex).toBeLessThanOrEqual(firstIndex);
  heal();
  await expectPresentRestorable(world);
  await world.until(() => world.machines.every((machine) => machine.replica(0).firstIndex > firstIndex + 100));
});

test("the archive has no gap if more log waits than followers may lag by, also after a restart and a failover", async () => {
  const { world, running } = await startWorld();
  await running.stop();
  const trim = async () => {
    for (const { plane } of world.machines) {
      plane.logTrimmer.limits = { ...plane.logTrimmer.limits, followerBytes: 0 };
      await world.finish(plane.save().then(() => plane.logTrimmer.trim()));
    }
  };
  const duringMs = await world.write(200);
  await trim();
  await world.restart(1);
  await world.failOver(1);
  await world.write(200);
  await trim();
  expect(world.machine(1).replica(0).firstIndex).toBeLessThanOrEqual(world.machine(0).replica(0).firstIndex);
  world.startArchiver();
  await expectPresentRestorable(world);
  expect(world.report?.windows.length).toBe(1);
  expect((await world.restore(duringMs)).positions).toEqual(world.positionsAt(duringMs));
});

test("a gap in the log closes the window, and a new base copy opens the next", async () => {
  const { world, running } = await startWorld();
  const beforeMs = await world.write();
  await running.stop();
  const lostMs = await world.write(200);
  for (const machine of world.machines) await world.finish(machine.dropLog());
  world.startArchiver();
  await world.until(() => world.report?.windows.length === 2);
  const [first, second] = world.report?.windows ?? [];
  expect([first?.untilMs, lostMs, second?.fromMs].toSorted()).toEqual([first?.untilMs, lostMs, second?.fromMs]);
  expect((await world.restore(beforeMs)).positions).toEqual(world.positionsAt(beforeMs));
  await expectPresentRestorable(world);
});

test("the archiver reports a one-hour outage of the object store, and loses no write", async () => {
  const { world } = await startWorld();
  const repair = failStore(world);
  const times = [];
  for (let minute = 0; minute < 60; minute++) {
    times.push(await world.write());
    world.clock.stall(58_000);
    await world.clock.advanceAsync(2000);
  }
  expect(world.report?.problem).toEqual({ reason: "StoreUnavailable", message: "the store answers 503" });
  repair();
  await expectPresentRestorable(world);
  const middleMs = times[30] as number;
  expect((await world.restore(middleMs)).positions).toEqual(world.positionsAt(middleMs));
  await world.until(() => world.report?.problem === undefined);
  expect(world.report?.windows).toHaveLength(1);
});

test("when a table leaves the topology, its last writes stay restorable and the archiver stops reporting it", async () => {
  const { world, running } = await startWorld();
  const lastMs = await world.write();
  await world.archived();
  world.table = undefined;
  world.epoch++;
  await world.until(() => running.archiver.report.tables.length === 0);
  await running.stop();
  expect(running.archiver.backlogBytes).toBe(0);
  expect(await world.restore(lastMs)).toEqual(await world.current());
});

describe("named backups", () => {
  const request = { id: "1", name: "before-upgrade", isHeld: true };
  const stateOf = (world: ArchiverWorld) => world.archivers[0]?.archiver.report.backups[0];

  test("a backup keeps its time when the archiver restarts, and a second request for its name fails with NameTaken", async () => {
    const { world, running } = await startWorld();
    world.wanted = [{ ...request, ...world.recordMoment() }];
    await world.until(() => stateOf(world)?.state === "ready");
    const ready = stateOf(world);
    await running.stop();
    world.startArchiver();
    await world.until(() => stateOf(world)?.state === "ready");
    expect(stateOf(world)).toEqual(ready);
    world.wanted = [{ ...request, id: "2" }];
    await world.until(() => stateOf(world)?.problem?.reason === "NameTaken");
    world.wanted = [{ ...request, id: "3", name: "deleted-by-hand", timeMs: 5 }];
    await world.until(() => stateOf(world)?.problem?.reason === "BackupMissing");
    expect(stateOf(world)?.state).toBe("failed");
  });

  test("a backup's size includes the log, since the base copy of a new table is empty", async () => {
    const world = await ArchiverWorld.create();
    world.startArchiver();
    await world.archived();
    await world.write(100);
    world.wanted = [{ ...request, ...world.recordMoment() }];
    await world.until(() => stateOf(world)?.state === "ready");
    expect(stateOf(world)?.sizeBytes).toBeGreaterThan(100 * SLOTS * 48);
  });
});

describe("retention", () => {
  /** Lets `count` days pass, with one write and one round of base copies each day. Returns the times of the writes. */
  async function passDays(world: ArchiverWorld, count: number): Promise<number[]> {
    const times = [];
    for (let day = 0; day < count; day++) {
      times.push(await world.write());
      await world.archived();
      world.clock.stall(DAY_MS + HOUR_MS);
      const nowMs = world.clock.wallMs();
      await world.until(() => (world.report?.lastBaseCopyMs ?? 0) >= nowMs);
    }
    return times;
  }

  test("deletes old copies and log, and keeps the window and a held backup", async () => {
    const { world, running } = await startWorld({ retentionMs: 2 * DAY_MS });
    const held = await world.current();
    const { moment, ...kept } = { id: "1", name: "kept", isHeld: true, ...world.recordMoment() };
    world.wanted = [{ ...kept, moment }];
    await world.until(() => running.archiver.report.backups[0]?.state === "ready");
    // The manager drops the log positions of a backup that is ready.
    world.wanted = [kept];
    let lastMs = (await passDays(world, 7)).at(-1) as number;
    // If the clock jumps a day during a retention pass, that pass still uses the previous day's time.
    // The number of days until old objects are deleted therefore varies.
    for (let day = 0; ; day++) {
      expect(day).toBeLessThan(20);
      await awaitRetention(world, () => world.clock.stall(HOUR_MS));
      if (countCopies(world) <= 6 * SLOTS) break;
      lastMs = (await passDays(world, 1)).at(-1) as number;
    }
    const fromMs = world.report?.windows[0]?.fromMs as number;
    expect(fromMs).toBeLessThanOrEqual(world.clock.wallMs() - 2 * DAY_MS);
    for (const timeMs of [fromMs, lastMs]) {
      expect((await world.restore(timeMs)).positions).toEqual(world.positionsAt(timeMs));
    }
    expect(await world.restore(running.archiver.report.backups[0]?.timeMs as number)).toEqual(held);
  });

  test("deletes nothing while the archiver does not know which backups are held", async () => {
    const { world } = await startWorld({ retentionMs: DAY_MS });
    world.wanted = undefined;
    await world.clock.advanceAsync(3000);
    await passDays(world, 3);
    expect(countCopies(world)).toBe(4 * SLOTS);
  });
});

test("under any mix of faults, every moment in a window restores a state that the table had", async () => {
  const steps = [
    "write",
    "write",
    "wait",
    "wait",
    "loseTail",
    "failOver",
    "kill",
    "second",
    "cut",
    "outage",
    "dropLog",
  ];
  const property = fc.property(
    fc.nat(),
    fc.array(fc.constantFrom(...steps), { minLength: 15, maxLength: 30 }),
    async (seed, story) => {
      const world = await ArchiverWorld.create(seed);
      const start = () => world.startArchiver({ copyEveryMs: 8000 });
      /**
       * The time spans between an unreplicated write and the failover that lost it.
       * A restore to such a time may or may not include the lost writes.
       */
      const doubtful: { fromMs: number; untilMs: number }[] = [];
      const repairs: (() => void)[] = [];
      await world.write();
      start();
      for (const [at, step] of story.entries()) {
        if (step === "write") await world.write(1 + ((seed + at) % 40));
        if (step === "wait") for (const repair of repairs.splice(0)) repair();
        if (step === "loseTail" || step === "failOver") {
          const fromMs = await world.write(3, { isReplicated: step === "failOver" });
          await world.clock.advanceAsync((seed + at) % 4000);
          await world.failOver((world.leader + 1) % 3);
          if (step === "loseTail") doubtful.push({ fromMs, untilMs: world.history.at(-1)?.timeMs as number });
        }
        if (step === "kill") world.archivers[0]?.kill();
        if (step === "kill" || (step === "second" && world.archivers.length === 1)) start();
        if (step === "cut") repairs.push(world.cut(at % 3));
        if (step === "outage") repairs.push(failStore(world));
        if (step === "dropLog") await world.finish(world.machine(at % 3).dropLog());
        await world.clock.advanceAsync((seed * (at + 1)) % 2500);
      }
      for (const repair of repairs) repair();
      await world.write();
      await world.archived();
      await expectPresentRestorable(world);
      const windows = world.report?.windows ?? [];
      while (world.archivers.length > 0) await world.archivers[0]?.stop();
      const times = [...world.history.map(({ timeMs }) => timeMs), ...windows.flatMap(Object.values)];
      for (const timeMs of times.filter((one) =>
        windows.some(({ fromMs, untilMs }) => fromMs <= one && one <= untilMs),
      )) {
        const { positions } = await world.restore(timeMs);
        const doubt = doubtful.find(({ fromMs, untilMs }) => fromMs <= timeMs && timeMs <= untilMs);
        const states = doubt === undefined ? [timeMs] : [doubt.fromMs, doubt.untilMs];
        for (const [slot, position] of positions.entries()) {
          expect(states.map((one) => world.positionsAt(one)?.[slot])).toContainEqual(position);
        }
      }
    },
  );
  await fc.assert(property, { numRuns: budget(8), endOnFailure: true });
});

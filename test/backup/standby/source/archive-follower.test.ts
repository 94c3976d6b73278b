/** Tests the plans that an `ArchiveFollower` makes for specific archives, and how many store requests it needs. */

import { readdirSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { packDocument } from "../../../../backup/archive/container.ts";
import { findMoment } from "../../../../backup/archive/moments.ts";
import { namedBackupKey, settingsKey } from "../../../../backup/archive/names.ts";
import type { Goal } from "../../../../backup/standby/ports.ts";
import { ArchiveFollower } from "../../../../backup/standby/source/archive-follower.ts";
import { present } from "../../../../node/base/assert.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { HOUR_MS, ModelArchive } from "../../../support/backup/model-archive.ts";
import { PlanTaker, restoredPositions, signal } from "../../../support/standby/plan-taker.ts";

const REACHED = { kind: "reached" };
const LATEST: Goal = { kind: "promote" };
const MINUTE: Goal = { kind: "follow", delayMs: 60_000 };

/**
 * Creates a source with one entry in each slot, and a standby that has applied those entries.
 * The clocks of the standby and the store show the model's time plus `offsetsMs`.
 */
async function createPair({ slots = 2, isFilled = true } = {}) {
  const model = new ModelArchive({ slots });
  const offsetsMs = { standby: 0, store: 0 };
  const clock = {
    wallMs: () => model.nowMs + offsetsMs.standby,
    monotonicMs: () => model.nowMs,
    after: () => ({ cancel() {} }),
  };
  model.store.clock = { wallMs: () => model.nowMs + offsetsMs.store };
  const standby = new PlanTaker(model.store, clock);
  /** Advances the time by two seconds, writes to the given slots, and returns the key of the log object with those writes. */
  const archive = (written: readonly number[], line = "SET k v"): Promise<string> => {
    model.nowMs += 2000;
    for (const slot of written) model.write(slot, line);
    return model.catchUp(model.first);
  };
  const nameBackup = async (name: string, change: object = {}): Promise<void> => {
    const { key, header } = present(model.first.stored, "a log object");
    const ends = header.slots.map(({ position: { term, index, crc }, base }) => [term, index, crc, base.timeMs]);
    const tables = [{ name: "orders", folder: model.folder, log: key, ends, ...change }];
    const backup = { id: "0", name, timeMs: model.nowMs, sizeBytes: 0, tables };
    await model.store.put(namedBackupKey(model.table.clusterId, name), packDocument(backup));
  };
  await archive(Array.from({ length: slots }, (_, slot) => slot));
  if (isFilled) await standby.settle();
  standby.copies = [];
  standby.store.takeCounts();
  return { model, standby, clock, offsetsMs, archive, nameBackup };
}

describe("finding the source", () => {
  const find = async (model: ModelArchive, name: object, known?: object) => {
    const { clock } = await createPair();
    const deps = { store: model.store, clock, logger: silentLogger, scratchDirectory: "" };
    const follower = new ArchiveFollower({ table: "orders", ...name }, deps);
    await follower.probe(signal);
    return follower.find(known, signal);
  };

  test("find returns the newest table with the name, unless the standby already follows an older one", async () => {
    const old = new ModelArchive();
    const bounds = [{ fromMs: 0, firstKeys: ["", "Zw=="] }];
    const range = { id: 2, hashSeed: "1".repeat(16), distribution: "Range", bounds };
    const { folder, table } = new ModelArchive(range, old.store);
    expect(await find(old, {})).toEqual({
      clusterId: table.clusterId,
      folder,
      slots: 2,
      hashSeed: table.hashSeed,
      firstKeys: ["", "Zw=="],
      leaders: "Together",
    });
    expect(await find(old, {}, { folder: old.folder })).toMatchObject({ folder: old.folder });
    expect(await find(old, {}, { hashSeed: old.table.hashSeed })).toMatchObject({ folder: old.folder });
    await expect(find(old, {}, { hashSeed: "2".repeat(16) })).rejects.toThrow(
      "does not have the table that this standby follows",
    );
    await expect(find(old, { table: "carts" })).rejects.toThrow('no table "carts"; its tables are orders');
  });

  test("the archive follower reports the source's orderedKeys, and its current readOnly setting", async () => {
    const { clock } = await createPair();
    const { store, folder, table } = new ModelArchive({ orderedKeys: true });
    const deps = { store, clock, logger: silentLogger, scratchDirectory: "" };
    const follower = new ArchiveFollower({ table: "orders" }, deps);
    expect(await follower.find(undefined, signal)).toMatchObject({ orderedKeys: true });
    expect(await follower.isReadOnly(signal)).toBe(false);
    await store.put(
      settingsKey(folder, { timeMs: 1, run: "0".repeat(16) }),
      packDocument({ ...table, readOnly: true }),
    );
    expect(await follower.isReadOnly(signal)).toBe(true);
  });

  test("find requires replicaOf.clusterID if two clusters have a table with the name", async () => {
    const one = new ModelArchive();
    const other = new ModelArchive({ clusterId: "d".repeat(32) }, one.store);
    for (const model of [one, other]) await model.catchUp(model.first);
    await expect(find(one, { clusterId: "" })).rejects.toThrow("choose one with replicaOf.clusterID");
    expect(await find(one, { clusterId: other.table.clusterId })).toMatchObject({ folder: other.folder });
  });

  test("a recreated source table is reported as SourceReplaced, and a promotion warns that its writes are left out", async () => {
    const { model, standby } = await createPair();
    model.nowMs += 60_000;
    expect(await standby.step()).toEqual(REACHED);
    new ModelArchive({ id: 2 }, model.store).write(0);
    model.nowMs += 60_000;
    expect(await standby.step()).toMatchObject({ kind: "waiting", reason: "SourceReplaced" });
    expect(await standby.step(LATEST)).toEqual({ ...REACHED, leftOut: expect.stringContaining("created it again") });
  });

  test.each([
    ["it began after the source stopped", 1000, expect.stringContaining("has begun a new table")],
    ["it ran alongside the source", -1000, undefined],
  ])(
    "a promotion warns about another cluster's table of the same name only if it replaced the source: %s",
    async (_, startMs, leftOut) => {
      const { model, standby } = await createPair();
      const other = new ModelArchive({ clusterId: "d".repeat(32) }, model.store);
      for (const afterMs of [startMs, 60_000]) {
        other.nowMs = model.nowMs + afterMs;
        await other.catchUp(other.first);
      }
      expect(await standby.step(LATEST)).toEqual({ ...REACHED, leftOut });
    },
  );
});

describe("following the archive", () => {
  test("a poll costs one LIST, plus one GET for each new log object", async () => {
    const { standby, archive } = await createPair();
    for (let round = 0; round < 80; round++) {
      const count = round % 3;
      for (let made = 0; made < count; made++) await archive([round % 2]);
      expect((await standby.step()).kind).toBe(count === 0 ? "reached" : "cut");
      expect(standby.store.takeCounts()).toEqual({ list: 1, get: count, put: 0, delete: 0 });
    }
  });

  test("the initial copy starts from base copies without reading log entries, and is not repeated when newer ones appear", async () => {
    const { model, standby, archive } = await createPair({ isFilled: false });
    await archive([0, 1]);
    const wholeReads: string[] = [];
    model.store.before = (call, key, maxBytes) =>
      call === "get" && key.includes("/log/") && !maxBytes && wholeReads.push(key);
    expect(await standby.step()).toMatchObject({ timeMs: 0, isFinal: false });
    expect([standby.copies, standby.indexes, wholeReads]).toEqual([["0 Fill", "1 Fill"], [1, 1], []]);
    await model.passHour({ copies: true });
    standby.restart();
    expect(await standby.settle()).toEqual(REACHED);
    expect([standby.copies.length, standby.indexes]).toEqual([2, [3, 3]]);
  });

  test("a large backlog is split into several cuts, and a cut that cannot be split is spooled to disk", async () => {
    const { model, standby, archive } = await createPair();
    const large = `SET k ${"v".repeat(9 * 1024 * 1024)}`;
    const seen: unknown[] = [];
    standby.onCut = ({ isFinal }) =>
      seen.push([standby.indexes[0], isFinal, readdirSync(standby.scratchDirectory).length]);
    for (let count = 0; count < 4; count++) await archive([0], large);
    await standby.settle();
    expect(standby.store.takeCounts().get).toBe(4);
    // Only slot 0 is archived, as if slot 1 had no leader. No moment is then complete in both slots.
    for (let count = 0; count < 6; count++) {
      model.write(0, large);
      model.fetch(model.first, 0);
      await model.seal(model.first);
    }
    await archive([]);
    await standby.settle();
    expect(seen).toEqual([
      [4, false, 0],
      [5, true, 0],
      [5, false, 0],
      [11, true, 1],
    ]);
    expect(readdirSync(standby.scratchDirectory)).toEqual([]);
  });

  test("if a failover leaves one slot of the standby behind the others, it catches up regardless of the delay", async () => {
    const { standby, archive } = await createPair();
    const earlier = standby.standing;
    await archive([0, 1]);
    await archive([0, 1]);
    await standby.settle();
    standby.standing = { timeMs: earlier.timeMs, positions: standby.standing.positions.with(0, earlier.positions[0]) };
    expect(await standby.settle(MINUTE)).toEqual(REACHED);
    expect([standby.indexes, standby.copies]).toEqual([[3, 3], []]);
  });

  test("a slot is copied again if the CRC of its last entry differs from the archive's", async () => {
    const { standby, archive } = await createPair();
    await archive([0, 0]);
    standby.standing = {
      ...standby.standing,
      positions: standby.standing.positions.with(0, { term: 1, index: 2, crc: 7 }),
    };
    await standby.settle();
    expect([standby.indexes, standby.copies]).toEqual([[3, 1], ["0 LostWrites"]]);
  });
});

describe("gaps in the archive", () => {
  test("the standby waits for a log object that appears late in listings, and recopies no slot", async () => {
    const { model, standby, archive } = await createPair();
    const key = await archive([0]);
    const bytes = present(model.store.objects.get(key), key);
    model.store.objects.delete(key);
    await model.catchUp(model.first, true);
    for (let count = 0; count < 70; count++) await archive([1]);
    expect(await standby.settle()).toMatchObject({ kind: "waiting", reason: "ArchiveIncomplete" });
    model.store.objects.set(key, bytes);
    expect(await standby.settle()).toEqual(REACHED);
    expect([standby.indexes, standby.copies]).toEqual([[2, 71], []]);
  });

  test.each(["missing", "header", "body"])(
    "the standby stops before an unreadable log object, and recopies the slot from the next base copy (fault: %s)",
    async (fault) => {
      const { model, standby, archive } = await createPair();
      await archive([0, 1]);
      const key = await archive([0]);
      await archive([0, 1]);
      if (fault === "missing") model.store.objects.delete(key);
      else model.damage(key, fault === "header" ? 140 : -1);
      expect(await standby.settle()).toMatchObject({ reason: "ArchiveIncomplete" });
      expect(standby.indexes).toEqual([2, 2]);
      model.nowMs += 10_000;
      await expect(standby.settle(LATEST)).rejects.toThrow("the standby continues after the source's next base copy");
      await model.catchUp(model.first, true);
      expect(await standby.settle()).toEqual(REACHED);
      expect([standby.indexes, standby.copies]).toEqual([[4, 3], ["0 Gap"]]);
    },
  );

  test("if retention has deleted log that the standby needs, one copy of each slot brings it up to date", async () => {
    const { model, standby } = await createPair();
    for (let hour = 0; hour < 3; hour++) await model.passHour({ copies: true });
    for (const key of model.keys(/\/log\//).slice(0, -1)) model.store.objects.delete(key);
    const lost = await model.passHour();
    await model.passHour({ copies: true });
    model.store.objects.delete(lost.key);
    await standby.settle();
    model.nowMs += 10_000;
    expect(await standby.settle()).toEqual(REACHED);
    expect([standby.indexes, standby.copies]).toEqual([
      [6, 6],
      ["0 Gap", "1 Gap"],
    ]);
  });
});

describe("a delayed standby", () => {
  test("never applies writes that the source lost in a failover during the delay", async () => {
    const { model, standby, archive } = await createPair();
    await archive([0, 1]);
    await archive([0, 1]);
    model.failOver(0, 1);
    for (let count = 0; count < 40; count++) {
      await archive([]);
      await standby.settle(MINUTE);
      expect(standby.indexes[0]).toBeLessThan(3);
    }
    expect([standby.indexes, standby.copies]).toEqual([[2, 3], []]);
    expect(model.nowMs - standby.standing.timeMs).toBeLessThan(62_000);
  });

  test.each([
    ["the replicator's", { standby: HOUR_MS, store: 0 }],
    ["the replicator's and the store's", { standby: HOUR_MS, store: HOUR_MS }],
    ["the replicator's and the source's", { standby: 0, store: -HOUR_MS }],
  ])("keeps its full delay if clocks are an hour ahead: %s", async (_, offsets) => {
    const { model, standby, archive, offsetsMs } = await createPair();
    Object.assign(offsetsMs, offsets);
    await archive([0]);
    standby.restart();
    model.nowMs += 59_000;
    await standby.settle(MINUTE);
    expect(standby.indexes).toEqual([1, 1]);
    model.nowMs += 2 * HOUR_MS;
    await standby.settle(MINUTE);
    expect(standby.indexes).toEqual([2, 1]);
  });

  test("starts its initial copy only once the archive has a moment that is older than the delay", async () => {
    const { model, standby } = await createPair({ isFilled: false });
    expect(await standby.step(MINUTE)).toMatchObject({ reason: "DelayNotReached" });
    standby.store.takeCounts();
    await standby.step(MINUTE);
    expect(standby.store.takeCounts()).toMatchObject({ list: 1, get: 0 });
    model.nowMs += 61_000;
    expect(await standby.settle(MINUTE)).toEqual(REACHED);
    expect(standby.indexes).toEqual([1, 1]);
  });
});

describe("a promotion", () => {
  test("includes the writes of a slot whose clock is far ahead, as a restore does", async () => {
    const { model, standby, offsetsMs } = await createPair();
    model.write(1, "SET k v");
    model.fetch(model.first, 1);
    model.nowMs += HOUR_MS;
    offsetsMs.store = -HOUR_MS;
    model.write(0, "SET k v");
    model.fetch(model.first, 0);
    await model.seal(model.first);
    await standby.settle();
    expect(standby.indexes).toEqual([1, 2]);
    expect(await standby.settle(LATEST)).toEqual(REACHED);
    expect(standby.indexes).toEqual([2, 2]);
    expect(standby.standing.positions).toEqual(
      await restoredPositions(model.store, await findMoment(model.store, { table: "orders" })),
    );
  });

  test.each([
    { leaderlessMs: 30_000, entries: [], leftOut: undefined },
    { leaderlessMs: 30_000, entries: [[], ["HDEL h f"]], leftOut: undefined },
    { leaderlessMs: 5, entries: [["SET k v"], []], leftOut: expect.stringMatching(/of slot 0 .* of slot 1 /) },
    { leaderlessMs: 30_000, entries: [["SET k v"]], leftOut: expect.stringMatching(/of slot 0 .* of slot 1 /) },
  ])(
    "reports the writes that it leaves out because one slot's archived log ends early: %j",
    async ({ leaderlessMs, entries, leftOut }) => {
      const { model, standby, archive } = await createPair();
      await archive([0, 1]);
      model.nowMs += leaderlessMs;
      for (const lines of entries) model.write(0, ...lines);
      model.fetch(model.first, 0);
      await model.seal(model.first);
      const plan = await standby.step(LATEST);
      expect(plan.kind === "cut" && [plan.isFinal, plan.leftOut]).toEqual([true, leftOut]);
      expect(await standby.step(LATEST)).toEqual({ ...REACHED, leftOut });
      expect(standby.indexes).toEqual([2, 2]);
    },
  );

  test("the standby keeps applying new entries after the source's clock is set back by an hour", async () => {
    const { model, standby, archive } = await createPair();
    model.nowMs += HOUR_MS;
    await archive([]);
    await standby.settle();
    model.nowMs -= HOUR_MS;
    for (const slot of [0, 1]) model.failOver(slot, 0);
    for (const index of [2, 3]) {
      await archive([0, 1]);
      expect(await standby.settle()).toEqual(REACHED);
      expect([standby.indexes, standby.copies]).toEqual([[index, index], []]);
    }
  });

  test.each([140, -1])(
    "applies everything before a damaged newest log object, and then fails (damage at byte %i)",
    async (offset) => {
      const { model, standby, archive } = await createPair();
      await archive([0]);
      model.damage(await archive([0]), offset);
      await expect(standby.settle(LATEST)).rejects.toMatchObject({ code: "ArchiveDamaged" });
      expect(standby.indexes).toEqual([2, 1]);
    },
  );

  test("fails if the archive has been emptied", async () => {
    const { model, standby } = await createPair();
    model.store.objects.clear();
    await expect(standby.step(LATEST)).rejects.toMatchObject({ code: "NothingRestorable" });
  });

  test("to a given time waits until that time is archived, and stops exactly there", async () => {
    const { model, standby, archive } = await createPair();
    model.write(0, "SET k v");
    const timeMs = model.nowMs;
    model.write(0, "FLUSHALL");
    expect(await standby.step({ kind: "promote", timeMs })).toMatchObject({ reason: "TimeNotArchived" });
    await archive([1]);
    const gapMs = model.nowMs + 1000;
    model.loseLog(model.first, 1);
    await archive([]);
    expect(await standby.step({ kind: "promote", timeMs: gapMs })).toMatchObject({
      message: expect.stringContaining("is in a gap"),
    });
    expect(await standby.step({ kind: "promote", timeMs })).toMatchObject({ timeMs, isFinal: true });
    expect(await standby.step({ kind: "promote", timeMs })).toEqual(REACHED);
    expect(standby.indexes).toEqual([2, 1]);
  });

  test("to a named backup requires the backup to exist and to have log positions for this table", async () => {
    const { standby, archive, nameBackup } = await createPair();
    const promote = (backup: string) => standby.settle({ kind: "promote", backup });
    expect(await promote("last")).toMatchObject({ kind: "waiting", reason: "BackupNotFound" });
    await archive([0, 1]);
    await nameBackup("old", { ends: undefined });
    await nameBackup("other", { name: "carts", folder: "elsewhere/" });
    await nameBackup("last");
    await archive([0, 1]);
    expect(await promote("old")).toMatchObject({ reason: "BackupWithoutPositions" });
    expect(await promote("other")).toMatchObject({ reason: "BackupLacksTable" });
    expect(await promote("last")).toEqual(REACHED);
    expect(standby.indexes).toEqual([2, 2]);
  });

  test("to a named backup recopies a slot that has writes which the source lost in a failover", async () => {
    const { model, standby, archive, nameBackup } = await createPair();
    await archive([0, 0]);
    await standby.settle();
    model.failOver(0, 1);
    await archive([]);
    await nameBackup("last");
    expect(await standby.settle({ kind: "promote", backup: "last" })).toEqual(REACHED);
    expect([standby.indexes, standby.copies]).toEqual([[2, 1], ["0 LostWrites"]]);
  });

  test.each([
    { after: [], backup: "reached", time: "reached" },
    { after: [[], []], backup: "reached", time: "reached" },
    { after: [["HDEL h f"], []], backup: "reached", time: "passed" },
    { after: [["SET k v"], []], backup: "passed", time: "passed" },
  ])(
    "decides whether entries applied after its target make it too late: $after (backup: $backup, time: $time)",
    async ({ after, backup, time }) => {
      const { model, standby, archive, nameBackup } = await createPair();
      await archive([0, 1]);
      await nameBackup("last");
      const timeMs = model.nowMs;
      for (const lines of after) {
        model.write(1, ...lines);
        await archive([]);
        model.failOver(1, 0);
      }
      await archive([]);
      await standby.settle();
      expect((await standby.step({ kind: "promote", backup: "last" })).kind).toBe(backup);
      standby.restart();
      expect((await standby.step({ kind: "promote", timeMs })).kind).toBe(time);
    },
  );
});

/**
 * Tests archives in which objects are deleted or damaged.
 * The archiver must detect and report this, and its windows must cover only moments that can still be restored.
 */

import { describe, expect, test } from "vitest";
import { readCatalog, readNewestLog } from "../../../../backup/archive/catalog.ts";
import { covers } from "../../../../backup/archive/core/spans.ts";
import { checksFolder, logFolder, logKey, parseStamp } from "../../../../backup/archive/names.ts";
import { verifyTable } from "../../../../backup/archive/verify-table.ts";
import { present } from "../../../../node/base/assert.ts";
import { ArchiverWorld, DAY_MS, FOLDER, ORDERS } from "../../../support/backup/archiver-world.ts";
import { startWorld } from "../../../support/backup/started-archiver.ts";
import { CLUSTER } from "../../../support/topology-arbitrary.ts";

const HOUR_MS = 3_600_000;
const NOTICED_MS = 180_000;
const BACKUP = { id: "1", name: "kept", isHeld: true };

/**
 * Starts an archiver, and archives two rounds of base copies, each followed by writes. A named backup lies between the rounds.
 */
async function startTwoRounds(options?: Parameters<ArchiverWorld["startArchiver"]>[0]) {
  const { world, running } = await startWorld(options);
  const earlyMs = await world.write();
  await world.archived();
  world.wanted = [{ ...BACKUP, ...world.recordMoment() }];
  await world.until(() => backupOf(world)?.state === "ready");
  world.wanted = [{ ...BACKUP, timeMs: backupOf(world)?.timeMs }];
  world.clock.stall(DAY_MS);
  const secondCopyMs = world.clock.wallMs();
  await world.until(() => (world.report?.lastBaseCopyMs ?? 0) >= secondCopyMs);
  const lateMs = await world.write();
  await world.archived();
  return { world, running, earlyMs, secondCopyMs, lateMs };
}

const backupOf = (world: ArchiverWorld) => world.archivers.at(-1)?.archiver.report.backups[0];
const checkOf = (world: ArchiverWorld) => world.archivers.at(-1)?.archiver.report.check;
const timeOf = (key: string) => Number(/\/(\d{14})-/.exec(key)?.[1] ?? Number.NaN);

function remove(world: ArchiverWorld, isRemoved: (key: string) => boolean): [string, Buffer][] {
  const removed = [...world.store.objects].filter(([key]) => isRemoved(key));
  expect(removed).not.toEqual([]);
  for (const [key] of removed) world.store.objects.delete(key);
  return removed;
}

function flipLastByte(world: ArchiverWorld, key: string): void {
  const bytes = present(world.store.objects.get(key), key);
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 1) ^ 1, bytes.length - 1);
}

/** Checks that the current state can be restored exactly, and that a full verification finds no lost moment in the windows. */
async function expectTrueWindows(world: ArchiverWorld): Promise<void> {
  await world.until(() => world.report?.problem === undefined && world.report?.copy === undefined);
  const nowMs = await world.write();
  await world.archived();
  expect(await world.restore(nowMs)).toEqual(await world.current());
  const table = present((await readCatalog(world.store, {})).tables[0], "the table");
  const verdict = await verifyTable(world.store, { ...table, backups: [], onRead: () => {} });
  expect(verdict.lost).toEqual([]);
  expect(covers(verdict.restorable, nowMs)).toBe(true);
}

async function awaitDamage(world: ArchiverWorld): Promise<void> {
  const fromMs = world.clock.wallMs();
  await world.until(() => world.report?.damage !== undefined || world.clock.wallMs() > fromMs + NOTICED_MS);
  expect(world.report).toMatchObject({ damage: {}, problem: { reason: "ArchiveDamaged" } });
}

type Times = { readonly secondCopyMs: number; readonly lateMs: number };

/**
 * Each case has a name, a filter for the objects to delete, and two flags: whether the early moment (with the named backup) stays
 * restorable, and whether the late moment does.
 */
const LOSSES: [string, (key: string, times: Times) => boolean, [boolean, boolean]][] = [
  ["everything", () => true, [false, false]],
  ["table.json", (key) => key.endsWith("table.json"), [true, true]],
  ["the base copies", (key) => key.includes("/base/"), [false, false]],
  ["the parts of the base copies", (key) => /\/base\/.*\d$/.test(key), [false, false]],
  ["the older base copies", (key, times) => key.includes("/base/") && timeOf(key) < times.secondCopyMs, [false, true]],
  ["the newer base copies", (key, times) => key.includes("/base/") && timeOf(key) >= times.secondCopyMs, [true, true]],
  ["the log", (key) => key.includes("/log/"), [false, false]],
  ["the oldest log objects", (key, times) => key.includes("/log/") && timeOf(key) < times.secondCopyMs, [false, true]],
  ["the newest log objects", (key, times) => key.includes("/log/") && timeOf(key) >= times.lateMs, [true, false]],
];

test.each(LOSSES)(
  "a running archiver reports damage and corrects its windows after the loss of %s",
  async (_what, isRemoved, kept) => {
    const { world, earlyMs, ...times } = await startTwoRounds();
    remove(world, (key) => isRemoved(key, times));
    await awaitDamage(world);
    const { damage } = world.report ?? {};
    await expectTrueWindows(world);
    expect(world.report?.damage, "one loss is reported once").toEqual(damage);
    expect([earlyMs, times.lateMs].map((timeMs) => covers(world.report?.windows ?? [], timeMs))).toEqual(kept);
    expect(backupOf(world)?.state).toBe(kept[0] ? "ready" : "failed");
  },
);

describe("after a restart", () => {
  test.each(LOSSES.filter(([what]) => /^(everything|the base|the oldest)/.test(what)))(
    "the archiver detects objects that were deleted while it was down: %s",
    async (_what, isRemoved) => {
      const { world, running, earlyMs, ...times } = await startTwoRounds();
      await running.stop();
      world.reportedMs = times.lateMs;
      remove(world, (key) => isRemoved(key, times));
      world.startArchiver();
      await awaitDamage(world);
      await expectTrueWindows(world);
      expect([covers(world.report?.windows ?? [], earlyMs), backupOf(world)?.state]).toEqual([false, "failed"]);
    },
  );

  test("every archiver reports that an empty store lacks the earlier history, until that is back", async () => {
    const { world, running, lateMs } = await startTwoRounds();
    await running.stop();
    world.reportedMs = lateMs;
    const removed = remove(world, () => true);
    const check = async () => {
      const next = world.startArchiver();
      await world.archived();
      const { earlier } = world.report ?? {};
      await next.stop();
      return earlier;
    };
    const missing = { untilMs: lateMs, isFound: false };
    expect([await check(), await check()]).toEqual([missing, missing]);
    // By now, the retention would have deleted that time from any archive.
    world.clock.stall(8 * DAY_MS);
    expect(await check()).toBeUndefined();
    remove(world, () => true);
    expect(await check()).toEqual(missing);
    remove(world, () => true);
    for (const [key, bytes] of removed) world.store.objects.set(key, bytes);
    expect(await check()).toEqual({ untilMs: lateMs, isFound: true });
  });

  test("the archiver still reports earlier damage, until the missing objects are restored", async () => {
    const { world, running, earlyMs, secondCopyMs } = await startTwoRounds();
    const removed = remove(world, (key) => key.includes("/base/") && timeOf(key) < secondCopyMs);
    await awaitDamage(world);
    await expectTrueWindows(world);
    const { damage } = world.report ?? {};
    await running.stop();
    const second = world.startArchiver();
    await world.until(() => backupOf(world) && backupOf(world)?.state !== "pending");
    expect(backupOf(world)?.state).toBe("failed");
    await expectTrueWindows(world);
    expect(world.report?.damage).toEqual(damage);
    await second.stop();
    for (const [key, bytes] of removed) world.store.objects.set(key, bytes);
    world.startArchiver();
    await world.until(() => covers(world.report?.windows ?? [], earlyMs) && backupOf(world)?.state === "ready");
    await expectTrueWindows(world);
  });
});

test("the archiver does not rely on a base copy whose parts were deleted during its upload", async () => {
  const world = await ArchiverWorld.create();
  await world.write(20);
  const held = Promise.withResolvers<void>();
  let heldCount = 0;
  world.store.before = (operation, key) =>
    operation === "put" && key.endsWith("done.json") && ++heldCount && held.promise;
  world.startArchiver();
  await world.until(() => heldCount === world.slots.length);
  remove(world, () => true);
  await awaitDamage(world);
  held.resolve();
  await expectTrueWindows(world);
});

test("if archiving is turned on again after a table's windows expired, the new windows cover no deleted data", async () => {
  const world = await ArchiverWorld.create();
  await world.write();
  world.startArchiver({ retentionMs: DAY_MS });
  await world.archived();
  const firstCopyMs = world.report?.windows[0]?.fromMs ?? 0;
  const hasFirstCopy = () =>
    world.store.objects.keys().some((key) => key.includes("/base/") && timeOf(key) <= firstCopyMs);
  const passUntil = async (isReached: () => unknown): Promise<void> => {
    while (!(await isReached())) {
      world.clock.stall(DAY_MS / 4);
      const untilMs = world.clock.wallMs() + 5000;
      await world.until(() => world.clock.wallMs() >= untilMs);
    }
  };
  await passUntil(() => !hasFirstCopy());
  Object.assign(world, { table: { ...ORDERS, isArchived: false }, epoch: world.epoch + 1 });
  await passUntil(async () => (await readNewestLog(world.store, FOLDER)).log?.header.windows.length === 0);
  Object.assign(world, { table: ORDERS, epoch: world.epoch + 1 });
  await world.archived();
  await expectTrueWindows(world);
  expect(world.report?.damage).toBeUndefined();
});

test("a ready backup fails with BackupMissing when its JSON document is deleted", async () => {
  const { world } = await startTwoRounds();
  remove(world, (key) => key.includes("/backups/"));
  await world.until(() => backupOf(world)?.state === "failed");
  expect(backupOf(world)?.problem?.reason).toBe("BackupMissing");
});

test("a damaged backup of a deleted table stays failed across an archiver restart, until its objects are restored", async () => {
  const { world, running } = await startTwoRounds();
  world.table = undefined;
  world.epoch++;
  await world.until(() => world.report === undefined);
  // Delete the base copies of slot 1, because the archiver's check at startup looks only at slot 0.
  const removed = remove(world, (key) => key.includes("/base/00001/"));
  await world.until(() => backupOf(world)?.state === "failed");
  const failed = backupOf(world);
  const pass = async (durationMs: number) => {
    const untilMs = world.clock.wallMs() + durationMs;
    const states = new Set<string | undefined>();
    await world.until(() => states.add(backupOf(world)?.state) && world.clock.wallMs() >= untilMs);
    return states;
  };
  await pass(1000);
  await running.stop();
  const second = world.startArchiver();
  expect(await pass(10_000)).not.toContain("ready");
  expect(backupOf(world)).toEqual(failed);
  await second.stop();
  for (const [key, bytes] of removed) world.store.objects.set(key, bytes);
  world.startArchiver();
  await world.until(() => backupOf(world)?.state === "ready");
});

test("the probes for missing objects stay within the daily budget of LIST and GET requests", async () => {
  const { world } = await startTwoRounds();
  const counts = { put: 0, get: 0, list: 0, delete: 0 };
  const passMinutes = (minutes: number) => {
    const untilMs = world.clock.wallMs() + minutes * 60_000;
    return world.until(() => world.clock.wallMs() >= untilMs);
  };
  await passMinutes(1);
  world.store.before = (operation) => counts[operation]++;
  await passMinutes(4);
  expect(360 * counts.list).toBeLessThanOrEqual(5000);
  // Leave room for the existence checks of known objects, which cost another 10,800 GETs a day with two or more tables.
  expect(360 * counts.get).toBeLessThanOrEqual(40_000 - 10_800);
});

describe("the periodic check of the archive", () => {
  const options = { verifyPeriodMs: HOUR_MS };

  async function awaitNextCheck(world: ArchiverWorld) {
    await world.until(() => checkOf(world)?.last && checkOf(world)?.runningSinceMs === undefined);
    world.clock.stall(HOUR_MS);
    const fromMs = world.clock.wallMs();
    await world.until(() => (checkOf(world)?.last?.timeMs ?? 0) >= fromMs);
    return checkOf(world)?.last?.result;
  }

  test.each([
    ["a base copy part", (key: string, times: Times) => /\/base\/.*\d$/.test(key) && timeOf(key) >= times.secondCopyMs],
    ["a log object", (key: string, times: Times) => key.includes("/log/") && timeOf(key) >= times.lateMs],
  ])("finds a flipped bit in %s, and passes again after the repair", async (_what, isHit) => {
    const { world, earlyMs, ...times } = await startTwoRounds(options);
    expect(await awaitNextCheck(world)).toBe("Passed");
    const hit = [...world.store.objects].filter(([key]) => isHit(key, times));
    const [key] = present(hit.toSorted((a, b) => b[1].length - a[1].length)[0], "the largest object");
    flipLastByte(world, key);
    expect(await awaitNextCheck(world)).toBe("Failed");
    expect(world.report?.damage?.message).toContain(key);
    expect(await awaitNextCheck(world)).toBe("Passed");
    // Delete the damaged object, because the test's own restore reads every object.
    world.store.objects.delete(key);
    await expectTrueWindows(world);
    expect([earlyMs, times.lateMs].map((timeMs) => covers(world.report?.windows ?? [], timeMs))).toEqual([true, false]);
  });

  test("has no deadline while no table is archived", async () => {
    const { world } = await startWorld(options);
    await world.until(() => checkOf(world)?.last);
    world.table = { ...ORDERS, isArchived: undefined };
    world.epoch++;
    await world.until(() => world.report === undefined);
    expect(checkOf(world)).toBeUndefined();
  });

  test("keeps a backup failed even if more objects are damaged than the stored check result can list", async () => {
    const { world, running, earlyMs, lateMs } = await startTwoRounds();
    await running.stop();
    const logs = [...world.store.objects].filter(([key]) => key.startsWith(logFolder(FOLDER)));
    const [key, bytes] = present(
      logs.find(([key]) => timeOf(key) >= earlyMs),
      "the backup's log object",
    );
    flipLastByte(world, key);
    for (let count = 0; count < 200; count++) {
      const run = `f${String(count).padStart(15, "0")}`;
      world.store.objects.set(logKey(FOLDER, { timeMs: lateMs - 1, run }), bytes);
    }
    const checking = world.startArchiver(options);
    await world.until(() => checkOf(world)?.last);
    expect(backupOf(world)?.state).toBe("failed");
    await checking.stop();
    let isSaved = false;
    world.store.before = (operation, key) => (isSaved ||= operation === "put" && key.startsWith(checksFolder(CLUSTER)));
    world.startArchiver(options);
    await world.until(() => isSaved && backupOf(world) && backupOf(world)?.state !== "pending");
    expect(backupOf(world)?.state).toBe("failed");
  });

  test("resumes after each archiver restart, rereads few objects, and does not run again until it is due", async () => {
    const world = await ArchiverWorld.create();
    const first = world.startArchiver();
    for (let count = 0; count < 80; count++) await world.write().then(() => world.archived());
    await first.stop();
    const keys = [...world.store.objects.keys()].filter((key) => key.startsWith(logFolder(FOLDER)));
    const read: string[] = [];
    world.store.before = (operation, key, maxBytes) =>
      operation === "get" && !maxBytes && keys.includes(key) && read.push(key);
    const runBriefly = async () => {
      const running = world.startArchiver(options);
      const count = read.length + 35;
      await world.until(() => read.length >= count || running.archiver.report.check?.last);
      const { check } = running.archiver.report;
      if (check?.last) await world.clock.advanceAsync(20_000);
      running.kill();
      return check?.last;
    };
    let runCount = 1;
    while ((await runBriefly()) === undefined) expect(++runCount).toBeLessThan(15);
    expect(runCount).toBeGreaterThan(1);
    expect(new Set(read).size).toBeGreaterThanOrEqual(80);
    expect(read.length).toBeLessThan(3 * keys.length);
    read.length = 0;
    expect(await runBriefly()).toMatchObject({ result: "Passed" });
    expect(read).toEqual([]);
    const records = [...world.store.objects.keys()].filter((key) => key.startsWith(checksFolder(CLUSTER)));
    expect(records.map(parseStamp)).toHaveLength(1);
  });

  test("does not mistake deletions by retention for damage, and neither do the probes", async () => {
    const { world } = await startTwoRounds({ ...options, retentionMs: DAY_MS });
    const firstKeys = [...world.store.objects.keys()];
    for (let step = 0; step < 7; step++) {
      await world.write();
      world.clock.stall(DAY_MS);
      expect(await awaitNextCheck(world)).toBe("Passed");
    }
    expect(firstKeys.filter((key) => key.includes("/base/") && !world.store.objects.has(key))).not.toEqual([]);
    expect([world.report?.damage, backupOf(world)?.state]).toEqual([undefined, "ready"]);
  });
});

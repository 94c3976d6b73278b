/** The archiver on a bucket that refuses to overwrite or delete an object. */

import { expect, test } from "vitest";
import { readTable } from "../../../backup/archive/documents.ts";
import { tableKey } from "../../../backup/archive/names.ts";
import { createArchiverStore } from "../../../backup/archiver/archiver-store.ts";
import { BucketNotices } from "../../../backup/archiver/bucket-notices.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { ArchiverWorld, DAY_MS, FOLDER, ORDERS } from "../../support/backup/archiver-world.ts";
import { lockBucket } from "../../support/backup/bucket-lock.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";

async function startLocked() {
  const world = await ArchiverWorld.create();
  world.featureLevel = MIN_FEATURE_LEVEL;
  const lock = lockBucket(world.store, 30 * DAY_MS, () => world.clock.wallMs());
  const running = world.startArchiver({ retentionMs: DAY_MS });
  await world.archived();
  return { world, lock, running };
}

async function expectArchiving(world: ArchiverWorld): Promise<void> {
  const nowMs = await world.write();
  await world.archived();
  expect(await world.restore(nowMs)).toEqual(await world.current());
  expect(world.report?.problem).toBeUndefined();
}

async function setReplicas(world: ArchiverWorld, replicas: number): Promise<void> {
  world.table = { ...ORDERS, replicas };
  world.epoch++;
  await world.clock.advanceAsync(2000);
  await expectArchiving(world);
}

test("the archiver overwrites no object in a locked bucket after a restart, a feature level increase or a settings change", async () => {
  const { world, lock, running } = await startLocked();
  await running.stop();
  const second = world.startArchiver();
  await expectArchiving(world);
  world.featureLevel = MAX_FEATURE_LEVEL;
  for (const replicas of [3, 2, 3]) {
    await setReplicas(world, replicas);
    expect(await readTable(world.store, FOLDER)).toMatchObject({ replicas });
  }
  await second.stop();
  world.startArchiver();
  await expectArchiving(world);
  expect(lock.refused).toEqual([]);
  expect([...world.store.objects.keys()].filter((key) => key.includes("/settings/"))).toHaveLength(2);
});

test("archiving continues while a damaged table.json is locked, and the file is replaced once the lock ends", async () => {
  const { world, lock } = await startLocked();
  world.store.objects.set(tableKey(FOLDER), Buffer.from("damaged"));
  world.table = { ...ORDERS, replicas: 2 };
  world.epoch++;
  await world.until(() => lock.refused.length > 0);
  await world.write();
  await world.archived();
  expect(lock.refused).toEqual([`put ${tableKey(FOLDER)}`]);
  lock.ageMs = 0;
  world.clock.stall(DAY_MS / 2);
  await world.write();
  await world.archived();
  expect(await readTable(world.store, FOLDER)).toMatchObject({ replicas: 2 });
});

test.each(["ObjectLocked", "StoreAccessDenied"])(
  "a refused PUT counts as a success only if the stored object already has the same bytes: %s",
  async (code) => {
    const bucket = new MemoryObjectStore([["a", Buffer.from("stored")]]);
    bucket.before = (operation) => {
      if (operation === "put") throw new OperatingError(code, "refused");
    };
    const store = createArchiverStore(bucket, () => {});
    await store.put("a", Buffer.from("stored"));
    await expect(store.put("a", Buffer.from("other"))).rejects.toMatchObject({ code });
    await expect(store.put("b", Buffer.from("stored"))).rejects.toMatchObject({ code });
  },
);

test("the archiver reports isRetentionLocked, and no problem, when an object lock blocks deletions", async () => {
  const { world, lock, running } = await startLocked();
  for (let day = 0; day < 20 && lock.refused.length === 0; day++) {
    world.clock.stall(DAY_MS + 60_000);
    const nowMs = world.clock.wallMs();
    await world.until(() => (world.report?.lastBaseCopyMs ?? 0) >= nowMs);
  }
  await world.until(() => running.archiver.report.isRetentionLocked);
  expect(lock.refused).not.toEqual([]);
  await expectArchiving(world);
  expect(running.archiver.report.problem).toBeUndefined();
});

test("the archiver logs once that the bucket is locked, and once that it is versioned", () => {
  const lines: string[] = [];
  const record = (level: string) => (_: unknown, message: string) => lines.push(`${level}: ${message}`);
  const store = Object.assign(new MemoryObjectStore(), { isVersioned: false });
  const notices = new BucketNotices({ store, logger: { ...silentLogger, info: record("info"), warn: record("warn") } });
  notices.afterRetention({ isLocked: false });
  expect(lines).toEqual([]);
  store.isVersioned = true;
  for (const isLocked of [true, false, true]) notices.afterRetention({ isLocked });
  expect(lines).toEqual([expect.stringMatching(/^info: .* lock /), expect.stringMatching(/^warn: .* lifecycle rule /)]);
});

import { existsSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Clock } from "../../../node/base/clock.ts";
import { listLevelTables } from "../../../node/base/level-files/level-tables.ts";
import { markOf } from "../../../node/base/process/process-mark.ts";
import { LevelStore } from "../../../node/engine/leveldb/leveldb-store.ts";
import { CrashCheck } from "../../../node/program/crash-check.ts";
import { HastyClock } from "../../support/clocks/hasty-clock.ts";

const hasty = new HastyClock(1000);
/** A clock whose time stands still and whose timers fire almost at once, so the check reads the same on any machine. */
const clock: Clock = { wallMs: () => 0, monotonicMs: () => 0, after: (delayMs, run) => hasty.after(delayMs, run) };
const { signal } = new AbortController();
let directory: string;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "pika-crash-check-"));
  const location = join(directory, "database");
  const store = new LevelStore({ location, memtableBytes: 64 * 1024, blockCacheBytes: 64 * 1024 });
  await store.open();
  for (let round = 0; round < 40; round++) {
    const batch = store.newBatch();
    for (let i = 0; i < 100; i++) batch.put(Buffer.from(`key ${round} ${i}`), Buffer.alloc(200, i));
    await store.write(batch, { sync: false });
  }
  await store.close();
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

/** Simulates a crash by leaving the lock file of a dead process. Returns the check that the next start would run. */
function crash(): CrashCheck {
  writeFileSync(join(directory, "lock"), "999999999 1\n");
  const check = CrashCheck.afterCrash(directory, clock);
  if (check === undefined) throw new Error("a crash was not noticed");
  return check;
}

const note = () =>
  existsSync(join(directory, "crash-check")) ? readFileSync(join(directory, "crash-check"), "utf8") : "";

test("no crash check runs after a clean stop, or while a live process holds the directory's lock", () => {
  expect(CrashCheck.afterCrash(directory, clock)).toBeUndefined();
  const { startTime } = markOf(process.pid);
  writeFileSync(join(directory, "lock"), `${process.pid} ${startTime}\n`);
  expect(CrashCheck.afterCrash(directory, clock)).toBeUndefined();
});

test("after a first crash, the SST files are checked once in the background", async () => {
  const check = crash();
  expect(await check.findDamage(signal)).toBeUndefined();
  expect(note()).toBe("1 0\n");
  expect(await check.readRest(signal)).toBeUndefined();
  expect(note()).toBe("");
});

test("a truncated SST file is detected before the database is opened", async () => {
  const table = listLevelTables(join(directory, "database")).at(-1);
  truncateSync(table?.path ?? "", 10);
  expect(await crash().findDamage(signal)).toMatchObject({ path: table?.path });
});

test("after the third crash in a row, the remaining SST files are checked before the database is opened", async () => {
  const stopped = AbortSignal.abort();
  for (const ends of [1, 2]) {
    const check = crash();
    expect(await check.findDamage(signal)).toBeUndefined();
    expect(await check.readRest(stopped)).toBeUndefined();
    expect(note()).toBe(`${ends} 0\n`);
  }
  const check = crash();
  const last = listLevelTables(join(directory, "database")).at(-1)?.number;
  expect(await check.findDamage(signal)).toBeUndefined();
  expect(note()).toBe(`3 ${last}\n`);
});

test("a refused request to replace the node's data is remembered across a crash, and forgotten at a clean stop", () => {
  const check = crash();
  expect(check.wasRefused).toBe(false);
  check.noteRefused();
  expect([note(), crash().wasRefused]).toEqual(["1 0 1\n", true]);
  CrashCheck.forget(directory);
  expect(crash().wasRefused).toBe(false);
});

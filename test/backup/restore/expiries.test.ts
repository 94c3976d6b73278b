/**
 * Tests `pika restore --expiries` for keys and hash fields.
 * The cases cover base copies and the log, restores with and without a replay, and values sent whole or in pieces.
 */

import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { describeLateOpening, estimateLeftMs } from "../../../backup/restore/core/expiries.ts";
import { JOURNAL_KEY } from "../../../backup/restore/journal.ts";
import { workKeyOf } from "../../../operator/redis/writer/work-keys.ts";
import { RestoreBench } from "../../support/backup/restore-bench.ts";
import { waitFor } from "../../support/wait-for.ts";

const HOUR_MS = 3_600_000;
const FIELDS = Array.from({ length: 300 }, (_, i) => `f${i}`);
/** The keys tagged {a} are in the last slot. That slot's log only overwrites keys, so the restore does not replay it. */
const STRINGS = ["{a}base", "{a}logged", "{b}base", "{b}logged", "{b}large"];
const HASHES = { "{b}small-hash": "v", "{b}large-hash": "v".repeat(4000) };
/** A temporary key such as a killed import or partial restore leaves behind. */
const WORK_KEY = workKeyOf(Buffer.from("{b}unfinished"), undefined).name;

let bench: RestoreBench;
let momentMs: number;
let time: string;
/** The expiry time of the short-lived keys and fields. It is after the restored moment, and before any restore runs. */
let soonMs: number;

beforeAll(async () => {
  bench = await RestoreBench.start();
  const { source } = bench;
  await source.client.askAll([
    ["DEBUG", "SET-ACTIVE-EXPIRE", 0],
    ["SET", "{b}large", "x".repeat(1_100_000)],
    ["SET", "{b}lasting", "v"],
    ...Object.entries(HASHES).map(([key, value]) => ["HSET", key, ...FIELDS.flatMap((field) => [field, value])]),
    ...["{a}base", "{b}base"].map((key) => ["SET", key, "v", "PX", HOUR_MS]),
    ["SET", "{a}dead", "v", "PX", 1],
    ["SET", WORK_KEY, "half a value", "PX", HOUR_MS],
  ]);
  await source.copy();
  await source.client.askAll(Object.keys(HASHES).map((key) => ["HPEXPIRE", key, 1, "FIELDS", 1, "f0"]));
  await waitFor(async () => (await source.client.ask("HEXISTS", "{b}large-hash", "f0")) === 0);
  soonMs = Date.now() + 1500;
  source.clock.limitMs = soonMs - 1;
  await source.client.askAll([
    ...["{a}logged", "{b}logged"].map((key) => ["SET", key, "v", "PXAT", soonMs]),
    ["PEXPIREAT", "{b}large", soonMs],
    ["HSETEX", "{b}fleeting", "PXAT", soonMs, "FIELDS", 2, "f1", "v", "f2", "v"],
    ...Object.keys(HASHES).flatMap((key) => [
      ["HPEXPIREAT", key, soonMs, "FIELDS", 2, "f1", "f2"],
      ["HPEXPIREAT", key, soonMs + HOUR_MS, "FIELDS", 1, "f3"],
    ]),
  ]);
  momentMs = source.clock.wallMs();
  await waitFor(() => Date.now() > momentMs);
  await source.seal();
  time = new Date(momentMs).toISOString();
  await waitFor(() => Date.now() > soonMs);
});

beforeEach(async () => {
  await bench.client.ask("FLUSHALL");
  bench.output = "";
  bench.filter = (text) => text;
});

afterAll(() => bench.stop());

function readFieldExpiries(key: string): Promise<number[]> {
  return bench.client.ask("HPEXPIRETIME", key, "FIELDS", 5, ...FIELDS.slice(0, 5)) as Promise<number[]>;
}

test("--expiries keep omits and counts the keys and hash fields that have since expired, and suggests shift or drop", async () => {
  await bench.restore({ time });
  expect(bench.output).toMatch(/left out 4 keys and 6 hash fields whose expiry has passed .* --expiries shift or drop/);
  for (const key of Object.keys(HASHES))
    expect(await readFieldExpiries(key)).toEqual([-2, -2, -2, soonMs + HOUR_MS, -1]);
});

test("--expiries drop restores all keys and hash fields that existed at the restore time, without their expiries", async () => {
  await bench.restore({ time, expiries: "drop" });
  expect(bench.output).not.toContain("left out");
  for (const key of STRINGS) expect([key, await bench.client.ask("PTTL", key)]).toEqual([key, -1]);
  for (const key of Object.keys(HASHES)) expect(await readFieldExpiries(key)).toEqual([-2, -1, -1, -1, -1]);
  expect(await readFieldExpiries("{b}fleeting")).toEqual([-2, -1, -1, -2, -2]);
  expect(await bench.client.ask("EXISTS", "{a}dead", WORK_KEY)).toBe(0);
});

test("--expiries shift gives each key and hash field the TTL that it had at the restore time", async () => {
  const sent: string[] = [];
  bench.filter = (text) => {
    sent.push(text);
    return text;
  };
  const startMs = Date.now();
  await bench.restore({ time, expiries: "shift" });
  expect(bench.output).toContain("restored 9 keys");
  // The short-lived keys may have expired again by now, so their expiries are taken from the commands.
  const expiryOf = (key: string) =>
    Number(
      new RegExp(`\\${key}\\r\\n(?:.*\\r\\n){1,5}?(\\d{13})\\r\\n`).exec(
        sent
          .join("")
          .split("SETRANGE")
          .slice(key === "{b}large" ? -1 : 0)
          .join(""),
      )?.[1],
    );
  for (const key of ["{a}logged", "{b}logged", "{b}large"]) {
    expect(expiryOf(key) - (soonMs - momentMs), key).toBeGreaterThanOrEqual(startMs - 100);
    expect(expiryOf(key), key).toBeLessThan(startMs + HOUR_MS / 2);
  }
  for (const key of Object.keys(HASHES)) {
    const [dead, , , lateMs = 0, lasting] = await readFieldExpiries(key);
    expect([dead, lasting]).toEqual([-2, -1]);
    expect(lateMs - (soonMs + HOUR_MS - momentMs)).toBeGreaterThanOrEqual(startMs - 100);
    expect(lateMs).toBeLessThan(startMs + 1.5 * HOUR_MS);
  }
  expect([await bench.client.ask("EXISTS", "{a}dead"), await bench.client.ask("PTTL", "{b}lasting")]).toEqual([0, -1]);
});

/** Stops a restore before its last slot, and returns its journal. */
async function interrupt(options: Parameters<RestoreBench["restore"]>[0]) {
  const stop = new AbortController();
  bench.filter = (text) => (text.includes("{a}base") ? new Promise(() => {}) : text);
  const first = bench.restore(options, stop.signal).catch(() => {});
  const readJournal = async () => JSON.parse(String(await bench.client.ask("GET", JOURNAL_KEY)));
  await waitFor(async () => (await readJournal())?.tally.doneSlots === 3);
  stop.abort(new Error("Ctrl-C"));
  await first;
  bench.filter = (text) => text;
  return await readJournal();
}

test("--expiries shift warns if the restore ends later than was estimated when the expiries were shifted", async () => {
  const options = { time, expiries: "shift" } as const;
  const journal = await interrupt(options);
  journal.tally.earliestShiftMs -= HOUR_MS;
  await bench.client.askAll([["SET", JOURNAL_KEY, JSON.stringify(journal)]]);
  await bench.restore(options);
  expect(bench.output).toMatch(/warning: the table has opened 3,\d{3} s later than expected/);
  expect([undefined, 1000].map((shiftMs) => describeLateOpening(shiftMs, 61_000))).toEqual([undefined, undefined]);
});

test("a restore with --expiries shift that resumes after a long pause writes all slots again, as of its original time", async () => {
  const options = { time: `${Math.ceil((Date.now() - momentMs) / 1000) - 1}s ago`, expiries: "shift" } as const;
  await bench.source.seal();
  const journal = await interrupt(options);
  await expect(bench.restore({ time: options.time })).rejects.toThrow(/--time "\w+ ago" --expiries shift/);

  journal.tally.shiftedFromMs -= HOUR_MS;
  await bench.client.askAll([
    ["SET", JOURNAL_KEY, JSON.stringify(journal)],
    ["DEL", "{b}base"],
  ]);
  await bench.restore(options);
  expect(bench.output).toContain("writing all slots again");
  expect(bench.output).toContain(`as of ${new Date(journal.moment.timeMs).toISOString()}`);
  expect(await bench.client.ask("EXISTS", "{b}base")).toBe(1);
});

test("estimateLeftMs estimates a restore's remaining time from its measured rate", () => {
  expect(estimateLeftMs({ doneBytes: 0, leftBytes: 1e9, elapsedMs: 0 })).toBe(100_000);
  expect(estimateLeftMs({ doneBytes: 1e9, leftBytes: 1e9, elapsedMs: 1e6 }) / 1e6).toBeCloseTo(1, 1);
  expect(estimateLeftMs({ doneBytes: 1e9, leftBytes: 0, elapsedMs: 1e6 })).toBe(0);
});

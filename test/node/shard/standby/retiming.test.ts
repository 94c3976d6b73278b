import { expect, test } from "vitest";
import { codeOf } from "../../../../node/base/errors.ts";
import type { ExpiryMode } from "../../../../node/meta/tables/expiry-modes.ts";
import { decodeRetiming, encodeRetiming } from "../../../../node/shard/standby/retiming-record.ts";
import { decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { cutOf, type Line, Site } from "../../../support/standby/standby-machines.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

const MOMENT = cutOf(1000);
/** The time from `MOMENT` to the promotion. The standby's clock is an hour ahead of the source's. */
const SHIFT_MS = 3_600_000 - 1000;
/** Expiry times: before `MOMENT`, between `MOMENT` and the promotion, after the promotion, and none (-1). */
const EXPIRIES = [MOMENT.timeMs - 500, MOMENT.timeMs + 60_000, MOMENT.timeMs + 7_200_000, -1];
const NUMBERS = Array.from({ length: 1600 }, (_, number) => number);
const expiryOf = (number: number) => EXPIRIES[number % EXPIRIES.length] as number;
const HASHES = { large: NUMBERS, small: NUMBERS.slice(0, 8) };

async function setUp(isApproximate = false): Promise<Site> {
  const source = await (await Site.create({ isApproximate })).lead(7);
  const expiring = (numbers: readonly number[]) => numbers.filter((number) => expiryOf(number) > 0);
  await source.exec(
    ...NUMBERS.map((number): Line => [number % 3, "SET", number, "v"]),
    ...expiring(NUMBERS).map((number): Line => [number % 3, "PEXPIREAT", number, expiryOf(number)]),
    ...Object.entries(HASHES).flatMap(([key, fields]): Line[] => [
      [5, "HSET", key, ...fields.flatMap((field) => [field, "v"])],
      ...expiring(fields).map((field): Line => [5, "HPEXPIREAT", key, expiryOf(field), "FIELDS", 1, field]),
    ]),
  );
  if (isApproximate) {
    // After a restart, the source does not know its stored keys, and counts each overwritten one again.
    await source.machine.plane.engine.flusher.flushAll();
    await source.restart();
    await source.lead(8);
    // The slot has trees, so it overwrites keys without reading them only after a sweep has found the trees.
    await source.machine.plane.engine.sweeper.runRound();
    const lasting = NUMBERS.filter((number) => expiryOf(number) < 0);
    for (const number of lasting) await source.exec([number % 3, "SET", number, "w"]);
    expect(source.replica().shard.recordCount).toBeGreaterThan(NUMBERS.length + 100);
  }
  const site = await (await (await Site.create({ isStandby: true, isApproximate })).lead(1)).fillFrom(source);
  await site.replica().standby.seal(1, MOMENT);
  return site;
}

async function finish(site: Site, mode: ExpiryMode) {
  for (;;) {
    const status = await site.replica().standby.retime(mode);
    if (status.wasDone) return status;
  }
}

/** Opens the table for clients, and reads the expiry of each key and then of each field. -2 means that it no longer exists. */
async function readExpiries(site: Site): Promise<unknown[]> {
  site.machine.plane.executors.setStandby(TABLE, undefined);
  const text = await site.exec(
    ...NUMBERS.map((number): Line => [number % 3, "PEXPIRETIME", number]),
    ...Object.entries(HASHES).map(
      ([key, fields]): Line => [5, "HPEXPIRETIME", key, "FIELDS", fields.length, ...fields],
    ),
  );
  return decodeReplies(Buffer.from(text, "latin1")).flat(2);
}

const RESULTS = {
  keep: [-2, -2, expiryOf(2), -1],
  shift: [-2, expiryOf(1) + SHIFT_MS, expiryOf(2) + SHIFT_MS, -1],
  drop: [-2, -1, -1, -1],
};
const expected = (mode: ExpiryMode) =>
  [...NUMBERS, ...HASHES.large, ...HASHES.small].map((number) => RESULTS[mode][number % EXPIRIES.length]);

test.each((["keep", "shift", "drop"] as const).flatMap((mode) => [[mode, false] as const, [mode, true] as const]))(
  "a promotion handles the TTL of each key and field exactly once: mode %s, approximate counts: %s",
  async (mode, isApproximate) => {
    const site = await setUp(isApproximate);
    const counts = mode === "keep" ? { keyCount: 400, fieldCount: 402 } : { keyCount: 0, fieldCount: 0 };
    expect(await finish(site, mode)).toEqual({ wasDone: true, ...counts });
    expect(await readExpiries(site)).toEqual(expected(mode));
  },
);

test("TTLs are shifted exactly once despite repeated leader changes, even if later calls request another mode", async () => {
  const site = await setUp();
  let term = 1;
  for (let mode: ExpiryMode = "shift"; ; mode = "drop") {
    const written = Promise.withResolvers<undefined>();
    const stopWatching = site.replica().onWritten(() => written.resolve(undefined));
    const call = site.replica().standby.retime(mode).catch(codeOf);
    const status = await Promise.race([call, written.promise]).finally(stopWatching);
    if (typeof status === "object" && status.wasDone) break;
    site.follow(++term);
    await call;
    await site.lead(++term);
  }
  expect(term).toBeGreaterThan(10);
  expect(await readExpiries(site)).toEqual(expected("shift"));
});

test("adjusting TTLs is refused before the standby is sealed", async () => {
  const unsealed = await (await Site.create({ isStandby: true })).lead(1);
  await expect(unsealed.replica().standby.retime("keep")).rejects.toMatchObject({ code: "OutOfStep" });
});

test("the progress record of a TTL adjustment is encoded as documented", () => {
  const position = { database: 2, hash: 3, fieldHash: 4, key: Buffer.from("k") };
  const record = { mode: "shift", opensMs: 1_700_000_000_000, keyCount: 0, fieldCount: 0, position } as const;
  const hex = `01 0000018bcfe56800 ${"00".repeat(16)} 02 00000003 00000004 6b`.replaceAll(" ", "");
  expect(encodeRetiming(record).toString("hex")).toBe(hex);
  expect(decodeRetiming(Buffer.from(hex, "hex"))).toEqual(record);
  expect(() => decodeRetiming(Buffer.from(hex.slice(0, 40), "hex"))).toThrow("damaged");
});

/** Tests, in virtual time, that all browser tabs share one query to the managers. */

import { expect, test } from "vitest";
import { presentValueOf, SharedRead } from "../../../console/server/shared-read.ts";
import { delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

function setUp() {
  const clock = new VirtualClock();
  const managers = { askedCount: 0, delayMs: 10, isDown: false };
  const ask = async (): Promise<number> => {
    const number = ++managers.askedCount;
    await delay(clock, managers.delayMs);
    if (managers.isDown) throw new OperatingError("ManagerUnavailable", "no manager answered");
    return number;
  };
  const shared = new SharedRead(ask, 500, clock);
  const readWithin = async (ms: number) => {
    const reading = shared.read();
    await clock.advanceAsync(ms);
    return await reading;
  };
  return { clock, managers, shared, readWithin };
}

test("a shared read queries the managers once per interval for any number of readers, and never without readers", async () => {
  const { clock, managers, readWithin } = setUp();
  for (let i = 0; i < 100; i++) await readWithin(20);
  expect(managers.askedCount).toBe(4);
  expect(clock.pendingCount).toBe(0);
  await clock.advanceAsync(3_600_000);
  expect(managers.askedCount).toBe(4);
});

test("after a failed query, a shared read returns both the error and the last value, until a query succeeds", async () => {
  const { managers, readWithin } = setUp();
  await readWithin(500);
  managers.isDown = true;
  const failed = await readWithin(500);
  expect(failed).toMatchObject({ last: { value: 1 }, failure: { code: "ManagerUnavailable" } });
  expect(presentValueOf(failed)).toBeUndefined();
  managers.isDown = false;
  expect(presentValueOf(await readWithin(500))).toBe(3);
});

test("if the managers hang, a shared read waits only once, and later marks its cached value as stale", async () => {
  const { clock, managers, shared, readWithin } = setUp();
  await readWithin(500);
  managers.delayMs = 60_000;
  expect(presentValueOf(await readWithin(1500))).toBe(1);
  await clock.advanceAsync(4000);
  expect(await shared.read()).toMatchObject({ last: { value: 1 }, failure: { code: "ManagerUnavailable" } });
  expect(managers.askedCount).toBe(2);
});

test("a shared read pauses between queries to slow managers, unless expire() is called", async () => {
  const { managers, shared, readWithin } = setUp();
  managers.delayMs = 800;
  await readWithin(1500);
  expect(presentValueOf(await shared.read())).toBe(1);
  shared.expire();
  expect(presentValueOf(await readWithin(800))).toBe(2);
});

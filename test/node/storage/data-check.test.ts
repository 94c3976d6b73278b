import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { TimeAccount } from "../../../node/base/time/time-account.ts";
import { DataCheck } from "../../../node/storage/data-check.ts";
import { HastyClock } from "../../support/clocks/hasty-clock.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const MIB = 1024 * 1024;
const WEEK_MS = 7 * 24 * 3600 * 1000;

/** Starts the periodic check of a fake database, which takes ten steps of 32 MiB each. */
async function start(directory: string, periodMs: number, onStep: (step: number) => void = () => {}) {
  const clock = new HastyClock(200);
  const seen = { steps: [] as number[], timesMs: [] as number[], damage: [] as unknown[] };
  const check = async (from: string | undefined) => {
    const step = Number(from ?? 0);
    onStep(step);
    seen.steps.push(step);
    seen.timesMs.push(clock.monotonicMs());
    return { next: step === 9 ? undefined : `${step + 1}`, sizeBytes: 32 * MIB, share: 0.1 };
  };
  const deps = { directory, clock, log: silentLogger, store: { check }, segments: () => [] };
  const service = new DataCheck(periodMs, {
    ...deps,
    account: () => new TimeAccount(clock),
    onDamage: (error) => seen.damage.push(error),
  });
  await service.start();
  onTestFinished(() => service.stop());
  return { service, ...seen };
}

test("the background data check resumes where it stopped after a restart", async () => {
  const directory = makeFolder();
  const first = await start(directory, WEEK_MS, (step) => {
    if (step === 3) void first.service.stop();
  });
  await waitFor(() => first.steps.length === 4);
  await first.service.stop();
  const second = await start(directory, WEEK_MS);
  await waitFor(() => second.service.finishedMs > 0);
  expect([...first.steps, ...second.steps]).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
});

test("the data check saves its position only once if it is stopped repeatedly", async () => {
  const directory = makeFolder();
  const { service, steps } = await start(directory, WEEK_MS, (step) => {
    if (step === 3) void service.stop();
  });
  await waitFor(() => steps.length === 4);
  await service.stop();
  const file = join(directory, "data-check.json");
  rmSync(file);
  await service.stop();
  expect(existsSync(file)).toBe(false);
});

test("the data check repeats every period, without exceeding its rate limit", async () => {
  const { steps, timesMs } = await start(makeFolder(), 1);
  await waitFor(() => steps.length > 11);
  expect(steps.slice(9, 12)).toEqual([9, 0, 1]);
  expect((timesMs[9] as number) - (timesMs[0] as number)).toBeGreaterThan(7000);
});

test("the data check reports corruption, but only retries if the database is closed", async () => {
  const errors = [new OperatingError("StoreFailed", "not open"), new OperatingError("StoreCorrupt", "damaged")];
  const { damage, service } = await start(makeFolder(), WEEK_MS, (step) => {
    if (step === 2) throw errors.shift();
  });
  await waitFor(() => damage.length > 0);
  expect([damage, service.finishedMs]).toEqual([[expect.objectContaining({ code: "StoreCorrupt" })], 0]);
});

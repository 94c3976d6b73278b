import { expect, it } from "vitest";
import { Saves } from "../../../../node/clients/admin/saves.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const START_SECONDS = 1_700_000_000;

function make() {
  const clock = new VirtualClock(1000 * START_SECONDS);
  const target = { lastSaveMs: clock.wallMs(), save: () => Promise.resolve() };
  return { clock, target, saves: new Saves(clock, target) };
}

it("LASTSAVE returns the time of the last durable flush, not the current time", () => {
  const { clock, target, saves } = make();
  clock.advance(60_000);
  expect(saves.lastSeconds()).toBe(START_SECONDS);
  target.lastSaveMs += 5_900;
  expect(saves.lastSeconds()).toBe(START_SECONDS + 5);
});

it("after SAVE, LASTSAVE returns the time of that SAVE", async () => {
  const { clock, saves } = make();
  clock.advance(60_000);
  expect(await saves.save()).toBeUndefined();
  expect(saves.lastSeconds()).toBe(START_SECONDS + 60);
});

it("LASTSAVE stays unchanged during a BGSAVE, and advances to a later second when it finishes", async () => {
  const { clock, target, saves } = make();
  clock.advance(2_100);
  target.lastSaveMs = clock.wallMs();
  const before = saves.lastSeconds();
  const flushed = Promise.withResolvers<void>();
  target.save = () => flushed.promise;
  expect(saves.saveInBackground()).toBeUndefined();
  expect(saves.saveInBackground()).toBe("ERR Background save already in progress");
  expect(await saves.save()).toBe("ERR Background save already in progress");
  await clock.advanceAsync(300);
  target.lastSaveMs = clock.wallMs() + 1000;
  expect(saves.lastSeconds()).toBe(before);
  expect(saves.state).toMatchObject({ isRunning: true, runsForSeconds: 0, lastTookSeconds: -1 });
  flushed.resolve();
  await clock.advanceAsync(0);
  expect([saves.state.isRunning, saves.lastSeconds()]).toEqual([true, before]);
  await clock.advanceAsync(600);
  expect([saves.state.isRunning, saves.lastSeconds()]).toEqual([false, before + 1]);
});

it("a failed save reports its error and leaves LASTSAVE unchanged", async () => {
  const { clock, target, saves } = make();
  clock.advance(5_000);
  target.save = () => Promise.reject(new Error("the disk is full"));
  expect(await saves.save()).toBe("ERR the database could not be saved: the disk is full");
  saves.saveInBackground();
  await clock.advanceAsync(0);
  expect(saves.state).toMatchObject({ isRunning: false, isLastFailed: true });
  expect(saves.lastSeconds()).toBe(START_SECONDS);
});

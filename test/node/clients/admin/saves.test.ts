import { expect, it } from "vitest";
import { Saves } from "../../../../node/clients/admin/saves.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const START_SECONDS = 1_700_000_000;

function make() {
  const clock = new VirtualClock(1000 * START_SECONDS);
  const target = { lastSaveMs: clock.wallMs(), save: () => Promise.resolve() };
  return { clock, target, saves: new Saves(clock, target) };
}

it("LASTSAVE is the last durable flush and not the wall clock", () => {
  const { clock, target, saves } = make();
  clock.advance(60_000);
  expect(saves.lastSeconds()).toBe(START_SECONDS);
  target.lastSaveMs += 5_900;
  expect(saves.lastSeconds()).toBe(START_SECONDS + 5);
});

it("after SAVE it is the time of that", async () => {
  const { clock, saves } = make();
  clock.advance(60_000);
  expect(await saves.save()).toBeUndefined();
  expect(saves.lastSeconds()).toBe(START_SECONDS + 60);
});

it("stands still while a save goes on in the background, and is a later second once that is done", async () => {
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

it("a save that fails says so, and moves nothing", async () => {
  const { clock, target, saves } = make();
  clock.advance(5_000);
  target.save = () => Promise.reject(new Error("the disk is full"));
  expect(await saves.save()).toBe("ERR the database could not be saved: the disk is full");
  saves.saveInBackground();
  await clock.advanceAsync(0);
  expect(saves.state).toMatchObject({ isRunning: false, isLastFailed: true });
  expect(saves.lastSeconds()).toBe(START_SECONDS);
});

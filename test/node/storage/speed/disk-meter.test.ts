import { EventEmitter } from "node:events";
import { expect, test } from "vitest";
import { combineCounters, type DeviceCounters } from "../../../../node/storage/speed/device-counters.ts";
import { DiskMeter } from "../../../../node/storage/speed/disk-meter.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { type Reads, sampleOf } from "./disk-samples.ts";

test("the meter skips a wrap of the kernel's counters, and knows no load without them", async () => {
  const clock = new VirtualClock();
  const sample = sampleOf({ iops: 100, latencyMs: 1 });
  const times = (factor: number) => combineCounters(sample, sample, (value) => factor * value);
  const readings: DeviceCounters[] = [times(7), times(8), times(0), times(1)];
  const meter = new DiskMeter({ clock, readCounters: () => readings.shift() });
  await meter.start();
  expect([meter.load, meter.totals?.readCount]).toEqual([undefined, 0]);
  await clock.advanceAsync(15_000);
  expect([meter.load?.readsPerSecond, meter.totals?.readCount]).toEqual([100, 1000]);
  await clock.advanceAsync(5000);
  expect(meter.load).toBeUndefined();
  await meter.stop();
});

const GP3 = { latencyMs: 0.7, best: { operationsPerSecond: 3000, bytesPerSecond: 100e6 } };

/** Starts a meter on a device with the constant load `reads`. Without `reads`, the device's counters are unavailable. */
async function startMeter(reads?: Reads) {
  const clock = new VirtualClock();
  const sample = reads && sampleOf(reads);
  const readCounters = () => sample && combineCounters(sample, sample, (value) => (value * clock.monotonicMs()) / 5000);
  const signals = new EventEmitter();
  const meter = new DiskMeter({ clock, readCounters, signals, peers: () => GP3 });
  await meter.start();
  const block = (ms: number) => {
    meter.begin("logWrite");
    clock.stall(ms);
    meter.end();
  };
  return { clock, meter, block, signals };
}

test("two stalls within ten minutes make a disk slow, until it has been healthy for ten minutes", async () => {
  const { clock, meter, block } = await startMeter();
  block(4900);
  expect(meter.speed).toEqual({ isPrompt: false });
  block(5000);
  await clock.advanceAsync(600_000);
  block(25_000);
  await clock.advanceAsync(500_000);
  expect(meter.speed).toEqual({ isPrompt: true, stallCount: 1 });
  block(25_000);
  await clock.advanceAsync(599_000);
  expect(meter.speed.isSlow).toBe(true);
  await clock.advanceAsync(1000);
  expect(meter.speed).toEqual({ isPrompt: true });
});

test("a background call and a blocked call that wait together are one stall", async () => {
  const { clock, meter, block } = await startMeter();
  const sync = Promise.withResolvers<void>();
  void meter.watch("sync", sync.promise);
  await clock.advanceAsync(8000);
  await meter.watch("read", Promise.resolve());
  expect(meter.speed.stalledMs).toBe(7500);
  block(20_000);
  sync.resolve();
  await sync.promise;
  expect(meter.speed).toEqual({ isPrompt: false, stallCount: 1 });
});

test("a background call does not stall while the thread is busy, or while others of its kind finish", async () => {
  const { clock, meter } = await startMeter();
  void meter.watch("read", new Promise(() => {}));
  clock.stall(20_000);
  for (let second = 0; second < 20; second++) await meter.watch("read", clock.advanceAsync(1000));
  expect(meter.speed).toEqual({ isPrompt: true });
});

test.each<[string, Reads, number | undefined]>([
  ["is at its cap", { iops: 400, sizeBytes: 262_144, latencyMs: 300 }, undefined],
  ["answers one call after another", { iops: 1000, latencyMs: 0.7 }, undefined],
  ["is degraded", { iops: 50, latencyMs: 300 }, 1],
  ["completes nothing", { iops: 0, latencyMs: 0 }, 1],
])("a long call is a stall unless load explains it: the device %s", async (_, reads, stallCount) => {
  const { clock, meter } = await startMeter(reads);
  await meter.watch("sync", clock.advanceAsync(20_000));
  const blocked = await startMeter(reads);
  blocked.block(20_000);
  expect([meter.speed.stallCount, blocked.meter.speed.stallCount]).toEqual([stallCount, stallCount]);
});

test("one stall counts once, although a long command interrupts it or it blocks two calls in a row", async () => {
  const { clock, meter, block } = await startMeter();
  void meter.watch("sync", new Promise(() => {}));
  await clock.advanceAsync(6000);
  clock.stall(20_000);
  await clock.advanceAsync(1000);
  block(6000);
  block(6000);
  expect([meter.speed.stallCount, meter.speed.isSlow]).toEqual([1, undefined]);
});

test("a pause of the process inside a disk call is no stall, and does not excuse an earlier one", async () => {
  const { clock, meter, block, signals } = await startMeter();
  block(6000);
  await clock.advanceAsync(60_000);
  signals.emit("SIGCONT");
  block(6000);
  signals.emit("SIGCONT");
  expect(meter.speed).toEqual({ isPrompt: false, stallCount: 1 });
});

import { expect, test } from "vitest";
import { ScanPace } from "../../../migrate/import/scan-pace.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

function startScan(keysPerSecond: number) {
  const clock = new VirtualClock();
  const stopping = new AbortController();
  const scan = { keyCount: 0, isLifted: false };
  const pace = new ScanPace(keysPerSecond, { clock, signal: stopping.signal, isLifted: () => scan.isLifted });
  const readUpTo = async (keyCount: number) => {
    while (scan.keyCount < keyCount) {
      await pace.waitForPage();
      const pageKeys = Math.min(pace.pageKeys, 1000);
      pace.notePage(pageKeys);
      scan.keyCount += pageKeys;
    }
  };
  return { clock, stopping, scan, readUpTo };
}

test.each([1, 70, 50_000])(
  "a scan stays within %i keys per second, with no burst after a long pause",
  async (keysPerSecond) => {
    const { clock, scan, readUpTo } = startScan(keysPerSecond);
    clock.advance(60_000);
    void readUpTo(1e6);
    await clock.advanceAsync(10_000);
    expect(scan.keyCount).toBeGreaterThanOrEqual(10 * keysPerSecond);
    expect(scan.keyCount).toBeLessThanOrEqual(10.2 * keysPerSecond + 1);
  },
);

test("keys scanned while the rate limit is lifted do not delay later ones, and stopping the import ends a throttling pause", async () => {
  const { clock, stopping, scan, readUpTo } = startScan(1);
  void readUpTo(5002);
  await clock.advanceAsync(1100);
  scan.isLifted = true;
  await clock.advanceAsync(100);
  expect(scan.keyCount).toBe(5002);
  scan.isLifted = false;
  const ended = readUpTo(1e6).catch((error: Error) => error.message);
  await clock.advanceAsync(2500);
  stopping.abort(new Error("stopped"));
  expect([await ended, scan.keyCount]).toEqual(["stopped", 5005]);
});

import { expect, test } from "vitest";
import { coldnessStep, SizeLedger } from "../../../../node/quota/core/size-ledger.ts";

test("a slot's size is counted only once when its leader changes", () => {
  const ledger = new SizeLedger(2, 1000);
  ledger.setHeard(0, 400);
  ledger.setLed(1, 100);
  ledger.setLed(0, 390);
  expect(ledger.usedBytes).toBe(490);
  expect(ledger.takeChanges()).toEqual([
    { slot: 1, usedBytes: 100, isVerified: true },
    { slot: 0, usedBytes: 390, isVerified: true },
  ]);
  expect(ledger.hasChanges).toBe(false);
});

test("a leader must wait for peers to confirm its growth only if other nodes also lead slots of the table", () => {
  const ledger = new SizeLedger(1, 1000);
  ledger.setLed(0, 500);
  expect(ledger.awaitsConfirmation).toBe(false);
  ledger.otherLeaderCount = 2;
  ledger.setLed(0, 515);
  expect([ledger.awaitsConfirmation, ledger.isReportDue]).toEqual([false, true]);
  ledger.setLed(0, 516);
  expect(ledger.awaitsConfirmation).toBe(true);
  ledger.confirm(15);
  expect(ledger.awaitsConfirmation).toBe(false);
});

test("far above its limit, an evicting table still accepts writes at half the rate of eviction", () => {
  const ledger = new SizeLedger(1, 100_000);
  ledger.setHeard(0, 200_000);
  let writtenBytes = 0;
  for (let i = 0; i < 100; i++) {
    ledger.setLed(0, ledger.usedBytes - 200);
    for (; !ledger.awaitsEviction; writtenBytes += 10) ledger.setLed(0, ledger.usedBytes + 10);
  }
  expect(writtenBytes).toBe(10_000);
});

test("a node with warmer keys evicts later, and one with much warmer keys not at all", () => {
  const ledger = new SizeLedger(1, 1000);
  ledger.setHeard(0, 1030);
  const excessAt = (coldness: number) => {
    ledger.compareColdness(coldnessStep(coldness), coldnessStep(100), 6);
    return Math.round(ledger.excessBytes);
  };
  expect([200, 100, 84, 70].map(excessAt)).toEqual([30, 30, 20, Number.NEGATIVE_INFINITY]);
});

test("audit() detects a wrong total, but is not tripped by rounding after a peer reported huge sizes", () => {
  const ledger = new SizeLedger(3, 1000);
  ledger.setLed(0, 101);
  for (const sizeBytes of [Number.MAX_SAFE_INTEGER, 7]) for (const slot of [1, 2]) ledger.setHeard(slot, sizeBytes);
  ledger.audit();
  expect(ledger.usedBytes).toBe(115);
  ledger.usedBytes++;
  expect(() => ledger.audit()).toThrow("each slot counts once");
});

test.each([
  [1000, 1000 + 2 ** 26],
  [2 ** 30, 2 ** 31],
])(
  "a limit of %d bytes has a hard ceiling of %d bytes, which applies only to verified sizes",
  (maxBytes, ceilingBytes) => {
    const ledger = new SizeLedger(2, maxBytes);
    ledger.setLed(0, ceilingBytes);
    ledger.setHeard(1, 1, false);
    expect(ledger.exceedsCeiling).toBe(false);
    ledger.setHeard(1, 1, true);
    expect(ledger.exceedsCeiling).toBe(true);
  },
);

import { expect, test, vi } from "vitest";
import { MAX_WRITE_DELAY_MS, OVERRUN } from "../../../../node/base/time/write-delays.ts";
import { WriteThrottle } from "../../../../node/calls/core/write-throttle.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";

/**
 * Returns the delays that the throttle gives to `count` writes of one client.
 * After each delay, the client continues `turnsApart` event-loop iterations later.
 */
function delaysOf(count: number, delayMs: number, { isSmall = true, turnsApart = 1 } = {}): number[] {
  const throttle = new WriteThrottle();
  const delays: number[] = [];
  for (let turn = 0, i = 0; i < count; i++) {
    const isHeld = throttle.holds(delayMs, turn, isSmall);
    if (isHeld) {
      delays.push(throttle.beginDelay(delayMs));
      turn += 5;
      expect(throttle.holds(delayMs, turn, isSmall)).toBe(false);
    }
    throttle.noteRun(turn);
    if (isHeld) turn += turnsApart;
  }
  return delays;
}

test("pipelined writes are delayed in batches, with the same total delay", () => {
  expect(delaysOf(17, 2)).toEqual([2, 16, 16]);
  expect(delaysOf(68, 0.25)).toEqual([1, 8, 8]);
});

test("delays that are too short for a timer are added up", () => {
  expect(delaysOf(12, 0.25, { turnsApart: 2 })).toEqual([1, 1, 1]);
  expect(delaysOf(2, 0.25, { isSmall: false })).toEqual([0.25, 0.25]);
});

test("a write gets its own delay if it is large, if it is not pipelined, or if the delay is long", () => {
  expect(delaysOf(3, 2, { isSmall: false })).toEqual([2, 2, 2]);
  expect(delaysOf(3, 2, { turnsApart: 2 })).toEqual([2, 2, 2]);
  expect(delaysOf(3, 50)).toEqual([50, 50, 50]);
});

test("far above the dirty limit, a write waits until the flusher has caught up, but not without end", () => {
  const throttle = new WriteThrottle();
  const waitMs = (overrunMs: number) => {
    let waitedMs = 0;
    const delayMs = () => (waitedMs < overrunMs ? OVERRUN.delayMs : MAX_WRITE_DELAY_MS);
    while (throttle.holds(delayMs(), 0, false)) waitedMs += throttle.beginDelay(delayMs());
    throttle.noteRun(0);
    return waitedMs;
  };
  expect([0, 600, 60_000, 600].map(waitMs)).toEqual([MAX_WRITE_DELAY_MS, 600, OVERRUN.limitMs, 600]);
});

test("a client's pipeline is not delayed command by command", async ({ onTestFinished }) => {
  const harness = await openHarness({ writeDelayMs: () => 0.125 });
  const beginDelay = vi.spyOn(WriteThrottle.prototype, "beginDelay");
  onTestFinished(() => beginDelay.mockRestore());
  const client = await harness.client();
  client.send(command("SET", "a", 1).repeat(16));
  await client.expect("+OK\r\n".repeat(16));
  // On a slow machine, the pipeline may be spread over several event-loop iterations, and get a delay in each.
  expect(beginDelay.mock.calls.length).toBeOneOf([1, 2, 3, 4, 5, 6, 7, 8]);
});

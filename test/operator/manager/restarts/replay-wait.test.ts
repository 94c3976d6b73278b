import { expect, test } from "vitest";
import { REPLAY_WAIT_MS, ReplayWaits } from "../../../../operator/manager/restarts/core/replay-wait.ts";

const SLOW = { name: "demo-nodes-1", id: "a", safety: { slowSuccessors: { slots: 3, replayMs: 9000 } } };

test("a restart waits for ten minutes at most, even if its successors recover in between", () => {
  const waits = new ReplayWaits();
  expect(waits.hold(SLOW, 0)).toContain("demo-nodes-1 waits for up to 10 min");
  expect(waits.hold({ ...SLOW, safety: {} }, 1000)).toBeUndefined();
  expect(waits.hold(SLOW, REPLAY_WAIT_MS - 1)).toBeDefined();
  expect(waits.hold(SLOW, REPLAY_WAIT_MS)).toBeUndefined();
  expect(waits.hold(SLOW, REPLAY_WAIT_MS + 1000)).toBeUndefined();
  expect(waits.hold({ ...SLOW, id: "b" }, REPLAY_WAIT_MS + 1000)).toBeDefined();
});

test("a much later update of the same process waits again", () => {
  const waits = new ReplayWaits();
  waits.hold(SLOW, 0);
  expect(waits.hold(SLOW, 2 * REPLAY_WAIT_MS)).toBeDefined();
});

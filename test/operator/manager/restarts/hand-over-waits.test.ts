import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { PrepareRestartReply, PrepareRestartRequest } from "../../../../node/meta/api/restarts-api.ts";
import { HAND_OVER_WAIT_MS, HandOverWaits } from "../../../../operator/manager/restarts/hand-over-waits.ts";
import { RESERVED_MS } from "../../../../operator/manager/restarts/reservations.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { PREPARED } from "./prepared.ts";

const PENDING: PrepareRestartReply = { ...PREPARED, pending: 4, isPrepared: false };

function open(answer: (second: number) => PrepareRestartReply) {
  const clock = new VirtualClock();
  const startMs = clock.monotonicMs();
  const waits = new HandOverWaits(clock);
  const requests: PrepareRestartRequest[] = [];
  const prepareRestart = async (_: string, request: PrepareRestartRequest) => {
    requests.push(request);
    return answer((clock.monotonicMs() - startMs) / 1000);
  };
  const hold = (id = "p") => waits.hold({ name: "a", id }, { prepareRestart });
  /** Polls once a second until the node may restart, and returns the reason for waiting from each poll. */
  const run = async () => {
    const reasons: string[] = [];
    for (let reason = await hold(); reason !== undefined; reason = await hold()) {
      reasons.push(reason);
      clock.advance(1000);
    }
    return reasons;
  };
  return { clock, requests, hold, run };
}

const refuse = (code: string) => (): never => {
  throw new OperatingError(code, "refused");
};

test("a restart waits until the slots are handed over, and its reason changes only a few times", async () => {
  const { run } = open((second) =>
    second < 50 ? { ...PENDING, warming: { percent: 2 * second, sentBytes: second * 2 ** 20 } } : PREPARED,
  );
  const reasons = await run();
  expect([reasons.length, new Set(reasons).size]).toEqual([50, 5]);
  expect(reasons.at(-1)).toMatch(/^a hands over its slots before it restarts: .* 80% done, 40(.0)? ?MiB sent$/);
});

test("a restart does not wait if the manager does not know the node", async () => {
  expect(await open(refuse("NotFound")).run()).toEqual([]);
});

test.each([
  ["the slots stay pending", () => PENDING],
  ["no manager leads", refuse("NoLeader")],
])("the wait is limited if %s, and then the reservation is no longer renewed", async (_, answer) => {
  const { run, hold, requests } = open(answer);
  expect(await run()).toHaveLength(HAND_OVER_WAIT_MS / 1000);
  requests.length = 0;
  expect([await hold(), requests]).toEqual([undefined, []]);
  expect(await hold("the next pod")).toBeDefined();
});

test("a restarted caller continues the manager's wait, and passes it on to the next manager", async () => {
  const wait = { waitedMs: HAND_OVER_WAIT_MS - 5000, evicted: ["a"] };
  const { run, requests } = open((second) => (second === 0 ? { ...PENDING, wait } : PENDING));
  expect(await run()).toHaveLength(5);
  expect(requests[1]).toEqual({ wait: { ...wait, waitedMs: wait.waitedMs + 1000 } });
});

test("the hand-over starts again after a pause in which the reservation has expired", async () => {
  const { run, clock } = open(() => PENDING);
  await run();
  clock.advance(RESERVED_MS + 1);
  expect(await run()).toHaveLength(HAND_OVER_WAIT_MS / 1000);
});

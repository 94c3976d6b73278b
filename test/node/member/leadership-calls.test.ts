import { expect, test } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { LeadershipCalls } from "../../../node/member/leadership-calls.ts";
import type { ManagerAgent } from "../../../node/member/manager-agent.ts";
import { RELIEF_LIMIT_MS } from "../../../node/meta/api/leadership-api.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

/** Stops a node whose fake manager uses all the time allowed for cache warming, and then never finishes the hand-over. */
async function stopWith(warmingMs: number) {
  const clock = new VirtualClock();
  const deadlines = new Set<number>();
  const agent = {
    isConfirmed: true,
    caller: { nodeId: 1, startId: "start" },
    current: () => ({ epoch: 1, leases: {} }),
    heartbeatNow: () => {},
    ask: async (_method: string, _path: string, { body }: { body: { warmingMs: number } }) => {
      if (body.warmingMs === 0) return { epoch: 1, pending: 1, kept: 0 };
      deadlines.add(clock.monotonicMs() + body.warmingMs);
      return { epoch: 1, pending: 1, kept: 0, warming: { percent: 1, sentBytes: 1 } };
    },
  };
  const calls = new LeadershipCalls(agent as unknown as ManagerAgent, clock, silentLogger);
  const ended = calls.relieve(warmingMs).then(() => clock.monotonicMs());
  await clock.advanceAsync(60_000);
  return { deadlines: [...deadlines], endMs: await ended };
}

test("a stopping node asks for one warming deadline, and keeps its whole time for the hand-over after it", async () => {
  const { deadlines, endMs } = await stopWith(3000);
  expect(deadlines).toEqual([3000]);
  expect(Math.round(endMs / 100) * 100).toBe(3000 + RELIEF_LIMIT_MS);
});

test("a stopping node that has no time for warming asks for none", async () => {
  expect(await stopWith(0)).toEqual({ deadlines: [], endMs: RELIEF_LIMIT_MS });
});

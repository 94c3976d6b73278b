import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { openNode } from "../../../support/nodes/open-nodes.ts";

const DAY_SECONDS = 86_400;

test("TIME and TTLs use the time of the majority of nodes if the local clock is far off", async () => {
  const node = await openNode();
  const clock = new SystemClock();
  const ownSeconds = Math.floor(clock.wallMs() / 1000);
  node.plane.time.useMajority(clock.wallMs() + 1000 * DAY_SECONDS - clock.monotonicMs(), true);
  const script =
    "redis.call('set', KEYS[1], 1, 'ex', 60) return {tonumber(redis.call('time')[1]), redis.call('expiretime', KEYS[1])}";
  const redis = new Redis({ host: "127.0.0.1", port: node.port });
  onTestFinished(() => redis.disconnect());
  const seconds = (await redis.eval(script, 1, "lock")) as number[];
  expect(seconds.map((one) => Math.round((one - ownSeconds) / DAY_SECONDS))).toEqual([1, 1]);
});

import { expect, test } from "vitest";
import { DiskShares } from "../../../../operator/manager/moves/disk-shares.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

test("the ratio of disk usage to data size is never underestimated during a bulk load, even with stale usage reports", () => {
  const [shares, node] = [new DiskShares(), nodeIdOf(0)];
  const bytesAt = (second: number) => 1e6 + 1e8 * Math.max(0, Math.min(second, 200) - 100);
  for (let second = 0; second < 300; second++) {
    shares.note([[node, bytesAt(second), bytesAt(second - (second % 30)) / 10]], 1000 * second);
    expect(shares.of(node)).toBeGreaterThanOrEqual(0.1);
  }
  expect(shares.of(node)).toBeCloseTo(0.12);
});

import { expect, test } from "vitest";
import { LocalCluster } from "../../../../operator/cli/local/local-cluster.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

test("LocalCluster.settle keeps waiting if moves are needed but the manager has not started them yet", async () => {
  const clock = new VirtualClock();
  const moves = { running: 0, pending: 0, bytes: 0, percent: 100, isBalanced: false, obstacles: [] };
  const manager = {
    status: async () => ({ moves, findings: [] }),
    moves: async () => ({ count: moves.isBalanced ? 0 : 4 }),
    nodes: async () => [],
    tables: async () => [],
  };
  const cluster = new LocalCluster({ clock, manager, supervisor: { names: () => [] } } as never);
  let isSettled = false;
  void cluster
    .settle({ nodes: [] } as never, () => {}, new AbortController().signal)
    .then(() => {
      isSettled = true;
    });
  await clock.advanceAsync(1000);
  moves.running = 4;
  await clock.advanceAsync(10_000);
  expect(isSettled).toBe(false);
  Object.assign(moves, { running: 0, isBalanced: true });
  await clock.advanceAsync(1000);
  expect(isSettled).toBe(true);
});

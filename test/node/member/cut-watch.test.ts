/** test/sim/cuts.test.ts has the cases that need a whole cluster. */

import { expect, test } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { Routes } from "../../../node/calls/routes.ts";
import { CutWatch } from "../../../node/member/cut-watch.ts";
import { RENEW_MS } from "../../../node/meta/lease-rules.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { topologyWith } from "../../support/nodes/scripted-topology.ts";
import { nodeIdOf, topologyNode } from "../../support/topology-arbitrary.ts";

test("a stall of the node's own thread does not count towards its isolation", () => {
  const clock = new VirtualClock();
  const nodes = new Map([1, 2, 3].map((number) => [nodeIdOf(number), topologyNode(number)]));
  const routes = new Routes(nodeIdOf(1), clock);
  routes.update(
    topologyWith({ nodes, leases: { granters: [...nodes.keys()], sinceEpoch: 1, bars: {}, detectionMs: 2000 } }),
  );
  const watch = new CutWatch({
    clock,
    logger: silentLogger,
    routes,
    manager: {},
    busy: { isBusy: () => false, explainsSilence: async () => false },
    heardMs: () => 0,
    isLinked: () => false,
  });
  const run = (durationMs: number, roundMs = RENEW_MS): boolean[] => {
    for (let ms = 0; ms < durationMs; ms += roundMs) {
      clock.advance(roundMs);
      watch.noteRound();
    }
    return [watch.isStranded(false), watch.isIsolated];
  };
  expect(run(600)).toEqual([false, false]);
  expect(run(20_000, 20_000)).toEqual([false, false]);
  expect(run(9000)).toEqual([true, false]);
  expect(run(600)).toEqual([true, true]);
});

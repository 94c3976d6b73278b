import { expect, test } from "vitest";
import type { Channel } from "../../../../node/replication/channel.ts";
import { CleanStop, type CleanStopDeps } from "../../../../node/replication/stop/clean-stop.ts";
import type { FinalPositions } from "../../../../node/wire/replication/stop-notice.ts";
import { toTopology } from "../../../../operator/manager/core/cluster-state.ts";
import { planState } from "../../../../operator/manager/core/plan.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { clusterWith, planContext, withTable } from "../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

test.each([
  [false, 1],
  [true, 0],
])(
  "a stopping leader of a synchronous slot leaves a stop record unless it is suspect (%s)",
  async (isSuspect, count) => {
    const topology = toTopology(planState(withTable(clusterWith(["", ""]), "t", { slots: 1 }), planContext()), []);
    const log = { replica: 1, term: 1, last: { term: 1, index: 5, crc: 0 } };
    const stop = new CleanStop({
      self: nodeIdOf(0),
      clock: new VirtualClock(),
      source: { current: () => topology },
      host: { find: () => log, lease: { surrender: () => {}, isHeld: false } },
      leader: { lags: () => [], onProgress: () => () => {} },
      follower: { gate: { isTorn: () => false } },
      own: { startId: "5".repeat(32) },
      isSuspect: () => isSuspect,
    } as unknown as CleanStopDeps);
    const sent: FinalPositions[] = [];
    const send = (kind: string, _id: number, message: FinalPositions): void => {
      if (kind !== "finalPositions") return;
      sent.push(message);
      queueMicrotask(() => stop.dialled.handlers.finalPositionsKept(channel));
    };
    const channel = { peer: nodeIdOf(1), send } as unknown as Channel;
    stop.dialled.onOpen(channel);
    await stop.drain();
    await stop.finish();
    expect(sent.map(({ slots }) => slots.length)).toEqual([count]);
  },
);

import { expect, test } from "vitest";
import { Metrics } from "../../../../node/base/metrics.ts";
import type { HeartbeatRequest } from "../../../../node/meta/api/manager-api.ts";
import { DiskForecaster, observeDiskForecasts } from "../../../../operator/manager/capacity/disk-forecaster.ts";
import type { ClusterState } from "../../../../operator/manager/core/cluster-state.ts";
import { HeartbeatBook } from "../../../../operator/manager/heartbeats.ts";
import { placedCluster } from "../../../support/managers/planned-clusters.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const NODES = [0, 1, 2].map(nodeIdOf);
const placed = () => placedCluster(["", "", ""], [{ slots: 1, replicas: 1 }]);

/** Simulates three 1 GB disks that fill at 1 MB per second for 70 s. `logShare` of that is log that waits for the archiver. */
function fill(state: ClusterState, isHeard: (second: number) => boolean = () => true, logShare = 0): DiskForecaster {
  const heartbeats = new HeartbeatBook();
  const disks = new DiskForecaster(heartbeats);
  for (let second = 0; second <= 70; second++) {
    const [bytes, nowMs] = [second * 1e6, second * 1000];
    const disk = { state: "Ok", sizeBytes: 1e9, availableBytes: 1e9 - bytes };
    const load = { disk, roomBytes: 9e8 - bytes, archiveLogBytes: logShare * bytes };
    for (const nodeId of isHeard(second) ? NODES : []) {
      const request = { nodeId, startId: "5".repeat(32), isFull: true, positions: [], peers: [], load };
      heartbeats.heartbeat(request as unknown as HeartbeatRequest, nowMs);
    }
    disks.watch(state, { nowMs, loads: new Map([...state.tables.keys()].map((id) => [id, { keys: 1, bytes }])) });
  }
  return disks;
}

test("the manager forecasts from heartbeats when each node's disk will be full, and exports the forecast as a metric", async () => {
  const state = placed();
  const disks = fill(state);
  expect(disks.of(nodeIdOf(0))).toEqual({ bytesPerDay: 86_400e6, fullInSeconds: 830, basisSeconds: 60 });
  const metrics = new Metrics();
  observeDiskForecasts(metrics, () => ({ state, disks }));
  expect(await metrics.text()).toContain('pika_manager_node_disk_full_in_seconds{member="demo-nodes-2"} 830');
});

test("the log that waits for the archiver is left out of the forecast", () => {
  const forecast = (logShare: number) => fill(placed(), () => true, logShare).of(nodeIdOf(0));
  expect([forecast(0.25)?.bytesPerDay, forecast(1)]).toEqual([0.75 * 86_400e6, undefined]);
});

test("a silent node has no disk forecast", () => {
  expect(fill(placed(), (second) => second < 59).of(nodeIdOf(0))).toBeUndefined();
});

test("the source and the target of a move have no disk forecast, but other nodes do", () => {
  const state = placed();
  const assignments = new Map(state.assignments);
  for (const [table, slots] of assignments) {
    const replicas = [
      { id: 1, node: nodeIdOf(0) },
      { id: 2, node: nodeIdOf(1), isLearner: true },
    ];
    assignments.set(table, slots.map((slot) => ({ ...slot, leader: 0, replicas, move: { from: 1, to: 2 } })) as never);
  }
  const disks = fill({ ...state, assignments });
  expect(NODES.map((node) => disks.of(node) !== undefined)).toEqual([false, false, true]);
});

/**
 * Measures the time and memory needed to plan slot moves for 1,000 nodes and a million slots with two replicas each.
 *
 *   node test/bench/in-process/plan.ts
 */

import { GCProfiler } from "node:v8";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { ClusterState } from "../../../operator/manager/core/cluster-state.ts";
import { ReplicaIdSource } from "../../../operator/manager/core/placement.ts";
import { planMoves } from "../../../operator/manager/moves/core/plan-moves.ts";
import { withTable } from "../../support/managers/cluster-states.ts";
import { ALL_WELL, placedCluster } from "../../support/managers/planned-clusters.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

const NODES = 1000;
const SLOTS = 2 ** 20;

function build({ slots, holding, active }: { slots: number; holding: number; active: number }): ClusterState {
  let state = placedCluster(
    Array.from({ length: NODES }, (_, i) => `zone-${i % 4}`),
    [],
  );
  for (let i = 0; i < SLOTS / slots; i++) state = withTable(state, `t${i}`, { slots, replicas: 2 });
  const ids = new ReplicaIdSource(1);
  const nodeIds = [...state.nodes.keys()];
  const replica = () => ({ id: ids.take(), node: nodeIds[ids.next % holding] as NodeId });
  const place = () => Array.from({ length: slots }, () => ({ term: 1, leader: 0, replicas: [replica(), replica()] }));
  const nodes = new Map(
    [...state.nodes].map(([id, one], i) => [
      id,
      i < active ? one : { ...one, node: { ...one.node, state: "draining" as const } },
    ]),
  );
  return { ...state, nodes, assignments: new Map([...state.tables.keys()].map((id) => [id, place()])) };
}

process.stdout.write("| tables × slots | nodes | moves | CPU ms | MB beside the state |\n|---|---|---|---|---|\n");
for (const slots of [16_384, 1024]) {
  for (const [holding, active] of [
    [1000, 1000],
    [900, 1000],
    [1000, 900],
  ] as const) {
    const state = build({ slots, holding, active });
    const loads = { bytes: new Float64Array(slots).fill(2 ** 28), opsPerSecond: new Float64Array(slots).fill(10) };
    const runs = Array.from({ length: 3 }, () => {
      const profiler = new GCProfiler();
      const before = process.memoryUsage();
      profiler.start();
      const start = process.threadCpuUsage();
      const count = planMoves(state, { ...ALL_WELL, loadsOf: () => loads }).moves.length;
      const { user, system } = process.threadCpuUsage(start);
      const ms = (user + system) / 1000;
      const after = process.memoryUsage();
      const peaks = profiler
        .stop()
        .statistics.map(({ beforeGC: { heapStatistics: heap } }) => heap.usedHeapSize + heap.externalMemory);
      return {
        count,
        ms,
        bytes: Math.max(after.heapUsed + after.external, ...peaks) - before.heapUsed - before.external,
      };
    });
    const cells = [
      `${SLOTS / slots} × ${slots}`,
      `${holding} → ${active}`,
      runs[0]?.count,
      formatSpread(spreadOf(runs.map(({ ms }) => ms)), 0),
    ];
    process.stdout.write(
      `| ${cells.join(" | ")} | ${Math.round(Math.max(...runs.map(({ bytes }) => bytes)) / 1e6)} |\n`,
    );
  }
}

/** Feeds the members' heartbeats to their disk histories, and gives the forecasts. A newly elected manager starts empty. */

import type { Metrics } from "../../../node/base/metrics.ts";
import { REPLICA_COPYING } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { DiskForecast } from "../../../node/meta/reports/disk-forecast.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import { findSlots, leaderNodeOf } from "../core/slot-changes.ts";
import type { TableLoad } from "../core/status.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import { DiskHistory } from "./core/disk-history.ts";
import { MAX_STEP_MS, Trend } from "./core/trend.ts";

const SAMPLE_EVERY_MS = 2000;

interface Moment {
  /** Monotonic time. */
  readonly nowMs: number;
  readonly loads: ReadonlyMap<TableId, TableLoad>;
}

export class DiskForecaster {
  readonly #heartbeats: HeartbeatBook;
  readonly #histories = new Map<NodeId, DiskHistory>();
  /** The trend of the tables' total growth. Shrinking is ignored, so that emptying one table does not hide the growth of another. */
  readonly #tableGrowth = new Trend();
  #forecasts: ReadonlyMap<NodeId, DiskForecast> = new Map();
  #last: Moment | undefined;

  constructor(heartbeats: HeartbeatBook) {
    this.#heartbeats = heartbeats;
  }

  /** The node's forecast. Undefined if its disk is not filling, there are too few samples, or its last report is stale. */
  of(node: NodeId): DiskForecast | undefined {
    return this.#forecasts.get(node);
  }

  /** Takes a sample if one is due. Called in every planning pass. */
  watch(state: ClusterState, moment: Moment): void {
    if (this.#last !== undefined && moment.nowMs - this.#last.nowMs < SAMPLE_EVERY_MS) return;
    this.#recordTables(moment);
    const tableSlopes = this.#tableGrowth.slopes();
    const copying = this.#findCopying(state);
    const forecasts = new Map<NodeId, DiskForecast>();
    for (const id of this.#histories.keys()) {
      if ((state.nodes.get(id)?.node.state ?? "retired") === "retired") this.#histories.delete(id);
    }
    for (const [id, { node, startId }] of state.nodes) {
      const { load, lastHeardMs = Number.NEGATIVE_INFINITY } = this.#heartbeats.of(id) ?? {};
      if (node.state === "retired" || moment.nowMs - lastHeardMs > MAX_STEP_MS) continue;
      if (load?.roomBytes === undefined || !load.disk?.sizeBytes) continue;
      const history = this.#histories.getOrInsertComputed(id, () => new DiskHistory());
      // The log that waits for the archiver gives way to data, so it counts as free space.
      const { archiveLogBytes = 0 } = load;
      const [sizeBytes, availableBytes] = [load.disk.sizeBytes, load.disk.availableBytes + archiveLogBytes];
      history.record({ atMs: lastHeardMs, startId, sizeBytes, availableBytes, isCopying: copying.has(id) });
      const forecast = history.forecast(load.roomBytes + archiveLogBytes, tableSlopes);
      if (forecast !== undefined) forecasts.set(id, forecast);
    }
    this.#forecasts = forecasts;
  }

  #recordTables(moment: Moment): void {
    const last = this.#last;
    this.#last = moment;
    if (last === undefined || moment.nowMs - last.nowMs > MAX_STEP_MS) return;
    let gainedBytes = 0;
    for (const [table, { bytes, isPartial }] of moment.loads) {
      const before = last.loads.get(table);
      // A sum that becomes complete jumps, although the table has not grown.
      if (before !== undefined && before.isPartial === isPartial) gainedBytes += Math.max(0, bytes - before.bytes);
    }
    this.#tableGrowth.add(gainedBytes, moment.nowMs - last.nowMs);
  }

  /**
   * Returns the nodes that are receiving or sending a copy of a slot. Their disk growth is left out of the forecast.
   * A sender's disk grows too, because it keeps its log and old SST files until the copy ends.
   */
  #findCopying(state: ClusterState): Set<NodeId | undefined> {
    const nodes = new Set<NodeId | undefined>();
    for (const { slot } of findSlots(state, ({ replicas }) => replicas.some(({ isLearner }) => isLearner))) {
      for (const { id, node } of slot.replicas) {
        if (id === slot.move?.to || this.#heartbeats.positionOf(id)?.state === REPLICA_COPYING)
          nodes.add(node).add(leaderNodeOf(slot));
      }
    }
    return nodes;
  }
}

interface Forecasting {
  readonly state: ClusterState | undefined;
  readonly disks: DiskForecaster;
}

export function observeDiskForecasts(metrics: Metrics, current: () => Forecasting | undefined): void {
  const help =
    "Time until a node refuses writes at the present rate, while leading. Absent if its disk is not filling.";
  metrics.observeEach({ name: "pika_manager_node_disk_full_in_seconds", help, labels: ["member"] }, () => {
    const session = current();
    return [...(session?.state?.nodes.values() ?? [])].flatMap(({ node }) => {
      const forecast = session?.disks.of(node.id);
      return forecast === undefined ? [] : [[[node.name], forecast.fullInSeconds] as const];
    });
  });
}

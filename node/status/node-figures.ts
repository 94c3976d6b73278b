/** The node statistics that are slow to gather. They are refreshed before each scrape, in steps between commands. */

import type { Clock } from "../base/clock.ts";
import { Pace } from "../base/time/pace.ts";
import type { ClientServer } from "../clients/client-server.ts";
import type { DataPlane } from "../data-plane.ts";
import type { DiskStore } from "../engine/store/disk-store.ts";
import { NO_STATISTICS, type StoreStatistics } from "../engine/store/statistics.ts";
import { Census, SlotCensus, type SlotCensusDeps } from "../member/slot-census.ts";
import type { TableSample, TableSeries } from "./table-series.ts";

/** The longest that a scrape waits for the storage engine's statistics. A hung disk must not block the other metrics. */
export const STORE_WAIT_MS = 500;

export interface NodeFiguresDeps extends Pick<SlotCensusDeps, "replication" | "topology"> {
  readonly clock: Clock;
  readonly server: Pick<ClientServer, "tables" | "clients">;
  readonly plane: DataPlane;
  readonly store: Pick<DiskStore, "statistics">;
  readonly series: TableSeries;
}

export class NodeFigures {
  census = new Census();
  /** The storage engine's most recent statistics. */
  store: StoreStatistics = NO_STATISTICS;
  readonly series: TableSeries;
  /** Splits the work of a metrics scrape into time slices, so that commands can run in between. */
  readonly pace: Pace;
  readonly #deps: NodeFiguresDeps;
  readonly #slots: SlotCensus;
  #storeReading: Promise<void> | undefined;

  constructor(deps: NodeFiguresDeps) {
    this.#deps = deps;
    this.series = deps.series;
    this.pace = new Pace(deps.plane.engine.account, "monitoring");
    this.#slots = new SlotCensus({ ...deps, replicas: deps.plane.replicas, engine: deps.plane.engine });
  }

  /** Updates the statistics of the storage engine, the slots and the tables. Await each call before making the next. */
  async refresh(): Promise<void> {
    await this.#readStore();
    this.census = await this.pace.finish(this.#slots.take());
    await this.pace.finish(this.series.update(this.#sampleTables(), this.#deps.clock.monotonicMs()));
  }

  *#sampleTables(): Iterable<TableSample> {
    const { server, plane, replication } = this.#deps;
    const clientCounts = server.clients.countByTable();
    for (const { id, name, counts } of server.tables.all()) {
      yield {
        name,
        commands: counts,
        keyspace: plane.executors.keyspaceOf(id),
        commits: replication?.commitDurationsOf(id),
        led: this.census.tables.get(id),
        expiryLagMs: this.census.expiryLagsMs.get(id) ?? 0,
        clientCount: clientCounts.get(id) ?? 0,
        threadMs: plane.engine.account.tableMsOf(id),
      };
    }
  }

  async #readStore(): Promise<void> {
    if (this.#storeReading !== undefined) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(STORE_WAIT_MS, resolve);
    this.#storeReading = this.#deps.store
      .statistics()
      // Keep the previous statistics if the database is briefly closed or has failed.
      // Its readers and writers report such failures.
      .catch(() => this.store)
      .then((statistics) => {
        this.store = statistics;
        this.#storeReading = undefined;
        timer.cancel();
        resolve();
      });
    await promise;
  }
}

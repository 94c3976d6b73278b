/**
 * Polls the manager's disk forecasts during all steps, and checks them against its own measurements of the disks. The
 * measurements exclude the ballast file with which a fault fills a disk.
 */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import { memberOf } from "../faults/process-faults.ts";
import { findForecastProblems } from "./forecasts.ts";

const clock = new SystemClock();
const POLL_MS = 2000;

export class ForecastWatch {
  /** The first problems that were found for each node since the last `take`. */
  readonly #problems = new Map<string, string[]>();
  /** The latest measurement of each disk, by the node's name in the cluster. */
  readonly #disks = new Map<string, { readonly ownBytes: number; readonly gainedBytes: number }>();

  /** Starts polling, which continues until the test process exits. */
  start(cluster: SwarmCluster): void {
    void this.#run(cluster);
  }

  /** Returns the problems that were found since the last call. */
  take(): string[] {
    const problems = [...this.#problems.values()].flat();
    this.#problems.clear();
    return problems;
  }

  #measureDisks(cluster: SwarmCluster): void {
    for (const node of cluster.nodes) {
      const { usedBytes, ballastBytes } = cluster.disk(node);
      const ownBytes = usedBytes - ballastBytes;
      // Count from an empty disk, because the manager has also seen the growth before our first measurement.
      const last = this.#disks.get(memberOf(node)) ?? { ownBytes: 0, gainedBytes: 0 };
      const gainedBytes = last.gainedBytes + Math.max(0, ownBytes - last.ownBytes);
      this.#disks.set(memberOf(node), { ownBytes, gainedBytes });
    }
  }

  async #run(cluster: SwarmCluster): Promise<void> {
    const findPid = (manager: string) => cluster.record?.children.find(({ name }) => name === manager)?.pid;
    // Track when each manager started. The estimate `startMs` is never later than the real start.
    const managers = cluster.managers.map((name) => ({ name, pid: findPid(name), startMs: 0 }));
    for (let polledMs = 0; ; await delay(clock, POLL_MS)) {
      for (const one of managers)
        if (findPid(one.name) !== one.pid) Object.assign(one, { pid: findPid(one.name), startMs: polledMs });
      const startMs = Math.min(...managers.map((one) => one.startMs));
      polledMs = clock.monotonicMs();
      // A fault may have stopped the manager.
      const nodes = await cluster.manager.nodes().catch(() => []);
      this.#measureDisks(cluster);
      const nowMs = clock.monotonicMs();
      for (const { name, diskForecast: forecast, silentMs } of nodes) {
        if (forecast === undefined || this.#problems.has(name)) continue;
        const gainedBytes = this.#disks.get(name)?.gainedBytes ?? 0;
        const facts = { name, forecast, gainedBytes, observedMs: nowMs - startMs };
        const problems = findForecastProblems({ ...facts, silentMs: silentMs ?? Number.POSITIVE_INFINITY });
        if (problems.length > 0) this.#problems.set(name, problems);
      }
    }
  }
}

/**
 * Measures the costs that virtual time hides: the real CPU time that the manager works and that a node needs for a new topology,
 * and the bytes that they send and store. This wraps the product's methods, so a process can measure only one run.
 */

import { present } from "../../../../node/base/assert.ts";
import { encodeTopology } from "../../../../node/meta/topology/codec.ts";
import { Executor } from "../../../../operator/manager/executor.ts";
import { LeaderSession } from "../../../../operator/manager/leader-session.ts";
import { TopologyFeed } from "../../../../operator/manager/topology-feed.ts";
import type { Cluster } from "../cluster.ts";
import { runRoute } from "../managers.ts";

const READ_COUNT = 10;
/** Reading the CPU time takes two system calls, so only one in this many frequent events is timed. */
const TIMED_EVERY = 7;

interface Tally {
  count: number;
  sum: number;
  max: number;
}

/** Returns the CPU time of this thread. Unlike the wall clock, it excludes the time spent waiting for a core. */
function cpuMs(): number {
  // Linux updates a thread's CPU time only every few milliseconds. Reading the process's CPU time forces an update.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

export class Costs {
  readonly #cluster: Cluster;
  readonly #tallies = new Map<string, Tally>();
  #storedCount = 0;
  #eventCount = 0;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#meterManager();
    cluster.managers.onRequest = ({ path, body = "" }) => {
      if (path !== "/v1/nodes/heartbeat") return;
      this.#add("heartbeat, bytes", body.length);
      this.#timeEvent("manager takes a heartbeat, ms");
    };
    cluster.managers.onReply = ({ path }, replyBytes) => {
      if (!path.startsWith("/v1/topology")) return;
      this.#add("topology sent, bytes", replyBytes);
      this.#timeEvent("node takes a topology, ms");
    };
  }

  #meterManager(): void {
    const time = this.#time.bind(this);
    const { mutate } = Executor.prototype;
    const { plan } = LeaderSession.prototype;
    const { since } = TopologyFeed.prototype;
    let isPlanning = false;
    LeaderSession.prototype.plan = function (this: LeaderSession) {
      isPlanning = true;
      const planned = plan.call(this);
      isPlanning = false;
      return planned;
    };
    Executor.prototype.mutate = function (this: Executor, change) {
      const name = isPlanning ? "manager plans, ms" : "manager decides a failover or registration, ms";
      return mutate.call(this, (state) => time(name, () => change(state)));
    };
    TopologyFeed.prototype.since = function (this: TopologyFeed, epoch) {
      return time("manager makes a node's topology, ms", () => since.call(this, epoch));
    };
  }

  /** Measures the requests of `pika status`, including the diagnosis, and the topology file that a node writes in each epoch. */
  async measureReads(): Promise<void> {
    const { managers, newest } = this.#cluster;
    const session = present(managers.session, "a leading manager");
    for (let count = 0; count < READ_COUNT; count++) {
      for (const path of ["/v1/status", "/v1/nodes", "/v1/tables"]) {
        const { body } = await this.#time(`GET ${path}, ms`, () =>
          runRoute(session, { method: "GET", path }, undefined),
        );
        this.#add(`GET ${path}, bytes`, JSON.stringify(body).length);
      }
      const encode = () => JSON.stringify(encodeTopology(present(newest, "a topology")));
      this.#add("topology file, bytes", this.#time("topology file, ms", encode).length);
    }
  }

  /** Returns one line of statistics for each cost that was measured since the last call, and resets the statistics. */
  take(): string[] {
    const { history } = this.#cluster.world.data;
    for (const { changes } of history.slice(this.#storedCount)) {
      const sizes = changes.map((one) => (one.kind === "put" ? one.entry.key.length + one.entry.value.length : 0));
      this.#add(
        "etcd transaction, bytes",
        sizes.reduce((sum, size) => sum + size, 0),
      );
    }
    this.#storedCount = history.length;
    const round = (value: number) => (value < 100 ? value.toFixed(2) : value.toFixed(0)).padStart(9);
    const lines = [...this.#tallies].map(
      ([name, { count, sum, max }]) =>
        `${name.padEnd(48)} ${String(count).padStart(7)} times, mean ${round(sum / count)}, max ${round(max)}`,
    );
    this.#tallies.clear();
    return lines.sort();
  }

  /** Measures the CPU time from now to the end of the current event. Only one call in `TIMED_EVERY` does so. */
  #timeEvent(name: string): void {
    if (++this.#eventCount % TIMED_EVERY !== 0) return;
    const startMs = cpuMs();
    this.#cluster.world.atEndOfEvent = () => this.#add(`${name} (sample)`, cpuMs() - startMs);
  }

  #time<T>(name: string, run: () => T): T {
    const startMs = cpuMs();
    const result = run();
    this.#add(name, cpuMs() - startMs);
    return result;
  }

  #add(name: string, value: number): void {
    const { count = 0, sum = 0, max = 0 } = this.#tallies.get(name) ?? {};
    this.#tallies.set(name, { count: count + 1, sum: sum + value, max: Math.max(max, value) });
  }
}

/**
 * The archiver's part in stopping a cluster (docs/decisions/0038-archive.md#archiving-at-a-stop). The archiver reads the last entries of
 * each stopping node. If it is asked to stop too, it keeps running until those nodes are gone. Every wait has a limit.
 */

import { once } from "node:events";
import { type Clock, delay, every } from "../../node/base/clock.ts";
import { ALL_TABLES, ARCHIVE_END_MS } from "../../node/wire/replication/archive.ts";
import type { NodeEnding, NodeLinks } from "./node-links.ts";
import type { TableArchiver } from "./table-archiver.ts";

const HOLD_MS = 500;
const POLL_MS = 50;
/** After its own stop signal, the archiver waits this long to see whether the nodes or managers are being stopped too. */
const SIGNAL_SKEW_MS = 2000;
/**
 * Replaces SIGNAL_SKEW_MS if no manager answers.
 * The whole cluster is then probably stopping, so the archiver waits longer for the nodes to begin their shutdown.
 */
const UNMANAGED_SKEW_MS = 8000;
/**
 * The longest time that a stopping archiver waits for nodes. Together with the preStop hook and the last upload, it fits into the
 * pod's grace period.
 */
const STAY_LIMIT_MS = 35_000;

export interface OrderlyStopDeps {
  readonly clock: Clock;
  readonly links: NodeLinks;
  /** All table archivers, including stopping ones that are storing their last entries. */
  readonly tables: () => readonly TableArchiver[];
}

export class OrderlyStop {
  readonly #deps: OrderlyStopDeps;
  #managerHeardMs = Number.NEGATIVE_INFINITY;

  constructor(deps: OrderlyStopDeps) {
    this.#deps = deps;
  }

  noteManagerHeard(): void {
    this.#managerHeardMs = this.#deps.clock.monotonicMs();
  }

  /**
   * Fetches the last log entries from a node that is stopping or dropping a table, and makes the node wait meanwhile.
   * The node is released without waiting for the upload of those entries.
   */
  async readLast({ node, table, hold, release }: NodeEnding): Promise<void> {
    const { clock, tables } = this.#deps;
    const untilMs = clock.monotonicMs() + ARCHIVE_END_MS;
    const isStoreFailing = (): boolean => tables().some((one) => one.isStoreFailing);
    const read = async (one: TableArchiver): Promise<void> => {
      while (!one.isResumed && !one.isStoreFailing && clock.monotonicMs() < untilMs) await delay(clock, POLL_MS);
      await one.readLast(node, isStoreFailing);
    };
    const holding = every(clock, HOLD_MS, hold);
    try {
      await Promise.all(tables().flatMap((one) => (table === ALL_TABLES || table === one.id ? read(one) : [])));
    } finally {
      holding.cancel();
      release();
    }
  }

  /**
   * Waits for the archiver's `stop` signal, and then for any nodes that are stopping too, so that their last writes are archived.
   * The wait for the nodes takes at most STAY_LIMIT_MS.
   */
  async outlastNodes(stop: AbortSignal, signal: AbortSignal): Promise<void> {
    const { clock, links, tables } = this.#deps;
    if (!stop.aborted) await once(stop, "abort", { signal });
    const startMs = clock.monotonicMs();
    for (let lastStopMs = startMs; links.linkedNodes.size > 0 && tables().length > 0;) {
      const nowMs = clock.monotonicMs();
      if (links.hasStoppingNode) lastStopMs = nowMs;
      // Assume that the cluster keeps running only if a manager still answers SIGNAL_SKEW_MS after the last stop.
      // An earlier answer proves nothing, because the managers may get their stop signal late.
      const isClusterRunning = this.#managerHeardMs - lastStopMs >= SIGNAL_SKEW_MS;
      if (isClusterRunning || nowMs - lastStopMs >= UNMANAGED_SKEW_MS || nowMs - startMs >= STAY_LIMIT_MS) return;
      await delay(clock, POLL_MS, signal);
    }
  }
}

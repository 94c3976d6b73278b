/**
 * Turns the nodes' counters of evicted keys into a rate for each table. Pure.
 * Rates are computed per node and then added, because the sum of the counters jumps when a node restarts, fails or returns.
 */

import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";

/** Rates are averaged over this window. Heartbeats are not in step with the samples, so a one-second rate would jitter. */
const WINDOW_MS = 5000;

interface Counters {
  readonly atMs: number;
  readonly byNode: ReadonlyMap<NodeId, ReadonlyMap<TableId, number>>;
}

export class EvictionMeter {
  #recent: Counters[] = [];

  /** Returns the evicted keys per second of each table. A table is absent until one of its nodes has reported twice. */
  measure(nodes: readonly NodeReply[], atMs: number): Map<TableId, number> {
    const byNode = new Map(
      nodes
        .filter(({ isAlive }) => isAlive)
        .map(({ id, load }) => [id, new Map(load?.quotas?.map(({ table, evictedKeys }) => [table, evictedKeys]))]),
    );
    const earlier = this.#recent.filter((counters) => counters.atMs < atMs && atMs - counters.atMs <= WINDOW_MS);
    this.#recent = [...earlier, { atMs, byNode }];
    const rates = new Map<TableId, number>();
    for (const [node, counts] of byNode) {
      for (const [table, count] of counts) {
        // Skip earlier samples with a higher count than now. They predate a restart of the node.
        const start = earlier.find((counters) => (counters.byNode.get(node)?.get(table) ?? count + 1) <= count);
        if (start === undefined) continue;
        const evicted = count - (start.byNode.get(node)?.get(table) ?? 0);
        rates.set(table, (rates.get(table) ?? 0) + (1000 * evicted) / (atMs - start.atMs));
      }
    }
    return rates;
  }
}

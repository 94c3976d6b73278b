/**
 * Watches cache warming, in which a leader sends its cached records to its successor before a hand-over. Counts the records that
 * the nodes accept, and the records that differ from the successor's own data.
 */

import { parseSamples } from "../../support/metric-samples.ts";
import { clientPortOf, numberOf } from "./ports.ts";
import type { SwarmCluster } from "./swarm-cluster.ts";

const ACCEPTED_SERIES = 'pika_node_warming_records_total{result="accepted"}';
const SCRAPE_TIMEOUT_MS = 5000;
/** A node logs this text whenever `pika_node_warming_mismatches_total` grows. Unlike the metric, the log survives a restart. */
const MISMATCH_TEXT = "a record from the leader's cache differs from this replica's";

export class WarmingWatch {
  /** The count of accepted records by pid, because the metric restarts at 0 in each process. */
  readonly #accepted = new Map<number, number>();
  /** For each node, the number of wrong warmed records in its log that have been reported already. */
  readonly #reported = new Map<string, number>();

  /** The total of accepted records. This is a lower bound, because a process may accept more between a `take` and its exit. */
  get acceptedCount(): number {
    return this.#accepted.values().reduce((sum, count) => sum + count, 0);
  }

  /** Returns how often each node has found a mismatch since the last call. Call it while all nodes run. */
  async take(cluster: SwarmCluster): Promise<Map<string, number>> {
    const mismatches = new Map<string, number>();
    for (const node of cluster.nodes) {
      // Ignore a node that does not answer, because this count is only printed and not checked.
      const count = await readAccepted(node).catch(() => undefined);
      if (count !== undefined) this.#accepted.set(cluster.pidOf(node), count);
      const loggedCount = cluster.log(node).split(MISMATCH_TEXT).length - 1;
      mismatches.set(node, loggedCount - (this.#reported.get(node) ?? 0));
      this.#reported.set(node, loggedCount);
    }
    return mismatches;
  }
}

async function readAccepted(node: string): Promise<number | undefined> {
  const url = `http://127.0.0.1:${clientPortOf(numberOf(node)) + 2}/metrics`;
  const reply = await fetch(url, { signal: AbortSignal.timeout(SCRAPE_TIMEOUT_MS) });
  return parseSamples(await reply.text()).get(ACCEPTED_SERIES);
}

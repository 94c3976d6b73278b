/** The recent log positions that each replica has reported, which core/loss-window.ts needs. Times are monotonic ms. */

import { REPLICA_IN_SYNC, type ReplicaPosition } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import type { ReplicaHistory } from "./core/loss-window.ts";

/**
 * How far a history reaches back from its last change. That covers the window of a cut-off leader up to a detection time of 15 s.
 * With a longer one, the manager relies on the followers' own evidence, as a newly elected manager does.
 */
const HISTORY_MS = 20_000;

class History implements ReplicaHistory {
  syncedTerm = 0;
  /**
   * The replica's reported log indexes over HISTORY_MS, oldest first, with one entry for each change.
   * One older entry is kept, so that the index at the start of that time is known.
   */
  readonly #changes: { readonly atMs: number; readonly index: number }[] = [];

  record([, term, index, state]: ReplicaPosition, nowMs: number): void {
    if (state === REPLICA_IN_SYNC) this.syncedTerm = term;
    if (this.#changes.at(-1)?.index === index) return;
    this.#changes.push({ atMs: nowMs, index });
    while ((this.#changes[1]?.atMs ?? nowMs) <= nowMs - HISTORY_MS) this.#changes.shift();
  }

  indexAt(timeMs: number): number | undefined {
    return this.#changes.findLast(({ atMs }) => atMs <= timeMs)?.index;
  }
}

export class ReplicaHistories {
  readonly #byNode = new Map<NodeId, Map<ReplicaId, History>>();

  /** Drops the histories of a node that has restarted, because its logs may have changed. */
  forget(node: NodeId): void {
    this.#byNode.delete(node);
  }

  /**
   * Records the log positions that a node has reported.
   * @param report.isFull whether the report lists all of the node's replicas.
   */
  record(node: NodeId, report: { positions: readonly ReplicaPosition[]; isFull: boolean }, nowMs: number): void {
    const known = this.#byNode.get(node);
    const histories = report.isFull || known === undefined ? new Map<ReplicaId, History>() : known;
    for (const position of report.positions) {
      const history = known?.get(position[0]) ?? new History();
      history.record(position, nowMs);
      histories.set(position[0], history);
    }
    this.#byNode.set(node, histories);
  }

  of(node: NodeId, replica: ReplicaId): ReplicaHistory | undefined {
    return this.#byNode.get(node)?.get(replica);
  }
}

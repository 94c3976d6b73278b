/** The rate of the commands that a node executes, for its heartbeat and its metrics. */

import type { ClientServer } from "../clients/client-server.ts";
import type { DataPlane } from "../data-plane.ts";

const WINDOW_MS = 1000;

/**
 * Returns the number of commands that this node has executed. A data command counts on the node that runs it, wherever its client
 * is connected. Commands without keys, such as PING and PUBLISH, run on their client's node. A follower's replay does not count.
 */
export function countExecuted(plane: DataPlane | undefined, server: ClientServer | undefined): number {
  return (plane?.executors.executedCount ?? 0) + (server?.statistics.totals.commands("other") ?? 0);
}

export class CommandRate {
  #start: { readonly count: number; readonly nowMs: number } | undefined;
  #perSecond = 0;

  /** Commands per second in the last complete window. @param count all commands so far. */
  measure(count: number, nowMs: number): number {
    this.#start ??= { count, nowMs };
    const elapsedMs = nowMs - this.#start.nowMs;
    if (elapsedMs >= WINDOW_MS) {
      this.#perSecond = Math.round((1000 * Math.max(0, count - this.#start.count)) / elapsedMs);
      this.#start = { count, nowMs };
    }
    return this.#perSecond;
  }
}

/**
 * Emits an event when the managers report that a node is back. The event says how long the node's slots were paused.
 * To avoid duplicate events, a newly started operator reports only recent pauses.
 */

import { countOf } from "../../../node/base/text/count-of.ts";
import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import type { EventRecorder } from "../../kube/event-recorder.ts";
import { PIKA_CLUSTERS } from "../../resources/kinds.ts";

/**
 * A newly started operator emits `NodeBack` events only for pauses of slots that ended within this time.
 * It assumes that the previous operator process has reported the older ones.
 */
const RECENT_MS = 60_000;

export class PauseReporter {
  readonly #events: Pick<EventRecorder, "record">;
  /**
   * Maps a node's id to the time at which its slots were last served again after a pause.
   * Undefined until `report` is first called.
   */
  #seen: ReadonlyMap<string, number> | undefined;

  constructor(events: Pick<EventRecorder, "record">) {
    this.#events = events;
  }

  /**
   * Records a `NodeBack` event for each node that has returned since the last call.
   * @param nowMs the current time in ms since 1970.
   */
  report(cluster: KubeObject, nodes: readonly NodeReply[], nowMs: number): void {
    const seen = this.#seen;
    const now = new Map<string, number>();
    for (const { id, name, lastPause } of nodes) {
      if (lastPause === null) continue;
      const { slots, durationMs, endedMs } = lastPause;
      now.set(id, endedMs);
      const isNew = seen === undefined ? nowMs - endedMs < RECENT_MS : seen.get(id) !== endedMs;
      if (!isNew) continue;
      const message = `${name} is back; the ${countOf(slots, "slot")} that it led paused ${(durationMs / 1000).toFixed(1)} s`;
      const event = { type: "Normal", reason: "NodeBack", action: "Update", message } as const;
      this.#events.record({ resource: PIKA_CLUSTERS, object: cluster, ...event });
    }
    this.#seen = now;
  }
}

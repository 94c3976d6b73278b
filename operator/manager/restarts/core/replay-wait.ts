/**
 * Delays the restarts of a rolling update while their successors have much log to replay. The operator and `pika up` share it. Pure.
 * The delay is limited, because a cluster whose disks cannot keep up may need this very update, for example to get more cache.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { RestartSafetyReply } from "../../../../node/meta/api/manager-api.ts";
import { formatSeconds } from "../../../diagnosis/wording.ts";

/** The longest delay of one restart. A wait that nobody has asked about for as long is forgotten. */
export const REPLAY_WAIT_MS = 600_000;

export interface DueRestart {
  readonly name: string;
  /** Identifies the node's process, so that its next restart can wait again. */
  readonly id: string;
  readonly safety: Pick<RestartSafetyReply, "slowSuccessors">;
}

export class ReplayWaits {
  /** When each restart first had to wait, and when it last did. A successor that recovers for a moment resets neither. */
  readonly #waits = new Map<string, { readonly sinceMs: number; askedMs: number }>();

  /** Starts or continues the restart's wait. Returns the reason for it, or undefined if the node may restart. */
  hold({ name, id, safety: { slowSuccessors } }: DueRestart, nowMs: number): string | undefined {
    for (const [key, { askedMs }] of this.#waits) if (nowMs - askedMs > REPLAY_WAIT_MS) this.#waits.delete(key);
    if (slowSuccessors === undefined) return undefined;
    const wait = this.#waits.getOrInsert(id, { sinceMs: nowMs, askedMs: nowMs });
    wait.askedMs = nowMs;
    if (nowMs - wait.sinceMs >= REPLAY_WAIT_MS) return undefined;
    // The text omits the estimate and the time left, because each change of it would rewrite the cluster's status.
    const limit = formatSeconds(REPLAY_WAIT_MS / 1000);
    return `${name} waits for up to ${limit} before it restarts, because the followers of ${countOf(slowSuccessors.slots, "slot")} that it leads have a replay backlog`;
  }
}

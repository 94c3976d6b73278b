/**
 * Finds the streams that a leader names in its reply to a heartbeat: those whose follower has not acknowledged the whole log.
 * The follower takes every other stream of the link as current (core/leader-end.ts).
 *
 * Invariants
 * 1. Only streams with a write or an acknowledgement since the last reply are visited, besides those that are still behind.
 * 2. A stream that carries no more entries is named once. Its refusal or snapshot may reach the follower much later.
 */

import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { type BehindStream, STREAM_ENDED } from "../../wire/heartbeat.ts";
import type { Channel } from "../channel.ts";
import type { FollowerTrack } from "../core/follower-track.ts";

interface Stream {
  readonly id: number;
  readonly channel: Channel;
}

interface Follower {
  readonly stream: Stream | undefined;
  readonly track: Pick<FollowerTrack, "mode" | "appendedIndex">;
}

type Log = Pick<ReplicaLog, "last">;

export class BehindStreams {
  readonly #changed = new WeakMap<Channel, Map<Stream, { readonly follower: Follower; readonly log: Log }>>();

  /** Call it when the log has grown, and when the state of the follower's stream has changed. */
  note(follower: Follower, log: Log): void {
    const { stream } = follower;
    if (stream === undefined) return;
    const changed = this.#changed.get(stream.channel);
    if (changed === undefined) this.#changed.set(stream.channel, new Map([[stream, { follower, log }]]));
    else if (!changed.has(stream)) changed.set(stream, { follower, log });
  }

  /** Returns the list for the next reply on the link. */
  take(channel: Channel): BehindStream[] {
    const behind: BehindStream[] = [];
    const changed = this.#changed.get(channel);
    if (changed === undefined) return behind;
    for (const [stream, { follower, log }] of changed) {
      if (follower.stream === stream && follower.track.mode === "disconnected") {
        // The stream has not begun, because it waits for old log. It is noted again when it begins.
        changed.delete(stream);
        continue;
      }
      const isEnded = follower.stream !== stream || follower.track.mode !== "streaming";
      const isBehind = !isEnded && follower.track.appendedIndex < log.last.index;
      if (isEnded || isBehind) behind.push({ stream: stream.id, lastIndex: isEnded ? STREAM_ENDED : log.last.index });
      if (!isBehind) changed.delete(stream);
    }
    return behind;
  }
}

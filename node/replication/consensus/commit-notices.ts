/**
 * Sends followers the commit index, so that they may execute their logs up to it.
 * No reply waits for these notices, so they are batched for each link.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { Channel } from "../channel.ts";
import type { ReplicationLeader } from "../streams/leader.ts";
import type { LeaderStream } from "../streams/leader-stream.ts";

const GATHER_MS = 10;
/** The most commit notices in one message. At 12 bytes each, they fit in one frame of the peer protocol. */
const MAX_NOTICES_PER_MESSAGE = 50_000;

export class CommitNotices {
  readonly #clock: Clock;
  readonly #leader: Pick<ReplicationLeader, "followersOf">;
  readonly #due = new Set<ReplicaLog>();
  readonly #sent = new WeakMap<LeaderStream, number>();
  #timer: Timer | undefined;

  constructor(clock: Clock, leader: Pick<ReplicationLeader, "followersOf">) {
    this.#clock = clock;
    this.#leader = leader;
  }

  /** Schedules notices for a slot that this node leads. Call it when the commit index has advanced or a follower has connected. */
  note(log: ReplicaLog): void {
    this.#due.add(log);
    this.#timer ??= this.#clock.after(GATHER_MS, () => this.send());
  }

  send(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const notices: { channel: Channel; stream: number; index: number }[] = [];
    for (const log of this.#due) {
      for (const { stream } of log.isConsistent ? (this.#leader.followersOf(log)?.values() ?? []) : []) {
        if (stream === undefined || this.#sent.get(stream) === log.commitIndex) continue;
        this.#sent.set(stream, log.commitIndex);
        notices.push({ channel: stream.channel, stream: stream.id, index: log.commitIndex });
      }
    }
    this.#due.clear();
    for (const [channel, streams] of Map.groupBy(notices, (notice) => notice.channel)) {
      for (let at = 0; at < streams.length; at += MAX_NOTICES_PER_MESSAGE) {
        channel.send("commits", 0, { streams: streams.slice(at, at + MAX_NOTICES_PER_MESSAGE) });
      }
    }
  }
}

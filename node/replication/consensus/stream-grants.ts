/**
 * The lease votes (grants) that let an elected leader answer reads. The leader requests them from each node that follows it.
 * One vote covers all replication streams on the link to that node, so an idle group needs no messages of its own.
 * A large cluster skips some requests on idle links (core/idle-links.ts).
 *
 * Invariants
 * 1. A vote's lifetime starts when its request was sent. If the follower has closed a stream, its BinlogSyncClose arrives before
 *    its next vote. So the leader never counts that vote for the closed stream.
 * 2. A replica that stops following takes part in no election until BOUND_MS after its node's last lease vote for that leader.
 */

import type { Clock } from "../../base/clock.ts";
import type { NodeId } from "../../meta/ids.ts";
import { BOUND_MS, GRANT_MS, RENEW_MS } from "../../meta/lease-rules.ts";
import type { Lease } from "../../shard/replica/lease.ts";
import type { StreamGrant } from "../../wire/replication/consensus.ts";
import type { Channel } from "../channel.ts";
import { IdleSchedule } from "../core/idle-links.ts";
import type { Links } from "./links.ts";

/** The number of recent requests whose send times are kept. A lease vote in reply to an older request would already have expired. */
const MAX_REMEMBERED = 2 * (GRANT_MS / RENEW_MS) + 4;

export interface StreamGrantsDeps {
  readonly clock: Clock;
  readonly lease: Pick<Lease, "nowMs">;
  readonly accepted: Links;
  readonly isLarge: () => boolean;
  readonly hasStreamsOn: (channel: Channel) => boolean;
  readonly lastStreamOf: (channel: Channel) => number;
  readonly keptEpoch: () => number;
  readonly onGranted: () => void;
}

export interface Grant extends StreamGrant {
  /** When the grant expires, on the clock of `Lease.nowMs`. */
  readonly untilMs: number;
}

interface Asked {
  readonly schedule: IdleSchedule;
  sequence: number;
  readonly sentMs: Map<number, number>;
  grant: Grant | undefined;
  isAnswered: boolean;
  isWanted: boolean;
}

export class StreamGrants {
  readonly #deps: StreamGrantsDeps;
  readonly #asked = new WeakMap<Channel, Asked>();
  readonly #givenMs = new Map<NodeId, number>();
  #linkCount = 0;

  constructor(deps: StreamGrantsDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the follower's newest lease vote for an open stream.
   * Returns undefined if the follower has not voted since it opened the stream.
   */
  find({ channel, id }: { readonly channel: Channel; readonly id: number }): Grant | undefined {
    const grant = this.#asked.get(channel)?.grant;
    return grant !== undefined && id <= grant.lastStream ? grant : undefined;
  }

  /**
   * Returns when this node's last lease vote for `leader` expires, in monotonic ms.
   * Replicas that followed it must not vote in an election before then.
   */
  boundUntilMs(leader: NodeId): number {
    return (this.#givenMs.get(leader) ?? Number.NEGATIVE_INFINITY) + BOUND_MS;
  }

  /** Requests new lease votes from the peers. Call it in each heartbeat round while this node leads a consensus group. */
  renew(): void {
    const { accepted, isLarge, lease } = this.#deps;
    const nowMs = lease.nowMs();
    for (const channel of accepted.all()) if (!isLarge() || !this.#maySkip(channel, nowMs)) this.#ask(channel);
  }

  /** Requests a grant without waiting for the next round. If a request is in flight, the new one follows its answer. */
  requestNow(channel: Channel): void {
    const asked = this.#asked.get(channel);
    if (asked === undefined || asked.isAnswered) this.#ask(channel);
    else asked.isWanted = true;
  }

  answer(channel: Channel, sequence: number): void {
    const { clock, lastStreamOf, keptEpoch } = this.#deps;
    this.#givenMs.set(channel.peer as NodeId, clock.monotonicMs());
    channel.send("streamGrant", sequence, { lastStream: lastStreamOf(channel), keptEpoch: keptEpoch() });
  }

  take(channel: Channel, sequence: number, grant: StreamGrant): void {
    const asked = this.#asked.get(channel);
    const sentMs = asked?.sentMs.get(sequence);
    if (asked === undefined || sentMs === undefined) return;
    asked.grant = { ...grant, untilMs: sentMs + GRANT_MS };
    asked.isAnswered = sequence === asked.sequence;
    if (asked.isAnswered) asked.schedule.noteAnswered();
    if (asked.isAnswered && asked.isWanted) this.#ask(channel);
    this.#deps.onGranted();
  }

  #maySkip(channel: Channel, nowMs: number): boolean {
    const { hasStreamsOn, keptEpoch } = this.#deps;
    // Skip a node that follows no slot of this node. A grant covers only streams, so that node's grant would be useless.
    if (!hasStreamsOn(channel)) return true;
    const asked = this.#asked.get(channel);
    // Do not skip until the peer's grant reports the current epoch, because voter changes and hand-overs wait for that report.
    return asked?.schedule.nextRound(channel, nowMs) === true && (asked.grant?.keptEpoch ?? 0) >= keptEpoch();
  }

  #ask(channel: Channel): void {
    const asked: Asked = this.#asked.get(channel) ?? {
      schedule: new IdleSchedule(this.#linkCount++),
      sequence: 0,
      sentMs: new Map(),
      grant: undefined,
      isAnswered: false,
      isWanted: false,
    };
    const nowMs = this.#deps.lease.nowMs();
    this.#asked.set(channel, asked);
    asked.schedule.noteAsked(nowMs);
    asked.sentMs.set(++asked.sequence, nowMs);
    asked.sentMs.delete(asked.sequence - MAX_REMEMBERED);
    asked.isAnswered = false;
    asked.isWanted = false;
    channel.send("streamGrantAsk", asked.sequence, {});
  }
}

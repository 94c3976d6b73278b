/**
 * The grants by which an elected leader answers reads. It asks each node that follows it, and one answer covers all streams of
 * the link. So an idle group costs no message. A large cluster skips some requests on idle links (core/idle-links.ts).
 *
 * Invariants
 * 1. A grant counts from the sending of its request. It travels behind the BinlogSyncClose of any stream that it does not cover.
 * 2. A replica that stops following votes for nobody until BOUND_MS after its node's last grant to that leader.
 */

import type { Clock } from "../../base/clock.ts";
import type { NodeId } from "../../meta/ids.ts";
import { BOUND_MS, GRANT_MS, RENEW_MS } from "../../meta/lease-rules.ts";
import type { Lease } from "../../shard/replica/lease.ts";
import type { StreamGrant } from "../../wire/replication/consensus.ts";
import type { Channel } from "../channel.ts";
import { IdleSchedule, maySkipOn } from "../core/idle-links.ts";
import type { Links } from "./links.ts";

/** Requests whose sending is remembered. The grant of an older one has run out anyway. */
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
  /** By `Lease.nowMs`. */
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

  /** The newest grant that covers a stream which is open here. */
  find({ channel, id }: { readonly channel: Channel; readonly id: number }): Grant | undefined {
    const grant = this.#asked.get(channel)?.grant;
    return grant !== undefined && id <= grant.lastStream ? grant : undefined;
  }

  /** Until when this node's grants to a leader bind its voters, monotonic ms. */
  boundUntilMs(leader: NodeId): number {
    return (this.#givenMs.get(leader) ?? Number.NEGATIVE_INFINITY) + BOUND_MS;
  }

  /** To be called once a round while a group is led here. */
  renew(): void {
    const { accepted, isLarge, lease } = this.#deps;
    const nowMs = lease.nowMs();
    for (const channel of accepted.all()) if (!isLarge() || !this.#maySkip(channel, nowMs)) this.#ask(channel);
  }

  /** Asks without waiting for the round, as soon as the last request is answered. */
  hurry(channel: Channel): void {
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
    // A grant covers only streams, so one from a node that follows nothing here has no use.
    if (!hasStreamsOn(channel)) return maySkipOn(channel);
    const asked = this.#asked.get(channel);
    // Changes of voters and hand-overs wait for the epoch that a grant reports.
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

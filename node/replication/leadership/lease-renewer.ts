/**
 * Renews this node's lease. It asks every other node for a lease vote (grant),
 * and also the manager while those votes are too few.
 * The requests are heartbeats, which also reveal silent nodes and the peers' clocks (docs/formats/peer-wire.md, Heartbeat).
 * A large cluster skips some heartbeats on idle links (core/idle-links.ts).
 *
 * Invariants
 * 1. A vote's lifetime starts when its request was sent. The vote stays valid if its link closes.
 * 2. A request names the epoch that the local replicas have applied, and not the newest known epoch.
 * 3. No heartbeat is skipped while the peers' votes are about to expire.
 */

import { assert } from "../../base/assert.ts";
import { type Clock, every, type Timer } from "../../base/clock.ts";
import type { NodeId } from "../../meta/ids.ts";
import {
  countNeededGrants,
  DEFAULT_DETECTION_MS,
  FOLLOWER_LAG_MS,
  GRANT_MS,
  mayHoldLease,
  RENEW_MS,
} from "../../meta/lease-rules.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { Lease } from "../../shard/replica/lease.ts";
import type { BehindStream, HeartbeatReply } from "../../wire/heartbeat.ts";
import { type Channel, FLOWING_BYTES } from "../channel.ts";
import { FULL_RATE_NODES, IDLE_ROUNDS, IdleSchedule } from "../core/idle-links.ts";
import { type HeartbeatAnswer, NO_ANSWER } from "../core/leader-end.ts";
import { grantedByPeersUntilMs } from "../core/lease.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { ClockWatch } from "./clock-watch.ts";

export interface LeaseRenewerDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly source: TopologySource;
  readonly lease: Lease;
  readonly manager: Pick<ManagerPort, "askGrant" | "heartbeatNow">;
  readonly clocks: Pick<ClockWatch, "take" | "useMembers" | "judge">;
  /** Replaces FULL_RATE_NODES, so that a small simulated cluster can behave like a large one. */
  readonly fullRateNodes?: number | undefined;
  /**
   * Called when the heartbeat to `node` is skipped because its link is idle.
   * No answer is due, so the node must not be counted as silent.
   */
  readonly onSkipped?: ((node: NodeId) => void) | undefined;
  /** Called when `node` has been silent for the failure detection time. */
  readonly onMissed?: ((node: NodeId) => void) | undefined;
  /** Called for each reply to a heartbeat. `answer` is valid only during the call. */
  readonly onAnswer?: (channel: Channel, answer: Readonly<HeartbeatAnswer>, behind: readonly BehindStream[]) => void;
}

/**
 * The most unanswered heartbeats whose send times are kept, which are those of 30 s.
 * A reply to an older heartbeat counts as a reply to the last one whose send time is known.
 */
const MAX_REMEMBERED = 200;
/** A reply's lease vote and clock are ignored if so many later heartbeats were sent meanwhile. The vote has expired by then. */
const EXPIRED_ROUNDS = GRANT_MS / RENEW_MS + 4;
/** A reply is late after so many later heartbeats. Rounds are counted, so that this node's own stall makes no reply late. */
const LATE_ROUNDS = FOLLOWER_LAG_MS / RENEW_MS;
/** The manager is asked for a vote when the peers' votes expire within this time. */
const SHORT_MS = 2 * RENEW_MS;
/**
 * Replaces `SHORT_MS` while idle links skip heartbeats. Even healthy peers' votes are then one round closer to expiring, and
 * timers fire a little late.
 * With `SHORT_MS`, the node would ask the manager for a vote needlessly.
 */
const SHORT_WHEN_IDLE_MS = 1.5 * RENEW_MS;
/** After the peers' votes have nearly expired, no heartbeat is skipped for this many rounds. */
const FULL_RATE_ROUNDS = 20;
/**
 * After a peer has been silent for this many heartbeat rounds, the manager sends it a liveness probe.
 * If the failure detection time is below the default, this node reports the silence at once.
 * Waiting for the next regular report would start the probe too late for it to time out within the detection time.
 */
const QUIET_ROUNDS = GRANT_MS / RENEW_MS + 1;

interface Peer {
  readonly schedule: IdleSchedule;
  channel: Channel | undefined;
  sequence: number;
  /** When each unanswered heartbeat was sent, by sequence. */
  readonly sent: Map<number, { readonly leaseMs: number; readonly monotonicMs: number }>;
  /** When the peer's vote expires, on the clock of `Lease.nowMs`. */
  untilMs: number;
  readonly answer: HeartbeatAnswer;
  /** The peer's topology epoch in its last answer. */
  epoch?: number;
  /**
   * The rounds since the peer last answered.
   * Rounds are counted and not time, so that this node's own stall is not blamed on its peers.
   */
  silentRounds: number;
  /** How many of the silent rounds sent no heartbeat. */
  skippedRounds: number;
  /** Silence in addition to the whole `silentRounds`. It is 0, except when the peer reaches the detection time between two rounds. */
  extraSilenceMs: number;
  /** The link's `carriedBytes` in the last round. */
  carriedBytes: number;
}

function heardMsOf(peer: Peer | undefined): number | undefined {
  return peer?.answer.heardMs === NO_ANSWER.heardMs ? undefined : peer?.answer.heardMs;
}

function silenceMsOf(peer: Peer): number {
  return peer.silentRounds * RENEW_MS + peer.extraSilenceMs;
}

/**
 * Returns the peer's silence for reports to the manager.
 * It counts at most one round in which the heartbeat was skipped (see `isReportedMissed`).
 */
function reportedSilenceMsOf(peer: Peer): number {
  return silenceMsOf(peer) - Math.max(0, peer.skippedRounds - 1) * RENEW_MS;
}

export class LeaseRenewer {
  readonly #deps: LeaseRenewerDeps;
  readonly #peers = new Map<NodeId, Peer>();
  #carriedEpoch = 0;
  #managerUntilMs = Number.NEGATIVE_INFINITY;
  #peersUntilMs = Number.NEGATIVE_INFINITY;
  /**
   * How many more peers must renew their votes before the lease can extend past `#peersUntilMs`.
   * The lease is recomputed when this reaches 0, which avoids sorting all votes after every reply.
   */
  #lackingVotes = 0;
  #fullRateRounds = 0;
  #isAskingManager = false;
  #timer: Timer | undefined;
  #detectionTimer: Timer | undefined;

  constructor(deps: LeaseRenewerDeps) {
    this.#deps = deps;
  }

  /** The message handlers for the links that this node dials. */
  readonly handlers = {
    heartbeatReply: (channel: Channel, _id: number, message: HeartbeatReply): void => this.#granted(channel, message),
  };

  start(): void {
    this.#timer ??= every(this.#deps.clock, RENEW_MS, () => this.#round());
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#detectionTimer?.cancel();
  }

  onOpen(channel: Channel): void {
    const peer = this.#peer(channel.peer as NodeId);
    peer.channel = channel;
    peer.sent.clear();
    // Report the new link at once, because the manager hands no slot over to that node until it knows of the link.
    if (this.#timer !== undefined) this.#deps.manager.heartbeatNow();
    this.#ask(peer, this.#deps.lease.nowMs());
  }

  onClose(channel: Channel): void {
    const peer = this.#peers.get(channel.peer as NodeId);
    if (peer?.channel !== channel) return;
    peer.channel = undefined;
    if (this.#timer !== undefined) this.#deps.manager.heartbeatNow();
  }

  /** Applies a topology's lease voters and revocations. Call it as soon as the topology arrives. */
  apply({ nodes }: Topology): void {
    for (const node of this.#peers.keys()) if (!nodes.has(node)) this.#peers.delete(node);
    for (const node of nodes.keys()) if (node !== this.#deps.self) this.#peer(node);
    this.#deps.clocks.useMembers(new Set(this.#peers.keys().filter((node) => nodes.get(node)?.state !== "retired")));
    this.#renew();
  }

  /** Records that the topology of `epoch` is applied: every local leader that it replaces has stopped leading. */
  noteCarriedOut(epoch: number): void {
    assert(epoch >= this.#carriedEpoch, "topologies are carried out in the order of their epochs");
    this.#carriedEpoch = epoch;
    this.#renew();
  }

  /** Whether the cluster is large enough to skip requests on idle links. */
  get isLarge(): boolean {
    const { source, fullRateNodes = FULL_RATE_NODES } = this.#deps;
    return (source.current()?.leases?.granters.length ?? 0) > fullRateNodes;
  }

  /**
   * Returns when the node last answered, like `heardMs`. It also keeps that time fresh,
   * by forcing a heartbeat in the next round even on an idle link.
   */
  watch(node: NodeId): number | undefined {
    const peer = this.#peers.get(node);
    peer?.schedule.want();
    return heardMsOf(peer);
  }

  /** When the node last answered, monotonic ms; undefined if it never did. */
  heardMs(node: NodeId): number | undefined {
    return heardMsOf(this.#peers.get(node));
  }

  /** When this node sent the last heartbeat that `node` has answered, monotonic ms; undefined if it never answered. */
  askedMs(node: NodeId): number | undefined {
    const askedMs = this.#peers.get(node)?.answer.askedMs;
    return askedMs === NO_ANSWER.askedMs ? undefined : askedMs;
  }

  /** The epoch that the node had when it last answered; 0 if it never has. */
  epochOf(node: NodeId): number {
    return this.#peers.get(node)?.epoch ?? 0;
  }

  /** Whether the node has been silent for the failure detection time. */
  isMissed(node: NodeId): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && silenceMsOf(peer) >= this.#detectionMs;
  }

  /**
   * Whether to report the node to the manager as silent for the detection time.
   * This can become true one round later than `isMissed`.
   * An idle link may skip two heartbeats, during which the peer may still have been alive. Only one of those rounds counts here.
   * So a dead node is reported at most two rounds early, which the loss window assumes.
   */
  isReportedMissed(node: NodeId): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && reportedSilenceMsOf(peer) >= this.#detectionMs;
  }

  /** Whether the peer has answered since this node started, but is now silent or disconnected. */
  hasLeft(node: NodeId): boolean {
    const peer = this.#peers.get(node);
    return heardMsOf(peer) !== undefined && (peer?.channel === undefined || this.isMissed(node));
  }

  /** Asks the leading manager for a lease vote. Returns whether it gave one. */
  async askManager(): Promise<boolean> {
    const sentMs = this.#deps.lease.nowMs();
    const grantMs = Math.min(await this.#deps.manager.askGrant(this.#carriedEpoch), GRANT_MS);
    this.#managerUntilMs = Math.max(this.#managerUntilMs, sentMs + grantMs);
    this.#renew();
    return grantMs > 0;
  }

  #round(): void {
    const { lease, manager, clocks, onSkipped, onMissed } = this.#deps;
    clocks.judge();
    const nowMs = lease.nowMs();
    const isIdleRate = this.isLarge && this.#fullRateRounds === 0;
    const isShort = this.#peersUntilMs <= nowMs + (isIdleRate ? SHORT_WHEN_IDLE_MS : SHORT_MS);
    this.#fullRateRounds = isShort ? FULL_RATE_ROUNDS : Math.max(0, this.#fullRateRounds - 1);
    this.#detectionTimer?.cancel();
    const detectionMs = this.#detectionMs;
    for (const [node, peer] of this.#peers) {
      const carriedBytes = peer.channel?.carriedBytes ?? 0;
      if (carriedBytes - peer.carriedBytes >= FLOWING_BYTES && silenceMsOf(peer) < detectionMs)
        peer.silentRounds = Math.min(peer.silentRounds, 1);
      peer.carriedBytes = carriedBytes;
      const [silenceMs, reportedMs] = [silenceMsOf(peer), reportedSilenceMsOf(peer)];
      const maySkip = peer.channel !== undefined && peer.schedule.nextRound(peer.channel, nowMs);
      const isSkipped = maySkip && isIdleRate && !isShort;
      peer.silentRounds++;
      peer.extraSilenceMs = 0;
      if (isSkipped) peer.skippedRounds++;
      assert(peer.skippedRounds < IDLE_ROUNDS, "an idle link is asked before its vote expires");
      if (peer.silentRounds === QUIET_ROUNDS && detectionMs < DEFAULT_DETECTION_MS) manager.heartbeatNow();
      if (reportedMs < detectionMs && reportedSilenceMsOf(peer) >= detectionMs) manager.heartbeatNow();
      if (silenceMs < detectionMs && silenceMsOf(peer) >= detectionMs) onMissed?.(node);
      if (isSkipped) onSkipped?.(node);
      else this.#ask(peer, nowMs);
    }
    this.#watchDetection(detectionMs);
    if (this.#isAskingManager || !isShort) return;
    this.#isAskingManager = true;
    void this.askManager().finally(() => {
      this.#isAskingManager = false;
    });
  }

  /**
   * Sets a timer if a silent peer will reach the failure detection time between this heartbeat round and the next.
   * Without it, the failure would be noticed only in the next round.
   */
  #watchDetection(detectionMs: number): void {
    const { clock, manager, onMissed } = this.#deps;
    const restMs = detectionMs % RENEW_MS;
    const isDue = (silenceMs: number) => silenceMs + restMs === detectionMs;
    const isAnyDue = this.#peers.values().some((peer) => isDue(silenceMsOf(peer)) || isDue(reportedSilenceMsOf(peer)));
    if (restMs === 0 || !isAnyDue) return;
    this.#detectionTimer = clock.after(restMs, () => {
      for (const [node, peer] of this.#peers) {
        const [isNoticed, isReported] = [isDue(silenceMsOf(peer)), isDue(reportedSilenceMsOf(peer))];
        if (isNoticed || isReported) peer.extraSilenceMs = restMs;
        if (isReported) manager.heartbeatNow();
        if (isNoticed) onMissed?.(node);
      }
    });
  }

  get #detectionMs(): number {
    return this.#deps.source.current()?.leases?.detectionMs ?? Number.POSITIVE_INFINITY;
  }

  #peer(node: NodeId): Peer {
    let peer = this.#peers.get(node);
    if (peer === undefined) {
      peer = {
        schedule: new IdleSchedule(this.#peers.size),
        channel: undefined,
        sequence: 0,
        sent: new Map(),
        untilMs: Number.NEGATIVE_INFINITY,
        answer: { ...NO_ANSWER },
        silentRounds: 0,
        skippedRounds: 0,
        extraSilenceMs: 0,
        carriedBytes: 0,
      };
      this.#peers.set(node, peer);
    }
    return peer;
  }

  #ask(peer: Peer, leaseMs: number): void {
    if (peer.channel === undefined) return;
    const sequence = ++peer.sequence;
    peer.schedule.noteAsked(leaseMs);
    peer.sent.set(sequence, { leaseMs, monotonicMs: this.#deps.clock.monotonicMs() });
    peer.sent.delete(sequence - MAX_REMEMBERED);
    assert(peer.sent.size <= MAX_REMEMBERED, "a bounded number of heartbeats is remembered");
    peer.channel.sendUrgent("heartbeat", 0, { sequence, epoch: this.#carriedEpoch, grantMs: GRANT_MS });
    if (this.isLarge) peer.channel.skipPing?.();
  }

  #granted(channel: Channel, { sequence, epoch, grantMs, clock, behind }: HeartbeatReply): void {
    const node = channel.peer as NodeId;
    const peer = this.#peers.get(node);
    if (peer?.channel !== channel) return;
    if (this.isReportedMissed(node)) this.#deps.manager.heartbeatNow();
    if (sequence === peer.sequence) peer.schedule.noteAnswered();
    peer.silentRounds = 0;
    peer.skippedRounds = 0;
    peer.extraSilenceMs = 0;
    peer.epoch = epoch;
    const sent = peer.sent.get(sequence);
    peer.sent.delete(sequence);
    peer.answer.askedMs = sent?.monotonicMs ?? peer.answer.askedMs;
    peer.answer.heardMs = this.#deps.clock.monotonicMs();
    peer.answer.isLate = peer.sequence - sequence >= LATE_ROUNDS;
    this.#deps.onAnswer?.(channel, peer.answer, behind);
    if (sent === undefined || peer.sequence - sequence >= EXPIRED_ROUNDS) return;
    this.#deps.clocks.take(node, clock, sent.monotonicMs);
    if (grantMs === 0) return;
    const wasCounted = peer.untilMs > this.#peersUntilMs;
    peer.untilMs = Math.max(peer.untilMs, sent.leaseMs + Math.min(grantMs, GRANT_MS));
    if (!wasCounted && peer.untilMs > this.#peersUntilMs && --this.#lackingVotes <= 0) this.#renew();
  }

  #countVotes(): void {
    const { source, self } = this.#deps;
    const others = (source.current()?.leases?.granters ?? []).filter((node) => node !== self);
    const votes = others.map((node) => this.#peers.get(node)?.untilMs ?? Number.NEGATIVE_INFINITY);
    const untilMs = grantedByPeersUntilMs(votes);
    this.#peersUntilMs = untilMs;
    this.#lackingVotes = countNeededGrants(votes.length) - votes.filter((voteMs) => voteMs > untilMs).length;
  }

  #renew(): void {
    const { lease, source, self } = this.#deps;
    this.#countVotes();
    const mayHold = mayHoldLease(source.current()?.leases, self, this.#carriedEpoch);
    lease.set(mayHold ? Math.max(this.#managerUntilMs, this.#peersUntilMs) : Number.NEGATIVE_INFINITY);
  }
}

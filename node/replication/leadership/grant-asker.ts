/**
 * Keeps this node's lease: asks every other node for lease votes (grants), and the manager while those are too few. The same
 * heartbeats show which nodes are missed, and their clocks (docs/formats/peer-wire.md, Heartbeat).
 * A large cluster skips some heartbeats on idle links (core/idle-links.ts).
 *
 * Invariants
 * 1. A grant counts from the sending of its request, and outlives its link.
 * 2. A request names the epoch that the replicas here have carried out, not the newest one that is known.
 * 3. No heartbeat is skipped while the peers' votes are about to expire.
 */

import { assert } from "../../base/assert.ts";
import { type Clock, every, type Timer } from "../../base/clock.ts";
import type { NodeId } from "../../meta/ids.ts";
import { countNeededGrants, DEFAULT_DETECTION_MS, GRANT_MS, mayHoldLease, RENEW_MS } from "../../meta/lease-rules.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { Lease } from "../../shard/replica/lease.ts";
import type { HeartbeatReply } from "../../wire/heartbeat.ts";
import type { Channel } from "../channel.ts";
import { FULL_RATE_NODES, IDLE_ROUNDS, IdleSchedule, maySkipOn } from "../core/idle-links.ts";
import { grantedByPeersUntilMs } from "../core/lease.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { ClockWatch } from "./clock-watch.ts";

export interface GrantAskerDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly source: TopologySource;
  readonly lease: Lease;
  readonly manager: Pick<ManagerPort, "askGrant" | "hurry">;
  readonly clocks: Pick<ClockWatch, "take" | "useMembers" | "judge">;
  /** Replaces FULL_RATE_NODES, so that a small simulated cluster can behave like a large one. */
  readonly fullRateNodes?: number | undefined;
  /** A heartbeat was skipped on this link. Its peer owes no answer, so it must not count as silent. */
  readonly onSkipped?: ((node: NodeId) => void) | undefined;
  /** `isMissed` has become true for this node. */
  readonly onMissed?: ((node: NodeId) => void) | undefined;
}

/** Heartbeats whose sending is remembered. The grant of an older one has run out anyway. */
const MAX_REMEMBERED = GRANT_MS / RENEW_MS + 4;
/** The manager is asked when the peers' votes last no longer than this. */
const SHORT_MS = 2 * RENEW_MS;
/** The same after skipped heartbeats. A healthy majority's votes are then one round older, and timers fire a little late. */
const SHORT_WHEN_IDLE_MS = 1.5 * RENEW_MS;
/** After the votes were short, every peer is asked in so many rounds. */
const FULL_RATE_ROUNDS = 20;
/**
 * The first round in which the manager would call a silent peer quiet, and probe it. With a detection time below the default,
 * a probe that began only at the next regular report would time out too late.
 */
const QUIET_ROUNDS = GRANT_MS / RENEW_MS + 1;

interface Peer {
  readonly schedule: IdleSchedule;
  channel: Channel | undefined;
  sequence: number;
  /** When each heartbeat was sent, by sequence. */
  readonly sent: Map<number, { readonly leaseMs: number; readonly monotonicMs: number }>;
  /** In the lease's time. */
  untilMs: number;
  /** When it last answered, monotonic ms. */
  heardMs: number | undefined;
  /** The epoch of its topology at that time. */
  epoch?: number;
  /** Silence is counted in rounds, so that a node which stood still itself does not blame the others. */
  silentRounds: number;
  /** How many of the silent rounds sent no heartbeat. */
  skippedRounds: number;
  /** The silence since the last round. It is counted only where the detection time ends between two rounds. */
  extraSilenceMs: number;
}

function silenceMsOf(peer: Peer): number {
  return peer.silentRounds * RENEW_MS + peer.extraSilenceMs;
}

/** See `isReportedMissed`. */
function reportedSilenceMsOf(peer: Peer): number {
  return silenceMsOf(peer) - Math.max(0, peer.skippedRounds - 1) * RENEW_MS;
}

export class GrantAsker {
  readonly #deps: GrantAskerDeps;
  readonly #peers = new Map<NodeId, Peer>();
  #carriedEpoch = 0;
  #managerUntilMs = Number.NEGATIVE_INFINITY;
  #peersUntilMs = Number.NEGATIVE_INFINITY;
  /** `#peersUntilMs` cannot grow before so many more peers have voted beyond it. It saves a sort for each reply. */
  #lackingVotes = 0;
  #fullRateRounds = 0;
  #isAskingManager = false;
  #timer: Timer | undefined;
  #detectionTimer: Timer | undefined;

  constructor(deps: GrantAskerDeps) {
    this.#deps = deps;
  }

  /** What the links that this node dialled hear about grants. */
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
    // Until the manager knows of the link, it hands that node nothing.
    if (this.#timer !== undefined) this.#deps.manager.hurry();
    this.#ask(peer, this.#deps.lease.nowMs());
  }

  onClose(channel: Channel): void {
    const peer = this.#peers.get(channel.peer as NodeId);
    if (peer?.channel !== channel) return;
    peer.channel = undefined;
    if (this.#timer !== undefined) this.#deps.manager.hurry();
  }

  /** To be called at once with each topology: the lease goes by its granters and bars from now on. */
  apply({ nodes }: Topology): void {
    for (const node of this.#peers.keys()) if (!nodes.has(node)) this.#peers.delete(node);
    for (const node of nodes.keys()) if (node !== this.#deps.self) this.#peer(node);
    this.#deps.clocks.useMembers(new Set(this.#peers.keys().filter((node) => nodes.get(node)?.state !== "retired")));
    this.#renew();
  }

  /** No replica here leads any more that the topology of this epoch has replaced. */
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

  /** As `heardMs`, for a caller that needs recent answers: the next round sends the node a heartbeat. */
  watch(node: NodeId): number | undefined {
    const peer = this.#peers.get(node);
    peer?.schedule.want();
    return peer?.heardMs;
  }

  /** When the node last answered, monotonic ms; undefined if it never did. */
  heardMs(node: NodeId): number | undefined {
    return this.#peers.get(node)?.heardMs;
  }

  /** The epoch that the node had when it last answered; 0 if it never has. */
  epochOf(node: NodeId): number {
    return this.#peers.get(node)?.epoch ?? 0;
  }

  /** Whether the node has not answered for the time of detection. */
  isMissed(node: NodeId): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && silenceMsOf(peer) >= this.#detectionMs;
  }

  /**
   * As `isMissed`, for the manager. The peer may have run through both skipped rounds, so only one of them counts.
   * The loss window allows for a dead node that is missed two rounds early, and no earlier.
   */
  isReportedMissed(node: NodeId): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && reportedSilenceMsOf(peer) >= this.#detectionMs;
  }

  /** Whether the node was there since this one started, and is missed now or has no link. */
  hasLeft(node: NodeId): boolean {
    const peer = this.#peers.get(node);
    return peer?.heardMs !== undefined && (peer.channel === undefined || this.isMissed(node));
  }

  /** Whether the leading manager has granted just now. */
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
      const [silenceMs, reportedMs] = [silenceMsOf(peer), reportedSilenceMsOf(peer)];
      const maySkip = peer.channel !== undefined && peer.schedule.nextRound(peer.channel, nowMs);
      const isSkipped = maySkip && isIdleRate && !isShort;
      peer.silentRounds++;
      peer.extraSilenceMs = 0;
      if (isSkipped) peer.skippedRounds++;
      assert(peer.skippedRounds < IDLE_ROUNDS, "an idle link is asked before its vote expires");
      if (peer.silentRounds === QUIET_ROUNDS && detectionMs < DEFAULT_DETECTION_MS) manager.hurry();
      if (reportedMs < detectionMs && reportedSilenceMsOf(peer) >= detectionMs) manager.hurry();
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

  /** The detection time need not be a multiple of a round. A peer that reaches it before the next round is missed then. */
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
        if (isReported) manager.hurry();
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
        heardMs: undefined,
        silentRounds: 0,
        skippedRounds: 0,
        extraSilenceMs: 0,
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
    peer.channel.sendUrgent("heartbeat", 0, { sequence, epoch: this.#carriedEpoch, grantMs: GRANT_MS, grantSet: 0 });
    if (this.isLarge && maySkipOn(peer.channel)) peer.channel.skipPing?.();
  }

  #granted(channel: Channel, { sequence, epoch, grantMs, clock }: HeartbeatReply): void {
    const node = channel.peer as NodeId;
    const peer = this.#peers.get(node);
    if (peer?.channel !== channel) return;
    if (this.isReportedMissed(node)) this.#deps.manager.hurry();
    if (sequence === peer.sequence) peer.schedule.noteAnswered();
    peer.silentRounds = 0;
    peer.skippedRounds = 0;
    peer.extraSilenceMs = 0;
    peer.heardMs = this.#deps.clock.monotonicMs();
    peer.epoch = epoch;
    const sent = peer.sent.get(sequence);
    if (sent === undefined) return;
    if (clock !== undefined) this.#deps.clocks.take(node, clock, sent.monotonicMs);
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

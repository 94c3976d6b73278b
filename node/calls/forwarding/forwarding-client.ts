/**
 * The client side of forwarding: the links that this node dialled, by peer. Nothing is queued here. A call that finds
 * no link, or no room on it, waits in its own lane.
 */

import type { Clock } from "../../base/clock.ts";
import type { NodeId } from "../../meta/ids.ts";
import { isBarred, type LeaseRules } from "../../meta/lease-rules.ts";
import type { PeerLink, PeerLinkEvents } from "../../peers/peer-link.ts";
import type { ForwardReply } from "../../wire/forwarding/forward-reply.ts";
import type { ForwardRunReply } from "../../wire/forwarding/forward-run.ts";
import type { LaterTerm, Unexecuted } from "../../wire/forwarding/receipts.ts";
import type { WatchMade } from "../../wire/forwarding/watch.ts";
import type { SlotSets } from "../core/takeovers.ts";
import type { Turn } from "../scheduling/turn.ts";
import { Waiters } from "../scheduling/waiters.ts";
import { LED_SLOTS, type SlotCall } from "../slot-call.ts";
import { AskedPeer } from "./asked-peer.ts";

/** The interval at which calls that wait for a link check their deadline. */
const RECHECK_MS = 100;
/**
 * Lane numbers wrap around here, so that they stay within V8's small integers.
 * A number is reused only long after the peers have forgotten its previous lane.
 */
const MAX_LANE_NUMBER = 2 ** 30 - 1;

/**
 * If the replies in a peer's message average at most this size, they are copied into the turn's buffer in one piece.
 * For such small replies, the overhead of one copy call each would dominate.
 */
const SMALL_REPLY_BYTES = 1024;

export interface ForwardingClientDeps {
  /** Called when a link has ended without the peer's Goodbye. */
  readonly onBroken: () => void;
  /** Returns `Lease.nowMs`, which also advances while the machine is suspended. */
  readonly nowMs: () => number;
}

export class ForwardingClient implements PeerLinkEvents {
  /** `nowMs` at the last heartbeat round. It stands in for the time of a send, because reading the clock costs too much. */
  roundMs: number;
  readonly #peers = new Map<NodeId | undefined, AskedPeer>();
  readonly #waiters: Waiters;
  readonly #turn: Turn;
  readonly #deps: ForwardingClientDeps;
  #laneNumber = 0;
  #leases: LeaseRules | undefined;

  constructor(clock: Clock, turn: Turn, deps: ForwardingClientDeps) {
    this.#deps = deps;
    this.roundMs = deps.nowMs();
    this.#turn = turn;
    this.#waiters = new Waiters(clock, RECHECK_MS);
  }

  readonly handlers = {
    forwardReply: (link: PeerLink, id: number, reply: ForwardReply) => this.#peerOf(link)?.onReply(id, reply),
    forwardRunReply: (link: PeerLink, id: number, reply: ForwardRunReply) => this.#onRunReply(link, id, reply),
    forwardRunLargeReply: (link: PeerLink, id: number, reply: ForwardRunReply) =>
      this.#peerOf(link)?.onRunReply(id, reply),
    watchMade: (link: PeerLink, id: number, reply: WatchMade) => this.#peerOf(link)?.onWatchMade(id, reply),
    popOffer: (link: PeerLink, id: number) => this.#peerOf(link)?.onOffer(id),
    laterTerm: (link: PeerLink, _id: number, message: LaterTerm) => this.#peerOf(link)?.onLaterTerm(message),
    unexecuted: (link: PeerLink, _id: number, { ids }: Unexecuted) => this.#peerOf(link)?.onUnexecuted(ids),
    goodbye: (link: PeerLink) => this.#peerOf(link)?.onGoodbye(),
  };

  /** Calls that were sent and not answered; for metrics. */
  get inFlightCount(): number {
    let count = 0;
    for (const peer of this.#peers.values()) count += peer.inFlightCount;
    return count;
  }

  /**
   * Returns the peer to forward to. Returns undefined if the node has no link, is stopping, or has had its lease revoked.
   * With `isElected`, a revoked lease is ignored, because an elected leader needs none.
   */
  find(node: NodeId, isElected = false): AskedPeer | undefined {
    const peer = this.#peers.get(node);
    return peer === undefined || peer.isLeaving || (peer.isBarred && !isElected) ? undefined : peer;
  }

  /**
   * Stops waiting for replies from former leaders that have gone silent, because they may be hung. `deposed` maps each former
   * leader to the slots that it lost in an election. Only the calls for those slots are abandoned, and the link stays open.
   */
  giveUpOn(deposed: ReadonlyMap<NodeId, SlotSets>): void {
    for (const [node, tables] of deposed) {
      const peer = this.#peers.get(node);
      if (!peer?.isSilent) continue;
      const isDeposed = ({ table, slot }: SlotCall): boolean =>
        slot === LED_SLOTS ? tables.has(table.id) : tables.get(table.id)?.has(slot) === true;
      peer.abandon(isDeposed, "the node that led the slot does not answer, and another leader was elected");
    }
  }

  /**
   * Applies a new topology. If a failover has replaced a node that still owes answers, its link is closed,
   * because the node may be hung.
   */
  apply(leases: LeaseRules | undefined, replaced: ReadonlySet<NodeId>): void {
    this.#leases = leases;
    for (const [node, peer] of this.#peers) peer.isBarred = isBarred(leases, node as NodeId);
    for (const node of replaced) {
      const peer = this.#peers.get(node);
      if (peer !== undefined && peer.inFlightCount > 0) peer.link.close("a failover has replaced the node");
    }
  }

  /** Counts a round of heartbeats for every peer, to detect peers that have gone silent. */
  noteRound(): void {
    this.roundMs = this.#deps.nowMs();
    for (const peer of this.#peers.values()) {
      if (this.#leases !== undefined) peer.noteRound();
      peer.askUnexecuted(this.roundMs);
    }
  }

  /** Records that the peer on `link` has answered a heartbeat, so that it does not count as silent. */
  noteHeard(link: PeerLink): void {
    this.#peerOf(link)?.noteHeard();
  }

  newLaneNumber(): number {
    this.#laneNumber = (this.#laneNumber % MAX_LANE_NUMBER) + 1;
    return this.#laneNumber;
  }

  /** Calls `again` once: when a link has opened or has room again, or after a short while. */
  scheduleRetry(again: () => void): void {
    this.#waiters.add(again);
  }

  /** Retries the calls that wait for a link. */
  wake(): void {
    this.#waiters.wakeAll();
  }

  onOpen(link: PeerLink): void {
    const peer = new AskedPeer(link, () => this.wake());
    peer.isBarred = isBarred(this.#leases, link.peer as NodeId);
    this.#peers.set(link.peer, peer);
    this.wake();
  }

  onClose(link: PeerLink, reason: string): void {
    const peer = this.#peerOf(link);
    if (peer === undefined) return;
    this.#peers.delete(link.peer);
    if (!peer.isLeaving) this.#deps.onBroken();
    peer.onClose(reason);
  }

  onDrain(): void {
    this.wake();
  }

  #onRunReply(link: PeerLink, id: number, reply: ForwardRunReply): void {
    const peer = this.#peerOf(link);
    const { buf, start, count, lengths } = reply;
    let end = start;
    for (let i = 0; i < count; i++) end += lengths[i] as number;
    if (count === 1 || end - start > count * SMALL_REPLY_BYTES) peer?.onRunReply(id, reply);
    else this.#turn.copyAhead({ buf, start, end }, () => peer?.onRunReply(id, reply));
  }

  #peerOf(link: PeerLink): AskedPeer | undefined {
    const peer = this.#peers.get(link.peer);
    return peer?.link === link ? peer : undefined;
  }
}

/**
 * The protocol of a clean stop, for both the stopping node and its peers.
 * It leaves a stop record on each peer that shares slots with the node (stop-records.ts). The stopping node calls, in order:
 * - `announce`, before it hands its slots over. This notifies the peers.
 * - `drain`, which gives up the lease and replicates the last entries.
 *   If peers are stopping too, it waits for their last entries.
 * - `finish`, which sends the final log positions. If peers are stopping too, it waits for their positions.
 *
 * Invariants
 * 1. Final positions are sent only after this process has stopped both writing and receiving log entries.
 * 2. Every wait has a timeout. A peer that misses the positions has no stop record, so its slots wait for this node to return.
 */

import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import { MAX_POSITIONS, type StopRecordReport } from "../../meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../meta/ids.ts";
import { FOLLOWER_LAG_MS } from "../../meta/lease-rules.ts";
import { isMarked } from "../../meta/topology/in-sync-set.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { SlotAssignment } from "../../meta/topology/topology.ts";
import type { ReplicaHost } from "../../shard/replica/replica-host.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import {
  type FinalPosition,
  type FinalPositions,
  MAX_FINAL_POSITIONS,
  type Stopping,
} from "../../wire/replication/stop-notice.ts";
import type { Channel } from "../channel.ts";
import { type WantedReplica, wantedReplicas } from "../core/replica-roles.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import type { ReplicationFollower } from "../streams/follower.ts";
import { waitForProgress } from "../streams/follower-waits.ts";
import type { ReplicationLeader } from "../streams/leader.ts";
import type { StopRecords } from "./stop-records.ts";

/**
 * How long a stopping node waits to see whether its peers are stopping too.
 * Pods that are deleted together get SIGTERM within about this time.
 */
const SIGNAL_SKEW_MS = 1000;
/**
 * How long a node waits for its followers to acknowledge its last entries. A follower that still lacks one afterwards lags by
 * more than FOLLOWER_LAG_MS, and so is not promoted. Its slot waits for this node instead of losing a write.
 */
const LAST_ENTRIES_MS = 2 * FOLLOWER_LAG_MS;
/**
 * How long a stopping node waits for the last entries of peers that are also stopping.
 * It covers such a peer's own waits: up to 5 s for a manager, and up to 5 s for its clients and followers.
 */
const PEERS_LIMIT_MS = 10_000;
/** How long a stopping follower goes on acknowledging while its leaders have it dropped from their in-sync sets. */
const DROP_LIMIT_MS = 2000;
/** How long a stopping node waits for its peers to store its final positions. */
const KEPT_LIMIT_MS = 2000;

export interface CleanStopDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly source: TopologySource;
  readonly host: ReplicaFinder & Pick<ReplicaHost, "lease">;
  readonly leader: Pick<ReplicationLeader, "lags" | "onProgress">;
  readonly follower: Pick<ReplicationFollower, "gate">;
  readonly manager: Pick<ManagerPort, "heartbeatNow">;
  /** Whether the replica's log may have lost acknowledged writes. */
  readonly isSuspect?: (replica: ReplicaId) => boolean;
  /** Whether the replica's volume was restored from a snapshot, and it has not caught up since. */
  readonly isRestored?: (replica: ReplicaId) => boolean;
  /** Called when this node announces its stop. */
  readonly onAnnounced?: () => void;
  /** Called when a peer has announced its stop. */
  readonly onPeerStopping?: () => void;
  /** This process's start id, and its store of stop records. If absent, the node neither sends nor stores final positions. */
  readonly own?: { readonly startId: string; readonly records: StopRecords } | undefined;
}

/** A peer that has announced that it is stopping. The entry is removed when its link closes. */
interface StoppingPeer {
  stage: "announced" | "drained" | "finished";
  readonly positions: FinalPosition[];
}

export class CleanStop {
  readonly #deps: CleanStopDeps;
  /** The links that this node has dialled. */
  readonly #channels = new Map<NodeId, Channel>();
  /** The peers that are stopping, by the link that each has dialled. */
  readonly #stopping = new Map<Channel, StoppingPeer>();
  /** The links on which the final positions are not confirmed yet. */
  readonly #unconfirmed = new Set<Channel>();
  readonly #listeners = new Set<() => void>();
  /** When this node announced its stop, in monotonic ms. Undefined while the node runs, and if it stops after a failure. */
  #announcedMs: number | undefined;
  #peersUntilMs = 0;
  #notice: Stopping | undefined;
  /** The replicas that were neither torn nor suspect at the end of `drain`. Only their final positions are sent. */
  #whole: readonly WantedReplica[] = [];

  constructor(deps: CleanStopDeps) {
    this.#deps = deps;
  }

  /** The message handlers and link callbacks for this node's outgoing links. */
  readonly dialled = {
    handlers: {
      finalPositionsKept: (channel: Channel): void => {
        this.#unconfirmed.delete(channel);
        this.#notify();
      },
    },
    onOpen: (channel: Channel): void => {
      this.#channels.set(channel.peer as NodeId, channel);
      if (this.#notice !== undefined) channel.send("stopping", 0, this.#notice);
    },
    onClose: (channel: Channel): void => {
      if (this.#channels.get(channel.peer as NodeId) === channel) this.#channels.delete(channel.peer as NodeId);
      this.#unconfirmed.delete(channel);
      this.#notify();
    },
  };

  /** The message handlers and link callbacks for incoming links from peers. */
  readonly accepted = {
    handlers: {
      stopping: (channel: Channel, _id: number, { isDrained }: Stopping): void => {
        this.#peerOn(channel).stage = isDrained ? "drained" : "announced";
        this.#deps.onPeerStopping?.();
        this.#notify();
      },
      finalPositions: (channel: Channel, id: number, message: FinalPositions): void => {
        const peer = this.#peerOn(channel);
        if (peer.positions.length > MAX_POSITIONS) throw protocolError("more final positions than a node has replicas");
        for (const position of message.slots) peer.positions.push(position);
        if (message.isLast) void this.#keep(channel, id, message.startId);
      },
    },
    onOpen: (channel: Channel): void => this.#deps.own?.records.forget(channel.peer as NodeId),
    onClose: (channel: Channel): void => {
      if (this.#stopping.delete(channel)) this.#notify();
    },
  };

  /**
   * Loads the stop records, or discards them if the volume was restored from an older copy.
   * A record becomes invalid when the local replica promises a new term, and a restored volume may have forgotten that promise.
   */
  start(isRestored: boolean): void {
    const nodes = this.#deps.source.current()?.nodes;
    this.#deps.own?.records.load((node) => !isRestored && (nodes?.get(node)?.state ?? "retired") !== "retired");
  }

  /** Returns the stop records that this node holds for its peers, for the heartbeat to the manager. */
  listRecords(): StopRecordReport[] {
    return this.#deps.own?.records.report() ?? [];
  }

  announce(): void {
    this.#deps.onAnnounced?.();
    this.#announcedMs ??= this.#deps.clock.monotonicMs();
    this.#send({ isDrained: false });
  }

  /** Gives up the lease, and waits for the last entries to be replicated. Call it only when no client or peer has an open call. */
  async drain(): Promise<void> {
    const { clock, host, leader, follower } = this.#deps;
    // Give up the lease first. A key's expiry could otherwise still log an entry that no follower gets.
    host.lease.surrender();
    // Also wait for a stopping follower that is not in sync. It may be reopening its streams after a cancelled hand-over.
    const isSent = () =>
      leader.lags().every((lag) => lag.lagEntries === 0 || !(lag.isInSync || this.isStopping(lag.node)));
    await waitForProgress(isSent, { timeoutMs: LAST_ENTRIES_MS }, { source: leader, clock });
    if (this.#deps.own === undefined) return;
    this.#send({ isDrained: true });
    if (this.#announcedMs !== undefined) {
      await this.#awaitDrops();
      this.#peersUntilMs = clock.monotonicMs() + PEERS_LIMIT_MS;
      const partners = new Set(this.#listReplicas().flatMap(({ others }) => others.map(({ node }) => node)));
      const runs = (node: NodeId) => this.#channels.has(node) && !this.isStopping(node);
      await this.#waitUntil(this.#announcedMs + SIGNAL_SKEW_MS, () => !partners.values().some(runs));
      await this.#waitUntil(this.#peersUntilMs, () => !this.#hasPeerAt("announced"));
    }
    this.#whole = this.#listReplicas().filter(({ table, slot, replica, hasSetMembers }) => {
      // A stop record lets a follower outside the in-sync set take over, so it must not come from a log that lacks writes.
      if ((hasSetMembers && this.#deps.isSuspect?.(replica)) || this.#deps.isRestored?.(replica)) return false;
      const log = host.find(table, slot);
      return log !== undefined && !follower.gate.isTorn(log);
    });
  }

  /** Sends the final log positions to the peers. Call it only after every replica has stopped following. */
  async finish(): Promise<void> {
    const { clock, host, own } = this.#deps;
    if (own === undefined) return;
    assert(!host.lease.isHeld, "a node that sends its final positions serves no slot");
    for (const [node, positions] of this.#groupPositions()) {
      const channel = this.#channels.get(node);
      if (channel === undefined) continue;
      this.#unconfirmed.add(channel);
      for (let at = 0; at < positions.length; at += MAX_FINAL_POSITIONS) {
        const slots = positions.slice(at, at + MAX_FINAL_POSITIONS);
        const isLast = at + slots.length === positions.length;
        channel.send("finalPositions", 0, { startId: own.startId, isLast, slots });
      }
    }
    // A peer that shares no slot gets an empty list, since it may be waiting for this message.
    for (const channel of this.#channels.values()) {
      if (!this.#unconfirmed.has(channel))
        channel.send("finalPositions", 0, { startId: own.startId, isLast: true, slots: [] });
    }
    await this.#waitUntil(clock.monotonicMs() + KEPT_LIMIT_MS, () => this.#unconfirmed.size === 0);
    await this.#waitUntil(this.#peersUntilMs + KEPT_LIMIT_MS, () => !this.#hasPeerAt("drained"));
  }

  /** Waits until no running leader needs this node's acknowledgements, so that its writes do not pause when the links close. */
  async #awaitDrops(): Promise<void> {
    const { clock, source, self } = this.#deps;
    const runs = (node: NodeId) => node !== self && this.#channels.has(node) && !this.isStopping(node);
    const isNeeded = ({ replicas, leader, consensus }: SlotAssignment) =>
      consensus === undefined &&
      replicas.some((replica) => replica.node === self && isMarked(replica)) &&
      runs(replicas[leader]?.node ?? self);
    const isDropped = () =>
      !source
        .current()
        ?.assignments.values()
        .some((slots) => slots.some(isNeeded));
    const forget = source.onChange(() => this.#notify());
    await this.#waitUntil(clock.monotonicMs() + DROP_LIMIT_MS, isDropped);
    forget();
  }

  /** The replicas of tables that are not consistent. */
  #listReplicas(): WantedReplica[] {
    const topology = this.#deps.source.current();
    return topology === undefined ? [] : wantedReplicas(topology, this.#deps.self).filter((one) => !one.isConsistent);
  }

  /** Returns the final positions to send to each node. A node gets those of the slots that it shares with this node. */
  #groupPositions(): Map<NodeId, FinalPosition[]> {
    const byNode = new Map<NodeId, FinalPosition[]>();
    for (const { table, slot, replica, others } of this.#whole) {
      const log = this.#deps.host.find(table, slot);
      if (log?.replica !== replica) continue;
      for (const { node } of others) {
        byNode.getOrInsert(node, []).push({ table, slot, term: log.term, last: log.last });
      }
    }
    return byNode;
  }

  #send(notice: Stopping): void {
    if (this.#deps.own === undefined) return;
    this.#notice = notice;
    for (const channel of this.#channels.values()) channel.send("stopping", 0, notice);
  }

  async #keep(channel: Channel, id: number, startId: string): Promise<void> {
    const peer = this.#peerOn(channel);
    await this.#deps.own?.records.keep(channel.peer as NodeId, startId, peer.positions.splice(0));
    peer.stage = "finished";
    channel.send("finalPositionsKept", id, {});
    this.#deps.manager.heartbeatNow();
    this.#notify();
  }

  #peerOn(channel: Channel): StoppingPeer {
    const peer = this.#stopping.getOrInsertComputed(channel, () => ({ stage: "announced", positions: [] }));
    return peer;
  }

  /** Whether the peer has announced its stop. */
  isStopping(node: NodeId): boolean {
    return this.#stopping.keys().some(({ peer }) => peer === node);
  }

  #hasPeerAt(stage: StoppingPeer["stage"]): boolean {
    return this.#stopping.values().some((peer) => peer.stage === stage);
  }

  async #waitUntil(untilMs: number, isOver: () => boolean): Promise<void> {
    const { clock } = this.#deps;
    const timeoutMs = untilMs - clock.monotonicMs();
    const onProgress = (changed: () => void) => {
      this.#listeners.add(changed);
      return () => this.#listeners.delete(changed);
    };
    if (timeoutMs > 0) await waitForProgress(isOver, { timeoutMs }, { source: { onProgress }, clock });
  }

  #notify(): void {
    for (const changed of [...this.#listeners]) changed();
  }
}

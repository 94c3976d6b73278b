/**
 * Assembles a node's communication with other nodes: links in both directions, forwarding, replication, roles and lease votes.
 *
 * `start` listens, dials the peers and follows the topology.
 * Before that, the replicas must be recovered and `calls` must be started.
 */

import type { SecretSource } from "../base/auth/cluster-secret.ts";
import { delay, every, type Timer } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import type { TlsSource } from "../base/tls/credentials.ts";
import type { Calls } from "../calls/calls.ts";
import type { NodeId } from "../meta/ids.ts";
import { DEFAULT_DETECTION_MS, RENEW_MS } from "../meta/lease-rules.ts";
import { BusyPeers, NO_STALL, type StallProbe } from "../peers/busy-peers.ts";
import { SharedWindows } from "../peers/core/link-window.ts";
import type { PeerLink, PeerLinkLimits } from "../peers/peer-link.ts";
import { type PeerIdentity, PeerPool, type PeerStatus } from "../peers/peer-pool.ts";
import { createPeerSecret } from "../peers/peer-secret.ts";
import { PeerServer } from "../peers/peer-server.ts";
import { Replication, type ReplicationDeps } from "../replication/replication.ts";
import type { FollowingStatus } from "../replication/streams/follower.ts";
import type { FollowerProgressSource } from "../replication/streams/follower-waits.ts";
import { Freshness } from "../replication/streams/freshness.ts";
import type { FollowerLag } from "../replication/streams/leader.ts";
import { ALL_TABLES } from "../wire/replication/archive.ts";
import { CutWatch } from "./cut-watch.ts";

/** How often a starting node checks whether each peer has sent its initial state over the message bus between nodes. */
const GREETING_POLL_MS = 5;
/** The share of the node's working memory that all links together may have in flight beyond their base windows. */
const WINDOWS_SHARE = 1 / 8;

export interface PeeringOptions {
  readonly identity: PeerIdentity;
  /** Address and port to listen on for peers; 0: any free port. */
  readonly host: string;
  readonly port: number;
  /** The cluster secret. A peer must know it to open a link. */
  readonly secret: string | SecretSource;
  readonly limits?: PeerLinkLimits;
  /** Whether links to and from other machines are refused (base/network/clear-text.ts). */
  readonly isConfined?: boolean;
}

export interface PeeringDeps extends Omit<ReplicationDeps, "self" | "onRoles" | "onSkipped"> {
  readonly calls: Pick<
    Calls,
    | "forwardingClient"
    | "forwardingServer"
    | "followerReads"
    | "bus"
    | "noteRoles"
    | "turn"
    | "routes"
    | "memory"
    | "doubts"
  >;
  /** The certificate to present to peers, and the CA to verify them with. If undefined, links use plain TCP. */
  readonly tls?: TlsSource | undefined;
  /** Checks whether a silent peer is only busy. Without this probe, a silent peer never counts as busy. */
  readonly probeStall?: StallProbe;
}

export class Peering implements Service {
  readonly replication: Replication;
  readonly cuts: CutWatch;
  readonly #deps: PeeringDeps;
  readonly #pool: PeerPool;
  readonly #server: PeerServer;
  #rounds: Timer | undefined;
  #unsubscribe: (() => void) | undefined;

  constructor(options: PeeringOptions, deps: PeeringDeps) {
    const { clock, logger, random, source } = deps;
    const { identity, limits } = options;
    this.#deps = deps;
    this.replication = new Replication({
      ...deps,
      self: identity.node,
      onRoles: () => deps.calls.noteRoles(),
      onSkipped: (node) => this.#endSilence(node),
    });
    const { dialled, accepted } = this.replication;
    const dialBack = { onOpen: (link: PeerLink) => this.#pool.dialNow(link.peer as NodeId), onClose() {} };
    const { forwardingClient, forwardingServer, bus } = deps.calls;
    const { follower, grants, consensus } = this.replication;
    deps.calls.followerReads.freshness = new Freshness({ clock, follower, heardMs: (node) => grants.watch(node) });
    const secret = createPeerSecret(options.secret);
    const busy = new BusyPeers({
      clock,
      probe: deps.probeStall ?? (async () => NO_STALL),
      findNode: (id) => source.current()?.nodes.get(id),
    });
    const { explainsSilence, isBusy, isBlockedByCommand } = busy;
    this.cuts = new CutWatch({
      ...deps,
      routes: deps.calls.routes,
      busy,
      heardMs: (node) => grants.heardMs(node),
      isLinked: (node) => this.#pool.link(node) !== undefined,
    });
    deps.calls.routes.cuts = this.cuts;
    deps.calls.routes.isBusy = isBusy;
    consensus.blocked.probe = isBlockedByCommand;
    this.replication.setChanges.owed.blocked.probe = isBlockedByCommand;
    const windows = new SharedWindows(() => WINDOWS_SHARE * deps.calls.memory.capacityBytes);
    const shared = { clock, logger, secret, tls: deps.tls, windows, explainsSilence };
    const linkOptions = {
      identity,
      isConfined: options.isConfined ?? false,
      ...(limits === undefined ? {} : { limits }),
    };
    this.#pool = new PeerPool(linkOptions, {
      ...shared,
      random,
      // The commands that are forwarded in a turn are sent together, after all of the turn's sockets have been read.
      atTurnEnd: setImmediate,
      handlers: {
        ...forwardingClient.handlers,
        ...dialled.handlers,
        ...bus.dialled.handlers,
        heartbeatReply: (link, id, message) => {
          forwardingClient.noteHeard(link);
          bus.noteHeard(link);
          consensus.blocked.forget(link.peer as NodeId);
          dialled.handlers.heartbeatReply(link, id, message);
        },
      },
      listeners: [forwardingClient, ...dialled.listeners, bus.dialled],
    });
    this.#server = new PeerServer(
      { ...linkOptions, host: options.host, port: options.port },
      {
        ...shared,
        isRetired: (node) => source.current()?.nodes.get(node)?.state === "retired",
        // Replies and log entries reach these links in one batch at the end of the turn,
        // so a microtask is late enough to send them together.
        atTurnEnd: queueMicrotask,
        handlers: { ...forwardingServer.handlers, ...accepted.handlers, ...bus.accepted.handlers },
        listeners: [forwardingServer, ...accepted.listeners, bus.accepted, dialBack],
      },
    );
    deps.calls.turn.isLinkBehind = () => this.#server.hasBulkWaiting;
  }

  /** The port on which this node listens for peers. */
  get port(): number {
    return this.#server.port;
  }

  /** @throws OperatingError PeerPortUnavailable */
  async start(): Promise<void> {
    const { source } = this.#deps;
    await this.#server.start();
    await this.#pool.start();
    this.#unsubscribe = source.onChange(() => this.#applyTopology());
    this.#applyTopology();
    this.replication.start();
    this.#rounds = every(this.#deps.clock, RENEW_MS, () => {
      this.cuts.noteRound();
      this.#deps.calls.forwardingClient.noteRound();
      this.#deps.calls.bus.noteRound(RENEW_MS, this.#detectionMs);
    });
  }

  async stop(): Promise<void> {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    this.#rounds?.cancel();
    await this.#deps.calls.forwardingServer.stop();
    await this.replication.cleanStop.drain();
    await this.replication.stop();
    await Promise.all([this.replication.cleanStop.finish(), this.replication.archiveEnds.finish(ALL_TABLES)]);
    await this.#pool.stop();
    await this.#server.stop();
  }

  /**
   * Resolves when the local replicas have the roles that the newest topology gives them.
   * A new leader must first hear from the slot's other replicas.
   * If they do not answer in time, this resolves without that leader.
   */
  settled(): Promise<void> {
    return this.replication.roles.settled();
  }

  /**
   * Resolves when each reachable peer has sent its initial state, such as its clients' subscriptions.
   * It waits no longer than the failure detection time.
   */
  async greeted(): Promise<void> {
    const { clock, calls } = this.#deps;
    const isAwaited = ({ node, wasTried }: PeerStatus) => !wasTried || calls.bus.awaitsGreeting(node);
    for (let ms = 0; ms < this.#detectionMs && this.peers().some(isAwaited); ms += GREETING_POLL_MS) {
      await delay(clock, GREETING_POLL_MS);
    }
  }

  /** Returns the status of the link to each other node. */
  peers(): readonly PeerStatus[] {
    return this.#pool.status();
  }

  /** Every follower of every slot that this node leads. */
  followerLags(): readonly FollowerLag[] {
    return this.replication.leader.lags();
  }

  /** Reports how far the followers of this node's leaders have acknowledged the log. */
  get followerProgress(): FollowerProgressSource {
    return this.replication.leader;
  }

  /** Returns the status of each follower replica on this node. */
  following(): readonly FollowingStatus[] {
    return this.replication.follower.statuses();
  }

  /** The number of calls that this node has forwarded to peers, and that have no reply yet. */
  get forwardsInFlight(): number {
    return this.#deps.calls.forwardingClient.inFlightCount;
  }

  /** How the forwarded writes whose replies were lost have ended. */
  get doubtCounts(): Readonly<Calls["doubts"]["counts"]> {
    return this.#deps.calls.doubts.counts;
  }

  get #detectionMs(): number {
    return this.#deps.source.current()?.leases?.detectionMs ?? DEFAULT_DETECTION_MS;
  }

  /**
   * Resets a peer's count of unanswered heartbeats. It is called when a heartbeat is skipped because the link is idle.
   * No answer is due then, so forwarding and elections must not treat the peer as silent.
   */
  #endSilence(node: NodeId): void {
    const link = this.#pool.link(node);
    if (link !== undefined) this.#deps.calls.forwardingClient.noteHeard(link);
    this.replication.consensus.blocked.forget(node);
  }

  #applyTopology(): void {
    const topology = this.#deps.source.current();
    if (topology === undefined) return;
    this.#pool.apply(topology);
    for (const node of topology.nodes.values()) {
      if (node.state === "retired") this.#server.disconnect(node.id, "the node is retired");
    }
  }
}

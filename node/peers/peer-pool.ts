/**
 * This node's outgoing links: one to every other node in the topology that is not retired.
 * A broken link is reconnected with backoff and jitter, or at once if the peer's address has changed.
 * The host name is resolved again for each attempt. The pool also measures the packet loss of each link.
 *
 * Invariants
 * - There is at most one link to each node, whether open or still connecting.
 * - There is no link to a node that has left the topology.
 */

import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { type BackoffOptions, backoffMs } from "../base/backoff.ts";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { codeOf } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { CLEAR_TEXT_REFUSAL, leavesMachine } from "../base/network/clear-text.ts";
import { measureRoundTripMs, readTcpCounters } from "../base/network/tcp-counters.ts";
import type { TlsSource } from "../base/tls/credentials.ts";
import { explainFailure } from "../base/tls/failures.ts";
import type { ClusterId, NodeId } from "../meta/ids.ts";
import type { Topology, TopologyNode } from "../meta/topology/topology.ts";
import type { HandlersOf } from "../wire/messages.ts";
import { DialerHandshake } from "./core/handshake.ts";
import type { SharedWindows } from "./core/link-window.ts";
import { LOSS_SAMPLE_MS, LossMeter } from "./core/loss-meter.ts";
import { InboundTable } from "./inbound-table.ts";
import {
  DEFAULT_LINK_LIMITS,
  type ExplainsSilence,
  type OwnMessage,
  PeerLink,
  type PeerLinkEvents,
  type PeerLinkLimits,
} from "./peer-link.ts";
import type { PeerSecret } from "./peer-secret.ts";

export interface PeerIdentity {
  readonly cluster: ClusterId;
  readonly node: NodeId;
}

export interface PeerPoolOptions {
  readonly identity: PeerIdentity;
  readonly limits?: PeerLinkLimits;
  /** Whether links to other machines are refused (base/network/clear-text.ts). */
  readonly isConfined?: boolean;
  /**
   * The delay between attempts to connect. The default grows from 50 ms to 2 s, so that a restarted peer is found quickly and
   * retrying a dead one is cheap.
   */
  readonly backoff?: BackoffOptions;
}

export interface PeerPoolDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly secret: PeerSecret;
  /** A number in [0, 1), for the jitter. */
  readonly random: () => number;
  readonly atTurnEnd: (run: () => void) => void;
  readonly handlers: Omit<HandlersOf<"acceptor", PeerLink>, "pong" | OwnMessage>;
  /** The listeners for link events. They are called in this order. */
  readonly listeners: readonly PeerLinkEvents[];
  /** The credentials for mutual TLS. A peer's certificate must match the dialled host. If undefined, links use plain TCP. */
  readonly tls?: TlsSource | undefined;
  readonly explainsSilence?: ExplainsSilence | undefined;
  readonly windows?: SharedWindows | undefined;
}

/** The state of the link to one peer, for this node's readiness check and for display. */
export interface PeerStatus {
  readonly node: NodeId;
  readonly name: string;
  readonly isLinked: boolean;
  /** Whether at least one attempt to connect has finished, successfully or not. */
  readonly wasTried: boolean;
  /** Why the last link closed, or why the last attempt to connect failed. */
  readonly lastFailure: string | undefined;
  /** The share of packets to the peer that are lost. Undefined unless the link is known to be lossy. */
  readonly lossPercent?: number | undefined;
}

interface Peer {
  node: TopologyNode;
  link: PeerLink | undefined;
  /** The socket of the attempt to connect that is in progress. */
  socket: Socket | undefined;
  /** The socket of `link`, or of the last link. */
  linkSocket: Socket | undefined;
  readonly loss: LossMeter;
  timer: Timer | undefined;
  attempts: number;
  wasTried: boolean;
  lastFailure: string | undefined;
  /** The last failure that was logged since the link was last open. It prevents duplicate log lines. */
  logged: string | undefined;
}

/** The grace period after startup in which a peer's closed port or unknown name causes no warning. The peer may be starting too. */
const START_MS = 15_000;
const NOT_THERE_YET: readonly unknown[] = ["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN"];

const DEFAULT_BACKOFF: BackoffOptions = { initialMs: 50, maxMs: 2000 };
const CONNECT_MS = 3000;
const TIMED_OUT = "ETIMEDOUT";

export class PeerPool implements Service {
  readonly #options: PeerPoolOptions;
  readonly #deps: PeerPoolDeps;
  readonly #inbound: InboundTable<PeerLink>;
  readonly #peers = new Map<NodeId, Peer>();
  #isRunning = false;
  #startedMs = 0;
  #lossTimer: Timer | undefined;

  constructor(options: PeerPoolOptions, deps: PeerPoolDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#inbound = new InboundTable("acceptor", { ...deps.handlers, ...PeerLink.handlers, pong: () => {} });
  }

  async start(): Promise<void> {
    this.#isRunning = true;
    this.#startedMs = this.#deps.clock.monotonicMs();
    this.#lossTimer = every(this.#deps.clock, LOSS_SAMPLE_MS, () => this.#measureLoss());
    for (const peer of this.#peers.values()) this.#dial(peer);
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    this.#lossTimer?.cancel();
    for (const peer of this.#peers.values()) this.#hangUp(peer, "this node is shutting down");
  }

  /** Dials the nodes of a new topology and hangs up on those that are gone or retired. */
  apply(topology: Topology): void {
    for (const peer of [...this.#peers.values()]) {
      const node = topology.nodes.get(peer.node.id);
      if (node !== undefined && node.state !== "retired") continue;
      this.#peers.delete(peer.node.id);
      this.#hangUp(peer, "the node left the cluster");
    }
    for (const node of topology.nodes.values()) {
      if (node.id === this.#options.identity.node || node.state === "retired") continue;
      const peer = this.#peers.get(node.id);
      if (peer === undefined) this.#add(node);
      else this.#update(peer, node);
    }
  }

  /** Dials the node now instead of waiting out the backoff. Call it when the node is known to be up again. */
  dialNow(node: NodeId): void {
    const peer = this.#peers.get(node);
    if (!this.#isRunning || peer === undefined || peer.link !== undefined || peer.socket !== undefined) return;
    peer.timer?.cancel();
    peer.attempts = 0;
    this.#dial(peer);
  }

  /** The open link to a node, if there is one. */
  link(node: NodeId): PeerLink | undefined {
    const link = this.#peers.get(node)?.link;
    return link?.isOpen ? link : undefined;
  }

  status(): readonly PeerStatus[] {
    return [...this.#peers.values()].map((peer) => ({
      node: peer.node.id,
      name: peer.node.name,
      isLinked: peer.link?.isOpen ?? false,
      wasTried: peer.wasTried,
      lastFailure: peer.lastFailure,
      lossPercent: peer.loss.lossPercent,
    }));
  }

  #measureLoss(): void {
    for (const { node, link, linkSocket, loss } of this.#peers.values()) {
      loss.take(link && linkSocket && readTcpCounters(linkSocket));
      if (!loss.needsRoundTrip) continue;
      // Use the HTTP port, because the peer port would log a connection that ends without a handshake.
      void measureRoundTripMs({ host: node.host, port: node.httpPort }, this.#deps.clock).then((roundTripMs) => {
        if (roundTripMs !== undefined) loss.noteRoundTrip(roundTripMs);
      });
    }
  }

  #add(node: TopologyNode): void {
    const peer: Peer = {
      node,
      link: undefined,
      socket: undefined,
      linkSocket: undefined,
      loss: new LossMeter(),
      timer: undefined,
      attempts: 0,
      wasTried: false,
      lastFailure: undefined,
      logged: undefined,
    };
    this.#peers.set(node.id, peer);
    if (this.#isRunning) this.#dial(peer);
  }

  #update(peer: Peer, node: TopologyNode): void {
    const hasMoved = peer.node.host !== node.host || peer.node.peerPort !== node.peerPort;
    peer.node = node;
    if (!hasMoved || peer.link?.isOpen || !this.#isRunning) return;
    this.#hangUp(peer, "the node has a new address");
    peer.attempts = 0;
    this.#dial(peer);
  }

  #dial(peer: Peer): void {
    const { clock } = this.#deps;
    const { host, peerPort: port } = peer.node;
    peer.timer = undefined;
    const socket = this.#connect(host, port);
    peer.socket = socket;
    const fail = (reason: string, code?: string) => {
      if (peer.socket !== socket) return;
      peer.socket = undefined;
      peer.timer?.cancel();
      socket.destroy();
      this.#failed(peer, reason, code);
    };
    peer.timer = clock.after(CONNECT_MS, () => fail("the connection attempt timed out", TIMED_OUT));
    socket.on("error", (error) => fail(explainFailure(error), codeOf(error)));
    socket.once(this.#deps.tls === undefined ? "connect" : "secureConnect", () => {
      if (this.#options.isConfined && leavesMachine(socket)) fail(CLEAR_TEXT_REFUSAL);
      if (peer.socket !== socket) return;
      peer.timer?.cancel();
      peer.socket = undefined;
      this.#connected(peer, socket);
    });
  }

  #connect(host: string, port: number): Socket {
    const { tls } = this.#deps;
    if (tls === undefined) return connect({ host, port });
    const secureContext = tls.current.context;
    // SNI does not allow IP addresses (RFC 6066). The certificate is still checked against the address.
    return connectTls({ host, port, secureContext, ...(isIP(host) === 0 ? { servername: host } : {}) });
  }

  #connected(peer: Peer, socket: Socket): void {
    const { identity, limits = DEFAULT_LINK_LIMITS } = this.#options;
    const { clock, atTurnEnd, secret, listeners } = this.#deps;
    const handshake = new DialerHandshake({
      ...identity,
      nonce: secret.nonce(),
      hmac: secret.hmac,
      meant: peer.node.id,
    });
    const events: PeerLinkEvents = {
      onOpen: (link) => {
        peer.wasTried = true;
        peer.attempts = 0;
        peer.lastFailure = undefined;
        peer.logged = undefined;
        this.#deps.logger.info({ peer: peer.node.name, node: peer.node.id }, "linked to peer");
        for (const listener of listeners) listener.onOpen?.(link);
      },
      onDrain: (link) => {
        for (const listener of listeners) listener.onDrain?.(link);
      },
      onClose: (link, reason) => {
        if (link.peer !== undefined) for (const listener of listeners) listener.onClose(link, reason);
        if (peer.link !== link) return;
        peer.link = undefined;
        this.#failed(peer, reason);
      },
    };
    const link = new PeerLink({
      role: "dialer",
      socket,
      handshake,
      inbound: this.#inbound,
      limits,
      events,
      clock,
      atTurnEnd,
      explainsSilence: this.#deps.explainsSilence,
      windows: this.#deps.windows,
    });
    peer.link = link;
    peer.linkSocket = socket;
    peer.loss.noteConnection();
    link.start();
  }

  #failed(peer: Peer, reason: string, code?: string): void {
    peer.wasTried = true;
    if (!this.#isRunning || this.#peers.get(peer.node.id) !== peer) return;
    peer.lastFailure = reason;
    this.#logFailure(peer, reason, code);
    // An attempt that timed out has already waited. A further pause would only delay the link's return after a cut.
    const attempt = code === TIMED_OUT ? 0 : peer.attempts++;
    const waitMs = backoffMs(this.#options.backoff ?? DEFAULT_BACKOFF, attempt, this.#deps.random());
    peer.timer = this.#deps.clock.after(waitMs, () => this.#dial(peer));
  }

  /** Logs a failure unless it repeats the previous one. During START_MS, a peer that is not listening yet is logged only as info. */
  #logFailure(peer: Peer, reason: string, code: string | undefined): void {
    const { clock, logger } = this.#deps;
    const isAwaited = NOT_THERE_YET.includes(code) && clock.monotonicMs() < this.#startedMs + START_MS;
    const text = isAwaited ? "waiting for a peer" : "no link to peer";
    const logged = isAwaited ? text : reason;
    if (peer.logged === logged) return;
    peer.logged = logged;
    logger[isAwaited ? "info" : "warn"]({ peer: peer.node.name, node: peer.node.id, reason }, text);
  }

  #hangUp(peer: Peer, reason: string): void {
    peer.timer?.cancel();
    peer.timer = undefined;
    peer.socket?.destroy();
    peer.socket = undefined;
    const link = peer.link;
    peer.link = undefined;
    link?.close(reason);
  }
}

/**
 * Accepts and authenticates incoming links from other nodes.
 * - With TLS, a peer without a certificate from the cluster's CA is refused in the handshake, and is sent the reason.
 * - A peer's new link replaces its old one. Peers open only one link each, so the old one must be half-open.
 * - Connections are refused beyond MAX_UNPROVED unauthenticated links, or MAX_LINKS links in total.
 */

import { createServer, type Server, type Socket } from "node:net";
import type { Clock } from "../base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { CLEAR_TEXT_REFUSAL, leavesMachine } from "../base/network/clear-text.ts";
import { hostPort, socketAddress } from "../base/network/host-port.ts";
import { TlsAcceptor } from "../base/tls/acceptor.ts";
import type { TlsSource } from "../base/tls/credentials.ts";
import type { NodeId } from "../meta/ids.ts";
import type { HandlersOf } from "../wire/messages.ts";
import { AcceptorHandshake } from "./core/handshake.ts";
import type { SharedWindows } from "./core/link-window.ts";
import { InboundTable } from "./inbound-table.ts";
import {
  DEFAULT_LINK_LIMITS,
  type ExplainsSilence,
  type OwnMessage,
  PeerLink,
  type PeerLinkEvents,
  type PeerLinkLimits,
} from "./peer-link.ts";
import type { PeerIdentity } from "./peer-pool.ts";
import type { PeerSecret } from "./peer-secret.ts";

export interface PeerServerOptions {
  readonly identity: PeerIdentity;
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly limits?: PeerLinkLimits;
  /** Whether links from other machines are refused (base/network/clear-text.ts). */
  readonly isConfined?: boolean;
}

export interface PeerServerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly secret: PeerSecret;
  readonly isRetired: (node: NodeId) => boolean;
  readonly atTurnEnd: (run: () => void) => void;
  readonly handlers: Omit<HandlersOf<"dialer", PeerLink>, "ping" | OwnMessage>;
  /** The listeners for link events. They are called in this order. */
  readonly listeners: readonly PeerLinkEvents[];
  /** The credentials for mutual TLS. If undefined, links use plain TCP. */
  readonly tls?: TlsSource | undefined;
  readonly explainsSilence?: ExplainsSilence | undefined;
  readonly windows?: SharedWindows | undefined;
}

/**
 * The limit on incoming links: four times the number of nodes in the largest cluster.
 * A node needs only one, but may reconnect before its old link is detected as dead.
 */
const MAX_LINKS = 1024;
/** The limit on unauthenticated connections. Each lasts at most until the handshake timeout. */
const MAX_UNPROVED = 256;

export class PeerServer implements Service {
  readonly #options: PeerServerOptions;
  readonly #deps: PeerServerDeps;
  readonly #inbound: InboundTable<PeerLink>;
  readonly #links = new Set<PeerLink>();
  readonly #byNode = new Map<NodeId, PeerLink>();
  #server: Server | undefined;
  #acceptor: TlsAcceptor | undefined;
  #isStopping = false;

  constructor(options: PeerServerOptions, deps: PeerServerDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#inbound = new InboundTable("dialer", {
      ...deps.handlers,
      ...PeerLink.handlers,
      ping: (link) => link.sendUrgent("pong", 0, {}),
    });
  }

  /** The port that is listened on. */
  get port(): number {
    const address = this.#server?.address();
    return typeof address === "object" && address !== null ? address.port : this.#options.port;
  }

  /** @throws OperatingError PeerPortUnavailable when the port cannot be listened on. */
  async start(): Promise<void> {
    const { host, port } = this.#options;
    const { tls, logger } = this.#deps;
    const server = createServer((socket) => this.#accept(socket));
    this.#server = server;
    this.#acceptor =
      tls &&
      new TlsAcceptor(tls, {
        onSecure: (socket, refusal) => this.#greet(socket, refusal?.text),
        onFailed: (from, reason) => logger.warn({ from, reason }, "refused a peer connection"),
      });
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    server.once("error", reject);
    server.listen({ host, port }, resolve);
    try {
      await promise;
    } catch (cause) {
      this.#server = undefined;
      const why = codeOf(cause) === "EADDRINUSE" ? "another process uses it" : messageOf(cause);
      throw new OperatingError(
        "PeerPortUnavailable",
        `cannot listen for peers on ${hostPort(host, port)}: ${why}; stop the other process or choose another peer port`,
        { data: { host, port }, cause },
      );
    }
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    const server = this.#server;
    this.#server = undefined;
    this.#acceptor?.close();
    for (const link of [...this.#links]) link.close("this node is shutting down");
    if (server === undefined) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    server.close(() => resolve());
    await promise;
  }

  /** Ends the link of a node that the topology has retired. */
  disconnect(node: NodeId, reason: string): void {
    this.#byNode.get(node)?.close(reason);
  }

  /** The number of nodes that have an open link to this server. */
  get linkCount(): number {
    return this.#byNode.size;
  }

  /** See `PeerLink.hasBulkWaiting`. */
  get hasBulkWaiting(): boolean {
    return this.#byNode.values().some((link) => link.hasBulkWaiting);
  }

  #accept(socket: Socket): void {
    const acceptor = this.#acceptor;
    const unprovedCount = this.#links.size - this.#byNode.size + (acceptor?.pendingCount ?? 0);
    if (unprovedCount >= MAX_UNPROVED) socket.destroy();
    else if (this.#options.isConfined && leavesMachine(socket)) {
      const from = socketAddress(socket.remoteAddress, socket.remotePort);
      this.#deps.logger.warn({ from, reason: CLEAR_TEXT_REFUSAL }, "refused a peer connection");
      socket.destroy();
    } else if (acceptor === undefined) this.#greet(socket, undefined);
    else acceptor.accept(socket);
  }

  /**
   * Creates a link on an accepted socket, and starts the peer handshake.
   * @param badCertificate Why the peer's TLS certificate is unacceptable, or undefined.
   */
  #greet(socket: Socket, badCertificate: string | undefined): void {
    const { identity, limits = DEFAULT_LINK_LIMITS } = this.#options;
    const { clock, secret, isRetired, atTurnEnd } = this.#deps;
    const refuseAll = this.#isStopping ? "stopping" : this.#links.size >= MAX_LINKS ? "busy" : undefined;
    const handshake = new AcceptorHandshake({
      ...identity,
      nonce: secret.nonce(),
      hmac: secret.hmac,
      otherHmacs: secret.others,
      isRetired,
      refuseAll,
      badCertificate,
    });
    const from = socketAddress(socket.remoteAddress, socket.remotePort);
    const link = new PeerLink({
      role: "acceptor",
      socket,
      handshake,
      inbound: this.#inbound,
      limits,
      clock,
      atTurnEnd,
      explainsSilence: this.#deps.explainsSilence,
      windows: this.#deps.windows,
      events: this.#eventsOf(from),
    });
    this.#links.add(link);
    link.start();
  }

  #eventsOf(from: string): PeerLinkEvents {
    const { listeners, logger } = this.#deps;
    return {
      onOpen: (link) => {
        const node = link.peer as NodeId;
        const older = this.#byNode.get(node);
        this.#byNode.set(node, link);
        older?.close("the peer has made a newer link");
        for (const listener of listeners) listener.onOpen?.(link);
      },
      onDrain: (link) => {
        for (const listener of listeners) listener.onDrain?.(link);
      },
      onClose: (link, reason) => {
        this.#links.delete(link);
        if (link.peer === undefined) {
          logger.warn({ from, reason }, "refused a peer connection");
          return;
        }
        if (this.#byNode.get(link.peer) === link) this.#byNode.delete(link.peer);
        if (!this.#isStopping) logger.warn({ node: link.peer, from, reason }, "a peer's link has ended");
        for (const listener of listeners) listener.onClose(link, reason);
      },
    };
  }
}

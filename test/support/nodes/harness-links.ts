/** Real peer links over loopback between the nodes of a `Harness`, with methods to observe, delay and break them. */

import type { TlsSource } from "../../../node/base/tls/credentials.ts";
import type { Calls } from "../../../node/calls/calls.ts";
import type { PeerLink, PeerLinkLimits } from "../../../node/peers/peer-link.ts";
import type { Forward } from "../../../node/wire/forwarding/forward.ts";
import type { ForwardRun } from "../../../node/wire/forwarding/forward-run.ts";
import { PeerNode } from "../replication/peer-node.ts";

export interface HarnessLinkOptions {
  readonly limits?: Partial<PeerLinkLimits>;
  readonly tls?: TlsSource | undefined;
}

export class HarnessLinks {
  /** The names of the forwarded commands that the nodes have received. */
  arrived: string[] = [];
  /** How many LaneWatch messages have arrived at peers. */
  watchCount = 0;
  /** Intercepts each forwarded request before the receiving node handles it. The node gets the message that this returns. */
  onRequest: (<M extends Forward | ForwardRun>(message: M) => M) | undefined;
  readonly peers: PeerNode[] = [];

  async start(nodes: readonly Calls[], options: HarnessLinkOptions = {}): Promise<void> {
    const limits = { maxSilentIntervals: 1000, ...options.limits };
    for (const [index, calls] of nodes.entries()) {
      const { forward, forwardRun, laneWatch } = calls.forwardingServer.handlers;
      const peer = new PeerNode({
        ...options,
        number: index + 1,
        limits,
        calls,
        handlers: {
          forward: (link, id, message) => forward(link, id, this.#note(message, message.commands.length)),
          forwardRun: (link, id, message) => forwardRun(link, id, this.#note(message, message.count)),
          laneWatch: (link, id, message) => {
            this.watchCount++;
            laneWatch(link, id, message);
          },
        },
      });
      this.peers.push(peer);
      await peer.start();
    }
    await this.connect();
  }

  async stop(): Promise<void> {
    await Promise.all(this.peers.map((peer) => peer.stop()));
  }

  /** Resolves when each node has a link to every other. */
  async connect(): Promise<void> {
    for (const peer of this.peers) peer.knows(this.peers.map(({ number, server }) => ({ number, port: server.port })));
    for (const peer of this.peers) for (const other of this.peers) if (other !== peer) await peer.linked(other);
  }

  /** Breaks all links, and prevents reconnection until `connect` is called. */
  disconnect(): void {
    for (const peer of this.peers) peer.knows([]);
    this.cut();
  }

  /** Breaks all links. The nodes reconnect by themselves. */
  cut(): void {
    for (const link of this.#links()) link.close("cut by the test");
  }

  /** Holds back all requests, or all replies, on the open links. Returns a function that lets them through. */
  hold(what: "requests" | "answers"): () => void {
    const held = this.#links().filter(({ role }) => role === (what === "requests" ? "acceptor" : "dialer"));
    for (const link of held) link.hold();
    return () => {
      for (const link of held) link.release();
    };
  }

  #links(): PeerLink[] {
    return this.peers.flatMap(({ links }) => [...links]);
  }

  #note<M extends Forward | ForwardRun>(message: M, count: number): M {
    this.arrived.push(...message.commands.slice(0, count).map((argv) => argv.text(0)));
    return this.onRequest?.(message) ?? message;
  }
}

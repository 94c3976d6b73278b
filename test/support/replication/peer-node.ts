/** Runs several nodes in one process, connected by real sockets on 127.0.0.1, for tests of peer links and their protocols. */

import type { Argv } from "../../../node/base/argv.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { type Logger, silentLogger } from "../../../node/base/log.ts";
import type { TlsSource } from "../../../node/base/tls/credentials.ts";
import type { Calls } from "../../../node/calls/calls.ts";
import type { ClusterId, NodeId } from "../../../node/meta/ids.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import {
  DEFAULT_LINK_LIMITS,
  type ExplainsSilence,
  type PeerLink,
  type PeerLinkEvents,
  type PeerLinkLimits,
} from "../../../node/peers/peer-link.ts";
import { PeerPool } from "../../../node/peers/peer-pool.ts";
import { createPeerSecret } from "../../../node/peers/peer-secret.ts";
import { PeerServer } from "../../../node/peers/peer-server.ts";
import { topologyWith } from "../nodes/scripted-topology.ts";
import { askedCall, createCalls } from "../nodes/test-calls.ts";
import { CLUSTER, nodeIdOf, PEER_SECRET, topologyNode } from "../topology-arbitrary.ts";
import { waitFor } from "../wait-for.ts";

const ignore = (): void => {};

/** No-op handlers for the messages that a dialing node receives, so that a test only has to handle those that it checks. */
export const IGNORED_BY_DIALER = {
  heartbeatReply: ignore,
  voteAnswer: ignore,
  leading: ignore,
  streamGrantAsk: ignore,
  commits: ignore,
  fsyncAsk: ignore,
  laterTerm: ignore,
  unexecuted: ignore,
  logMark: ignore,
  logLost: ignore,
  positionsAnswer: ignore,
  historyAnswer: ignore,
  applied: ignore,
  warmRecords: ignore,
  busAnswer: ignore,
  busBack: ignore,
  goodbye: ignore,
  popOffer: ignore,
  archiveEnding: ignore,
  binlogSync: ignore,
  binlogSyncRefused: ignore,
  finalPositionsKept: ignore,
  binlogSyncProbe: ignore,
  snapshotBegin: ignore,
  snapshotChunk: ignore,
  snapshotEnd: ignore,
  snapshotOffer: ignore,
  archiveEntries: ignore,
  standbyDone: ignore,
  standbyStatus: ignore,
  standbyConfirmed: ignore,
  standbyRetimed: ignore,
  standbyRefused: ignore,
  snapshotAbort: ignore,
};

export const IGNORED_BY_ACCEPTOR = {
  unexecutedAsk: ignore,
  heartbeat: ignore,
  voteAsk: ignore,
  outranked: ignore,
  streamGrant: ignore,
  logMark: ignore,
  logLost: ignore,
  positionsAsk: ignore,
  historyAsk: ignore,
  applyAsk: ignore,
  warmAnswer: ignore,
  stopping: ignore,
  finalPositions: ignore,
  busMessage: ignore,
  goodbyeReply: ignore,
  outputLimit: ignore,
  popAnswer: ignore,
  cancelReads: ignore,
  binlogSyncOpen: ignore,
  binlogSyncAck: ignore,
  binlogSyncClose: ignore,
  binlogSyncProbeAsk: ignore,
  snapshotAbort: ignore,
  snapshotAck: ignore,
  snapshotWants: ignore,
  archiveFetch: ignore,
  archiveCopy: ignore,
  archiveKeep: ignore,
  archiveHold: ignore,
  archiveRelease: ignore,
  standbyStatusAsk: ignore,
  standbyClaim: ignore,
  standbyStage: ignore,
  standbyApply: ignore,
  standbyDiscard: ignore,
  standbySeal: ignore,
  standbyRetime: ignore,
  standbyConfirm: ignore,
  standbyCopyBegin: ignore,
  standbyCopyChunk: ignore,
  standbyCopyEnd: ignore,
  standbyCopyAbort: ignore,
};

export interface PeerNodeOptions {
  readonly number: number;
  /** The peer port to listen on. The default is any free port. */
  readonly port?: number;
  readonly secret?: string;
  readonly cluster?: ClusterId;
  /** The component that forwards commands and executes those of peers. The default has no slots. */
  readonly calls?: Calls;
  /** Message handlers that override those of `calls.forwardingServer`. */
  readonly handlers?: Partial<Calls["forwardingServer"]["handlers"]>;
  readonly limits?: Partial<PeerLinkLimits>;
  readonly clock?: Clock;
  readonly logger?: Logger;
  readonly isRetired?: (node: NodeId) => boolean;
  readonly explainsSilence?: ExplainsSilence;
  /** The TLS credentials of the links. Without them, the links use plain TCP. */
  readonly tls?: TlsSource | undefined;
}

export class PeerNode implements PeerLinkEvents {
  readonly id: NodeId;
  readonly number: number;
  readonly server: PeerServer;
  readonly pool: PeerPool;
  readonly calls: Calls;
  /** The open links, both dialed and accepted. */
  readonly links = new Set<PeerLink>();
  /** The close reason of each link that has ended, whether it was dialed or accepted. */
  readonly closed: string[] = [];
  /** How often a congested link has drained, and so could send again. */
  drainCount = 0;

  constructor(options: PeerNodeOptions) {
    this.number = options.number;
    this.id = nodeIdOf(options.number);
    const identity = { cluster: options.cluster ?? CLUSTER, node: this.id };
    const clock = options.clock ?? new SystemClock();
    const logger = options.logger ?? silentLogger;
    const secret = createPeerSecret(options.secret ?? PEER_SECRET);
    const { tls, explainsSilence } = options;
    const limits = { ...DEFAULT_LINK_LIMITS, ...options.limits };
    this.calls = options.calls ?? createCalls();
    const { forwardingClient, forwardingServer, bus } = this.calls;
    this.server = new PeerServer(
      { identity, host: "127.0.0.1", port: options.port ?? 0, limits },
      {
        clock,
        logger,
        secret,
        tls,
        explainsSilence,
        isRetired: options.isRetired ?? (() => false),
        atTurnEnd: queueMicrotask,
        handlers: {
          ...IGNORED_BY_ACCEPTOR,
          ...forwardingServer.handlers,
          ...bus.accepted.handlers,
          ...options.handlers,
        },
        listeners: [forwardingServer, bus.accepted, this],
      },
    );
    this.pool = new PeerPool(
      { identity, limits, backoff: { initialMs: 5, maxMs: 20 } },
      {
        clock,
        logger,
        secret,
        tls,
        explainsSilence,
        random: () => 0.5,
        atTurnEnd: setImmediate,
        handlers: { ...IGNORED_BY_DIALER, ...forwardingClient.handlers, ...bus.dialled.handlers },
        listeners: [this, forwardingClient, bus.dialled],
      },
    );
  }

  /**
   * Forwards a command for slot 0 of table 1 to the node.
   * Returns the reply's text, "refused" or "lost". Returns "unsent" if there is no link to the node.
   */
  ask(node: NodeId, argv: Argv): Promise<string> {
    const peer = this.calls.forwardingClient.find(node);
    return new Promise((resolve) => (peer === undefined ? resolve("unsent") : peer.send(askedCall(argv, resolve))));
  }

  onOpen(link: PeerLink): void {
    this.links.add(link);
  }
  onDrain(): void {
    this.drainCount++;
  }
  onClose(link: PeerLink, reason: string): void {
    this.links.delete(link);
    this.closed.push(reason);
  }

  async start(): Promise<void> {
    await this.server.start();
    await this.pool.start();
  }

  async stop(): Promise<void> {
    await this.pool.stop();
    await this.server.stop();
  }

  /** Makes this node dial the given peers, and forget all others. */
  knows(peers: readonly { readonly number: number; readonly port: number }[], epoch = 1): void {
    this.pool.apply(topologyOf(peers, epoch));
  }

  async linked(to: PeerNode): Promise<PeerLink> {
    return await waitFor(() => this.pool.link(to.id), { what: `a link from ${this.number} to ${to.number}` });
  }
}

export function topologyOf(peers: readonly { readonly number: number; readonly port: number }[], epoch = 1): Topology {
  const nodes = new Map(peers.map(({ number, port }) => [nodeIdOf(number), topologyNode(number, { peerPort: port })]));
  return topologyWith({ epoch, nodes });
}

/** Returns handlers that immediately reply to each forwarded command with the result of `answer`. */
export function answering(answer: (argv: Argv) => Buffer): NonNullable<PeerNodeOptions["handlers"]> {
  return {
    forward: (link, id, { commands }) => {
      const buf = answer(commands[0] as Argv);
      link.send("forwardReply", id, { kind: "reply", buf, start: 0, end: buf.length });
    },
    forwardRun: (link, id, { commands, count }) => {
      for (let first = 0; first < count; first++) {
        const buf = answer(commands[first] as Argv);
        link.send("forwardRunReply", id, { first, count: 1, epoch: 1, lengths: [buf.length], buf, start: 0 });
      }
    },
  };
}

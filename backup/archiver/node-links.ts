/**
 * The archiver's requests to nodes, over the links that it dials. A request fails with an OperatingError when its link is missing
 * or closes, or when the node stays silent.
 * Only a few requests run on a node at once, so that they cannot overload it.
 */

import type { Clock } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import type { Channel } from "../../node/replication/channel.ts";
import { Gate } from "../../node/replication/gate.ts";
import type { HandlersOf } from "../../node/wire/messages.ts";
import {
  ALL_TABLES,
  type ArchiveCopy,
  type ArchiveEnding,
  type ArchiveEntries,
  type ArchiveFetch,
  type ArchiveKeep,
} from "../../node/wire/replication/archive.ts";
import type { SnapshotAbort, SnapshotBegin, SnapshotChunk, SnapshotEnd } from "../../node/wire/replication/snapshot.ts";
import { defaultHandlers, linkMissing, type Replies, RequestLink } from "./request-link.ts";

const REQUESTS_PER_NODE = 2;

export type CopyMessage =
  | { readonly kind: "begin"; readonly begin: SnapshotBegin }
  | { readonly kind: "chunk"; readonly chunk: SnapshotChunk }
  | { readonly kind: "end"; readonly end: SnapshotEnd };

type Reply = CopyMessage | { readonly kind: "entries"; readonly entries: ArchiveEntries };

class Link extends RequestLink<Reply> {
  readonly fetches = new Gate(REQUESTS_PER_NODE);
  readonly copies = new Gate(REQUESTS_PER_NODE);
  isStopping = false;
}

/** A node's notice that it acknowledges no more writes to `table`, which may be ALL_TABLES. The node now waits for the archiver. */
export interface NodeEnding {
  readonly node: NodeId;
  readonly table: number;
  /** Notifies the node that the archiver is still reading. */
  readonly hold: () => void;
  readonly release: () => void;
}

export class NodeLinks {
  /**
   * The number of links opened so far. Callers watch it to detect a reconnection.
   * A reconnected node may have restarted, and must be told again which log entries to keep.
   */
  openedCount = 0;
  onEnding: (ending: NodeEnding) => void = ({ release }) => release();
  readonly #clock: Clock;
  readonly #explain: (node: NodeId) => string | undefined;
  readonly #links = new Map<NodeId, Link>();
  /** For each node, the value that `openedCount` had when the node's newest link was opened. */
  readonly #openings = new Map<NodeId, number>();

  /** @param explain says why there is no link to a node. */
  constructor(clock: Clock, explain: (node: NodeId) => string | undefined) {
    this.#clock = clock;
    this.#explain = explain;
  }

  readonly handlers: HandlersOf<"acceptor", Channel> = {
    ...defaultHandlers(),
    archiveEntries: (channel, id, entries) => this.#replies(channel, id)?.push({ kind: "entries", entries }),
    snapshotBegin: (channel, id, begin) => this.#replies(channel, id)?.push({ kind: "begin", begin }),
    snapshotChunk: (channel, id, chunk) => this.#replies(channel, id)?.push({ kind: "chunk", chunk }),
    snapshotEnd: (channel, id, end) => this.#replies(channel, id)?.push({ kind: "end", end }),
    snapshotAbort: (channel, id, { text }: SnapshotAbort) =>
      this.#replies(channel, id)?.fail(new OperatingError("CopyRefused", text)),
    archiveEnding: (channel, id, notice) => this.#noteEnding(channel, id, notice),
  };

  onOpen(channel: Channel): void {
    this.#links.set(channel.peer as NodeId, new Link(channel));
    this.#openings.set(channel.peer as NodeId, ++this.openedCount);
    channel.send("archiveHold", 0, {});
  }

  onClose(channel: Channel): void {
    const link = this.#links.get(channel.peer as NodeId);
    if (link?.channel !== channel) return;
    this.#links.delete(channel.peer as NodeId);
    link.failAll();
  }

  get linkedNodes(): ReadonlySet<NodeId> {
    return new Set(this.#links.keys());
  }

  get hasStoppingNode(): boolean {
    return this.#links.values().some(({ isStopping }) => isStopping);
  }

  isLinked(node: NodeId): boolean {
    return this.#links.has(node);
  }

  /** Whether a link to the node was opened since `openedCount` had this value. */
  wasOpenedAfter(node: NodeId, openedCount: number): boolean {
    return (this.#openings.get(node) ?? 0) > openedCount;
  }

  async fetch(node: NodeId, ask: ArchiveFetch, signal: AbortSignal): Promise<ArchiveEntries> {
    const link = this.#link(node);
    return await link.fetches.run(() =>
      link.request(async (id, replies) => {
        link.channel.send("archiveFetch", id, ask);
        const reply = await replies.next(this.#clock);
        if (reply.kind === "entries" && reply.entries.slots.length > 0) return reply.entries;
        throw new OperatingError("BadEntries", "it answered a request for log entries with something else");
      }, signal),
    );
  }

  /**
   * Requests a slot's snapshot from the node, and passes each of its messages to `take`.
   * A chunk is acknowledged only after `take` has resolved, which throttles the node.
   */
  async copy(
    node: NodeId,
    ask: ArchiveCopy,
    { take, signal }: { take(message: CopyMessage): Promise<void>; readonly signal: AbortSignal },
  ): Promise<void> {
    const link = this.#link(node);
    const { channel } = link;
    const receive = async (id: number, replies: Replies<Reply>): Promise<void> => {
      channel.send("archiveCopy", id, ask);
      try {
        for (let isEnd = false; !isEnd;) {
          const reply = await replies.next(this.#clock);
          if (reply.kind !== "entries") await take(reply);
          if (reply.kind === "chunk") channel.send("snapshotAck", id, { chunkCount: reply.chunk.number + 1 });
          isEnd = reply.kind === "end";
        }
      } catch (error) {
        channel.send("snapshotAbort", id, { text: "the archiver gave up this copy" });
        throw error;
      }
    };
    await link.copies.run(() => link.request(receive, signal));
  }

  /** Notifies the node which log entries to keep. The message is dropped if there is no link. */
  keep(node: NodeId, keep: ArchiveKeep): void {
    this.#links.get(node)?.channel.send("archiveKeep", 0, keep);
  }

  #noteEnding(channel: Channel, id: number, { table, isFinal }: ArchiveEnding): void {
    const node = channel.peer as NodeId;
    const link = this.#links.get(node);
    if (link?.channel !== channel) return;
    link.isStopping ||= table === ALL_TABLES;
    const hold = (): void => channel.send("archiveHold", 0, {});
    if (isFinal) this.onEnding({ node, table, hold, release: () => channel.send("archiveRelease", id, {}) });
  }

  #link(node: NodeId): Link {
    const link = this.#links.get(node);
    if (link === undefined) throw linkMissing(this.#explain(node));
    return link;
  }

  #replies(channel: Channel, id: number): Replies<Reply> | undefined {
    const link = this.#links.get(channel.peer as NodeId);
    return link?.channel === channel ? link.repliesTo(id) : undefined;
  }
}

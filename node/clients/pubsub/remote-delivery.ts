/**
 * Sends pub/sub messages to the nodes that have subscribers for them.
 * Each node gets a turn's messages in one frame, before the turn's replies are sent.
 *
 * If a node lags, a client's PUBLISH waits for it. Keyspace events and messages from scripts cannot wait, so they are queued.
 * Each table gets a share of that queue, and its messages beyond the share are dropped.
 * This keeps one table from overflowing the cluster bus, which would drop the messages of all tables.
 * A node closes its subscribers that have lost a message in either way. Messages for a node without a link are lost silently.
 */

import { SharedLimit } from "../../base/shared-limit.ts";
import type { Bus, Topic } from "../../calls/bus.ts";
import { NO_DEPENDENCY } from "../../calls/replies/dependencies.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { Publication } from "../../shard/changes/announcer.ts";
import { type LossNotice, publicationsCodec, type SentPublication } from "../../wire/bus/pubsub.ts";
import type { Audience } from "./audience.ts";
import { LossNotices } from "./loss-notices.ts";

/** A frame that reaches this size is sent at once, instead of at the end of the turn. */
const FRAME_BYTES = 256 * 1024;
/** The overhead counted for each publication, in addition to its names and message. */
const HEADER_BYTES = 16;
/** The limit on unconfirmed bytes that all tables together may send to a lagging node. */
const MAX_QUEUED_BYTES = 32 * 1024 * 1024;
/**
 * A PUBLISH to a lagging node waits only once its own table has queued this much for that node.
 * Otherwise a quiet table could be blocked for long by lag that other tables cause.
 */
const UNWAITED_BYTES = 256 * 1024;
/** The overhead counted for each frame: its header, and the confirmation request that follows it. */
const FRAME_OVERHEAD_BYTES = 128;

interface Frame {
  readonly publications: (SentPublication & { readonly patterns: string[] })[];
  /** The audiences that get any of `publications`. */
  readonly audiences: Set<Audience>;
  sizeBytes: number;
  /**
   * The message that was last added to `publications`.
   * It keeps a message that matches several patterns or channels from being added twice.
   */
  last: Publication | undefined;
  /** The bytes that each table added to this frame while the destination node was lagging. */
  queuedBytes?: Map<TableId, number>;
}

/** Handles what other nodes send to this node's subscribers. */
interface Receiver {
  readonly take: (sent: readonly SentPublication[]) => void;
  readonly close: (notice: LossNotice) => void;
}

export class RemoteDelivery {
  /** The number of messages that were dropped because their destination node was lagging too far behind. */
  droppedCount = 0;
  readonly #bus: Bus;
  readonly #turn: Turn;
  readonly #topic: Topic<readonly SentPublication[]>;
  readonly #notices: LossNotices;
  readonly #frames = new Map<NodeId, Frame>();
  readonly #queues = new Map<NodeId, SharedLimit>();
  #isDue = false;

  constructor(deps: { readonly bus: Bus; readonly turn: Turn }, { take, close }: Receiver) {
    this.#bus = deps.bus;
    this.#turn = deps.turn;
    this.#topic = deps.bus.open("publications", publicationsCodec, { take: (_from, sent) => take(sent) });
    this.#notices = new LossNotices(deps.bus, close);
  }

  /**
   * Queues a message for every other node that has subscribers in `audiences`.
   * @param table The publishing table. For a keyspace event, the subscribers may belong to other tables.
   */
  send(table: TableId, audiences: readonly Audience[], publication: Publication): void {
    let refused: Set<NodeId> | undefined;
    for (const audience of audiences) {
      if (audience.remote === undefined) continue;
      for (const node of audience.remote.keys()) {
        const isBehind = !this.#bus.hasRoom(node);
        if (isBehind && this.#frames.get(node)?.last !== publication && !this.#mayQueue(node, table, publication)) {
          refused = (refused ?? new Set<NodeId>()).add(node);
          this.#noteLoss(node, audience);
          continue;
        }
        const frame = this.#frameOf(node);
        const beforeBytes = frame.sizeBytes;
        addTo(frame, audience, publication);
        if (isBehind) this.#charge(node, table, frame.sizeBytes - beforeBytes);
      }
    }
    this.droppedCount += refused?.size ?? 0;
    for (const [node, frame] of this.#frames) {
      frame.last = undefined;
      if (frame.sizeBytes >= FRAME_BYTES) this.#sendFrame(node, frame);
    }
  }

  /** Has the other nodes close their subscribers in `audience`, after the messages that are queued for them. */
  close(audience: Audience): void {
    for (const node of audience.remote?.keys() ?? []) this.#noteLoss(node, audience);
  }

  /**
   * Whether a client's PUBLISH must wait because a node with subscribers in `audiences` is lagging.
   * If this returns false, `send` will not drop the message.
   */
  mustWait(table: TableId, audiences: readonly Audience[], publication: Publication): boolean {
    for (const { remote } of audiences) {
      if (remote === undefined) continue;
      for (const node of remote.keys()) {
        if (this.#bus.hasRoom(node)) continue;
        const queuedBytes = this.#queueOf(node).heldBy(table) + sizeOf(publication);
        if (queuedBytes > UNWAITED_BYTES || !this.#mayQueue(node, table, publication)) return true;
      }
    }
    return false;
  }

  /** Sends all pending frames. */
  readonly flush = (): void => {
    this.#isDue = false;
    for (const [node, frame] of this.#frames) this.#sendFrame(node, frame);
    this.#bus.flush();
  };

  #noteLoss(node: NodeId, audience: Audience): void {
    this.#notices.add(node, audience);
    // The notice leaves behind the node's next frame, so there must be one.
    this.#frameOf(node);
  }

  #frameOf(node: NodeId): Frame {
    let frame = this.#frames.get(node);
    if (frame === undefined) {
      frame = { publications: [], audiences: new Set(), sizeBytes: 0, last: undefined };
      this.#frames.set(node, frame);
      if (!this.#isDue) this.#turn.whenSafe(NO_DEPENDENCY, this.flush);
      this.#isDue = true;
    }
    return frame;
  }

  #queueOf(node: NodeId): SharedLimit {
    return this.#queues.getOrInsertComputed(node, () => new SharedLimit(MAX_QUEUED_BYTES));
  }

  #mayQueue(node: NodeId, table: TableId, publication: Publication): boolean {
    return this.#queueOf(node).hasRoom(table, sizeOf(publication));
  }

  #charge(node: NodeId, table: TableId, sizeBytes: number): void {
    const frame = this.#frameOf(node);
    frame.queuedBytes ??= new Map();
    const before = frame.queuedBytes.get(table);
    const chargedBytes = before === undefined ? sizeBytes + FRAME_OVERHEAD_BYTES : sizeBytes;
    frame.queuedBytes.set(table, (before ?? 0) + chargedBytes);
    this.#queueOf(node).add(table, chargedBytes);
  }

  #sendFrame(node: NodeId, { publications, audiences, queuedBytes }: Frame): void {
    this.#frames.delete(node);
    if (publications.length > 0 && !this.#topic.send(node, publications)) {
      this.droppedCount += publications.length;
      if (this.#bus.hasGap(node)) for (const audience of audiences) this.#notices.add(node, audience);
    }
    this.#notices.send(node);
    if (queuedBytes !== undefined) this.#releaseWhenConfirmed(node, queuedBytes);
  }

  /**
   * Gives `queuedBytes` back to each table's queue budget once `node` has received those messages.
   * To find out when, it sends an empty request after them and waits for the answer.
   */
  #releaseWhenConfirmed(node: NodeId, queuedBytes: ReadonlyMap<TableId, number>): void {
    void this.#topic.ask(node, []).then(() => {
      for (const [table, sizeBytes] of queuedBytes) this.#queueOf(node).add(table, -sizeBytes);
    });
  }
}

function sizeOf({ channel, message }: Publication): number {
  return HEADER_BYTES + channel.length + message.length;
}

function addTo(frame: Frame, audience: Audience, publication: Publication): void {
  const { table, kind, name } = audience;
  frame.audiences.add(audience);
  if (frame.last !== publication) {
    const { isSharded, channel, message } = publication;
    frame.last = publication;
    frame.publications.push({ table, isSharded, channel, message, patterns: [] });
    frame.sizeBytes += sizeOf(publication);
  }
  if (kind !== "pattern") return;
  frame.publications.at(-1)?.patterns.push(name);
  frame.sizeBytes += 1 + name.length;
}

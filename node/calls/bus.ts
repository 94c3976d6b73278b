/**
 * Notifies or asks the other nodes by topic, for state that every node keeps in memory: who listens to what, scripts.
 * A node's own part is not sent to itself. Without peers every question is settled at once, with no answers.
 *
 * Invariants
 * 1. What one node sends to another arrives in its order over all topics, and without gaps since the last greeting.
 * 2. A greeting follows each new link and each gap: the receiver's topics `forget` the sender, and the sender's `greet`.
 * 3. Nobody waits for a peer that has no link, is missed, or speaks a protocol without the bus.
 */

import { ByteWriter } from "../base/bytes/byte-writer.ts";
import type { NodeId } from "../meta/ids.ts";
import { type BusMessage, TOPICS, type TopicName } from "../wire/bus/bus.ts";
import type { MessageCodec } from "../wire/message-codec.ts";
import { readWhole } from "../wire/pieces.ts";
import { APPLICATIONS_VERSION } from "../wire/protocol-version.ts";
import { type BusLink, OutboundPeer } from "./outbound-peer.ts";

const NO_BYTES: Buffer = Buffer.alloc(0);
/** What is sent back is never dropped, so a link on which more waits is closed. It is twice what a link queues. */
const MAX_BACK_QUEUED_BYTES = 128 * 1024 * 1024;

export interface TopicHandler<M> {
  /** A message has come, whose buffers are views of the link's chunk. What is returned is the answer, if one is wanted. */
  take(from: NodeId, message: M): Buffer | undefined | void;
  /** As `take`, for what the peer has sent back. */
  takeBack?(from: NodeId, message: M): void;
  /** The link on which the peer was sent messages has ended. */
  part?(peer: NodeId): void;
  /** The peer knows nothing of this node: `send` it the state now. */
  greet?(peer: NodeId): void;
  /** What the peer has sent is void, and some of its messages may be lost. If it lives, its greeting follows. */
  forget?(peer: NodeId): void;
}

/** Messages are encoded before these return, and leave with the link's next write. */
export interface Topic<M> {
  /** False where the message was dropped: the peer has no link, or is far behind. */
  send(peer: NodeId, message: M): boolean;
  broadcast(message: M): void;
  /** Sends on the link that the peer sends on, in order with the replies to its forwards. It is lost only with that link. */
  sendBack(peer: NodeId, message: M): void;
  /** The answer; undefined where the peer is not waited for. It never rejects. */
  ask(peer: NodeId, message: M): Promise<Buffer | undefined>;
  /** Resolves when every living peer has taken the message or one answer `isEnough`, with the answers. It never rejects. */
  askAll(message: M, isEnough?: (answer: Buffer) => boolean): Promise<Map<NodeId, Buffer>>;
}

export class Bus {
  /** Messages that were not sent because their peer was far behind. */
  droppedCount = 0;
  readonly #topics = new Map<number, TopicHandler<Buffer>>();
  readonly #outbound = new Map<NodeId, OutboundPeer>();
  /** The link on which each peer has begun its greeting, and whether it has ended it. */
  readonly #heard = new Map<NodeId, { readonly link: BusLink; isWhole: boolean }>();
  #roomWaiters = new Set<() => void>();

  /** What the links that this node dials report. */
  readonly dialled = {
    handlers: {
      busAnswer: (link: BusLink, id: number, answer: Buffer) => this.#onAnswer(link, id, answer),
      busBack: (link: BusLink, _id: number, { topic, payload }: BusMessage) =>
        this.#topics.get(topic)?.takeBack?.(link.peer as NodeId, payload),
    },
    onOpen: (link: BusLink): void => {
      if (link.version < APPLICATIONS_VERSION) return;
      const peer = new OutboundPeer(link);
      this.#outbound.set(link.peer as NodeId, peer);
      this.#greet(peer);
    },
    onClose: (link: BusLink): void => {
      const peer = this.#outboundOn(link);
      if (peer === undefined) return;
      this.#outbound.delete(link.peer as NodeId);
      peer.giveUp();
      for (const handler of this.#topics.values()) handler.part?.(link.peer as NodeId);
      this.#wake();
    },
  };

  /** What the links that this node accepts report. */
  readonly accepted = {
    handlers: { busMessage: (link: BusLink, id: number, message: BusMessage) => this.#onMessage(link, id, message) },
    onClose: (link: BusLink): void => {
      if (this.#heard.get(link.peer as NodeId)?.link === link) this.#forget(link.peer as NodeId);
    },
  };

  /** Whether any peer can be sent something now. */
  get hasPeers(): boolean {
    return this.#outbound.size > 0;
  }

  /** Takes a topic's messages from now on. To be called before the node has links. */
  open<M>(name: TopicName, codec: MessageCodec<M>, handler: TopicHandler<M>): Topic<M> {
    const topic = TOPICS[name];
    this.#topics.set(topic, {
      take: (from, payload) => handler.take(from, readWhole(codec, payload)),
      takeBack: (from, payload) => handler.takeBack?.(from, readWhole(codec, payload)),
      part: (peer) => handler.part?.(peer),
      greet: (peer) => handler.greet?.(peer),
      forget: (peer) => handler.forget?.(peer),
    });
    return {
      send: (peer, message) => this.#sendTo(this.#outbound.get(peer), topic, encode(codec, message)),
      broadcast: (message) => {
        if (!this.hasPeers) return;
        const payload = encode(codec, message);
        for (const peer of this.#outbound.values()) this.#sendTo(peer, topic, payload);
      },
      sendBack: (peer, message) => {
        const link = this.#heard.get(peer)?.link;
        if (link !== undefined && link.queuedBytes > MAX_BACK_QUEUED_BYTES)
          link.close("the peer is not reading: its send queue is full");
        link?.send("busBack", 0, { topic, payload: encode(codec, message) });
      },
      ask: async (peer, message) => (await this.#ask([peer], { topic, payload: encode(codec, message) })).get(peer),
      askAll: (message, isEnough) =>
        this.#ask([...this.#outbound.keys()], { topic, payload: encode(codec, message) }, isEnough),
    };
  }

  /** Writes what waits: for who sends at the end of a turn, when it would else wait for the next. */
  flush(): void {
    for (const peer of this.#outbound.values()) peer.link.flush();
  }

  /** False while the peer lives and is behind. Senders that can wait do so, with `whenRoom`. */
  hasRoom(peer: NodeId): boolean {
    return this.#outbound.get(peer)?.hasRoom ?? true;
  }

  /** Calls `again` once, when a peer that had no room may have some. */
  whenRoom(again: () => void): void {
    this.#roomWaiters.add(again);
  }

  /** Whether this node sends to the peer, but has not heard all of the peer's state yet. */
  awaitsGreeting(peer: NodeId): boolean {
    return this.#outbound.has(peer) && this.#heard.get(peer)?.isWhole !== true;
  }

  /** A heartbeat was answered. */
  noteHeard(link: BusLink): void {
    this.#outboundOn(link)?.noteHeard();
  }

  /** To be called every `roundMs`. A peer that owes an answer and is silent for `detectionMs` is missed. */
  noteRound(roundMs: number, detectionMs: number): void {
    for (const peer of this.#outbound.values()) peer.noteRound(roundMs, detectionMs);
    this.#wake();
  }

  #sendTo(peer: OutboundPeer | undefined, topic: number, payload: Buffer): boolean {
    if (peer === undefined) return false;
    const isSent = peer.send(topic, payload);
    if (!isSent) this.droppedCount++;
    return isSent;
  }

  #ask(
    nodes: readonly NodeId[],
    { topic, payload }: BusMessage,
    isEnough?: (answer: Buffer) => boolean,
  ): Promise<Map<NodeId, Buffer>> {
    const { promise, resolve } = Promise.withResolvers<Map<NodeId, Buffer>>();
    const answers = new Map<NodeId, Buffer>();
    let openCount = nodes.length;
    if (openCount === 0) resolve(answers);
    for (const node of nodes) {
      const take = (answer: Buffer | undefined) => {
        if (answer !== undefined) answers.set(node, answer);
        if (--openCount === 0 || (answer !== undefined && isEnough?.(answer))) resolve(answers);
      };
      const peer = this.#outbound.get(node);
      if (peer === undefined) take(undefined);
      else if (!peer.send(topic, payload, take)) this.droppedCount++;
    }
    return promise;
  }

  #greet(peer: OutboundPeer): void {
    peer.hasGap = false;
    peer.isGreeting = true;
    peer.send(TOPICS.greetingBegins, NO_BYTES);
    for (const handler of this.#topics.values()) handler.greet?.(peer.link.peer as NodeId);
    peer.send(TOPICS.greetingEnds, NO_BYTES);
    peer.isGreeting = false;
  }

  #onAnswer(link: BusLink, id: number, answer: Buffer): void {
    const peer = this.#outboundOn(link);
    if (peer === undefined) return;
    peer.onAnswer(id, answer);
    if (peer.hasGap && peer.isCaughtUp) this.#greet(peer);
    if (peer.hasRoom) this.#wake();
  }

  #onMessage(link: BusLink, id: number, { topic, payload }: BusMessage): void {
    const from = link.peer as NodeId;
    if (topic === TOPICS.greetingBegins) {
      this.#forget(from);
      this.#heard.set(from, { link, isWhole: false });
    } else if (topic === TOPICS.greetingEnds) this.#heard.set(from, { link, isWhole: true });
    const answer = this.#topics.get(topic)?.take(from, payload);
    if (id !== 0) link.send("busAnswer", id, answer ?? NO_BYTES);
  }

  #forget(peer: NodeId): void {
    if (this.#heard.delete(peer)) for (const handler of this.#topics.values()) handler.forget?.(peer);
  }

  #outboundOn(link: BusLink): OutboundPeer | undefined {
    const peer = this.#outbound.get(link.peer as NodeId);
    return peer?.link === link ? peer : undefined;
  }

  #wake(): void {
    const waiters = this.#roomWaiters;
    if (waiters.size === 0) return;
    this.#roomWaiters = new Set();
    for (const again of waiters) again();
  }
}

function encode<M>(codec: MessageCodec<M>, message: M): Buffer {
  const out = new ByteWriter(Buffer.allocUnsafe(256));
  codec.write(out, message);
  return out.written();
}

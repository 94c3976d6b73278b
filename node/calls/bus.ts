/**
 * Sends notifications and requests to the other nodes, by topic. The bus carries state that every node keeps in memory,
 * such as subscriptions and scripts. A node sends nothing to itself. Without peers, a request resolves at once with no answers.
 * A greeting is the sequence of messages in which a node sends its whole state to a peer.
 *
 * Invariants
 * 1. Messages from one node to another arrive in order across all topics, and without gaps since the last greeting.
 * 2. A greeting follows each new link and each gap. The receiver calls `forget` on its topics, and the sender calls `greet`.
 * 3. No request waits for a peer that has no link, has stopped answering, or speaks a protocol without the bus.
 */

import { ByteWriter } from "../base/bytes/byte-writer.ts";
import type { NodeId } from "../meta/ids.ts";
import { type BusMessage, TOPICS, type TopicName } from "../wire/bus/bus.ts";
import type { MessageCodec } from "../wire/message-codec.ts";
import { readWhole } from "../wire/pieces.ts";
import { type BusLink, OutboundPeer } from "./outbound-peer.ts";

const NO_BYTES: Buffer = Buffer.alloc(0);
/**
 * `sendBack` never drops a message, so it closes a link that has more than this many bytes queued.
 * The value is twice a link's normal queue limit.
 */
const MAX_BACK_QUEUED_BYTES = 128 * 1024 * 1024;

export interface TopicHandler<M> {
  /**
   * Handles a message from a peer. The message's buffers are views of the link's receive chunk.
   * Returns the answer, if the peer expects one.
   */
  take(from: NodeId, message: M): Buffer | undefined | void;
  /** Handles a message that the peer has sent with `Topic.sendBack`. Unlike `take`, it returns no answer. */
  takeBack?(from: NodeId, message: M): void;
  /** Called when this node's outbound link to the peer has closed. */
  part?(peer: NodeId): void;
  /** Called when the peer has none of this node's state. The handler must `send` the state now. */
  greet?(peer: NodeId): void;
  /**
   * Called when the state received from the peer must be discarded. Some of its messages may have been lost.
   * If the peer is alive, it sends its state again in a greeting.
   */
  forget?(peer: NodeId): void;
}

/**
 * Sends the messages of one topic. Each method encodes its message before it returns.
 * The message leaves with the link's next write.
 */
export interface Topic<M> {
  /** Returns false if the message was dropped, because the peer has no link or is far behind. */
  send(peer: NodeId, message: M): boolean;
  broadcast(message: M): void;
  /**
   * Sends on the link that the peer has dialled, in order with the replies to its forwarded calls.
   * The message is lost only if that link closes.
   */
  sendBack(peer: NodeId, message: M): void;
  /** Resolves with the peer's answer, or with undefined if the peer is unavailable (invariant 3). Never rejects. */
  ask(peer: NodeId, message: M): Promise<Buffer | undefined>;
  /**
   * Asks all peers, and resolves with their answers. Resolves when every live peer has answered, or as soon as one answer
   * satisfies `isEnough`. Never rejects.
   */
  askAll(message: M, isEnough?: (answer: Buffer) => boolean): Promise<Map<NodeId, Buffer>>;
}

export class Bus {
  /** Messages that were not sent because their peer was far behind. */
  droppedCount = 0;
  readonly #topics = new Map<number, TopicHandler<Buffer>>();
  readonly #outbound = new Map<NodeId, OutboundPeer>();
  /** For each peer, the link on which its greeting began. `isWhole` is true once the greeting is complete. */
  readonly #heard = new Map<NodeId, { readonly link: BusLink; isWhole: boolean }>();
  #roomWaiters = new Set<() => void>();

  /** The event handlers for the links that this node dials. */
  readonly dialled = {
    handlers: {
      busAnswer: (link: BusLink, id: number, answer: Buffer) => this.#onAnswer(link, id, answer),
      busBack: (link: BusLink, _id: number, { topic, payload }: BusMessage) =>
        this.#topics.get(topic)?.takeBack?.(link.peer as NodeId, payload),
    },
    onOpen: (link: BusLink): void => {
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

  /** The event handlers for the links that this node accepts. */
  readonly accepted = {
    handlers: { busMessage: (link: BusLink, id: number, message: BusMessage) => this.#onMessage(link, id, message) },
    onClose: (link: BusLink): void => {
      if (this.#heard.get(link.peer as NodeId)?.link === link) this.#forget(link.peer as NodeId);
    },
  };

  /** Whether the bus has an outbound link to any peer. */
  get hasPeers(): boolean {
    return this.#outbound.size > 0;
  }

  /** Registers the handler of a topic, and returns the topic's sender. Call it before the node has links. */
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

  /** Writes the queued messages now. Without this, messages sent at the end of a turn would wait for the next turn. */
  flush(): void {
    for (const peer of this.#outbound.values()) peer.link.flush();
  }

  /**
   * Returns false while the peer is alive but behind with this node's messages.
   * A sender that can wait should then use `whenRoom`.
   */
  hasRoom(peer: NodeId): boolean {
    return this.#outbound.get(peer)?.hasRoom ?? true;
  }

  /** Whether messages to the peer are being dropped because it is far behind. False for a peer without a link. */
  hasGap(peer: NodeId): boolean {
    return this.#outbound.get(peer)?.hasGap ?? false;
  }

  /** Calls `again` once, when a peer that had no room may have some. */
  whenRoom(again: () => void): void {
    this.#roomWaiters.add(again);
  }

  /**
   * Whether this node has an outbound link to the peer, but has not yet received the peer's complete greeting.
   * The greeting carries the peer's state, such as its subscriptions.
   */
  awaitsGreeting(peer: NodeId): boolean {
    return this.#outbound.has(peer) && this.#heard.get(peer)?.isWhole !== true;
  }

  /** Records that the peer on `link` has answered a heartbeat, and so is responsive. */
  noteHeard(link: BusLink): void {
    this.#outboundOn(link)?.noteHeard();
  }

  /** Call this every `roundMs`. The bus stops waiting for a peer that owes an answer and has been silent for `detectionMs`. */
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

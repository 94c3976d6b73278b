/**
 * An in-memory network for replication tests, with one link for each ordered pair of nodes. Messages pass through the real codecs
 * and arrive in order, after seeded random delays. A broken link loses its messages in flight, and both sides see it close.
 */

import { ByteReader } from "../../../node/base/bytes/byte-reader.ts";
import { ByteWriter } from "../../../node/base/bytes/byte-writer.ts";
import type { Prng } from "../../../node/base/prng.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { Channel } from "../../../node/replication/channel.ts";
import type { MessageCodec } from "../../../node/wire/message-codec.ts";
import { MESSAGES, type MessageName, type MessageOf } from "../../../node/wire/messages.ts";
import { protocolError } from "../../../node/wire/protocol-error.ts";
import type { VirtualClock } from "../clocks/virtual-clock.ts";

type Handlers = Readonly<Record<string, (channel: Channel, id: number, message: never) => void>>;

interface Sent<N extends MessageName> {
  readonly name: N;
  readonly id: number;
  readonly message: MessageOf<N>;
}

/** The node at one end of a link, with its message handlers and its callbacks for the link's events. */
export interface NetworkSide {
  readonly node: NodeId;
  readonly handlers: Handlers;
  onOpen?(channel: Channel): void;
  onClose(channel: Channel): void;
  onDrain?(channel: Channel): void;
}

const MAX_QUEUED = 6;
const MAX_DELAY_MS = 20;

class End implements Channel {
  readonly peer: NodeId;
  readonly #link: MemoryLink;
  queuedCount = 0;
  lastArrivalMs = 0;

  constructor(link: MemoryLink, peer: NodeId) {
    this.#link = link;
    this.peer = peer;
  }

  get isOpen(): boolean {
    return this.#link.isOpen;
  }

  get hasBulkRoom(): boolean {
    return this.queuedCount < MAX_QUEUED;
  }

  send<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void {
    this.#link.carry(this, { name, id, message });
  }

  sendUrgent<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void {
    this.send(name, id, message);
  }
}

export class MemoryLink {
  isOpen = true;
  /** While true, the link drops all messages without notifying either side. */
  isSilent = false;
  readonly #clock: VirtualClock;
  readonly #prng: Pick<Prng, "nextBelow">;
  readonly #dialer: NetworkSide;
  readonly #acceptor: NetworkSide;
  readonly #dialerEnd: End;
  readonly #acceptorEnd: End;

  constructor(
    sides: { readonly dialer: NetworkSide; readonly acceptor: NetworkSide },
    clock: VirtualClock,
    prng: Pick<Prng, "nextBelow">,
  ) {
    this.#clock = clock;
    this.#prng = prng;
    this.#dialer = sides.dialer;
    this.#acceptor = sides.acceptor;
    this.#dialerEnd = new End(this, sides.acceptor.node);
    this.#acceptorEnd = new End(this, sides.dialer.node);
  }

  open(): void {
    this.#acceptor.onOpen?.(this.#acceptorEnd);
    this.#dialer.onOpen?.(this.#dialerEnd);
  }

  /**
   * Closes the link and notifies both sides.
   * @param dead a node that has died, and is therefore not notified.
   */
  break(dead?: NodeId): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    if (this.#dialer.node !== dead) this.#dialer.onClose(this.#dialerEnd);
    if (this.#acceptor.node !== dead) this.#acceptor.onClose(this.#acceptorEnd);
  }

  carry<N extends MessageName>(from: End, sent: Sent<N>): void {
    const { name, id, message } = sent;
    if (!this.isOpen || this.isSilent) return;
    const codec = MESSAGES[name].codec as unknown as MessageCodec<MessageOf<N>>;
    const out = new ByteWriter();
    codec.write(out, message);
    const payload = Buffer.from(out.written());
    const isToAcceptor = from === this.#dialerEnd;
    const side = isToAcceptor ? this.#acceptor : this.#dialer;
    const end = isToAcceptor ? this.#acceptorEnd : this.#dialerEnd;
    from.queuedCount++;
    const now = this.#clock.monotonicMs();
    from.lastArrivalMs = Math.max(from.lastArrivalMs, now + this.#prng.nextBelow(MAX_DELAY_MS));
    this.#clock.after(from.lastArrivalMs - now, () => {
      from.queuedCount--;
      if (!this.isOpen) return;
      const input = new ByteReader(protocolError);
      input.reset(payload, 0, payload.length);
      const received = codec.read(input);
      input.finish();
      const handler = side.handlers[name];
      if (handler === undefined) throw new Error(`no handler for ${name}`);
      handler(end, id, received as never);
      if (this.isOpen && from.queuedCount === MAX_QUEUED - 1)
        (isToAcceptor ? this.#dialer : this.#acceptor).onDrain?.(from);
    });
  }
}

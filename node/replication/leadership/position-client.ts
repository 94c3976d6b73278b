/**
 * Asks other nodes where their logs end. All of a turn's requests to one node share a message, and the listener gets the answers
 * slot by slot (docs/formats/peer-wire.md, Positions).
 * Invariants: an answer counts only on the channel of its request. A request is dropped if there is no channel, so the caller
 * must ask again in `onLinked`.
 */

import type { NodeId } from "../../meta/ids.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import type { AskedSlot, PositionsAnswer, Standing } from "../../wire/replication/positions.ts";
import { type Channel, slotKey } from "../channel.ts";

export interface PositionClientDeps {
  readonly epoch: () => number;
  /** Runs a function once, after the other work of this turn. */
  readonly defer: (run: () => void) => void;
}

/** Receives the answers and link events of a `PositionClient`. */
export interface PositionListener {
  /** Called when a link to the node has opened, so that requests can be sent to it. */
  onLinked(node: NodeId): void;
  /** The link to the node has closed. Its open requests will never be answered. */
  onUnlinked(node: NodeId): void;
  /** Delivers a node's answer for one slot. `onAnswered` is called once after all slots of the message. */
  onStanding(node: NodeId, asked: AskedSlot, standing: Standing): void;
  onAnswered(): void;
}

/** The most slots in one request. At 42 bytes each, they fit in one frame of the peer protocol. */
const MAX_SLOTS_PER_MESSAGE = 20_000;

interface Peer {
  readonly channel: Channel;
  lastId: number;
  /** The slots that await an answer, by request id and then by `slotKey`. */
  readonly asked: Map<number, ReadonlyMap<number, AskedSlot>>;
  /** The slots to ask about at the end of the turn. Index 0 asks only for positions, and index 1 also for promises. */
  readonly toAsk: readonly [Map<number, AskedSlot>, Map<number, AskedSlot>];
  isDeferred: boolean;
}

export class PositionClient {
  readonly #deps: PositionClientDeps;
  readonly #peers = new Map<NodeId, Peer>();
  #listener: PositionListener | undefined;

  constructor(deps: PositionClientDeps) {
    this.#deps = deps;
  }

  /** The message handlers for the links that this node dials. */
  readonly handlers = {
    positionsAnswer: (channel: Channel, id: number, message: PositionsAnswer): void =>
      this.#answered(channel, id, message),
  };

  onOpen(channel: Channel): void {
    const node = channel.peer as NodeId;
    this.#peers.set(node, { channel, lastId: 0, asked: new Map(), toAsk: [new Map(), new Map()], isDeferred: false });
    this.#listener?.onLinked(node);
  }

  onClose(channel: Channel): void {
    const node = channel.peer as NodeId;
    if (this.#peers.get(node)?.channel !== channel) return;
    this.#peers.delete(node);
    this.#listener?.onUnlinked(node);
  }

  /** Sets the listener, replacing any previous one. */
  listen(listener: PositionListener): void {
    this.#listener = listener;
  }

  isLinked(node: NodeId): boolean {
    return this.#peers.has(node);
  }

  /**
   * Asks a node where its log of one slot ends. The requests of one turn are sent together.
   * Does nothing if the node is not connected.
   */
  ask(node: NodeId, slot: AskedSlot, wantsPromise: boolean): void {
    const peer = this.#peers.get(node);
    if (peer === undefined) return;
    peer.toAsk[wantsPromise ? 1 : 0].set(slotKey(slot.table, slot.slot), slot);
    if (peer.isDeferred) return;
    peer.isDeferred = true;
    this.#deps.defer(() => {
      peer.isDeferred = false;
      for (const promised of [false, true]) this.#send(peer, promised);
    });
  }

  #send(peer: Peer, wantsPromise: boolean): void {
    const toAsk = peer.toAsk[wantsPromise ? 1 : 0];
    const slots = [...toAsk];
    toAsk.clear();
    for (let at = 0; at < slots.length; at += MAX_SLOTS_PER_MESSAGE) {
      const asked = new Map(slots.slice(at, at + MAX_SLOTS_PER_MESSAGE));
      peer.asked.set(++peer.lastId, asked);
      const message = { epoch: this.#deps.epoch(), wantsPromise, slots: [...asked.values()] };
      peer.channel.send("positionsAsk", peer.lastId, message);
    }
  }

  #answered(channel: Channel, id: number, { slots }: PositionsAnswer): void {
    const node = channel.peer as NodeId;
    const peer = this.#peers.get(node);
    if (peer?.channel !== channel) return;
    const asked = peer.asked.get(id);
    if (asked === undefined) throw protocolError("an answer to positions that were not asked for");
    peer.asked.delete(id);
    const listed = new Map(slots.map((slot) => [slotKey(slot.table, slot.slot), slot]));
    for (const [key, slot] of asked) {
      const standing = listed.get(key) ?? { kind: "standing", term: 0, last: slot.last };
      this.#listener?.onStanding(node, slot, standing);
    }
    this.#listener?.onAnswered();
  }
}

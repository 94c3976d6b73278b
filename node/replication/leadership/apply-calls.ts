/**
 * Sends and answers ApplyAsk (wire/replication/apply.ts). It asks a successor to execute its log in advance, so that it can serve
 * as soon as it leads.
 */

import type { Clock } from "../../base/clock.ts";
import { MAX_HANDED_SLOTS } from "../../meta/api/leadership-api.ts";
import { type NodeId, tableId } from "../../meta/ids.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import type { ApplyAsk } from "../../wire/replication/apply.ts";
import type { Channel } from "../channel.ts";
import type { ReplicationFollower } from "../streams/follower.ts";

export class ApplyCalls {
  readonly #clock: Clock;
  readonly #follower: ReplicationFollower;
  readonly #channels = new Map<NodeId | undefined, Channel>();
  readonly #waiting = new Map<number, () => void>();
  #lastId = 0;

  constructor(clock: Clock, follower: ReplicationFollower) {
    this.#clock = clock;
    this.#follower = follower;
  }

  /** The message handlers for this node's outgoing links. */
  readonly clientHandlers = { applied: (_channel: Channel, id: number): void => this.#waiting.get(id)?.() };

  /** The message handlers for incoming links from peers. */
  readonly serverHandlers = {
    applyAsk: (channel: Channel, id: number, { slots }: ApplyAsk): void => {
      if (slots.length > MAX_HANDED_SLOTS) throw protocolError(`an ApplyAsk of more than ${MAX_HANDED_SLOTS} slots`);
      const streams = slots.map(({ table, slot }) => this.#follower.streamOf(tableId(table), slot));
      // Execute only logs that are streaming, because only those are known to match the leader's.
      // A failed replay stops the node, so it needs no handling here.
      const applied = streams.map((stream) => stream?.state === "streaming" && stream.log.applyAll());
      void Promise.allSettled(applied).then(() => channel.send("applied", id, {}));
    },
  };

  onOpen(channel: Channel): void {
    this.#channels.set(channel.peer, channel);
  }

  onClose(channel: Channel): void {
    if (this.#channels.get(channel.peer) === channel) this.#channels.delete(channel.peer);
  }

  /** Asks the node to execute its logs of the slots. Returns whether it confirmed that within `timeoutMs`. */
  async ask(node: NodeId, slots: ApplyAsk["slots"], timeoutMs: number): Promise<boolean> {
    // A `Together` table is handed over as a whole, and can have more slots than one request may name.
    const parts = Array.from({ length: Math.ceil(slots.length / MAX_HANDED_SLOTS) }, (_, i) =>
      this.#askPart(node, slots.slice(i * MAX_HANDED_SLOTS, (i + 1) * MAX_HANDED_SLOTS), timeoutMs),
    );
    return (await Promise.all(parts)).every(Boolean);
  }

  async #askPart(node: NodeId, slots: ApplyAsk["slots"], timeoutMs: number): Promise<boolean> {
    const channel = this.#channels.get(node);
    if (channel === undefined) return false;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const id = ++this.#lastId;
    const timer = this.#clock.after(timeoutMs, () => resolve(false));
    this.#waiting.set(id, () => resolve(true));
    channel.send("applyAsk", id, { slots });
    const isApplied = await promise;
    timer.cancel();
    this.#waiting.delete(id);
    return isApplied;
  }
}

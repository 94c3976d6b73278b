/**
 * Tells other nodes which of their channels and patterns have lost a message, so that they close those subscribers.
 *
 * Invariants
 * 1. At most one notice is in flight to a node. Later losses wait for its acknowledgement.
 * 2. A notice is kept until it is acknowledged, and each greeting repeats it. So it survives a gap in the bus and a new link.
 * 3. A notice names at most MAX_LOST_BYTES of channels and patterns. Beyond that it names their whole tables.
 */

import type { Bus, Topic } from "../../calls/bus.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import { LOST_NAME_BYTES, MAX_LOST_BYTES } from "../../shard/changes/lost-messages.ts";
import { type LossNotice, lossNoticeCodec } from "../../wire/bus/pubsub.ts";
import type { Audience } from "./audience.ts";

const ACKNOWLEDGEMENT: LossNotice = { tables: [], audiences: [] };

/** The losses that are not yet in a notice. */
interface Unsent {
  readonly tables: Set<TableId>;
  readonly audiences: Set<Audience>;
  sizeBytes: number;
}

export class LossNotices {
  readonly #topic: Topic<LossNotice>;
  readonly #unsent = new Map<NodeId, Unsent>();
  readonly #inFlight = new Map<NodeId, LossNotice>();

  /** @param close closes the local subscribers that another node's notice names. */
  constructor(bus: Bus, close: (notice: LossNotice) => void) {
    this.#topic = bus.open("losses", lossNoticeCodec, {
      take: (from, notice) => {
        close(notice);
        this.#topic.sendBack(from, ACKNOWLEDGEMENT);
      },
      takeBack: (from) => {
        this.#inFlight.delete(from);
        this.send(from);
      },
      greet: (peer) => {
        const notice = this.#inFlight.get(peer);
        if (notice !== undefined) this.#topic.send(peer, notice);
      },
    });
  }

  /** Records that the audience's subscribers on `node` have lost a message. Call `send` afterwards. */
  add(node: NodeId, audience: Audience): void {
    const create = (): Unsent => ({ tables: new Set(), audiences: new Set(), sizeBytes: 0 });
    const unsent = this.#unsent.getOrInsertComputed(node, create);
    if (unsent.audiences.has(audience)) return;
    const sizeBytes = unsent.sizeBytes + LOST_NAME_BYTES + audience.name.length;
    if (sizeBytes > MAX_LOST_BYTES) unsent.tables.add(audience.table);
    else {
      unsent.audiences.add(audience);
      unsent.sizeBytes = sizeBytes;
    }
  }

  /** Sends the node's recorded losses, unless a notice is in flight to it. */
  send(node: NodeId): void {
    const unsent = this.#unsent.get(node);
    if (unsent === undefined || this.#inFlight.has(node)) return;
    const audiences = [...unsent.audiences].map(({ table, kind, name }) => ({ table, kind, name }));
    const notice = { tables: [...unsent.tables], audiences };
    this.#unsent.delete(node);
    this.#inFlight.set(node, notice);
    this.#topic.send(node, notice);
  }
}

/** A set of open links, either dialled or accepted, to peers whose protocol supports consistent tables. */

import type { NodeId } from "../../meta/ids.ts";
import { CONSENSUS_VERSION } from "../../wire/protocol-version.ts";
import type { Channel } from "../channel.ts";

export class Links {
  readonly #byNode = new Map<NodeId, Channel>();

  /** Adds the link. Returns false instead if the peer's protocol is too old. */
  add(channel: Channel): boolean {
    const isKnown = (channel.version ?? CONSENSUS_VERSION) >= CONSENSUS_VERSION;
    if (isKnown) this.#byNode.set(channel.peer as NodeId, channel);
    return isKnown;
  }

  /** Removes the link. Returns false if it was not the peer's current link. */
  remove(channel: Channel): boolean {
    return this.has(channel) && this.#byNode.delete(channel.peer as NodeId);
  }

  has(channel: Channel): boolean {
    return this.to(channel.peer as NodeId) === channel;
  }

  to(node: NodeId): Channel | undefined {
    return this.#byNode.get(node);
  }

  all(): Iterable<Channel> {
    return this.#byNode.values();
  }
}

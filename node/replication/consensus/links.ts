/** A set of open links, either dialled or accepted, by peer. */

import type { NodeId } from "../../meta/ids.ts";
import type { Channel } from "../channel.ts";

export class Links {
  readonly #byNode = new Map<NodeId, Channel>();

  add(channel: Channel): void {
    this.#byNode.set(channel.peer as NodeId, channel);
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

/** The open links of one direction whose peers know the messages of consistent tables. */

import type { NodeId } from "../../meta/ids.ts";
import { CONSENSUS_VERSION } from "../../wire/protocol-version.ts";
import type { Channel } from "../channel.ts";

export class Links {
  readonly #byNode = new Map<NodeId, Channel>();

  /** False where the peer is too old. */
  add(channel: Channel): boolean {
    const isKnown = (channel.version ?? CONSENSUS_VERSION) >= CONSENSUS_VERSION;
    if (isKnown) this.#byNode.set(channel.peer as NodeId, channel);
    return isKnown;
  }

  /** False where it was not the node's present link. */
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

/**
 * An audience is the subscribers of one channel or pattern in one table.
 * It holds the local connections, and a count for each other node.
 */

import type { NodeId, TableId } from "../../meta/ids.ts";
import type { Protocol } from "../../resp/reply.ts";
import type { SubscriptionKind } from "../../wire/bus/pubsub.ts";

export interface Hearer {
  readonly protocol: Protocol;
  push(bytes: Buffer): void;
  close(why: string): void;
}

export class Audience {
  readonly table: TableId;
  readonly kind: SubscriptionKind;
  /** The channel or pattern, as a latin1 string. */
  readonly name: string;
  /**
   * The local subscribers, and the subscriber counts of other nodes.
   * Both are created lazily, because most audiences exist on one node only.
   */
  local: Set<Hearer> | undefined;
  remote: Map<NodeId, number> | undefined;
  #remoteCount = 0;

  constructor(table: TableId, kind: SubscriptionKind, name: string) {
    this.table = table;
    this.kind = kind;
    this.name = name;
  }

  get localCount(): number {
    return this.local?.size ?? 0;
  }

  /** The number of subscribers on all nodes. */
  get count(): number {
    return this.localCount + this.#remoteCount;
  }

  /** Closes the local subscribers, because they have lost a message. They could not notice that otherwise. */
  closeLocal(): void {
    for (const hearer of [...(this.local ?? [])]) hearer.close("a message for it was dropped at a pub/sub limit");
  }

  setRemote(node: NodeId, count: number): void {
    this.remote ??= new Map();
    this.#remoteCount += count - (this.remote.get(node) ?? 0);
    if (count > 0) this.remote.set(node, count);
    else this.remote.delete(node);
  }
}

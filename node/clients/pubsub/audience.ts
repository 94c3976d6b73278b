/** Who listens to one channel or pattern of one table: connections here, and how many at each other node. */

import type { NodeId, TableId } from "../../meta/ids.ts";
import type { Protocol } from "../../resp/reply.ts";
import type { SubscriptionKind } from "../../wire/bus/pubsub.ts";

export interface Hearer {
  readonly protocol: Protocol;
  push(bytes: Buffer): void;
}

export class Audience {
  readonly table: TableId;
  readonly kind: SubscriptionKind;
  /** One character a byte. */
  readonly name: string;
  /** Made when they are first needed: most audiences have listeners at one node only. */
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

  /** At all nodes. */
  get count(): number {
    return this.localCount + this.#remoteCount;
  }

  setRemote(node: NodeId, count: number): void {
    this.remote ??= new Map();
    this.#remoteCount += count - (this.remote.get(node) ?? 0);
    if (count > 0) this.remote.set(node, count);
    else this.remote.delete(node);
  }
}

/**
 * REDIRECT: the way of invalidations to another connection of the same table, which a load balancer may have put at
 * another node. Ids of clients are unique in a cluster (client-list.ts), so the other nodes are asked for one.
 *
 * Invariant: a target that may have missed an invalidation is closed, which tells its client to forget all.
 */

import type { Topic } from "../../calls/bus.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { TrackingKind, TrackingMessage } from "../../wire/bus/tracking.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { Client } from "../client.ts";
import type { RedirectTarget } from "../commands/connection/tracking-port.ts";
import { type Invalidation, pushInvalidation } from "./invalidation.ts";

const FOUND = Buffer.of(1);

export interface RedirectsDeps {
  readonly clients: ClientList;
  readonly topic: Topic<TrackingMessage>;
}

export class Redirects {
  readonly #deps: RedirectsDeps;
  /** For each peer, how many of its trackers redirect to each client of this node. */
  readonly #attached = new Map<NodeId, Map<number, number>>();

  constructor(deps: RedirectsDeps) {
    this.#deps = deps;
  }

  find(table: TableId, id: number): RedirectTarget | undefined | Promise<RedirectTarget | undefined> {
    if (this.#clientOf(table, id) !== undefined) return { id, peer: undefined };
    if (id <= 0 || !Number.isSafeInteger(id)) return undefined;
    return this.#deps.topic.askAll({ kind: "find", table, id, names: [] }).then((answers) => {
      const [peer] = [...answers].find(([, answer]) => answer.equals(FOUND)) ?? [];
      return peer && { id, peer };
    });
  }

  /** A tracker begins to redirect to a client of a peer. False where the peer has not confirmed that. */
  async attach(table: TableId, peer: NodeId, id: number): Promise<boolean> {
    return (await this.#deps.topic.ask(peer, { kind: "attach", table, id, names: [] })) !== undefined;
  }

  detach(table: TableId, target: RedirectTarget | undefined): void {
    if (target?.peer === undefined) return;
    this.#deps.topic.tell(target.peer, { kind: "detach", table, id: target.id, names: [] });
  }

  /** False where the target is known to be gone. */
  send(table: TableId, { id, peer }: RedirectTarget, keys: Invalidation): boolean {
    if (peer === undefined) return this.#push(table, id, keys);
    const [kind, names]: [TrackingKind, readonly string[]] = keys === "all" ? ["redirectAll", []] : ["redirect", keys];
    return this.#deps.topic.tell(peer, { kind, table, id, names });
  }

  take(peer: NodeId, { kind, table, id, names }: TrackingMessage): Buffer | undefined {
    if (kind === "find") return this.#clientOf(table, id) && FOUND;
    const counts = this.#attached.get(peer) ?? new Map<number, number>();
    if (kind === "attach" || kind === "detach") {
      const count = (counts.get(id) ?? 0) + (kind === "attach" ? 1 : -1);
      if (count > 0) this.#attached.set(peer, counts.set(id, count));
      else counts.delete(id);
    } else if (!this.#push(table, id, kind === "redirectAll" ? "all" : names)) {
      this.#deps.topic.tellBack(peer, { kind: "gone", table, id, names: [] });
    }
    return undefined;
  }

  /** Messages of the peer may be lost. */
  forget(peer: NodeId): void {
    const ids = this.#attached.get(peer)?.keys() ?? [];
    this.#attached.delete(peer);
    for (const id of ids) this.#deps.clients.find(id)?.close("invalidations from another node may be lost");
  }

  #push(table: TableId, id: number, keys: Invalidation): boolean {
    const client = this.#clientOf(table, id);
    if (client !== undefined) pushInvalidation(client, keys, true);
    return client !== undefined;
  }

  #clientOf(table: TableId, id: number): Client | undefined {
    const client = this.#deps.clients.find(id);
    if (client === undefined || client.session.isClosing) return undefined;
    return client.session.access.table.id === table && client.session.access.isAuthenticated ? client : undefined;
  }
}

/**
 * REDIRECT: the way of invalidations to another connection of the same table, which a load balancer may have put at
 * another node. Ids of clients are unique in a cluster (client-list.ts), so the other nodes are asked for one.
 *
 * Invariants
 * 1. A target that may have missed an invalidation is closed, so that its client empties its cache.
 * 2. A target that has moved to another table gets no invalidation, and is not closed.
 * 3. An administrator's connection is a target only once an administrator has named it. A table's clients could flood it otherwise.
 */

import type { Topic } from "../../calls/bus.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { TrackingKind, TrackingMessage } from "../../wire/bus/tracking.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { Client } from "../client.ts";
import type { RedirectTarget } from "../commands/connection/tracking-port.ts";
import { type Invalidation, pushInvalidation } from "./invalidation.ts";

const FOUND = Buffer.of(1);
/** The name in a `find` of a client that is not the administrator. Nodes before 0.4.0 neither send nor read it. */
const BY_TABLE = "table";

export interface RedirectsDeps {
  readonly clients: ClientList;
  readonly topic: Topic<TrackingMessage>;
}

/** A client of this node that trackers of a peer redirect to. */
interface Attachment {
  readonly table: TableId;
  readonly id: number;
  trackerCount: number;
}

export class Redirects {
  readonly #deps: RedirectsDeps;
  /** For each peer, by table and client. */
  readonly #attached = new Map<NodeId, Map<string, Attachment>>();
  readonly #namedByAdmin = new WeakSet<Client>();

  constructor(deps: RedirectsDeps) {
    this.#deps = deps;
  }

  /** @param asker the access of the connection that wants to redirect. */
  find(
    asker: { readonly table: { readonly id: TableId }; readonly isAdmin: boolean },
    id: number,
  ): RedirectTarget | undefined | Promise<RedirectTarget | undefined> {
    const table = asker.table.id;
    if (this.#admit(table, id, asker.isAdmin)) return { id, peer: undefined };
    if (id <= 0 || !Number.isSafeInteger(id)) return undefined;
    return this.#deps.topic
      .askAll({ kind: "find", table, id, names: asker.isAdmin ? [] : [BY_TABLE] })
      .then((answers) => {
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
    this.#deps.topic.send(target.peer, { kind: "detach", table, id: target.id, names: [] });
  }

  /** False where the target is known to be gone. */
  send(table: TableId, { id, peer }: RedirectTarget, keys: Invalidation): boolean {
    if (peer === undefined) return this.#push(table, id, keys);
    const [kind, names]: [TrackingKind, readonly string[]] = keys === "all" ? ["redirectAll", []] : ["redirect", keys];
    return this.#deps.topic.send(peer, { kind, table, id, names });
  }

  take(peer: NodeId, { kind, table, id, names }: TrackingMessage): Buffer | undefined {
    if (kind === "find") return this.#admit(table, id, names[0] !== BY_TABLE) ? FOUND : undefined;
    if (kind === "attach" || kind === "detach") {
      const attachments = this.#attached.getOrInsertComputed(peer, () => new Map());
      const name = `${table} ${id}`;
      const attachment = attachments.getOrInsert(name, { table, id, trackerCount: 0 });
      attachment.trackerCount += kind === "attach" ? 1 : -1;
      if (attachment.trackerCount <= 0) attachments.delete(name);
    } else if (!this.#push(table, id, kind === "redirectAll" ? "all" : names)) {
      this.#deps.topic.sendBack(peer, { kind: "gone", table, id, names: [] });
    }
    return undefined;
  }

  /** Messages of the peer may be lost. */
  forget(peer: NodeId): void {
    const attachments = this.#attached.get(peer)?.values() ?? [];
    this.#attached.delete(peer);
    for (const { table, id } of attachments)
      this.#targetOf(table, id)?.close("invalidations from another node may be lost");
  }

  /** Whether a tracker may begin to redirect to the client. */
  #admit(table: TableId, id: number, isByAdmin: boolean): boolean {
    const client = this.#clientOf(table, id);
    if (client === undefined) return false;
    if (isByAdmin) this.#namedByAdmin.add(client);
    return isByAdmin || !client.session.access.isAdmin;
  }

  #push(table: TableId, id: number, keys: Invalidation): boolean {
    const client = this.#targetOf(table, id);
    if (client !== undefined) pushInvalidation(client, keys, true);
    return client !== undefined;
  }

  #targetOf(table: TableId, id: number): Client | undefined {
    const client = this.#clientOf(table, id);
    return client?.session.access.isAdmin && !this.#namedByAdmin.has(client) ? undefined : client;
  }

  #clientOf(table: TableId, id: number): Client | undefined {
    const client = this.#deps.clients.find(id);
    if (client === undefined || client.session.isClosing) return undefined;
    return client.session.access.table.id === table && client.session.access.isAuthenticated ? client : undefined;
  }
}

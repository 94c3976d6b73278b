/**
 * CLIENT TRACKING REDIRECT: delivers invalidations to another connection of the same table.
 * A load balancer may have put that target on another node.
 * Client ids are unique in the cluster (client-list.ts), so an id that is not local is looked up on the other nodes.
 *
 * Invariants
 * 1. A target that may have missed an invalidation is closed, so that its client empties its cache.
 * 2. A target that has moved to another table gets no invalidation, and is not closed.
 * 3. An administrator's connection becomes a target only if an administrator names it.
 *    Otherwise a table's clients could flood it.
 */

import type { Topic } from "../../calls/bus.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { TrackingKind, TrackingMessage } from "../../wire/bus/tracking.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { Client } from "../client.ts";
import type { RedirectTarget } from "../commands/connection/tracking-port.ts";
import { type Invalidation, pushInvalidation } from "./invalidation.ts";

const FOUND = Buffer.of(1);
/** A flag in the `names` of a `find` message. It means that the client asking for REDIRECT is not the administrator. */
const BY_TABLE = "table";

export interface RedirectsDeps {
  readonly clients: ClientList;
  readonly topic: Topic<TrackingMessage>;
}

/** A local connection that is the CLIENT TRACKING REDIRECT target of clients on a peer. */
interface Attachment {
  readonly table: TableId;
  readonly id: number;
  trackerCount: number;
}

export class Redirects {
  readonly #deps: RedirectsDeps;
  /**
   * For each peer, the local connections to which that peer's clients redirect their invalidations.
   * The inner key is the table id and client id.
   */
  readonly #attached = new Map<NodeId, Map<string, Attachment>>();
  readonly #namedByAdmin = new WeakSet<Client>();

  constructor(deps: RedirectsDeps) {
    this.#deps = deps;
  }

  /**
   * Looks for the REDIRECT target with client id `id`, first on this node and then on all peers.
   * Gives undefined if there is none.
   * @param caller The table and rights of the connection that sent CLIENT TRACKING.
   */
  find(
    caller: { readonly table: { readonly id: TableId }; readonly isAdmin: boolean },
    id: number,
  ): RedirectTarget | undefined | Promise<RedirectTarget | undefined> {
    const table = caller.table.id;
    if (this.#admit(table, id, caller.isAdmin)) return { id, peer: undefined };
    if (id <= 0 || !Number.isSafeInteger(id)) return undefined;
    return this.#deps.topic
      .askAll({ kind: "find", table, id, names: caller.isAdmin ? [] : [BY_TABLE] })
      .then((answers) => {
        const [peer] = [...answers].find(([, answer]) => answer.equals(FOUND)) ?? [];
        return peer && { id, peer };
      });
  }

  /** Registers a redirect to client `id` with the peer that holds that client. Resolves to false if the peer does not confirm. */
  async attach(table: TableId, peer: NodeId, id: number): Promise<boolean> {
    return (await this.#deps.topic.ask(peer, { kind: "attach", table, id, names: [] })) !== undefined;
  }

  detach(table: TableId, target: RedirectTarget | undefined): void {
    if (target?.peer === undefined) return;
    this.#deps.topic.send(target.peer, { kind: "detach", table, id: target.id, names: [] });
  }

  /** Sends an invalidation to the target. Returns false if the target is known to be gone. */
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

  /**
   * Called when messages from `peer` may have been lost. Closes the local connections to which its clients REDIRECT their
   * invalidations, so that those clients empty their caches.
   */
  forget(peer: NodeId): void {
    const attachments = this.#attached.get(peer)?.values() ?? [];
    this.#attached.delete(peer);
    for (const { table, id } of attachments)
      this.#targetOf(table, id)?.close("invalidations from another node may be lost");
  }

  /**
   * Returns whether the local client `id` may be the target of CLIENT TRACKING REDIRECT.
   * Only an administrator may redirect to an administrator's connection.
   */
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

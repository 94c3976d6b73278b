/** The pub/sub part of the Session interface. Its methods apply to the connection's table, across all nodes. */

import type { LaterReply } from "../../../commands/table/command.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { Publication } from "../../../shard/changes/announcer.ts";
import type { SubscriptionKind } from "../../../wire/bus/pubsub.ts";

export interface SessionPubSub {
  /** Subscribes to the given channels or patterns, and writes the whole reply. */
  subscribe(kind: SubscriptionKind, names: readonly Buffer[], reply: ReplyWriter): void | Promise<LaterReply>;
  /** Unsubscribes and writes the whole reply. Empty `names` means all subscriptions of that kind. */
  unsubscribe(kind: SubscriptionKind, names: readonly Buffer[], reply: ReplyWriter): void | Promise<LaterReply>;
  /** Publishes a message. Returns the number of subscribers, or an error text. */
  publish(publication: Publication): number | string | Promise<number | string>;
  /** The table's `notify-keyspace-events` setting, as a bit mask (meta/event-classes.ts). */
  readonly eventClasses: number;
  /** Sets `notify-keyspace-events`. Resolves to undefined once every live node has applied it, or to an error text. */
  setEventClasses(classes: number): Promise<string | undefined>;
  countListeners(kind: SubscriptionKind, name: Buffer): number;
  /** Returns the number of channels or patterns that have a subscriber. */
  countNames(kind: SubscriptionKind): number;
  /** Returns the subscribed names that match `pattern`, as latin1 strings, or an error text. */
  listNames(kind: SubscriptionKind, pattern: Buffer | undefined): Promise<readonly string[] | string>;
}

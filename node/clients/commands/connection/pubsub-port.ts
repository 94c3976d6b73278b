/** The part of the port Session for pub/sub. All of it is about the connection's table, over the whole cluster. */

import type { LaterReply } from "../../../commands/table/command.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { Publication } from "../../../shard/changes/announcer.ts";
import type { SubscriptionKind } from "../../../wire/bus/pubsub.ts";

export interface SessionPubSub {
  /** Writes the whole reply. */
  subscribe(kind: SubscriptionKind, names: readonly Buffer[], reply: ReplyWriter): void | Promise<LaterReply>;
  /** Writes the whole reply. No names: all of that kind. */
  unsubscribe(kind: SubscriptionKind, names: readonly Buffer[], reply: ReplyWriter): void | Promise<LaterReply>;
  /** The number of listeners, or the error. */
  publish(publication: Publication): number | string | Promise<number | string>;
  /** The classes of `notify-keyspace-events` (meta/event-classes.ts). */
  readonly eventClasses: number;
  /** Resolves when they are in force at every living node: with undefined, or the error. */
  setEventClasses(classes: number): Promise<string | undefined>;
  countListeners(kind: SubscriptionKind, name: Buffer): number;
  /** How many names have a listener. */
  countNames(kind: SubscriptionKind): number;
  /** The names that have a listener and match, one character a byte; or the error. */
  listNames(kind: SubscriptionKind, pattern: Buffer | undefined): Promise<readonly string[] | string>;
}

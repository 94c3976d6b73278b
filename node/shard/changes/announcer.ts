/** The interface through which scripts and keyspace notifications publish messages. clients/pubsub implements it. */

import type { KeyEvent } from "../../commands/events/key-events.ts";
import type { TableId } from "../../meta/ids.ts";
import type { LostMessages } from "./lost-messages.ts";

/** A message to publish. Its buffers must not be modified. */
export interface Publication {
  readonly isSharded: boolean;
  readonly channel: Buffer;
  readonly message: Buffer;
}

export type Announcement = Publication | KeyEvent | LostMessages;

export interface Announcer {
  /**
   * Returns the receiver count or the error that PUBLISH would reply with now.
   * It sends nothing, so a script can safely be run again.
   */
  countListeners(table: TableId, publication: Publication): number | string;
  /**
   * Queues a message or keyspace event. Call it after the commit.
   * The message is sent once the turn's entries are logged, and dropped if the turn is rolled back.
   * For LostMessages, their subscribers are closed at that moment.
   */
  announce(table: TableId, what: Announcement): void;
  /** Whether any table has keyspace notifications switched on. */
  readonly hasEventClasses: boolean;
  /** Returns the table's enabled event classes (meta/event-classes.ts), or 0 while the table has no subscribers. */
  heardClassesOf(table: TableId): number;
}

/** The port through which what runs on a slot publishes: scripts, and keyspace notifications. clients/pubsub implements it. */

import type { KeyEvent } from "../../commands/events/key-events.ts";
import type { TableId } from "../../meta/ids.ts";

/** Its buffers are not changed any more. */
export interface Publication {
  readonly isSharded: boolean;
  readonly channel: Buffer;
  readonly message: Buffer;
}

export interface Announcer {
  /** What PUBLISH would answer now, or its error. It sends nothing, so a run that begins again leaves no trace. */
  countListeners(table: TableId, publication: Publication): number | string;
  /** To be called after the commit. The message is sent once the turn is in the log, and never if it is undone. */
  announce(table: TableId, what: Publication | KeyEvent): void;
  /** Whether any table has keyspace notifications switched on. */
  readonly hasEventClasses: boolean;
  /** The table's classes of events (meta/event-classes.ts); 0 while nobody in it listens to anything. */
  heardClassesOf(table: TableId): number;
}

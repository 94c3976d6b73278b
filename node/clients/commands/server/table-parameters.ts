/** The one parameter of CONFIG that belongs to the connection's table instead of the node: `notify-keyspace-events`. */

import { EVENTS_PARAMETER, parseEventClasses } from "../../../meta/event-classes.ts";

/**
 * Returns the event classes that a validated CONFIG SET assigns to `notify-keyspace-events`,
 * or undefined if it does not set that parameter.
 */
export function findEventClasses(changes: readonly (readonly [name: string, value: string])[]): number | undefined {
  const change = changes.find(([name]) => name.toLowerCase() === EVENTS_PARAMETER);
  return change && parseEventClasses(change[1]);
}

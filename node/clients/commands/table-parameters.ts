/** The one parameter of CONFIG that belongs to the connection's table instead of the node: `notify-keyspace-events`. */

import type { Argv } from "../../base/argv.ts";
import { EVENTS_PARAMETER, parseEventClasses } from "../../meta/event-classes.ts";

/** Whether a CONFIG SET changes nothing but the table, which its own clients may do. */
export function setsOnlyTable(name: string, argv: Argv): boolean {
  if (name !== "config|set") return false;
  for (let i = 2; i < argv.count; i += 2) if (argv.text(i).toLowerCase() !== EVENTS_PARAMETER) return false;
  return true;
}

/** The classes among checked changes; undefined where they are not changed. */
export function findEventClasses(changes: readonly (readonly [name: string, value: string])[]): number | undefined {
  const change = changes.find(([name]) => name.toLowerCase() === EVENTS_PARAMETER);
  return change && parseEventClasses(change[1]);
}

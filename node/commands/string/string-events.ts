/** The keyspace events of the commands that store strings. */

import { expireEvents } from "../events/event-rules.ts";
import type { CommandEvents, EventRule, MissRule } from "../events/key-events.ts";
import { SetOptions } from "./set-options.ts";

const options = new SetOptions();

export function emitSet(run: CommandEvents, hasExpiry: boolean): void {
  const [story] = run.stories;
  if (story?.wasLive === false) run.made(story);
  run.emit("$", "set", story);
  if (hasExpiry) run.emit("g", "expire", story);
  // A value whose time has come is not stored, so nobody else would tell.
  if (story?.isLive === false) run.emit("x", "expired", story);
}

export const setEvents: EventRule = (run) => {
  options.readForSet(run.argv);
  const isRefused = options.expectedIndex > 0 ? run.count !== 1 : run.at(1)?.wasLive ? options.nx : options.xx;
  if (!isRefused) emitSet(run, options.unit !== undefined);
};

export const setPairsEvents: EventRule = (run) => {
  for (const story of run.hasWritten ? run.keys() : []) run.change("$", "set", story);
};

export const getexEvents: EventRule = (run) => {
  options.readForGetex(run.argv);
  if (options.unit !== undefined) expireEvents(run);
  else if (options.persist && run.at(1)?.hadExpiry) run.emit("g", "persist", run.at(1));
};

export const setMisses: MissRule = (run) => (options.readForSet(run.argv) && options.get ? [run.at(1)] : []);

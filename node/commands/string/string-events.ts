/** The keyspace events of the commands that store strings. */

import { expireEvents } from "../events/event-rules.ts";
import type { CommandEvents, EventRule, MissRule } from "../events/key-events.ts";
import { SetOptions } from "./set-options.ts";

const options = new SetOptions();

/** @param expire when to publish the `expire` event. Redis publishes it first for MSETEX, and last for the other commands. */
export function emitSet(run: CommandEvents, expire: "first" | "last" | "never", story = run.stories[0]): void {
  if (story?.wasLive === false) run.made(story);
  if (expire === "first") run.emit("g", "expire", story);
  run.emit("$", "set", story);
  if (expire === "last") run.emit("g", "expire", story);
  // If the given expiry is already in the past, the value was never stored.
  // Background expiry will not find it, so emit its `expired` event here.
  if (story?.isLive === false) run.emit("x", "expired", story);
}

export const setEvents: EventRule = (run) => {
  options.readForSet(run.argv);
  if (!wasSetRefused(run)) emitSet(run, options.unit === undefined ? "never" : "last");
};

function wasSetRefused(run: CommandEvents): boolean {
  if (options.expectedIndex > 0) return run.count !== 1;
  const wasLive = run.at(1)?.wasLive;
  if (options.condition !== undefined) return wasLive ? !run.hasWritten : !options.condition.isNegated;
  return wasLive ? options.nx : options.xx;
}

export const msetexEvents: EventRule = (run) => {
  const stories = run.count === 1 ? run.keys() : [];
  options.readForMsetex(run.argv, 2 + 2 * stories.length);
  for (const story of stories) emitSet(run, options.unit === undefined ? "never" : "first", story);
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

/**
 * The parts from which rows make their keyspace events, out of a command's arguments, its reply and what it did to its keys.
 * Names, classes and order are those of Redis, with which a test compares them.
 */

import type { Argv } from "../../base/argv.ts";
import type { EventClass } from "../../meta/event-classes.ts";
import { hasClass } from "../../meta/event-classes.ts";
import type { EventRule, FinishedCommand, KeyEvent, MissRule } from "./key-events.ts";
import { CommandEvents } from "./key-events.ts";

type Condition = (run: CommandEvents) => boolean;

export const always: Condition = () => true;
export const counted: Condition = (run) => run.count > 0;
export const written: Condition = (run) => run.hasWritten;

/** The rule for a write that has no events of its own. */
export const NO_EVENTS: EventRule = () => {};

export const missesFirstKey: MissRule = (run) => [run.at(1)];
/** The keys behind the destination. */
export const missesSources: MissRule = (run) => run.keys().slice(1);
export const missesAllKeys: MissRule = (run) => run.keys();
export const missesNothing: MissRule = () => [];

/** The event of a command with one key, and `del` where that has lost its last element. */
export function when(condition: Condition, letter: EventClass, event: string): EventRule {
  return (run) => {
    if (!condition(run)) return;
    run.change(letter, event, run.stories[0]);
    run.deleted(run.stories[0]);
  };
}

/** A result is stored under a key, or that is deleted because the result is empty. */
export function storeEvents(letter: EventClass, event: string): EventRule {
  return (run) => {
    const target = run.stories.find(({ isWritten }) => isWritten);
    if (target?.isLive) run.change(letter, event, target);
    else run.deleted(target);
  };
}

/** A pop from the first of its keys that has something. */
export function popEvents(letter: EventClass, nameOf: (argv: Argv) => string): EventRule {
  return (run) => {
    const source = run.hasWritten ? run.stories.find(({ wasLive }) => wasLive) : undefined;
    run.emit(letter, nameOf(run.argv), source);
    run.deleted(source);
  };
}

/** The word behind the keys of LMPOP and its like, whose number is in argument `index`. */
export function endOf(argv: Argv, index: number): string {
  return argv.text(index + 1 + Number(argv.text(index))).toLowerCase();
}

export const expireEvents: EventRule = (run) => {
  if (run.at(1)?.isLive) run.emit("g", "expire", run.at(1));
  else run.deleted(run.at(1));
};

export const removeEvents: EventRule = (run) => {
  for (const story of run.stories) run.deleted(story);
};

/** A value goes from the key that was looked up first to another. The target is new even where it replaces a value. */
export function transferEvents(word: string): EventRule {
  return (run) => {
    const [source, target] = run.stories;
    if (!target?.isWritten) return;
    run.made(target);
    if (word !== "copy") run.emit("g", `${word}_from`, source);
    run.emit("g", `${word}_to`, target);
  };
}

/** The events of a command that has run, as far as they are of these classes. */
export function findEvents(finished: FinishedCommand, classes: number): readonly KeyEvent[] {
  const { flags, events, misses } = finished.command;
  const run = new CommandEvents(finished, classes);
  if (hasClass(classes, "m")) run.missed(misses?.(run) ?? (flags.includes("readonly") ? run.keys() : []));
  if (!run.isError) events?.(run);
  return run.events;
}

/**
 * Building blocks for the keyspace events in the command table. A rule derives events from a command's arguments, its reply and
 * its changes to keys. The events' names, classes and order match Redis, which a test verifies.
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
/** Checks the source keys for `keymiss` events: all keys except the first, which is the destination. */
export const missesSources: MissRule = (run) => run.keys().slice(1);
export const missesAllKeys: MissRule = (run) => run.keys();
export const missesNothing: MissRule = () => [];

/** Returns the rule for a single-key command. If `condition` holds, the rule emits `event`, and then `del` if the key is gone. */
export function when(condition: Condition, letter: EventClass, event: string): EventRule {
  return (run) => {
    if (!condition(run)) return;
    run.change(letter, event, run.stories[0]);
    run.deleted(run.stories[0]);
  };
}

/**
 * Returns the event rule for a command that stores its result in a key, such as SUNIONSTORE.
 * The rule emits `event` for that key. If the result was empty and the key was deleted, it emits `del` instead.
 */
export function storeEvents(letter: EventClass, event: string): EventRule {
  return (run) => {
    const target = run.stories.find(({ isWritten }) => isWritten);
    if (target?.isLive) run.change(letter, event, target);
    else run.deleted(target);
  };
}

/** Returns the rule for a command that pops from its first non-empty key. */
export function popEvents(letter: EventClass, nameOf: (argv: Argv) => string): EventRule {
  return (run) => {
    const source = run.hasWritten ? run.stories.find(({ wasLive }) => wasLive) : undefined;
    run.emit(letter, nameOf(run.argv), source);
    run.deleted(source);
  };
}

/** Returns the word after the keys of LMPOP and similar commands, such as `left` or `min`. Argument `index` is `numkeys`. */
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

/**
 * Returns the rule for a command that moves or copies a value. The source is the key that the command looked up first.
 * The target gets the event `new` even if it had a value before.
 */
export function transferEvents(word: string): EventRule {
  return (run) => {
    const [source, target] = run.stories;
    if (!target?.isWritten) return;
    run.made(target);
    if (word !== "copy") run.emit("g", `${word}_from`, source);
    run.emit("g", `${word}_to`, target);
  };
}

/** Returns the keyspace events of a finished command that belong to one of `classes`. */
export function findEvents(finished: FinishedCommand, classes: number): readonly KeyEvent[] {
  const { flags, events, misses } = finished.command;
  const run = new CommandEvents(finished, classes);
  if (hasClass(classes, "m")) run.missed(misses?.(run) ?? (flags.includes("readonly") ? run.keys() : []));
  if (!run.isError) events?.(run);
  return run.events;
}

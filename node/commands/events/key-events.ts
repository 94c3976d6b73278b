/**
 * Collects the keyspace events of a command after it has run.
 * The command's own rule (event-rules.ts) uses this file's `CommandEvents` to see what the command did, and to add events.
 * The events `expired`, `hexpired`, `keymiss` and `new` need no rule. They are derived here for all commands.
 */

import type { Argv } from "../../base/argv.ts";
import { type EventClass, hasClass } from "../../meta/event-classes.ts";
import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import { headerNumber } from "../../resp/reply-scan.ts";
import type { CommandFlag } from "../table/flags.ts";
import type { KeySpec } from "../table/keys.ts";
import { findKeyPositions } from "../table/keys.ts";
import type { KeyJournal, KeyStory } from "./key-journal.ts";

const MINUS = 45;
const COLON = 58;

export interface KeyEvent {
  readonly event: string;
  readonly database: number;
  /** The key, as a latin1 string. */
  readonly key: string;
}

/** Adds the events of one command. */
export type EventRule = (run: CommandEvents) => void;
/** Returns the keys that a command read, and that therefore get a `keymiss` event if they are missing. */
export type MissRule = (run: CommandEvents) => readonly (KeyStory | undefined)[];

/** The fields of a command's record that its events depend on. */
export interface EventSource {
  readonly flags: readonly CommandFlag[];
  readonly keys: KeySpec;
  readonly events?: EventRule | undefined;
  readonly misses?: MissRule | undefined;
}

export interface FinishedCommand {
  readonly command: EventSource;
  readonly argv: Argv;
  readonly journal: KeyJournal;
  /** The first bytes of the command's reply. */
  readonly reply: Buffer;
}

export class CommandEvents {
  readonly events: KeyEvent[] = [];
  readonly argv: Argv;
  /** The keys that the command looked up, in the order of lookup. */
  readonly stories: readonly KeyStory[];
  readonly #finished: FinishedCommand;
  readonly #classes: number;
  readonly #announced = new Set<KeyStory>();

  constructor(finished: FinishedCommand, classes: number) {
    this.#finished = finished;
    this.#classes = classes;
    this.argv = finished.argv;
    this.stories = finished.journal.close();
    for (const story of this.stories) if (story.isWritten) this.#noteExpiries(story);
  }

  /**
   * Emits the expiry events for a key or hash field that had already expired when this write removed it.
   * Background expiry normally emits them, but it will no longer find the key or field.
   */
  #noteExpiries(story: KeyStory): void {
    if (story.wasEmptied || story.fieldChanges?.has("expired")) this.emit("h", "hexpired", story);
    if (story.wasEmptied) this.emit("g", "del", story);
    else if (story.wasExpired) this.emit("x", "expired", story);
  }

  get isError(): boolean {
    return this.#finished.reply[0] === MINUS;
  }

  /** The command's integer reply, or 0 if the reply has another type. */
  get count(): number {
    const { reply } = this.#finished;
    return reply[0] === COLON ? headerNumber(reply, 0) : 0;
  }

  get hasWritten(): boolean {
    return this.#finished.journal.hasWritten;
  }

  /** Returns the `KeyStory` of the key in argument `index`, or undefined if the command did not look that key up. */
  at(index: number): KeyStory | undefined {
    return this.#finished.journal.find(this.argv.database, this.argv.text(index));
  }

  /** Returns the `KeyStory` of each key argument. A key that is given twice appears twice. */
  keys(): (KeyStory | undefined)[] {
    return (findKeyPositions(this.#finished.command.keys, this.argv) ?? []).map((index) => this.at(index));
  }

  /** Adds an event. If the command created the key, a `new` event precedes the key's first event. */
  change(letter: EventClass, event: string, story: KeyStory | undefined): void {
    if (story?.isLive && !story.wasLive) this.made(story);
    this.emit(letter, event, story);
  }

  /** Adds a `del` event if the command deleted the key. */
  deleted(story: KeyStory | undefined): void {
    if (story?.wasLive && !story.isLive) this.emit("g", "del", story);
  }

  /** Adds a `new` event, at most once per key. */
  made(story: KeyStory | undefined): void {
    if (story === undefined || this.#announced.has(story)) return;
    this.#announced.add(story);
    this.emit("n", "new", story);
  }

  /** Adds a `keymiss` event for each of these keys that did not exist. */
  missed(stories: readonly (KeyStory | undefined)[]): void {
    for (const story of stories) if (story?.wasLive === false) this.emit("m", "keymiss", story);
  }

  emit(letter: EventClass, event: string, story: KeyStory | undefined): void {
    if (story === undefined || story.database >= DATABASE_COUNT || !hasClass(this.#classes, letter)) return;
    this.events.push({ event, database: story.database, key: story.key });
  }
}

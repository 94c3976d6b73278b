/**
 * The keyspace events of one command that has run, and what the rules (event-rules.ts) may ask about that run.
 * `expired`, `hexpired`, `keymiss` and `new` are the same for all commands and are found here.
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
  /** One character a byte. */
  readonly key: string;
}

/** Adds the events of one command. */
export type EventRule = (run: CommandEvents) => void;
/** The keys that a command looked up as a read does. */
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
  /** The beginning of its reply. */
  readonly reply: Buffer;
}

export class CommandEvents {
  readonly events: KeyEvent[] = [];
  readonly argv: Argv;
  /** The keys that it looked up, in that order. */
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

  /** A record or a field whose time is over is reported by who removes it: this write, or else the expirer. */
  #noteExpiries(story: KeyStory): void {
    if (story.wasEmptied || story.fieldChanges?.has("expired")) this.emit("h", "hexpired", story);
    if (story.wasEmptied) this.emit("g", "del", story);
    else if (story.wasExpired) this.emit("x", "expired", story);
  }

  get isError(): boolean {
    return this.#finished.reply[0] === MINUS;
  }

  /** The reply, where it is an integer. Else 0. */
  get count(): number {
    const { reply } = this.#finished;
    return reply[0] === COLON ? headerNumber(reply, 0) : 0;
  }

  get hasWritten(): boolean {
    return this.#finished.journal.hasWritten;
  }

  /** The key in an argument; undefined where the command did not look it up. */
  at(index: number): KeyStory | undefined {
    return this.#finished.journal.find(this.argv.database, this.argv.text(index));
  }

  /** The stories of all arguments that are keys, with repetitions. */
  keys(): (KeyStory | undefined)[] {
    return (findKeyPositions(this.#finished.command.keys, this.argv) ?? []).map((index) => this.at(index));
  }

  /** Adds an event, with `new` before the first one of a key that the command has made. */
  change(letter: EventClass, event: string, story: KeyStory | undefined): void {
    if (story?.isLive && !story.wasLive) this.made(story);
    this.emit(letter, event, story);
  }

  /** Adds `del` if the command has taken the key away. */
  deleted(story: KeyStory | undefined): void {
    if (story?.wasLive && !story.isLive) this.emit("g", "del", story);
  }

  /** Adds `new`, once. */
  made(story: KeyStory | undefined): void {
    if (story === undefined || this.#announced.has(story)) return;
    this.#announced.add(story);
    this.emit("n", "new", story);
  }

  /** Adds `keymiss` for those that were looked up in vain. */
  missed(stories: readonly (KeyStory | undefined)[]): void {
    for (const story of stories) if (story?.wasLive === false) this.emit("m", "keymiss", story);
  }

  emit(letter: EventClass, event: string, story: KeyStory | undefined): void {
    if (story === undefined || story.database >= DATABASE_COUNT || !hasClass(this.#classes, letter)) return;
    this.events.push({ event, database: story.database, key: story.key });
  }
}

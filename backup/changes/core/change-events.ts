/** Defines the events of `pika changes`, and converts log entries to them (docs/formats/changes.md). */

import { EntryHeader, readHeader, viewOf } from "../../../node/binlog/entry.ts";
import { type ChangeFilter, visitCommands } from "./changes.ts";

interface CommandEvent {
  readonly timeMs: number;
  readonly slot: number;
  readonly term: number;
  readonly index: number;
  /** The command's name in lower case. */
  readonly command: string;
  /** A failover has undone the command. */
  readonly isVoided: boolean;
}

export interface KeysEvent extends CommandEvent {
  readonly type: "change";
  readonly database: number;
  readonly keys: readonly Buffer[];
  /** The arguments after the command's name, as views into the log object. */
  readonly arguments: readonly Buffer[] | undefined;
}

export interface TableEvent extends CommandEvent {
  readonly type: "flush" | "swap";
  /** The affected databases. An empty list means all of them, as for FLUSHALL. */
  readonly databases: readonly number[];
}

/** Reports that changes between `fromMs` and `untilMs` are missing from the archive. The times come from the leaders' clocks. */
export interface GapEvent {
  readonly type: "gap";
  readonly fromMs: number;
  readonly untilMs: number;
  readonly slots: readonly number[];
}

export interface DamageEvent {
  readonly type: "damage";
  readonly object: string;
  readonly problem: string;
}

export type ChangeEvent = KeysEvent | TableEvent | GapEvent | DamageEvent;

const EVERYTHING: ChangeFilter = { match: Buffer.from("*"), database: undefined, isDeletesOnly: false };

export function headerOf(entry: Buffer): EntryHeader {
  const header = new EntryHeader();
  readHeader(viewOf(entry), 0, header);
  return header;
}

/**
 * Converts a log entry to events, one for each command. A command that changes keys in two databases, such as MOVE, gives two.
 * @throws OperatingError LogEntryUnknown
 */
export function readEvents(
  entry: { readonly buf: Buffer; readonly header: EntryHeader },
  { hasArguments, isVoided }: { readonly hasArguments: boolean; readonly isVoided: boolean },
): (KeysEvent | TableEvent)[] {
  const { nowMs: timeMs, slot, term, index } = entry.header;
  const events: (KeysEvent | TableEvent)[] = [];
  visitCommands(entry, EVERYTHING, (changes, argv) => {
    const words = hasArguments ? Array.from({ length: argv.count - 1 }, (_, at) => argv.view(at + 1)) : undefined;
    let last: { readonly database: number; readonly keys: Buffer[] } | undefined;
    for (const change of changes) {
      const { command } = change;
      if (!("keys" in change)) {
        events.push({ type: change.effect, timeMs, slot, term, index, command, isVoided, databases: change.databases });
      } else if (last?.database === change.database) {
        for (const key of change.keys) last.keys.push(key);
      } else {
        const { database, keys } = change;
        last = change;
        events.push({ type: "change", timeMs, slot, term, index, command, isVoided, database, keys, arguments: words });
      }
    }
  });
  return events;
}

/**
 * SLOWLOG: the recent slow commands of this node's clients, whichever node executed them. A duration lasts until the reply is
 * known. Each table has its own log, so that one table cannot push out another's entries.
 * As in Redis, an entry keeps at most 32 arguments of at most 128 bytes each.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock } from "../../base/clock.ts";
import type { TableId } from "../../meta/ids.ts";
import { REDACTED, secretsOf } from "../auth/secret-arguments.ts";
import type { Client } from "../client.ts";
import type { SlowEntry, SlowLogView } from "../commands/session.ts";

const MAX_ARGUMENTS = 32;
const MAX_ARGUMENT_BYTES = 128;
/** The memory limit for the slow logs of all tables together. Beyond it, the largest log drops its oldest entry. */
const MAX_BYTES = 16 * 1024 * 1024;
/** The overhead counted for each entry and for each of its arguments. */
const ENTRY_BYTES = 200;
const SPACE = Buffer.from(" ");

/** A slow command. For an EXEC, `queued` holds the transaction's commands. */
export interface SlowCommand {
  readonly argv: Argv;
  readonly queued?: readonly Argv[];
}

interface TableLog {
  /** The oldest first. */
  entries: SlowEntry[];
  sizeBytes: number;
}

export class SlowLog {
  /** The maximum number of entries per table. */
  maxLength = 128;
  /** Commands that take at least this long are logged. */
  thresholdMs = 10;
  readonly #clock: Clock;
  readonly #tables = new Map<TableId, TableLog>();
  #sizeBytes = 0;
  #nextId = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(client: Client, command: SlowCommand & { readonly table: TableId }, elapsedMs: number): void {
    const id = command.table;
    const log = this.#tables.get(id) ?? { entries: [], sizeBytes: 0 };
    this.#tables.set(id, log);
    const entry = {
      id: this.#nextId++,
      timeSeconds: Math.floor(this.#clock.wallMs() / 1000),
      durationMicros: Math.round(1000 * elapsedMs),
      args: shorten(command),
      address: client.address,
      clientName: client.session.identity.name,
    };
    log.entries.push(entry);
    this.#grow(log, sizeOf(entry));
    while (log.entries.length > this.maxLength) this.#dropOldest(log);
    while (this.#sizeBytes > MAX_BYTES) this.#dropOldest(this.#largest());
  }

  /**
   * Returns a merged view of the logs of the tables that satisfy `isSeen`.
   * Its `reset` clears only the tables that satisfy `isOwn`.
   */
  viewOf({ isSeen, isOwn }: Readonly<Record<"isSeen" | "isOwn", (table: TableId) => boolean>>): SlowLogView {
    const seen = () => [...this.#tables].filter(([table]) => isSeen(table));
    return {
      list: (limit) =>
        seen()
          .flatMap(([, { entries }]) => entries.slice(Math.max(0, entries.length - limit)))
          .sort((a, b) => b.id - a.id)
          .slice(0, limit),
      get length() {
        return seen().reduce((sum, [, { entries }]) => sum + entries.length, 0);
      },
      reset: () => this.keepTables((table) => !isOwn(table)),
    };
  }

  /** Returns up to `limit` of the table's entries, newest first. */
  listOf(table: TableId, limit: number): SlowEntry[] {
    return this.#tables.get(table)?.entries.slice(-limit).reverse() ?? [];
  }

  keepTables(isKept: (table: TableId) => boolean): void {
    for (const [table, log] of this.#tables) {
      if (isKept(table)) continue;
      this.#sizeBytes -= log.sizeBytes;
      this.#tables.delete(table);
    }
  }

  #grow(log: TableLog, byBytes: number): void {
    log.sizeBytes += byBytes;
    this.#sizeBytes += byBytes;
  }

  #dropOldest(log: TableLog): void {
    const entry = log.entries.shift();
    if (entry !== undefined) this.#grow(log, -sizeOf(entry));
  }

  #largest(): TableLog {
    return [...this.#tables.values()].reduce((largest, log) => (log.sizeBytes > largest.sizeBytes ? log : largest));
  }
}

function sizeOf({ args, clientName }: SlowEntry): number {
  return args.reduce((sum, arg) => sum + arg.length + ENTRY_BYTES, ENTRY_BYTES + clientName.length);
}

/** Returns the arguments to log, at most 32. For an EXEC, each queued command is appended as one argument. */
function shorten({ argv, queued = [] }: SlowCommand): string[] {
  const count = argv.count + queued.length;
  const shown = count > MAX_ARGUMENTS ? MAX_ARGUMENTS - 1 : count;
  const shownAt = redact(argv);
  const args: string[] = [];
  for (let i = 0; i < shown; i++)
    args.push(headOf(i < argv.count ? shownAt(i) : lineOf(queued[i - argv.count] as Argv)));
  if (shown < count) args.push(`... (${count - shown} more arguments)`);
  return args;
}

/** Returns a reader of the arguments that hides passwords. */
function redact(argv: Argv): (index: number) => Buffer {
  const isSecret = secretsOf(argv);
  return (index) => (isSecret(index) ? Buffer.from(REDACTED) : argv.view(index));
}

function headOf(part: Buffer): string {
  const rest = part.length - MAX_ARGUMENT_BYTES;
  const head = part.toString("latin1", 0, MAX_ARGUMENT_BYTES);
  return rest > 0 ? `${head}... (${rest} more bytes)` : head;
}

/** Joins a command's arguments with spaces, after truncating them and redacting passwords. */
function lineOf(argv: Argv): Buffer {
  const shownAt = redact(argv);
  const words = Array.from({ length: Math.min(argv.count, MAX_ARGUMENTS) }, (_, i) => {
    const word = shownAt(i).subarray(0, MAX_ARGUMENT_BYTES);
    return i === 0 ? word : Buffer.concat([SPACE, word]);
  });
  return Buffer.concat(words);
}

/**
 * Derives a log entry's changes from its commands, without replaying them.
 * A script appears as its writes, and an eviction as a DEL.
 * The log has no replies, so a command may name a key that it did not change. The expiry of a key is not logged.
 */

import { Argv } from "../../../node/base/argv.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import {
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  KIND_COMMANDS,
  readCommand,
  viewOf,
} from "../../../node/binlog/entry.ts";
import { keyUses } from "../../../node/commands/table/keys.ts";
import { matchesAll, matchesGlob } from "../../../node/datatypes/glob.ts";
import { parsePath } from "../../../node/datatypes/json/paths/parse-path.ts";
import { INTERNAL_DATABASE } from "../../../node/meta/tables/databases.ts";
import { commandRegistry } from "../../restore/core/touched-keys.ts";

/** A FLUSHALL, FLUSHDB or SWAPDB in one slot. An exact slot logs it only if it changes something. */
export interface TableChange {
  readonly effect: "flush" | "swap";
  /** The command's name in lower case. */
  readonly command: string;
  /** The affected databases. An empty list means all of them, as for FLUSHALL. */
  readonly databases: readonly number[];
}

/** One command's change to keys of one database. `effect` is `delete` if the command removes whole keys, and otherwise `write`. */
export interface KeyChange {
  readonly effect: "write" | "delete";
  readonly command: string;
  readonly database: number;
  readonly keys: Buffer[];
}

export type Change = TableChange | KeyChange;

export interface ChangeFilter {
  /** A glob that selects keys. If it is undefined, only flushes and swaps are reported. */
  readonly match: Buffer | undefined;
  readonly database: number | undefined;
  readonly isDeletesOnly: boolean;
}

const DELETING_ALL = new Set(["del", "unlink"]);
const DELETING_FIRST = new Set(["getdel", "delex", "delifeq", "delvx", "rename", "renamenx", "move"]);

const argv = new Argv();

/**
 * Returns the entry's changes in the order of its commands, or undefined if there are none.
 * @throws OperatingError LogEntryUnknown
 */
export function readChanges(buf: Buffer, header: EntryHeader, filter: ChangeFilter): Change[] | undefined {
  let changes: Change[] | undefined;
  visitCommands({ buf, header }, filter, (found) => {
    changes ??= [];
    changes.push(...found);
  });
  return changes;
}

/**
 * Calls `visit` for each command of the entry that has changes. Its `argv` is valid only during the call.
 * @throws OperatingError LogEntryUnknown
 */
export function visitCommands(
  { buf, header }: { readonly buf: Buffer; readonly header: EntryHeader },
  filter: ChangeFilter,
  visit: (changes: readonly Change[], argv: Argv) => void,
): void {
  if (header.kind !== KIND_COMMANDS) return;
  const body = { buf, view: viewOf(buf) };
  for (let left = header.count, at = ENTRY_HEADER_BYTES; left > 0; left--) {
    at = readCommand(body, { at, end: buf.length }, argv);
    const command = at < 0 ? "" : commandRegistry.resolve(argv);
    if (typeof command === "string") {
      const problem = `entry ${header.index} of slot ${header.slot} has a command that this version cannot read`;
      throw new OperatingError("LogEntryUnknown", `${problem}; use the release that wrote the archive, or a later one`);
    }
    const isOfTable = command.keys.kind === "none";
    if (argv.database === INTERNAL_DATABASE || (!isOfTable && filter.match === undefined)) continue;
    const found = isOfTable ? readTableChanges(command.name, filter) : readKeyChanges(command, header.nowMs, filter);
    if (found.length > 0) visit(found, argv);
  }
}

function readTableChanges(command: string, { database }: ChangeFilter): TableChange[] {
  if (command === "flushall") return [{ effect: "flush", command, databases: [] }];
  if (command !== "flushdb" && command !== "swapdb") return [];
  const databases = command === "flushdb" ? [argv.database] : [Number(argv.text(1)), Number(argv.text(2))];
  if (database !== undefined && !databases.includes(database)) return [];
  return [{ effect: command === "flushdb" ? "flush" : "swap", command, databases }];
}

function readKeyChanges(
  row: Parameters<typeof keyUses>[0] & { readonly name: string },
  nowMs: number,
  { match, database: wanted, isDeletesOnly }: ChangeFilter,
): KeyChange[] {
  const { name: command } = row;
  const changes: KeyChange[] = [];
  const pattern = { buf: match as Buffer, start: 0, end: match?.length ?? 0 };
  // Bypass the glob matcher for the pattern `*`. Like Redis's matcher, it would not match the empty key.
  const isAll = matchesAll(pattern);
  const add = (effect: KeyChange["effect"], database: number, position: number) => {
    if ((isDeletesOnly && effect !== "delete") || (wanted !== undefined && database !== wanted)) return;
    const key = Buffer.from(argv.view(position));
    const last = changes.at(-1);
    if (last?.effect === effect && last.database === database) last.keys.push(key);
    else changes.push({ effect, command, database, keys: [key] });
  };
  for (const { position, access } of keyUses(row, argv) ?? []) {
    const key = { buf: argv.buf, start: argv.start(position), end: argv.end(position) };
    if (!access.isForWrite || !(isAll || matchesGlob(pattern, key))) continue;
    const isDeleted =
      DELETING_ALL.has(command) ||
      (position === 1 && DELETING_FIRST.has(command)) ||
      isExpiredAtOnce(command, nowMs) ||
      isRootDeleted(command);
    add(isDeleted ? "delete" : "write", command === "copy" ? readCopyDatabase() : argv.database, position);
    if (command === "move") add("write", Number(argv.text(2)), position);
  }
  return changes;
}

function isExpiredAtOnce(command: string, nowMs: number): boolean {
  if (command === "expire" || command === "pexpire") return Number(argv.text(2)) <= 0;
  if (command === "expireat") return 1000 * Number(argv.text(2)) <= nowMs;
  if (command === "pexpireat") return Number(argv.text(2)) <= nowMs;
  if (command === "getex" || command === "set") {
    const first = command === "set" ? 3 : 2;
    return hasPassed("exat", first, nowMs / 1000) || hasPassed("pxat", first, nowMs);
  }
  const atMs = command === "restore" && findOption("absttl", 4) !== undefined ? Number(argv.text(2)) : 0;
  return atMs > 0 && atMs <= nowMs;
}

/**
 * Whether the current command has the option, such as EXAT, with a time at or before `now`.
 * The search starts at argument `first`.
 */
function hasPassed(option: string, first: number, now: number): boolean {
  const at = findOption(option, first);
  return at !== undefined && at + 1 < argv.count && Number(argv.text(at + 1)) <= now;
}

function findOption(option: string, first: number): number | undefined {
  for (let at = first; at < argv.count; at++) {
    if (argv.end(at) - argv.start(at) === option.length && argv.text(at).toLowerCase() === option) return at;
  }
  return undefined;
}

function isRootDeleted(command: string): boolean {
  if (command !== "json.del" && command !== "json.forget") return false;
  if (argv.count === 2) return true;
  const path = parsePath(argv.buf, { start: argv.start(2), end: argv.end(2) });
  return "isRoot" in path && path.isRoot;
}

function readCopyDatabase(): number {
  for (let at = argv.count - 2; at >= 3; at--)
    if (argv.text(at).toLowerCase() === "db") return Number(argv.text(at + 1));
  return argv.database;
}

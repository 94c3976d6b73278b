/**
 * `pika lost-writes FILE...` prints the log entries in files
 * of lost writes (shard/replica/lost-writes.ts, docs/formats/binlog.md).
 * Each entry is one line: either text with long arguments truncated, or a JSON object with complete arguments.
 * Invariants: only one record and one large value are in memory at a time;
 * the entries before a fault are printed before the error.
 * Refuses a torn tail, a damaged record, or a file of another format. The OperatingError names the file and the offset.
 */

import { isUtf8 } from "node:buffer";
import { join } from "node:path";
import { Argv } from "../base/argv.ts";
import { crc32 } from "../base/bytes/crc32.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import { quoteBytes } from "../base/text/quote-bytes.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  isWellFormedEntry,
  KIND_COMMANDS,
  KIND_NOOP,
  KIND_RAFT_STATE,
  readCommand,
  readHeaderOf,
  viewOf,
} from "../binlog/entry.ts";
import { type FileSystem, type LogFile, NodeFileSystem } from "../binlog/file-system.ts";
import { MAX_BODY_BYTES, RECORD_HEADER_BYTES } from "../binlog/segment.ts";
import { type LoggedCommand, type Note, RepeatableCommands } from "./repeatable-commands.ts";

/** Text output shows this many bytes of an argument. That is enough for a key, and keeps a large value from filling the screen. */
const SHOWN_BYTES = 128;
/** The last moment that a Date knows, in ms. */
const LAST_DATE_MS = 8.64e15;
/**
 * `<table>-<slot>-<term>-<first index>[-keys-<part>][-<n>].log`. `-keys` marks a copy of keys,
 * and `<n>` is added if the name was taken.
 */
const FILE_NAME = /^\d+(-\d+){3}(-keys-\d+)?(-\d+)?\.log$/;
const KEYS_NAME = /-keys-\d+(-\d+)?\.log$/;

export interface LostWritesReport {
  readonly isJson: boolean;
  /** If true, a missing path or a directory without lost writes is not an error. */
  readonly allowsNone?: boolean;
  readonly line: (text: string) => void;
  /** The default is the real file system. */
  readonly files?: FileSystem;
}

/**
 * Reports the entries of each file, in order. A file with a fault does not keep the others from being read.
 * A directory stands for its files, since a pod has no shell that would expand `*.log`.
 * @throws OperatingError `LostWritesUnreadable` at the end, with one line for each faulty file.
 */
export function reportLostWrites(paths: readonly string[], report: LostWritesReport): void {
  const files = report.files ?? new NodeFileSystem();
  const faults: string[] = [];
  const repeatable = new RepeatableCommands();
  for (const given of paths) {
    const found = findFiles(given, files);
    if (found.length === 0 && !report.allowsNone)
      faults.push(`${given}: holds no file of lost writes; a node keeps them in <data directory>/lost-writes`);
    for (const path of found) {
      try {
        reportFile(path, repeatable, { ...report, files });
      } catch (error) {
        if (!report.allowsNone || codeOf(error) !== "ENOENT") faults.push(explain(path, error));
      }
    }
  }
  if (faults.length > 0) throw new OperatingError("LostWritesUnreadable", faults.join("\n"));
}

/**
 * Returns a directory's files of lost writes, in order.
 * A path that cannot be listed is treated as a file, so opening it reports any error.
 */
function findFiles(path: string, files: FileSystem): string[] {
  let names: readonly string[];
  try {
    names = files.list(path);
  } catch {
    return [path];
  }
  const stemOf = (name: string) => name.slice(0, -".log".length);
  return names
    .filter((name) => FILE_NAME.test(name))
    .sort((a, b) => stemOf(a).localeCompare(stemOf(b), "en", { numeric: true }))
    .map((name) => join(path, name));
}

function explain(path: string, error: unknown): string {
  if (error instanceof OperatingError) return error.message;
  if (codeOf(error) !== "ENOENT") return `${path}: ${messageOf(error)}`;
  return `${path}: does not exist; a node creates <data directory>/lost-writes when it first saves lost writes`;
}

function reportFile(
  path: string,
  repeatable: RepeatableCommands,
  report: LostWritesReport & { readonly files: FileSystem },
): void {
  const file = report.files.open(path, "read");
  try {
    const [header, argv, isKeys] = [new EntryHeader(), new Argv(), KEYS_NAME.test(path)];
    const sizeBytes = file.sizeBytes();
    for (let offset = 0; offset < sizeBytes;) {
      const body = readBody(file, { path, offset, sizeBytes });
      if (!isWellFormedEntry(body, { header, argv })) throw damaged(path, offset, "holds no entry");
      readHeaderOf(body, header);
      const parts = repeatable.translate(header, commandsOf(body, header, argv));
      const commands = withSelects(parts.filter((part) => "args" in part));
      const entry = { header, isKeys, commands, notes: parts.filter((part) => "text" in part) };
      report.line(report.isJson ? entryAsJson(entry) : entryAsText(entry));
      offset += RECORD_HEADER_BYTES + body.length;
    }
  } finally {
    file.close();
  }
}

function readBody(file: LogFile, where: { path: string; offset: number; sizeBytes: number }): Buffer {
  const { path, offset, sizeBytes } = where;
  const leftBytes = sizeBytes - offset;
  const head = Buffer.alloc(RECORD_HEADER_BYTES);
  if (file.read(head, offset) < RECORD_HEADER_BYTES) throw torn(path, offset, leftBytes);
  const length = head.readUInt32BE(0);
  if (length < 1 || length > MAX_BODY_BYTES) throw damaged(path, offset, `says ${length} bytes`);
  if (RECORD_HEADER_BYTES + length > leftBytes) throw torn(path, offset, leftBytes);
  const body = Buffer.alloc(length);
  if (file.read(body, offset + RECORD_HEADER_BYTES) < length) throw torn(path, offset, leftBytes);
  if (crc32(body, 0, length) !== head.readUInt32BE(4)) throw damaged(path, offset, "has a wrong checksum");
  return body;
}

function torn(path: string, offset: number, leftBytes: number): OperatingError {
  const doubt = offset === 0 ? "it is no file of lost writes, or " : "";
  return new OperatingError(
    "LostWritesTorn",
    `${path}: ${doubt}its last ${leftBytes} bytes, from offset ${offset} on, are the start of a record that was not written to its end; look for the same entries in a file of the same name with -2, -3, …`,
  );
}

function damaged(path: string, offset: number, what: string): OperatingError {
  return new OperatingError(
    "LostWritesDamaged",
    `${path}: damaged, or no file of lost writes: the record at offset ${offset} ${what}; nothing after it can be read`,
  );
}

interface ShownEntry {
  readonly header: EntryHeader;
  /** Whether the entry comes from a dump of a replica's keys, rather than from its log. */
  readonly isKeys: boolean;
  readonly commands: readonly (readonly Buffer[])[];
  readonly notes: readonly Note[];
}

function entryAsText(entry: ShownEntry): string {
  const { header, isKeys, commands, notes } = entry;
  const { table, slot, term, index } = header;
  const parts = [...commands.map(commandAsText), ...notes.map(noteAsText)];
  const what = parts.length === 0 ? kindOf(entry) : `${isKeys ? "key " : ""}${parts.join(" ; ")}`;
  return `table ${table} slot ${slot} term ${term} index ${index} ${timeOf(header)} ${what}`;
}

function noteAsText({ text, database, key }: Note): string {
  return `note: ${key === undefined ? "" : `${quote(key)} in database ${database}: `}${text}`;
}

function entryAsJson(entry: ShownEntry): string {
  const { table, slot, term, index } = entry.header;
  const show = (arg: Buffer) => (isUtf8(arg) ? arg.toString() : { base64: arg.toString("base64") });
  const commands = entry.commands.map((args) => args.map(show));
  const notes = entry.notes.map((note) => ({ ...note, key: note.key && show(note.key) }));
  const place = { table, slot, term, index, time: timeOf(entry.header) };
  return JSON.stringify({ ...place, kind: kindOf(entry), commands, ...(notes.length > 0 && { notes }) });
}

/** Parses the commands of a well-formed log entry. The returned arguments share their memory with `body`. */
function commandsOf(body: Buffer, header: EntryHeader, argv: Argv): LoggedCommand[] {
  const source = { buf: body, view: viewOf(body) };
  const commands: LoggedCommand[] = [];
  let at = ENTRY_HEADER_BYTES;
  for (let i = 0; header.kind === KIND_COMMANDS && i < header.count; i++) {
    at = readCommand(source, { at, end: body.length }, argv);
    const args: Buffer[] = [];
    for (let j = 0; j < argv.count; j++) args.push(body.subarray(argv.offsets[2 * j], argv.offsets[2 * j + 1]));
    commands.push({ database: argv.database, args });
  }
  return commands;
}

/** Inserts a SELECT wherever the database changes. The initial database is 0. */
function withSelects(commands: readonly LoggedCommand[]): (readonly Buffer[])[] {
  return commands.flatMap(({ database, args }, i) =>
    database === (commands[i - 1]?.database ?? 0)
      ? [args]
      : [[Buffer.from("SELECT"), Buffer.from(`${database}`)], args],
  );
}

/** An entry that has only the node's own bookkeeping is shown as a no-op. */
function kindOf({ header, isKeys, commands, notes }: ShownEntry): string {
  if (commands.length + notes.length > 0) return isKeys ? "key" : "commands";
  if (header.kind === KIND_RAFT_STATE) return "raft-state";
  return header.kind === KIND_NOOP || header.kind === KIND_COMMANDS ? "noop" : "config";
}

function timeOf({ nowMs }: EntryHeader): string {
  return nowMs <= LAST_DATE_MS ? new Date(nowMs).toISOString() : `${nowMs}ms`;
}

function commandAsText(args: readonly Buffer[]): string {
  return args.map(quote).join(" ");
}

/** As redis-cli prints a string: printable ASCII as it is, the rest escaped. */
function quote(bytes: Buffer): string {
  const text = quoteBytes(bytes.toString("latin1", 0, SHOWN_BYTES));
  return bytes.length > SHOWN_BYTES ? `${text}…(${bytes.length} bytes)` : text;
}

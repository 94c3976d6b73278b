/**
 * Translates internal commands in the log into commands that a client can send, for `pika lost-writes`.
 * A value that was logged as pages becomes a RESTORE. A write to a function library becomes a FUNCTION command.
 * A write that cannot be translated becomes a note that tells the user what to do.
 * Invariants: no resulting command uses the internal database. A RESTORE is produced only if all pieces of its value were found.
 */

import { writeU48 } from "../base/bytes/bytes.ts";
import type { HashKey } from "../base/bytes/hash.ts";
import { codeOf, OperatingError } from "../base/errors.ts";
import { finishSteps } from "../base/steps.ts";
import type { EntryHeader } from "../binlog/entry.ts";
import { dumpAsRdb } from "../commands/keys/dump-rdb.ts";
import { openStoredKey, restoreCommandOf, type StoredRecord, treeBytesOf } from "../commands/keys/stored-key.ts";
import { readPages } from "../commands/multi-slot/staged-pages.ts";
import { descriptorsOffset, recordPayloadStart, recordType } from "../engine/format/record-format.ts";
import { DESCRIPTOR_BYTES } from "../engine/trees/tree-pages.ts";
import { hasReplayRule } from "../meta/replay-rules.ts";
import { INTERNAL_DATABASE } from "../meta/tables/databases.ts";
import { decodeLibrary } from "../scripts/catalog.ts";
import { LIBRARIES } from "../scripts/function-store.ts";

export interface LoggedCommand {
  readonly database: number;
  readonly args: readonly Buffer[];
}

/** Advice for a write that cannot be printed as a command. */
export interface Note {
  readonly text: string;
  readonly database?: number;
  readonly key?: Buffer;
}

interface Stage {
  sizeBytes: number;
  /** The staged pages, keyed by the tree's position in the record and then by page number. */
  readonly trees: Map<number, Map<number, Buffer>>;
}

/**
 * The largest value that is printed. `pika lost-writes` often runs in a node's pod,
 * and needs several times a value's size in memory.
 */
const MAX_VALUE_BYTES = 16 * 1024 * 1024;
const REPEAT_SOURCE = "repeat the RENAME, COPY or STORE command that wrote this large value";
const MAYBE_FLUSH = "if this write was a FUNCTION RESTORE with FLUSH, send FUNCTION FLUSH first";
const RELOAD_LIBRARIES = "the replica had function libraries: check FUNCTION LIST, and load any that are missing";

/**
 * A hash key that throws when it is used. Files of lost writes lack the table's hash seed, and dumping with another seed would
 * give a wrong value.
 */
const UNKNOWN_HASH_KEY: HashKey = {
  get k0(): number {
    throw new OperatingError("SeedUnknown", "the value cannot be read without its table's hash seed");
  },
  k1: 0,
};

export class RepeatableCommands {
  /** The values that are being assembled from pieces, by stage name. All belong to the slot of the last translated entry. */
  readonly #stages = new Map<string, Stage>();
  #nextPlace = "";

  /** Translates one log entry's commands. Pass the entries in file order, because the pieces of a value can span several files. */
  translate({ table, slot, index, level }: EntryHeader, commands: readonly LoggedCommand[]): (LoggedCommand | Note)[] {
    if (this.#nextPlace !== `${table} ${slot} ${index}`) this.#stages.clear();
    this.#nextPlace = `${table} ${slot} ${index + 1}`;
    return commands.flatMap((command, at) => {
      const name = String(command.args[0]).toLowerCase();
      if (name === "setpages") return this.#finishStage(command);
      if (command.database !== INTERNAL_DATABASE) return command;
      if (name === "putpages") this.#addPiece(command);
      if (!writesLibraries(command)) return [];
      // This DEL may belong to a FUNCTION LOAD. Translating it to FUNCTION FLUSH would destroy libraries that were loaded later.
      if (name === "del" && !hasReplayRule(level, "exactFunctionFlush") && writesLibraries(commands[at + 1]))
        return { text: MAYBE_FLUSH };
      return translateLibraryWrite(name, command);
    });
  }

  #addPiece({ args: [, name, offset, tree, piece] }: LoggedCommand): void {
    if (Number(offset) === 0) this.#stages.set(String(name), { sizeBytes: 0, trees: new Map() });
    const stage = this.#stages.get(String(name));
    if (piece === undefined || stage?.sizeBytes !== Number(offset) || stage.sizeBytes > MAX_VALUE_BYTES) {
      this.#stages.delete(String(name));
      return;
    }
    stage.sizeBytes += piece.length;
    const pages = stage.trees.getOrInsert(Number(tree), new Map());
    for (const [number, bytes] of readPages(piece)) pages.set(number, bytes);
  }

  #finishStage({ database, args: [, key = Buffer.of(), name, size, value] }: LoggedCommand): LoggedCommand | Note {
    const stage = this.#stages.get(String(name));
    this.#stages.delete(String(name));
    const args = value && stage?.sizeBytes === Number(size) ? makeRestore({ key, value }, stage) : undefined;
    return args === undefined ? { text: REPEAT_SOURCE, database, key } : { database, args };
  }
}

function makeRestore({ key, value: logged }: StoredRecord, { trees }: Stage): Buffer[] | undefined {
  const value = Buffer.from(logged);
  const first = recordPayloadStart(value, 0) + descriptorsOffset(recordType(value, 0));
  // The logged record has no tree ids, so each tree gets its position, counted from 1.
  for (const tree of trees.keys()) writeU48(value, first + tree * DESCRIPTOR_BYTES, tree + 1);
  const readPage = (tree: number, page: number): Buffer | undefined => trees.get(tree - 1)?.get(page);
  try {
    const opened = openStoredKey({ key, value }, { hashKey: UNKNOWN_HASH_KEY, readPage });
    if (treeBytesOf(opened.record) > MAX_VALUE_BYTES) return undefined;
    return toBuffers(restoreCommandOf({ key, value }, finishSteps(dumpAsRdb(opened))));
  } catch (error) {
    if (codeOf(error) === "SeedUnknown") return undefined;
    throw error;
  }
}

function writesLibraries(command: LoggedCommand | undefined): boolean {
  return command?.database === INTERNAL_DATABASE && String(command.args[1]) === LIBRARIES;
}

function translateLibraryWrite(name: string, { args: [, , library, stored] }: LoggedCommand): LoggedCommand | Note {
  const call = (...words: (string | Buffer)[]): LoggedCommand => ({
    database: 0,
    args: toBuffers(["FUNCTION", ...words]),
  });
  if (name === "del") return call("FLUSH");
  if (name === "hdel" && library) return call("DELETE", library);
  if (name !== "hset" || !library || !stored) return { text: RELOAD_LIBRARIES };
  return call("LOAD", "REPLACE", Buffer.from(decodeLibrary(library.toString("latin1"), stored).code, "latin1"));
}

function toBuffers(words: readonly (string | number | Buffer)[]): Buffer[] {
  return words.map((word) => (Buffer.isBuffer(word) ? word : Buffer.from(String(word))));
}

/**
 * Stores a table's function libraries in two hidden keys in slot 0.
 * They are written with ordinary commands, so they are logged, replicated and moved like all data.
 * One key holds the libraries, and the other a version hash of them. While the version is unchanged, FCALL reads only that key.
 */

import { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { CommandRegistry, dataCommands } from "../commands/registry.ts";
import type { CommandRunner, DataCommand } from "../commands/table/command.ts";
import { INTERNAL_DATABASE } from "../meta/tables/databases.ts";
import { ReplyWriter } from "../resp/reply.ts";
import { isErrorReply } from "../resp/reply-scan.ts";
import { Catalog, decodeLibrary, EMPTY_CATALOG, encodeLibrary } from "./catalog.ts";
import { refusal } from "./limits.ts";
import { type ReplyValue, readReplyValue } from "./reply-values.ts";

/**
 * The two keys that store a table's functions. They must be in slot 0, so they have the hash tag `{06S}`, which hashes to 0.
 * A Range table does not hash keys, but keeps all its internal keys in slot 0 anyway.
 */
export const LIBRARIES = "{06S}libraries";
const VERSION = "{06S}libraries:version";
const OUT_OF_REACH: unique symbol = Symbol("out of reach");
const READ_VERSION = internal("get", VERSION);

export class FunctionStore {
  readonly #registry = new CommandRegistry<never>(dataCommands);
  /** The catalog last read or written, by table. An entry is valid only while its version equals the stored version. */
  readonly #known = new Map<number, Catalog>();
  #reply: ReplyWriter | undefined;

  /** The catalogs of the tables whose functions this node has used. */
  get catalogs(): Iterable<Catalog> {
    return this.#known.values();
  }

  lastOf(table: number): Catalog | undefined {
    return this.#known.get(table);
  }

  /** Returns the table's catalog, or undefined if the transaction cannot access slot 0. */
  read(run: CommandRunner): Catalog | undefined {
    const version = this.#call(run, READ_VERSION);
    if (version === OUT_OF_REACH) return undefined;
    const known = this.#known.get(run.table);
    if (known?.version === (version ?? "")) return known;
    const pairs = version === undefined ? [] : (this.#call(run, internal("hgetall", LIBRARIES)) as string[]);
    const libraries = pairs.flatMap((name, i) =>
      i % 2 === 0 ? [decodeLibrary(name, Buffer.from(pairs[i + 1] as string, "latin1"))] : [],
    );
    const catalog = new Catalog(libraries);
    this.#known.set(run.table, catalog);
    return catalog;
  }

  /**
   * Stores the differences between `before` and `after`. If `before` is EMPTY_CATALOG, it replaces all stored libraries.
   * Returns false if the transaction cannot access slot 0.
   */
  write(run: CommandRunner, before: Catalog, after: Catalog): boolean {
    const version = after.version === "" ? internal("del", VERSION) : internal("set", VERSION, after.version);
    if (this.#call(run, version) === OUT_OF_REACH) return false;
    if (before === EMPTY_CATALOG) this.#call(run, internal("del", LIBRARIES));
    for (const [name, library] of after.libraries) {
      if (before.libraries.get(name) !== library)
        this.#call(run, internal("hset", LIBRARIES, name, encodeLibrary(library)));
    }
    for (const name of before.libraries.keys()) {
      if (!after.libraries.has(name)) this.#call(run, internal("hdel", LIBRARIES, name));
    }
    // Never cache the EMPTY_CATALOG object itself.
    // `read` would return it, and the next `write` would mistake it for a request to flush.
    this.#known.set(run.table, after === EMPTY_CATALOG ? new Catalog([]) : after);
    return true;
  }

  keepTables(exists: (table: number) => boolean): void {
    for (const table of this.#known.keys()) if (!exists(table)) this.#known.delete(table);
  }

  #call(run: CommandRunner, argv: Argv): ReplyValue | typeof OUT_OF_REACH {
    const command = this.#registry.resolve(argv);
    assert(typeof command !== "string", "libraries are kept by commands that exist");
    this.#reply ??= new ReplyWriter(run.memory, { isLimited: false });
    const reply = this.#reply;
    reply.clear();
    if (!run.call(command as DataCommand, argv, reply)) return OUT_OF_REACH;
    const value = readReplyValue(reply.buf);
    if (isErrorReply(reply.buf)) throw refusal(String(value));
    return value;
  }
}

function internal(...parts: readonly (string | Buffer)[]): Argv {
  const argv = Argv.of(...parts);
  argv.database = INTERNAL_DATABASE;
  return argv;
}

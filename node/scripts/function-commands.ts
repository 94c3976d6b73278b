/**
 * Implements FCALL, and the FUNCTION subcommands that read or change a table's libraries.
 * FUNCTION has no keys, so it runs in slot 0, where the libraries are stored.
 */

import type { Argv } from "../base/argv.ts";
import type { CommandRunner } from "../commands/table/command.ts";
import type { ScriptWorld } from "../lua/redis-library.ts";
import { ERRORS, wrongSubcommandText } from "../resp/error-texts.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import {
  type Catalog,
  type CatalogFunction,
  createLibrary,
  EMPTY_CATALOG,
  type Library,
  sizeOfLibrary,
} from "./catalog.ts";
import type { FunctionCopies } from "./function-copies.ts";
import { dumpFunctions, listFunctions, readFunctionDump } from "./function-list.ts";
import { FunctionStore } from "./function-store.ts";
import { LOAD_MS, MAX_LIBRARY_BYTES, MAX_SOURCE_BYTES, refusal } from "./limits.ts";
import type { Workplace } from "./sandboxes.ts";
import { asProgram, checkFlags, readKeyCount } from "./script-checks.ts";
import type { ScriptRunner } from "./script-runner.ts";
import { readLibraryName } from "./shebang.ts";
import { LOAD_TIMEOUT, type SlicedLoads } from "./sliced-loads.ts";

/**
 * The time limit for loading a library that FUNCTION LOAD has already accepted.
 * It is higher than LOAD_MS, so that the library also loads on a slower or busier node.
 */
const RELOAD_MS = 2 * LOAD_MS;
/** The error for a FUNCTION command in a transaction that cannot access slot 0, where the libraries are stored. */
const NOT_IN_REACH = ERRORS.crossSlot;

/** Notifies the other nodes of changes to a table's functions. */
export interface FunctionSharing {
  readonly hasPeers: boolean;
  /** Makes all live nodes drop their cached copy of the table's catalog, and resolves once they have. It never rejects. */
  announceFunctions(table: number): Promise<unknown>;
}

/** A FUNCTION subcommand that changes libraries. Returns the old and the new catalog, or an error text. */
type Change = (
  run: CommandRunner,
  argv: Argv,
) => { readonly before: Catalog; readonly after: Catalog; readonly answer?: string } | string;

interface FunctionCommandsDeps {
  readonly runner: ScriptRunner;
  readonly copies: FunctionCopies;
  readonly peers: FunctionSharing;
  readonly loads: SlicedLoads;
}

export class FunctionCommands {
  readonly store = new FunctionStore();
  readonly #runner: ScriptRunner;
  readonly #copies: FunctionCopies;
  readonly #peers: FunctionSharing;
  readonly #loads: SlicedLoads;

  constructor({ runner, copies, peers, loads }: FunctionCommandsDeps) {
    this.#runner = runner;
    this.#loads = loads;
    this.#copies = copies;
    this.#peers = peers;
  }

  /** Returns the implementation of FCALL or FCALL_RO. */
  calling(isReadOnly: boolean) {
    return asProgram((run, argv, reply) => {
      const catalog = this.#readAnywhere(run);
      const found = catalog.find(argv.text(1));
      if (found === undefined) return "ERR Function not found";
      const keyCount = readKeyCount(argv, "ERR Bad number of keys provided");
      if (typeof keyCount === "string") return keyCount;
      const readsOnly = checkFlags(run, found.flags, isReadOnly);
      if (typeof readsOnly === "string") return readsOnly;
      const { table } = run;
      const enter = (place: Workplace) => {
        place.keepOnly(catalog);
        return this.#enter(table, found, place);
      };
      this.#runner.run(
        run,
        { kind: "function", name: found.name, argv, keyCount, isReadOnly: readsOnly, enter },
        reply,
      );
      return undefined;
    });
  }

  readonly list = (run: CommandRunner, argv: Argv, reply: ReplyWriter): void =>
    listFunctions(this.#read(run), argv, reply);

  readonly dump = (run: CommandRunner, _: Argv, reply: ReplyWriter): void => reply.bulk(dumpFunctions(this.#read(run)));

  /** FUNCTION LOAD [REPLACE] code */
  readonly load = this.#changing((run, argv) => {
    for (let i = 2; i < argv.count - 1; i++) {
      if (argv.text(i).toLowerCase() !== "replace") return `ERR Unknown option given: ${argv.text(i)}`;
    }
    const before = this.#read(run);
    const loading = {
      table: run.table,
      taken: argv.count > 3 ? EMPTY_CATALOG : before,
      world: this.#worldOfLoads(run),
    };
    const code = argv.text(argv.count - 1);
    this.#prepare([code], loading);
    const library = this.#loadLibrary(code, loading);
    if (typeof library === "string") return library;
    const after = before.with([library]);
    return typeof after === "string" ? after : { before, after, answer: library.name };
  });

  readonly delete = this.#changing((run, argv) => {
    const before = this.#read(run);
    const name = argv.text(2);
    return before.libraries.has(name) ? { before, after: before.without(new Set([name])) } : "ERR Library not found";
  });

  /** FUNCTION FLUSH [ASYNC|SYNC]. It does not read the libraries, so it also removes damaged ones. */
  readonly flush = this.#changing((_, argv) => {
    if (argv.count > 3) return wrongSubcommandText(argv.text(1), "FUNCTION");
    if (argv.count === 3 && !/^a?sync$/i.test(argv.text(2)))
      return "ERR FUNCTION FLUSH only supports SYNC|ASYNC option";
    return { before: EMPTY_CATALOG, after: EMPTY_CATALOG };
  });

  /** FUNCTION RESTORE payload [APPEND|REPLACE|FLUSH] */
  readonly restore = this.#changing((run, argv) => {
    if (argv.count > 4) return wrongSubcommandText(argv.text(1), "FUNCTION");
    const policy = argv.count === 4 ? argv.text(3).toLowerCase() : "append";
    if (!["append", "replace", "flush"].includes(policy)) {
      return "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.";
    }
    const codes = readFunctionDump(argv.view(2));
    if (typeof codes === "string") return codes;
    const before = policy === "flush" ? EMPTY_CATALOG : this.#read(run);
    this.#prepare(codes, { table: run.table, taken: EMPTY_CATALOG });
    const world = this.#worldOfLoads(run);
    let restored: Catalog | string = EMPTY_CATALOG;
    for (const code of codes) {
      const library = this.#loadLibrary(code, { table: run.table, taken: restored, world });
      restored = typeof library === "string" ? library : restored.with([library]);
      if (typeof restored === "string") return restored;
      world.wantsPause();
    }
    const taken =
      policy === "append" ? restored.libraries.keys().find((name) => before.libraries.has(name)) : undefined;
    const after = taken ? `ERR Library ${taken} already exists` : before.with([...restored.libraries.values()]);
    return typeof after === "string" ? after : { before, after };
  });

  #changing(change: Change) {
    return asProgram((run, argv, reply) => {
      const { attendance, sandboxes } = this.#runner;
      // The reply must wait until the other nodes know of the change. That wait is stored in `attendance`, which only a retried
      // call has. So force a retry.
      if (this.#peers.hasPeers && attendance === undefined) this.#runner.interrupt({ ready: Promise.resolve() });
      const changed = change(run, argv);
      if (typeof changed === "string") return changed;
      const { before, after, answer } = changed;
      const sizeBytes = after.libraries.values().reduce((sum, library) => sum + sizeOfLibrary(library), 0);
      if (sizeBytes > MAX_LIBRARY_BYTES) return `ERR the libraries of a table may take ${MAX_LIBRARY_BYTES} bytes`;
      if (!this.store.write(run, before, after)) throw refusal(NOT_IN_REACH);
      const { table } = run;
      run.afterCommit(() => {
        if (after.libraries.size === 0) sandboxes.drop(table, "function");
        else sandboxes.use(table, "function", (place) => place.keepOnly(after));
        this.#copies.keepTables((one) => one !== table);
        attendance?.announcements.push(this.#peers.announceFunctions(table));
      });
      if (answer === undefined) reply.ok();
      else reply.bulkText(answer);
      return undefined;
    });
  }

  #prepare(codes: readonly string[], { table, taken }: { table: number; taken: Catalog }): void {
    this.#loads.prepare(table, () =>
      codes.map((code) => readLibrary(code, taken)).filter((library) => typeof library !== "string"),
    );
  }

  /**
   * Runs a library's code to find its functions.
   * Returns an error text if that fails, or if `taken` has a library of the same name.
   */
  #loadLibrary(
    code: string,
    { table, taken, world }: { table: number; taken: Catalog; world: ScriptWorld },
  ): Library | string {
    const library = readLibrary(code, taken);
    if (typeof library === "string") return library;
    const { attendance, sandboxes } = this.#runner;
    const functions =
      attendance?.loads.get(library.sha) ?? sandboxes.use(table, "function", (place) => place.load(library, world));
    if (typeof functions === "string") return functions;
    return functions.size === 0 ? "ERR No functions registered" : createLibrary(library.name, code, functions.values());
  }

  #worldOfLoads({ table }: CommandRunner): ScriptWorld {
    return this.#runner.loadingWorld(table, LOAD_TIMEOUT);
  }

  #enter(table: number, { library, name }: CatalogFunction, place: Workplace): number | string {
    const functions =
      place.libraries.get(library.sha) ??
      place.load(library, this.#runner.loadingWorld(table, LOAD_TIMEOUT, RELOAD_MS));
    return typeof functions === "string" ? functions : (functions.get(name)?.reference ?? "ERR Function not found");
  }

  #read(run: CommandRunner): Catalog {
    const catalog = this.store.read(run);
    if (catalog === undefined) throw refusal(NOT_IN_REACH);
    return catalog;
  }

  #readAnywhere(run: CommandRunner): Catalog {
    const catalog = this.store.read(run) ?? this.#copies.find(run.table, this.#runner.attendance !== undefined);
    // Without a catalog, abort the call and fetch one from the leader of slot 0.
    // `then` delays the fetch until this transaction has ended. This node may be that leader, and transactions cannot nest.
    return (
      catalog ??
      this.#runner.interrupt({ ready: Promise.resolve(run.table).then((table) => this.#copies.refresh(table)) })
    );
  }
}

/** Validates a library's size and name without running it. Returns a Library with no functions yet, or an error text. */
function readLibrary(code: string, taken: Catalog): Library | string {
  if (code.length > MAX_SOURCE_BYTES) return `ERR Library is longer than ${MAX_SOURCE_BYTES} bytes`;
  const header = readLibraryName(code);
  if (typeof header === "string") return header;
  if (taken.libraries.has(header.name)) return `ERR Library '${header.name}' already exists`;
  return createLibrary(header.name, code, []);
}

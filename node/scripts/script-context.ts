/** One run of a script, as its sandbox sees the node: which commands it may call, in which database, and what it has done. */

import type { Argv, ScriptCaller } from "../base/argv.ts";
import { readClampedInteger } from "../commands/argument-reader.ts";
import {
  type Command,
  type CommandRunner,
  type DataCommand,
  type LaterReply,
  UNFINISHED,
} from "../commands/table/command.ts";
import { type Caller, needsAdministrator, permit } from "../commands/table/permit.ts";
import { objectOf, scriptDenialText } from "../commands/table/permit-texts.ts";
import type { ScriptWorld } from "../lua/redis-library.ts";
import type { PermissionsCache } from "../meta/acl/permissions.ts";
import { DATABASE_COUNT } from "../meta/tables/databases.ts";
import { ERRORS } from "../resp/error-texts.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { KeptWrites, requireScriptMemory } from "./limits.ts";

export const NOT_ALLOWED = "ERR This Redis command is not allowed from script";
const READ_ONLY = "ERR Write commands are not allowed from read-only scripts.";
/** Denials of one run that reach ACL LOG. A script may catch any number of them. */
const MAX_LOGGED_DENIALS = 16;

/** What a command of the connection or the node sees of the script that calls it. */
export interface CallingScript {
  readonly table: number;
  /** Undefined unless a user of the table runs it. */
  readonly caller: ScriptCaller | undefined;
  /** Calls `effect` if the script's transaction is kept. It keeps `sizeBytes` until then. */
  afterCommit(effect: () => void, sizeBytes: number): void;
  /** Runs a data command in the script's transaction. Whatever it throws must be thrown on. */
  callData(argv: Argv, reply: ReplyWriter): void;
}

/** A command that is not about data, as scripts call it. */
export interface NodeCommand {
  /** Others see what it does, so a read-only script may not call it. */
  readonly hasEffect?: boolean;
  /** As that of a SessionCommand. The script pauses for a reply that comes later. */
  readonly execute: (script: CallingScript, argv: Argv, reply: ReplyWriter) => void | Promise<LaterReply>;
}

/** A command of a script that the rules of its user deny. */
export interface ScriptDenial {
  readonly reason: "command" | "key" | "channel";
  readonly object: string;
  readonly caller: ScriptCaller;
}

/** The commands that a node knows. */
export interface CommandDirectory {
  /** The command, or the error that a client would get. */
  resolve(argv: Argv): Command<never> | string;
  /** By name. Scripts may call no other command of the connection or the node, but for SELECT. */
  readonly nodeCommands: ReadonlyMap<string, NodeCommand>;
  /** Is notified once the transaction of the script has ended, because a script may begin several times. */
  readonly onDenial?: (table: number, denial: ScriptDenial) => void;
}

/** Says when a script has run long enough. */
export interface Pacer extends Pick<ScriptWorld, "wantsPause" | "notePauseIsLate" | "pause"> {
  /** The script must pause now. Where this run cannot, it throws, and the script begins again in slices. */
  requirePause?(): void;
}

/** Follows one run of a script. */
export interface ScriptWatch {
  /** The command was executed. Its arguments are valid during this call only. */
  onCommand(command: Command<never>, argv: Argv): void;
  /** The transaction of a run that has executed commands was kept. */
  onCommit(): void;
}

export interface ContextParts {
  readonly watch: ScriptWatch | undefined;
  readonly directory: CommandDirectory;
  readonly permissions: PermissionsCache;
  readonly pacer: Pacer;
  readonly log: ScriptWorld["log"];
}

export class ScriptContext implements ScriptWorld, CallingScript {
  readonly run: CommandRunner;
  readonly caller: ScriptCaller | undefined;
  hasWritten = false;
  pauseCount = 0;
  readonly log: ScriptWorld["log"];
  readonly requireMemory = requireScriptMemory;
  readonly #parts: ContextParts;
  readonly #isReadOnly: boolean;
  readonly #user: Caller | undefined;
  #denialCount = 0;
  #database: number;
  readonly #kept = new KeptWrites();
  #isCommitAwaited = false;
  #hasEffects = true;
  /** The reply to the command that the script is paused for. */
  #awaited: Promise<LaterReply> | undefined;
  #laterReply: LaterReply | undefined;

  constructor(run: CommandRunner, script: { readonly argv: Argv; readonly isReadOnly: boolean }, parts: ContextParts) {
    this.run = run;
    this.log = parts.log;
    this.#parts = parts;
    this.#isReadOnly = script.isReadOnly;
    this.#database = script.argv.database;
    const { caller } = script.argv;
    this.caller = caller;
    this.#user = caller && { login: caller.login, permissions: parts.permissions.of(caller.rules) };
  }

  get table(): number {
    return this.run.table;
  }

  wantsPause(): boolean {
    return this.#parts.pacer.wantsPause();
  }

  notePauseIsLate(): void {
    this.#parts.pacer.notePauseIsLate?.();
  }

  async pause(): Promise<void> {
    if (this.#awaited !== undefined) this.#laterReply = await this.#awaited;
    this.#awaited = undefined;
    this.pauseCount++;
    await this.#parts.pacer.pause();
  }

  call(argv: Argv, reply: ReplyWriter): boolean {
    try {
      this.#call(argv, reply);
      return true;
    } catch (thrown) {
      if (thrown !== UNFINISHED) throw thrown;
      return false;
    }
  }

  callData(argv: Argv, reply: ReplyWriter): void {
    argv.database = this.#database;
    const error = this.#callData(this.#parts.directory.resolve(argv) as DataCommand, argv, reply);
    if (error !== undefined) reply.error(error);
  }

  /** The script was killed: what it has published is not sent when the EXEC around it commits. */
  dropEffects(): void {
    this.#hasEffects = false;
  }

  #call(argv: Argv, reply: ReplyWriter): void {
    const command = this.#parts.directory.resolve(argv);
    argv.database = this.#database;
    let error: string | undefined;
    if (typeof command === "string") {
      error = isWrongArity(command)
        ? "ERR Wrong number of args calling Redis command from script"
        : "ERR Unknown Redis command called from script";
    } else if (this.#user !== undefined && this.#denies(command, argv, reply)) return;
    else if (command.scope === "data") error = this.#callData(command, argv, reply);
    else error = command.name === "select" ? this.#select(argv, reply) : this.#callNode(command.name, argv, reply);
    if (error !== undefined) reply.error(error);
    else if (this.#parts.watch !== undefined) this.#notify(this.#parts.watch, command as Command<never>, argv);
  }

  mayCall(argv: Argv): boolean | undefined {
    const command = this.#parts.directory.resolve(argv);
    if (typeof command === "string") return isWrongArity(command) || undefined;
    if (this.#user === undefined) return !needsAdministrator(command, argv);
    return permit(this.#user, command, argv) === undefined;
  }

  /** Writes the error where the rules of the script's user deny the command. */
  #denies(command: Command<never>, argv: Argv, reply: ReplyWriter): boolean {
    const caller = this.caller as ScriptCaller;
    const denial = permit(this.#user as Caller, command, argv);
    if (denial === undefined) return false;
    const denied = { denial, login: caller.login, name: command.name, argv };
    reply.error(scriptDenialText(denied, reply.isRedis74));
    if (denial.reason !== "option" && this.#denialCount++ < MAX_LOGGED_DENIALS) {
      const entry = { reason: denial.reason, object: objectOf(denied), caller };
      this.run.afterCommit(() => this.#parts.directory.onDenial?.(this.table, entry));
    }
    return true;
  }

  afterCommit(effect: () => void, sizeBytes: number): void {
    this.#kept.add(sizeBytes);
    this.run.afterCommit(() => this.#hasEffects && effect());
  }

  #notify(watch: ScriptWatch, command: Command<never>, argv: Argv): void {
    if (!this.#isCommitAwaited) this.afterCommit(() => watch.onCommit(), 0);
    this.#isCommitAwaited = true;
    watch.onCommand(command, argv);
  }

  #callData(command: DataCommand, argv: Argv, reply: ReplyWriter): string | undefined {
    const { isWrite, reading } = command;
    if (command.program !== undefined || (!reply.isRedis74 && command.traits.includes("notInScripts")))
      return NOT_ALLOWED;
    if (command.fanOut?.over === "matches") return NOT_ALLOWED;
    if (isWrite && this.#isReadOnly) return READ_ONLY;
    if (!reply.isRedis74 && reading?.asksToWait(argv))
      return `ERR ${argv.text(0)} command is not allowed with BLOCK option from scripts`;
    if (isWrite) this.#kept.add(argv.sizeBytes());
    if (!this.run.call(command, argv, reply)) return ERRORS.nonLocalKey;
    if (isWrite && !isRefusedWrite(reply)) this.hasWritten = true;
    return undefined;
  }

  #callNode(name: string, argv: Argv, reply: ReplyWriter): string | undefined {
    const command = this.#parts.directory.nodeCommands.get(name);
    if (command === undefined) return NOT_ALLOWED;
    if (command.hasEffect && this.#isReadOnly) return READ_ONLY;
    const laterReply = this.#laterReply;
    this.#laterReply = undefined;
    this.#awaited = (laterReply === undefined ? command.execute(this, argv, reply) : laterReply(reply)) ?? undefined;
    if (this.#awaited === undefined) return undefined;
    this.#parts.pacer.requirePause?.();
    throw UNFINISHED;
  }

  /** Only numbers: a script stays in its table. */
  #select(argv: Argv, reply: ReplyWriter): string | undefined {
    const database = readClampedInteger(argv, 1);
    if (database === undefined) return ERRORS.notInteger;
    if (database < 0 || database >= DATABASE_COUNT) return ERRORS.invalidDatabase;
    this.#database = database;
    reply.ok();
    return undefined;
  }
}

/** Whether the only reply in the writer begins with `-OOM` or `-READONLY`: the command was not executed. */
function isRefusedWrite({ buf }: ReplyWriter): boolean {
  return buf[0] === 45 && /^(OOM|READONLY) /.test(buf.toString("latin1", 1, 10));
}

function isWrongArity(error: string): boolean {
  return error.startsWith("ERR wrong number");
}

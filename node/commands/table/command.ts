/**
 * What a command is: one declarative record that the dispatcher, the router, COMMAND and the generated
 * reference all read. A family's file makes a list of these from rows (command-rows.ts); registry.ts joins the lists.
 * Syntax, options and error texts are those of Redis 7 (redis.io/docs/latest/commands).
 */

import type { Argv } from "../../base/argv.ts";
import type { Transaction } from "../../engine/transaction.ts";
import type { TrialTransaction } from "../../engine/transactions/trial-transaction.ts";
import type { SlotLayout } from "../../meta/slot.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { EventRule, MissRule } from "../events/key-events.ts";
import type { ReplyPart } from "../steps/reply-part.ts";
import type { EmptyPolls } from "../stream/empty-polls.ts";
import type { Category } from "./categories.ts";
import type { CommandFlag, CommandGroup, CommandTrait } from "./flags.ts";
import type { KeySpec } from "./keys.ts";

/** How a command whose keys lie in several slots, or that has none, is split over leaders and joined. */
export type FanOut =
  /** Split by key (each key with the `step - 1` arguments behind it). */
  | { readonly over: "keys"; readonly join: "array" | "ok"; readonly neverFails?: false }
  /** The same for a command that has no error for any key. A transaction then needs no trial before it runs the parts. */
  | { readonly over: "keys"; readonly join: "sum" | "ok"; readonly neverFails: true }
  /** Sent to every leader of the table, run on each slot that it leads. `arrays` joins lists of keys, and `rows` other lists. */
  | { readonly over: "leaders"; readonly join: "arrays" | "rows" | "sum" | "sums" | "ok" | "anyValue" }
  /** Keys in byte order: every leader walks its slots in steps, see key-page.ts. */
  | { readonly over: "leaders"; readonly join: "keyRange" }
  /** PKPATTERNMATCHDEL: the client's node finds and deletes keys in steps, so no transaction can contain it. */
  | { readonly over: "matches" }
  /** SCAN: asked of one slot after the other, see scan-join.ts. */
  | { readonly over: "cursor" };

/** The end of a slot's log, and how many entries of each kind of housekeeping this replica has made as the leader. */
export interface LogCounts {
  /** The term in which it leads. */
  readonly term: number;
  readonly index: number;
  readonly noops: number;
  readonly fieldExpiries: number;
  readonly evictions: number;
}

/** What a data command works with. One object serves all commands; nothing may keep it. */
export interface DataContext {
  readonly argv: Argv;
  readonly reply: ReplyWriter;
  readonly tx: Transaction;
  /** How much of a long reply is written; all of it where this is absent. */
  readonly part?: ReplyPart;
  /**
   * The feature level of the log entry that is being made or replayed; the highest where this is absent. It is absent in
   * the steps of a long read, which must not depend on it.
   */
  readonly stamp?: { readonly level: number };
  /** The elements come in the order of their tree (element-order.ts), so a write buffer would gain nothing. */
  readonly isReordered?: boolean;
  /** The arguments are one slice of a long write (write-slices.ts). */
  readonly isSlice?: boolean;
  /** How often the key at that argument was used lately, from 0 to 255. Absent where no commands are sampled. */
  readonly frequencyOf?: (position: number) => number;
  /** Absent where commands run without a log. */
  readonly logCountsOf?: (slot: number) => LogCounts | undefined;
  /** The table of `tx`, and the node's unlogged polls of stream consumers. Absent where every poll is logged. */
  readonly table?: number;
  readonly emptyPolls?: EmptyPolls;
  /** For a command that moves a value to this key, or without a key replaces the whole database. */
  readonly forgetPolls?: ((database: number, key?: Buffer) => void) | undefined;
  /**
   * For a write whose growth depends on the data. Only a table with a quota asks `wouldGrow`. A replay must not call this.
   * @throws `CommandRefused` if the write would grow a table that is above its hard ceiling. That ends the whole transaction.
   */
  readonly checkCeiling?: (wouldGrow: () => boolean) => void;
}

/** The node's scripts and functions: the programs of the commands in scripts.ts, by their names. */
export type ScriptHost = Readonly<
  Record<
    | `${"eval" | "evalsha" | "fcall"}${"" | "_ro"}`
    | `function|${"load" | "delete" | "flush" | "restore" | "list" | "dump"}`,
    (run: CommandRunner, argv: Argv, reply: ReplyWriter) => void
  >
>;

/**
 * What a command that calls others runs them with: all of them are one transaction. Whatever `call` throws but UNFINISHED,
 * MISS included, must end the program and be thrown on. Nothing is kept then, and the program may be run again.
 */
export interface CommandRunner {
  /** The id of the table. */
  readonly table: number;
  /** The time of all commands, ms since 1970. */
  readonly nowMs: number;
  readonly seed: number;
  readonly hasWrites: boolean;
  readonly reach: SlotLayout & { readonly isTogether: boolean };
  readonly scripts: ScriptHost;
  /**
   * Runs a data command and writes its reply. One that would block replies as at a time-out. `argv` must stay unchanged until
   * the transaction ends. False, without a reply, where its keys are of slots that this transaction cannot have.
   */
  call(command: DataCommand, argv: Argv, reply: ReplyWriter): boolean;
  /**
   * A script begins. Gives the error where its table is full and the script may not run then.
   * @param flags its declared flags; undefined for a script without any, and for one that cannot write.
   */
  beginScript?(flags: readonly string[] | undefined): string | undefined;
  /** Calls `run` once the changes are kept, which is before their turn is in the log. */
  afterCommit(run: () => void): void;
}

/** An option that is younger than its command. */
export interface LaterOption {
  /** The command and the option, for the error. */
  readonly name: string;
  readonly level: number;
  readonly isUsed: (argv: Argv) => boolean;
}

/** A write whose elements, given to it a few at a time, have the same effect as all at once. */
export interface ElementSlicing {
  /** Arguments of one element. */
  readonly width: 1 | 2 | 3;
  /** The command's reply: the sum of the slices' integers, the last of them, or OK. */
  readonly reply: "sum" | "last" | "ok";
  /** The argument at which the elements begin, where that is not 2. The count of arguments where they cannot be cut. */
  readonly findFirst?: (argv: Argv) => number;
  /** Which of an element's arguments is its name, where the order of different names has no effect. Set by `byNames`. */
  readonly nameOffset?: number;
}

/** How a large write to the key in argument 1 is spread over turns: by its elements, or by the string that it stores. */
export type Slicing = ElementSlicing | { readonly valueIndex: number };

/** Returned by a blocking command that found nothing to serve: no reply was written, nothing was changed. */
export const BLOCK: unique symbol = Symbol("block");

/**
 * Thrown by a runner that stays open over many event-loop iterations: the command has done a part of its work, and has written
 * no reply. The program pauses, and then makes the same call again.
 */
export const UNFINISHED: unique symbol = Symbol("unfinished");

/** How a read of streams waits. Unlike a pop, it may find nothing in a key from which the next waiter is served. */
export interface BlockingRead {
  /** Whether these arguments ask to wait at all. */
  readonly asksToWait: (argv: Argv) => boolean;
  /** Runs what `overKey` gives, for a waiter whose key was touched. It changes what the command itself would change. */
  readonly executeWoken: DataCommand["execute"];
  /** Takes what `overKey` returns. If one waiter of a key finds nothing, so do all that get the same name here. */
  readonly queueOf: (argv: Argv) => string;
  /** Set for a command that may say "from now on", which must keep its meaning when the command is run again. */
  readonly start: OpenStart | undefined;
  /** Whether the waiter takes nothing itself, but will send a command that does. Then the others of its queue wait on. */
  readonly announcesTaker?: (argv: Argv) => boolean;
  /** The writes that record the attempt that has just answered BLOCK. They run once, without a reply. */
  readonly takeNotes?: () => readonly Argv[];
  /** Whether the wait ends when its key does, although the command is no write. */
  readonly needsKey?: (argv: Argv) => boolean;
}

export interface OpenStart {
  /** What "now" was in the execution that has just answered BLOCK, as one line. Undefined where it did not say so. */
  readonly resolved: () => string | undefined;
  /** The arguments that begin there. */
  readonly apply: (argv: Argv, resolved: string) => Argv;
}

/** Three columns: the version of Redis that introduced the command, its complexity here, and what it does. */
export type CommandDocs = `${number}.${number}.${number} | ${string} | ${string}`;

interface CommandBase {
  /** Lower case; a subcommand's is `container|sub`. */
  readonly name: string;
  /** As in COMMAND INFO: n exactly, or -n at least, the name included. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  readonly keys: KeySpec;
  readonly group: CommandGroup;
  /** The cluster's feature level from which clients may send it. */
  readonly level: number;
  readonly since: string;
  readonly summary: string;
  readonly complexity: string;
  readonly traits: readonly CommandTrait[];
  readonly categories: readonly Category[];

  // The rest follows from the fields above. It is worked out once, because it is asked for each request.
  /** See base/activity.ts. */
  readonly activityCode: number;
  readonly isWrite: boolean;
  readonly isBlocking: boolean;
  readonly isNoAuth: boolean;
  readonly isAdmin: boolean;
  readonly isExec: boolean;
  /** It reads or writes the table's keys or functions. */
  readonly usesData: boolean;
  readonly isPausedAsWrite: boolean;
  readonly isWaiting: boolean;
  readonly isTransactionControl: boolean;
  /** Not what has passwords in it; and an EXEC is noted by who knows what it ran. */
  readonly isSlowLogged: boolean;
  /** As in Redis, MONITOR leaves out what is administrative. */
  readonly isMonitored: boolean;
}

/** A command over keys of several slots that has run in a trial and has changed something there. */
export interface Trial {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly tx: TrialTransaction;
  /** Its reply begins at `mark`. */
  readonly reply: ReplyWriter;
  readonly mark: number;
  /** As in DataContext. */
  readonly stamp?: DataContext["stamp"];
}

/** The commands of one key each that have the trial's effect. See multi-slot/slot-effects.ts. */
export type EffectRule = (trial: Trial) => Argv[];

/**
 * A command over the data of one slot: synchronous, restartable, deterministic (Transaction's invariants).
 * A client's mistake is written with `reply.error`; nothing is thrown but MISS, LONG and assertion failures.
 */
export interface DataCommand extends CommandBase {
  readonly scope: "data";
  readonly fanOut?: FanOut | undefined;
  readonly execute: (context: DataContext) => typeof BLOCK | void;
  /** Runs in place of `execute`. The log gets the writes that it calls, and never the command itself. */
  readonly program?: ((run: CommandRunner, argv: Argv, reply: ReplyWriter) => void) | undefined;
  /** See write-slices.ts. */
  readonly slicing?: Slicing | undefined;
  readonly laterOption?: LaterOption | undefined;
  /** A blocking command's timeout in ms (0 for ever), or the error to reply. */
  readonly timeoutMs?: ((argv: Argv) => number | string) | undefined;
  /** Returns a valid blocking command with another timeout, in whole ms above 0. */
  readonly withTimeout?: ((argv: Argv, timeoutMs: number) => Argv) | undefined;
  /**
   * Narrows a blocking command with several keys to the key that has data now. A command
   * without this waits for its first key.
   */
  readonly overKey?: ((argv: Argv, key: Buffer) => Argv) | undefined;
  /** Writes a blocking command's reply at its timeout (and of EXEC, where it may not wait). */
  readonly replyTimeout?: ((reply: ReplyWriter) => void) | undefined;
  readonly reading?: BlockingRead | undefined;
  /** The keyspace events of a write that has succeeded. */
  readonly events?: EventRule | undefined;
  /** The keys whose absence is a `keymiss`. Without it, all keys of a read and none of a write. */
  readonly misses?: MissRule | undefined;
  /** For a write that changes parts of several keys. Without it, whole values are logged when the keys are in different slots. */
  readonly effects?: EffectRule | undefined;

  // Worked out once, like those of every command.
  /** It calls other commands, whose keys may be any. */
  readonly isProgram: boolean;
  /** Its work does not grow with the size of a collection. */
  readonly isQuick: boolean;
  /** It reads all keys of the table in steps, which a task does even where the table has one slot. */
  readonly isWalk: boolean;
  readonly hasOneKey: boolean;
  /** It draws from the entry's seed. */
  readonly isRandom: boolean;
  /** Refused while the disk or a quota is full. */
  readonly isLimited: boolean;
  /** Refused above a quota's hard ceiling, also inside a script. Every limited command is. */
  readonly canGrow: boolean;
  /** Its lookups count as hits and misses of the keyspace, as in Redis. */
  readonly countsLookups: boolean;
}

/** Writes a reply that could not be given at once. */
export type LaterReply = (reply: ReplyWriter) => void;

/**
 * A command of the connection or the node. `Session` is the port that clients/ implements
 * (clients/commands/session.ts). It writes its reply, or gives a promise of what writes it: the connection waits for it,
 * and `reply` must then not be touched. The promise must not reject.
 */
export interface SessionCommand<Session = unknown> extends CommandBase {
  readonly scope: "session";
  readonly execute: (session: Session, argv: Argv, reply: ReplyWriter) => void | Promise<LaterReply>;
}

export type Command<Session = unknown> = DataCommand | SessionCommand<Session>;

/** Whether it is a write whatever its arguments are. A script may only read. */
export function isPlainWrite({ isWrite, traits }: DataCommand): boolean {
  return isWrite && !traits.includes("script");
}

/** The groups of commands whose keys a client can block on. */
const AWAITED_GROUPS: readonly CommandGroup[] = ["list", "sorted-set", "stream"];

/** Whether the command can add an element that a blocked client waits for. */
export function mayServeBlocked(command: DataCommand): boolean {
  return (command.isProgram && command.isWrite) || (command.isLimited && AWAITED_GROUPS.includes(command.group));
}

/** Whether the command may wait for data with these arguments. XREAD does so only with BLOCK. */
export function mayBlock(command: DataCommand, argv: Argv): boolean {
  return command.isBlocking && (command.reading?.asksToWait(argv) ?? true);
}

/**
 * The types that describe a command. Each command is one declarative record that the dispatcher, the router, COMMAND and the
 * generated reference all read. A family's file makes a list of these from rows (command-rows.ts); registry.ts joins the lists.
 * Syntax, options and error texts are those of Redis 7 (redis.io/docs/latest/commands).
 */

import type { Argv } from "../../base/argv.ts";
import type { Transaction } from "../../engine/transaction.ts";
import type { TrialTransaction } from "../../engine/transactions/trial-transaction.ts";
import type { SlotLayout } from "../../meta/slot.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { EventRule, MissRule } from "../events/key-events.ts";
import type { ReplyPart } from "../steps/reply-part.ts";
import type { EmptyPolls } from "../stream/empty-polls.ts";
import type { Category } from "./categories.ts";
import type { CommandFlag, CommandGroup, CommandTrait } from "./flags.ts";
import type { KeySpec } from "./keys.ts";

/** How a command whose keys lie in several slots, or that has none, is split over leaders and joined. */
export type FanOut =
  /** The command is split by key. Each key keeps the `step - 1` arguments that follow it. */
  | { readonly over: "keys"; readonly join: "array" | "ok"; readonly neverFails?: false }
  /** The command is split by key, and cannot fail for any key. A transaction can therefore run its parts without a trial run. */
  | { readonly over: "keys"; readonly join: "sum" | "ok"; readonly neverFails: true }
  /** Sent to every leader of the table, run on each slot that it leads. `arrays` joins lists of keys, and `rows` other lists. */
  | { readonly over: "leaders"; readonly join: "arrays" | "rows" | "sum" | "sums" | "ok" | "anyValue" }
  /** Keys in byte order: every leader walks its slots in steps, see key-page.ts. */
  | { readonly over: "leaders"; readonly join: "keyRange" }
  /** PKPATTERNMATCHDEL: the client's node finds and deletes keys in steps, so no transaction can contain it. */
  | { readonly over: "matches" }
  /** SCAN: sent to one slot after the other, see scan-join.ts. */
  | { readonly over: "cursor" };

/** The end of a slot's log, and how many entries of each kind of housekeeping this replica has made as the leader. */
export interface LogCounts {
  /** The term in which this replica leads the slot. */
  readonly term: number;
  readonly index: number;
  readonly noops: number;
  readonly fieldExpiries: number;
  readonly evictions: number;
}

/** The inputs and the output of a data command. One object is reused for all commands, so do not keep a reference to it. */
export interface DataContext {
  readonly argv: Argv;
  readonly reply: ReplyWriter;
  readonly tx: Transaction;
  /** The part of a long reply to write in this execution. If it is absent, the whole reply is written. */
  readonly part?: ReplyPart;
  /**
   * The feature level of the log entry that is being made or replayed. If it is absent, the highest level applies.
   * It is absent in the steps of a long read, which must not depend on it.
   */
  readonly stamp?: { readonly level: number };
  /** True if the elements were sorted into tree order (element-order.ts). The tree's write buffers would then gain nothing. */
  readonly isReordered?: boolean;
  /** The arguments are one slice of a long write (write-slices.ts). */
  readonly isSlice?: boolean;
  /** Returns how often the key in argument `position` was used recently, from 0 to 255. Absent if commands are not sampled. */
  readonly frequencyOf?: (position: number) => number;
  /** Returns a slot's log counters, for PIKA LOGS. Absent if commands run without a log. */
  readonly logCountsOf?: (slot: number) => LogCounts | undefined;
  /**
   * `table` is the id of the transaction's table. `emptyPolls` holds the node's unlogged polls of stream consumers.
   * Both are absent if every poll is logged.
   */
  readonly table?: number;
  readonly emptyPolls?: EmptyPolls;
  /**
   * Forgets the unlogged polls of stream consumers for a key. Call it when a value moves to that key.
   * Call it without a key when the whole database is replaced.
   */
  readonly forgetPolls?: ((database: number, key?: Buffer) => void) | undefined;
  /**
   * Checks the quota for a write that grows the table only in some cases. `wouldGrow` is called only if the table has a quota.
   * A replay must not call this.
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
 * The interface through which a program, such as a script, runs data commands as one transaction.
 *
 * If `call` throws anything other than UNFINISHED, the program must stop and rethrow it. This includes MISS.
 * All changes are then discarded, and the program may be run again.
 */
export interface CommandRunner {
  readonly memory: WorkingMemory;
  /** The id of the table. */
  readonly table: number;
  /** The time that all commands of the transaction see, in ms since 1970. */
  readonly nowMs: number;
  readonly seed: number;
  readonly hasWrites: boolean;
  readonly reach: SlotLayout & { readonly isTogether: boolean };
  readonly scripts: ScriptHost;
  /**
   * Runs a data command and writes its reply. A command that would block gives its timeout reply. `argv` must stay unchanged
   * until the transaction ends. Returns false without replying if the keys are in slots that this transaction cannot use.
   */
  call(command: DataCommand, argv: Argv, reply: ReplyWriter): boolean;
  /**
   * Called when a script starts. Returns an error text if the table is full and the script may not run on a full table.
   * @param flags the script's declared flags. Undefined if it declares none, or if it cannot write.
   */
  beginScript?(flags: readonly string[] | undefined): string | undefined;
  /** Calls `run` once the transaction's changes are applied. The turn's entries are not in the log yet at that point. */
  afterCommit(run: () => void): void;
}

/** An option that needs a higher feature level than its command. */
export interface LaterOption {
  /** The command and the option, for the error. */
  readonly name: string;
  readonly level: number;
  readonly isUsed: (argv: Argv) => boolean;
}

/** Describes how to slice a write by its elements. Applying them in batches must have the same effect as applying all at once. */
export interface ElementSlicing {
  /** The number of arguments per element. */
  readonly width: 1 | 2 | 3;
  /** The command's reply: the sum of the slices' integers, the last of them, or OK. */
  readonly reply: "sum" | "last" | "ok";
  /** Returns the index of the first element's argument, or `argv.count` if the command cannot be sliced. The default is 2. */
  readonly findFirst?: (argv: Argv) => number;
  /** The offset of the name among an element's arguments. `byNames` sets it for writes whose elements may be reordered by name. */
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

/** The blocking hooks of a stream read. Unlike with a pop, a key can have nothing for one waiter and still serve the next waiter. */
export interface BlockingRead {
  /** Whether these arguments ask to wait at all. */
  readonly asksToWait: (argv: Argv) => boolean;
  /** Runs the single-key command from `overKey` when a waiter's key has changed. It has the same effects as the original command. */
  readonly executeWoken: DataCommand["execute"];
  /** Returns a queue name for the single-key command from `overKey`. If one waiter finds nothing in a key, so do all in its queue. */
  readonly queueOf: (argv: Argv) => string;
  /** Set for XREAD, whose start can be relative, such as `$`. The start must resolve to the same id when the command runs again. */
  readonly start: OpenStart | undefined;
  /**
   * Whether the waiter consumes nothing itself, but will send a command that does.
   * The other waiters in its queue then keep waiting.
   */
  readonly announcesTaker?: (argv: Argv) => boolean;
  /** Returns the writes that record the empty attempt of the read that just returned BLOCK. They run once, without a reply. */
  readonly takeNotes?: () => readonly Argv[];
  /** Whether the wait must end when its key disappears, even though the command is not a write. */
  readonly needsKey?: (argv: Argv) => boolean;
}

export interface OpenStart {
  /** Returns the resolved start ids of the read that just returned BLOCK, as one line. Returns undefined if none was relative. */
  readonly resolved: () => string | undefined;
  /** Returns the command with its start ids replaced by `resolved`. */
  readonly apply: (argv: Argv, resolved: string) => Argv;
}

/** Three columns: the version of Redis that introduced the command, its complexity here, and what it does. */
export type CommandDocs = `${number}.${number}.${number} | ${string} | ${string}`;

interface CommandBase {
  /** Lower case; a subcommand's is `container|sub`. */
  readonly name: string;
  /** The number of arguments including the name, as in COMMAND INFO: `n` means exactly n, and `-n` at least n. */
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

  // The remaining fields are derived from those above. They are precomputed, because every request reads them.
  /** The number that identifies this command as an activity (base/activity.ts). */
  readonly activityCode: number;
  readonly isWrite: boolean;
  readonly isBlocking: boolean;
  readonly isNoAuth: boolean;
  readonly isAdmin: boolean;
  readonly isExec: boolean;
  /** Whether the command reads or writes the table's keys or functions. */
  readonly usesData: boolean;
  readonly isPausedAsWrite: boolean;
  readonly isWaiting: boolean;
  readonly isTransactionControl: boolean;
  /**
   * Whether the command can enter SLOWLOG directly. False for commands that may carry passwords.
   * Also false for EXEC, which is logged by the code that knows its queued commands.
   */
  readonly isSlowLogged: boolean;
  /** Whether MONITOR shows the command. As in Redis, it omits administrative commands. */
  readonly isMonitored: boolean;
}

/** The result of a trial run of a multi-slot command that changed at least one key. */
export interface Trial {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly tx: TrialTransaction;
  /** Holds the command's reply, starting at the offset `mark`. */
  readonly reply: ReplyWriter;
  readonly mark: number;
  /** The feature level of the log entry. See `DataContext.stamp`. */
  readonly stamp?: DataContext["stamp"];
}

/** Returns single-key commands that reproduce the trial's changes. See multi-slot/slot-effects.ts. */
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
  /** How a large write is cut into small ones. See write-slices.ts. */
  readonly slicing?: Slicing | undefined;
  readonly laterOption?: LaterOption | undefined;
  /** Returns a blocking command's timeout in ms (0 for no limit), or an error text. */
  readonly timeoutMs?: ((argv: Argv) => number | string) | undefined;
  /** Returns a copy of a valid blocking command with a new timeout. `timeoutMs` must be a positive integer. */
  readonly withTimeout?: ((argv: Argv, timeoutMs: number) => Argv) | undefined;
  /**
   * Narrows a blocking command with several keys to the key that has data now. A command
   * without this waits for its first key.
   */
  readonly overKey?: ((argv: Argv, key: Buffer) => Argv) | undefined;
  /** Writes a blocking command's timeout reply. EXEC uses it too, because a command cannot block there. */
  readonly replyTimeout?: ((reply: ReplyWriter) => void) | undefined;
  readonly reading?: BlockingRead | undefined;
  /** The keyspace events of a write that has succeeded. */
  readonly events?: EventRule | undefined;
  /** Selects the keys that get a `keymiss` event if they are missing. The default is all keys for a read, and none for a write. */
  readonly misses?: MissRule | undefined;
  /**
   * Splits a write into single-key commands when its keys are in different slots.
   * Without this rule, changed values are logged whole.
   */
  readonly effects?: EffectRule | undefined;

  // The remaining fields are derived and precomputed, like those in `CommandBase`.
  /** Whether the command calls other commands, which may use any keys. */
  readonly isProgram: boolean;
  /** Whether the command's work is independent of the size of a collection. */
  readonly isQuick: boolean;
  /** Whether the command scans all keys of the table in steps. It then runs as a task, even if the table has only one slot. */
  readonly isWalk: boolean;
  readonly hasOneKey: boolean;
  /** Whether the command may draw random numbers from the log entry's seed. */
  readonly isRandom: boolean;
  /** Whether the command is refused while the disk or a quota is full. */
  readonly isLimited: boolean;
  /** Whether the command is refused above a quota's hard ceiling, even inside a script. `isLimited` implies this. */
  readonly canGrow: boolean;
  /** Whether the command's lookups count as keyspace hits and misses, as in Redis. */
  readonly countsLookups: boolean;
}

/** Writes a reply that could not be given at once. */
export type LaterReply = (reply: ReplyWriter) => void;

/**
 * A command of the connection or the node. `Session` is the port that clients/ implements
 * (clients/commands/session.ts). `execute` either writes its reply, or returns a promise of a function that writes it.
 * The connection waits for that promise, and the command must not touch `reply` meanwhile. The promise must not reject.
 */
export interface SessionCommand<Session = unknown> extends CommandBase {
  readonly scope: "session";
  readonly execute: (session: Session, argv: Argv, reply: ReplyWriter) => void | Promise<LaterReply>;
}

export type Command<Session = unknown> = DataCommand | SessionCommand<Session>;

/** Whether the command is always a write. False for scripts, which might only read. */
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

/**
 * The types that describe a command. Each command is one object, which the dispatcher, the router, COMMAND and the generated
 * reference all read.
 * A file such as set/sets.ts builds these objects from rows (command-rows.ts), and registry.ts collects them.
 * Syntax, options and error texts are those of Redis 7 (redis.io/docs/latest/commands).
 */

import type { Argv } from "../../base/argv.ts";
import type { RecordNeed, Transaction } from "../../engine/transaction.ts";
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

/**
 * How a command is sent to several leaders, and how their replies are joined.
 * It applies to commands with keys in several slots, such as MGET, and to commands without keys, such as DBSIZE.
 */
export type FanOut =
  /** The command is split by key. A key's own arguments, such as its value in MSET, stay with it (`step` in the key spec). */
  | { readonly over: "keys"; readonly join: "array" | "ok"; readonly neverFails?: false }
  /** The command is split by key, and cannot fail for any key. A transaction can therefore run its parts without a trial run. */
  | { readonly over: "keys"; readonly join: "sum" | "ok"; readonly neverFails: true }
  /**
   * The command is sent to every leader of the table, which runs it on each slot that it leads. leader-join.ts joins the replies.
   * Both `arrays` and `rows` concatenate lists: `arrays` is for lists of keys, and `rows` for any other list.
   */
  | { readonly over: "leaders"; readonly join: "arrays" | "rows" | "sum" | "sums" | "ok" | "anyValue" }
  /** For commands that return keys in byte order, such as PKSCANRANGE. Every leader scans its slots in steps (key-page.ts). */
  | { readonly over: "leaders"; readonly join: "keyRange" }
  /** PKPATTERNMATCHDEL: the client's node finds and deletes keys in steps, so no transaction can contain it. */
  | { readonly over: "matches" }
  /** SCAN: sent to one slot after the other, see scan-join.ts. */
  | { readonly over: "cursor" };

/** A slot's last log index, and counts of the entries that this replica has logged as the leader without a client's write. */
export interface LogCounts {
  /** The term in which this replica leads the slot. */
  readonly term: number;
  readonly index: number;
  readonly noops: number;
  readonly fieldExpiries: number;
  readonly evictions: number;
}

/** The last entry of a slot's log, now and when this replica began to lead. */
export interface LogHistory {
  readonly leadTerm: number;
  readonly term: number;
  readonly index: number;
  readonly leadOrigin: { readonly term: number; readonly index: number };
}

/** The inputs and the output of a data command. One object is reused for all commands, so do not keep a reference to it. */
export interface DataContext {
  readonly argv: Argv;
  readonly reply: ReplyWriter;
  readonly tx: Transaction;
  /** The part of a long reply to write in this execution. If it is absent, the whole reply is written. */
  readonly part?: ReplyPart;
  /**
   * The feature level of the log entry that is being created or replayed. Without a stamp, the highest level applies.
   * A long read that replies in parts gets no stamp, so its result must not depend on the level.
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
  readonly logHistoryOf?: (slot: number) => LogHistory | undefined;
  /**
   * `emptyPolls` records in memory the stream reads that found no entries, so that they need not be logged.
   * `table` is the table id under which to record them. If both are absent, every such read is logged.
   */
  readonly table?: number;
  readonly emptyPolls?: EmptyPolls;
  /**
   * Drops the last-poll times of a stream's consumers that are kept only in memory (empty-polls.ts).
   * Call it when another value moves to `key`, as with RENAME. Omit `key` when the whole database is replaced.
   */
  readonly forgetPolls?: ((database: number, key?: Buffer) => void) | undefined;
  /**
   * Checks the quota for a write that grows the table only in some cases. `wouldGrow` is called only if the table has a quota.
   * A replay must not call this.
   * @throws `CommandRefused` if the write would grow a table that is above its hard ceiling. That ends the whole transaction.
   */
  readonly checkCeiling?: (wouldGrow: () => boolean) => void;
}

/** The implementations of EVAL, FCALL and the other commands in scripts.ts, by command name. node/scripts provides them. */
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

/** Describes how to slice a write by its elements. Applying them in batches must have the same effect as applying all at once. */
export interface ElementSlicing {
  /** The number of arguments per element. */
  readonly width: 1 | 2 | 3;
  /** How the slices' replies become the command's reply: their sum (SADD), the last one (RPUSH), or just OK (HMSET). */
  readonly reply: "sum" | "last" | "ok";
  /** Returns the index of the first element's argument, or `argv.count` if the command cannot be sliced. The default is 2. */
  readonly findFirst?: (argv: Argv) => number;
  /**
   * Which of an element's arguments is the field or member name: 0 in `field value`, and 1 in `score member`.
   * `byNames` sets this for writes whose elements may be reordered by name.
   */
  readonly nameOffset?: number;
}

/**
 * How a large write to the key in argument 1 is split over several turns.
 * A collection write is split into batches of elements. For a string write, `valueIndex` is the argument to store in pieces.
 */
export type Slicing = ElementSlicing | { readonly valueIndex: number };

/** Returned by a blocking command that found nothing to serve: no reply was written, nothing was changed. */
export const BLOCK: unique symbol = Symbol("block");

/**
 * Thrown by `CommandRunner.call` in a script or other program that runs over many event-loop iterations.
 * The called command has done only part of its work, and has not replied. The program must pause, and then repeat the same call.
 */
export const UNFINISHED: unique symbol = Symbol("unfinished");

/**
 * The hooks that a blocking stream read needs in addition to those of a blocking pop.
 * If one pop finds a key empty, all pops do. But stream readers start at different ids, so a stream can have entries for one and
 * none for another.
 */
export interface BlockingRead {
  /** Whether these arguments ask to wait at all. */
  readonly asksToWait: (argv: Argv) => boolean;
  /**
   * Retries a blocked read after one of its keys has changed.
   * It gets the command as `overKey` has rewritten it for that key alone, and has the same effects as the original command.
   */
  readonly executeWoken: DataCommand["execute"];
  /**
   * Returns a name that groups the blocked reads of one key, given a read's single-key form from `overKey`.
   * Reads may have the same name only if, whenever one of them finds no entries, the others would find none either.
   */
  readonly queueOf: (argv: Argv) => string;
  /**
   * Set for XREAD. These hooks replace a relative id such as `$` with an actual id when the command blocks.
   * Otherwise a retry would resolve `$` again, and miss the entries that were added meanwhile.
   */
  readonly start: OpenStart | undefined;
  /**
   * True for a blocked command that only reports that data is available (READY), and whose sender will then consume that data.
   * The other clients in its queue then stay blocked.
   */
  readonly announcesTaker?: (argv: Argv) => boolean;
  /**
   * Call this right after a stream read has returned BLOCK. It returns write commands which record that the consumer has polled.
   * The caller runs them once, and sends no reply for them.
   */
  readonly takeNotes?: () => readonly Argv[];
  /**
   * Whether the blocked command must be woken when its key is deleted or expires, as when it waits for a consumer group.
   * Only read-only commands need this hook. A write such as XREADGROUP is always woken then.
   */
  readonly needsKey?: (argv: Argv) => boolean;
}

export interface OpenStart {
  /**
   * Call this right after a stream read has returned BLOCK. It returns the read's start ids in one string, with relative ids such
   * as `$` replaced by actual ids.
   * Returns undefined if no id was relative.
   */
  readonly resolved: () => string | undefined;
  /** Returns the command with its start ids replaced by `resolved`. */
  readonly apply: (argv: Argv, resolved: string) => Argv;
}

/** Three columns: the version of Redis that introduced the command, its complexity here, and what it does. */
export type CommandDocs = `${number}.${number}.${number} | ${string} | ${string}`;

interface CommandBase {
  /** The command's name in lower case. A subcommand's name includes its parent, as in `object|encoding`. */
  readonly name: string;
  /** The number of arguments including the name, as in COMMAND INFO: `n` means exactly n, and `-n` at least n. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  readonly keys: KeySpec;
  readonly group: CommandGroup;
  readonly since: string;
  readonly summary: string;
  readonly complexity: string;
  readonly traits: readonly CommandTrait[];
  readonly categories: readonly Category[];

  // The remaining fields are derived from those above. They are precomputed, because every request reads them.
  /**
   * A number for the command's name. It is put in shared memory while the command runs, so that the HTTP thread can report which
   * command blocks the node (base/activity.ts).
   */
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
   * Whether a slow execution of the command is added to SLOWLOG. False for commands that may carry passwords.
   * Also false for EXEC, whose SLOWLOG entry is added separately, by the code that has the queued commands.
   */
  readonly isSlowLogged: boolean;
  /** Whether MONITOR shows the command. As in Redis, it omits administrative commands. */
  readonly isMonitored: boolean;
}

/** The result of running a multi-slot write without committing it, to learn its reply and changes. At least one key was changed. */
export interface Trial {
  readonly command: DataCommand;
  readonly argv: Argv;
  readonly tx: TrialTransaction;
  /** Holds the command's reply, starting at the offset `mark`. */
  readonly reply: ReplyWriter;
  readonly mark: number;
}

/** Returns single-key commands that reproduce the trial's changes. See multi-slot/slot-effects.ts. */
export type EffectRule = (trial: Trial) => Argv[];

/**
 * A command that works on the data of one slot. It must be synchronous and deterministic, and safe to run again after a cache
 * miss (see the invariants of `Transaction`).
 * It reports a client's mistake with `reply.error`.
 * It throws only MISS, LONG, assertion failures, and refusals that abort the whole transaction (steps/work-memory.ts).
 */
export interface DataCommand extends CommandBase {
  readonly scope: "data";
  readonly fanOut?: FanOut | undefined;
  readonly execute: (context: DataContext) => typeof BLOCK | void;
  /**
   * Set for a command that runs other commands, such as EVAL. It is called instead of `execute`.
   * Only the write commands that it runs are logged, never the command itself.
   */
  readonly program?: ((run: CommandRunner, argv: Argv, reply: ReplyWriter) => void) | undefined;
  /** How a large write is cut into small ones. See write-slices.ts. */
  readonly slicing?: Slicing | undefined;
  /** Returns a blocking command's timeout in ms (0 for no limit), or an error text. */
  readonly timeoutMs?: ((argv: Argv) => number | string) | undefined;
  /** Returns a copy of a valid blocking command with a new timeout. `timeoutMs` must be a positive integer. */
  readonly withTimeout?: ((argv: Argv, timeoutMs: number) => Argv) | undefined;
  /**
   * Rewrites a blocking command with several keys so that it uses only `key`, which now has data.
   * A blocking command without this hook waits only for its first key.
   */
  readonly overKey?: ((argv: Argv, key: Buffer) => Argv) | undefined;
  /** Writes a blocking command's timeout reply. EXEC uses it too, because a command cannot block there. */
  readonly replyTimeout?: ((reply: ReplyWriter) => void) | undefined;
  readonly reading?: BlockingRead | undefined;
  /** What the command normally needs of its keys' records, if not their values. It only decides what is read ahead and pinned. */
  readonly need?: RecordNeed | ((argv: Argv) => RecordNeed) | undefined;
  /** The keyspace events of a write that has succeeded. */
  readonly events?: EventRule | undefined;
  /** Selects the keys that get a `keymiss` event if they are missing. The default is all keys for a read, and none for a write. */
  readonly misses?: MissRule | undefined;
  /**
   * Used when a write's keys are in different slots. It returns the single-key commands to log in each slot instead of the write.
   * If it is absent, the whole new value of each changed key is logged.
   */
  readonly effects?: EffectRule | undefined;

  // The remaining fields are derived and precomputed, like those in `CommandBase`.
  /** Whether the command calls other commands, which may use any keys. */
  readonly isProgram: boolean;
  /** Whether the command's work is independent of the size of a collection. */
  readonly isQuick: boolean;
  /**
   * Whether the command scans all keys of the table in steps, as PKSCANRANGE does.
   * It then runs as a task that makes many small calls, even if the table has only one slot.
   */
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

export function needOf({ need = "value" }: Pick<DataCommand, "need">, argv: Argv): RecordNeed {
  return typeof need === "string" ? need : need(argv);
}

/**
 * A call describes work for a slot, whichever node leads the slot. Clients, peers, EXEC, WATCH, WAIT and split commands all
 * create calls and pass them to a lane (lane.ts). A call is plain data. Its life cycle is in open-call.ts.
 */

import type { Argv } from "../base/argv.ts";
import type { DataCommand } from "../commands/table/command.ts";
import { mayBlock } from "../commands/table/command.ts";
import { findKeyPrefixes } from "../commands/table/key-slots.ts";
import { findKeyPositions } from "../commands/table/keys.ts";
import type { NodeId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import type { Ticket } from "../meta/ticket.ts";
import type { Protocol, ReplyWriter } from "../resp/reply.ts";
import type { BatchStep } from "../shard/executor.ts";
import type { CallLoads } from "../shard/misses/call-loads.ts";
import type { TableView } from "./tables.ts";
import type { Watch } from "./watch.ts";

/** A pseudo slot number that means all slots of a table that one node leads. */
export const LED_SLOTS = -1;
/** A request or reply above this size is sent outside the link's normal order, so smaller messages can overtake it. */
export const LARGE_BYTES = 256 * 1024;
/** The weight that each argument adds to a call. Handling one argument costs about as much as handling this many bytes. */
const ARGUMENT_BYTES = 64;

/** Where a call goes, and in which protocol it is answered. */
export interface CallTarget {
  readonly table: TableView;
  readonly slot: number;
  readonly protocol: Protocol;
}

interface CallBase extends CallTarget {
  /**
   * Whether the call may change data. A write is never resent while it may have been executed, and is never reordered with other
   * calls of its lane.
   */
  readonly isWrite: boolean;
  /** The size of the arguments, plus `ARGUMENT_BYTES` for each argument. It estimates both memory and work. */
  readonly weightBytes: number;
  /** Whether the call has run on this node, and has read nothing that waits for its confirmation, or only a statistic. */
  isIndependent: boolean;
  /** The loads of a call that keeps missing the cache. Its OpenCall sets them for each of its attempts. */
  loads?: CallLoads | undefined;
  /** Set on a leader for a forwarded write whose receipt it logs. */
  ticket: Ticket | undefined;
}

export interface CommandCall extends CallBase {
  readonly kind: "command";
  readonly command: DataCommand;
  /** Whether the command calls other commands or has keys in several slots. If so, `slot` is used only for routing. */
  readonly isAcross: boolean;
  /** The arguments. The decoder may reuse this object for the next command, so a call that waits replaces it with a copy. */
  argv: Argv;
}

/**
 * Commands that run atomically if the watch is intact. The reply is the array of their replies, a nil array for a broken watch,
 * or one error.
 */
export interface BatchCall extends CallBase {
  readonly kind: "batch";
  readonly steps: readonly BatchStep[];
  readonly watch: Watch | undefined;
}

/** Adds keys to a watch. */
export interface WatchCall extends CallBase {
  readonly kind: "watch";
  readonly keys: readonly DatabaseKey[];
  readonly watch: Watch;
}

export interface RunningTask {
  /** Resolves with the reply, once all changes that it reports are in the log. */
  readonly reply: Promise<Buffer>;
  /** Makes the task stop waiting and reply now with its result so far. */
  readonly finishNow?: () => void;
}

/** Work for one node that is not a single command on a single slot. A task calls several slots, or waits for followers. */
export interface Task {
  readonly node: NodeId;
  /** The command that is forwarded if `node` is a peer. */
  readonly argv: Argv;
  readonly isWrite: boolean;
  /** The data command that it runs, if any. */
  readonly dataCommand?: DataCommand | undefined;
  /** Whether the task only splits a cheap command (`DataCommand.isQuick`) into one call per slot. */
  readonly isQuick?: boolean;
  /** Runs the task if `node` is this node. It either writes the reply, or returns a `RunningTask` that replies later. */
  readonly run: (reply: ReplyWriter) => RunningTask | undefined;
}

/**
 * A Task wrapped as a call, so that it can queue in a lane. Unlike other calls, it is bound to one node and never rerouted.
 * It gets an empty reply if that node refuses it, or if the topology has changed.
 */
export interface TaskCall extends CallBase, Task {
  readonly kind: "task";
  readonly isQuick: boolean;
}

export type SlotCall = CommandCall | BatchCall | WatchCall | TaskCall;

export function commandCall({ table, slot, protocol }: CallTarget, command: DataCommand, argv: Argv): CommandCall {
  const { isWrite, isProgram: isAcross } = command;
  return {
    kind: "command",
    table,
    slot,
    protocol,
    isWrite,
    isIndependent: false,
    weightBytes: weigh(argv),
    ticket: undefined,
    command,
    isAcross,
    argv,
  };
}

/** Returns the call for a command whose keys are in several slots of a `Together` table. */
export function acrossCall({ table, slot, protocol }: CallTarget, command: DataCommand, argv: Argv): CommandCall {
  const { isWrite } = command;
  return {
    kind: "command",
    table,
    slot,
    protocol,
    isWrite,
    isIndependent: false,
    weightBytes: weigh(argv),
    ticket: undefined,
    command,
    isAcross: true,
    argv,
  };
}

/** Whether the call may read or write in other slots than its own. */
export function mayLeaveSlot(call: SlotCall): boolean {
  return call.table.isTogether && (call.kind === "command" ? call.isAcross : call.kind !== "task");
}

export function batchCall(target: CallTarget, steps: readonly BatchStep[], watch: Watch | undefined): BatchCall {
  const { table, slot, protocol } = target;
  const isWrite = steps.some(({ command }) => command.flags.includes("write"));
  const weightBytes = steps.reduce((sum, { argv }) => sum + weigh(argv), watch?.sizeBytes ?? 0);
  return {
    kind: "batch",
    table,
    slot,
    protocol,
    isWrite,
    isIndependent: false,
    weightBytes,
    ticket: undefined,
    steps,
    watch,
  };
}

export function watchCall(
  { table, slot, protocol }: CallTarget,
  keys: readonly DatabaseKey[],
  watch: Watch,
): WatchCall {
  return {
    kind: "watch",
    table,
    slot,
    protocol,
    isWrite: false,
    isIndependent: false,
    weightBytes: 0,
    ticket: undefined,
    keys,
    watch,
  };
}

export function taskCall({ table, slot, protocol }: CallTarget, task: Task): TaskCall {
  const { node, argv, isWrite, isQuick = false, run, dataCommand } = task;
  return {
    kind: "task",
    table,
    slot,
    protocol,
    isWrite,
    isIndependent: false,
    weightBytes: weigh(argv),
    ticket: undefined,
    node,
    argv,
    isQuick,
    run,
    dataCommand,
  };
}

/** Whether the call's cost depends only on the size of its arguments, and not on how much data its keys hold. */
export function isQuick(call: SlotCall): boolean {
  if (call.kind === "command") return call.command.isQuick;
  return call.kind === "batch"
    ? call.steps.every(({ command }) => command.isQuick)
    : call.kind === "task" && call.isQuick;
}

export function hasOneKey(call: SlotCall): boolean {
  return call.kind === "command" && call.command.hasOneKey;
}

/** Whether the call may wait for data as long as its client wants. */
export function isBlocking(call: SlotCall): boolean {
  return call.kind === "command" && mayBlock(call.command, call.argv);
}

/** Whether the call runs a data command that changes nothing, so that it can be dropped at any point. */
export function isDataRead(call: SlotCall): boolean {
  return !call.isWrite && (call.kind === "command" || (call.kind === "task" && call.dataCommand !== undefined));
}

/**
 * Whether the call's reply depends only on the records that it has looked up by their keys, in its last attempt.
 * That is true for a task with keys too. It replies at once only if its parts need not wait (multi-slot/parts.ts).
 */
export function readsOnlyKeys(call: SlotCall): boolean {
  if (call.isWrite) return false;
  if (call.kind === "command") return isKeyed(call.command) && !mayBlock(call.command, call.argv);
  if (call.kind === "batch") return call.watch === undefined && call.steps.every(({ command }) => isKeyed(command));
  return call.kind === "watch" || (call.dataCommand !== undefined && isKeyed(call.dataCommand));
}

/** Whether the call reads a figure for INFO, which may include unconfirmed writes. */
export function isStatistic(call: SlotCall): boolean {
  return !call.isWrite && call.kind === "command" && call.command.traits.includes("statistic");
}

function isKeyed({ keys, isProgram }: DataCommand): boolean {
  return keys.kind !== "none" && !isProgram;
}

/** Whether a client could tell from its replies or its data that `later` was executed before `earlier`. */
export function mustPrecede(earlier: SlotCall, later: SlotCall): boolean {
  if (earlier.table !== later.table) return false;
  if (earlier.slot !== later.slot && !mayLeaveSlot(earlier) && !mayLeaveSlot(later)) return false;
  if (earlier.isWrite || !later.isWrite) return earlier.isWrite;
  const read = keysOf(earlier);
  const written = keysOf(later);
  return read.size === 0 || written.size === 0 || !read.isDisjointFrom(written);
}

/**
 * Caches the result of `keysOf`. Before a pipeline is retried after a broken link, the keys of each read are compared with those
 * of each later write. So the same call's keys are needed many times.
 */
const knownKeys = new WeakMap<SlotCall, ReadonlySet<string>>();

/**
 * Returns the call's keys, or an empty set if it may use any key.
 * Database numbers are ignored, so the same name in two databases counts as one key. That errs on the safe side.
 */
function keysOf(call: SlotCall): ReadonlySet<string> {
  let keys = knownKeys.get(call);
  if (keys === undefined) {
    const steps = call.kind === "command" ? [call] : call.kind === "batch" ? call.steps : [];
    const named = steps.map(namedKeysOf);
    keys = new Set(named.some((names) => names.length === 0) ? [] : named.flat());
    knownKeys.set(call, keys);
  }
  return keys;
}

function namedKeysOf({ command, argv }: BatchStep): string[] {
  if (command.isProgram || findKeyPrefixes(command.keys, argv).length > 0) return [];
  return findKeyPositions(command.keys, argv)?.map((at) => argv.text(at)) ?? [];
}

/** A text that is equal for calls with the same table, database and arguments. */
export function nameOfArguments({ table, argv }: CommandCall | TaskCall): string {
  let name = `${table.id} ${argv.database}`;
  for (let i = 0; i < argv.count; i++)
    name += ` ${argv.lengthOf(i)} ${argv.buf.toString("latin1", argv.start(i), argv.end(i))}`;
  return name;
}

/** Returns the `weightBytes` of a call with these arguments. */
export function weigh(argv: Argv): number {
  return argv.sizeBytes() + ARGUMENT_BYTES * argv.count;
}

/**
 * A call to a slot: what is to be done, wherever the slot is led. Clients, peers, EXEC, WATCH, WAIT and split commands
 * all make one of these and give it to a lane (lane.ts). It is only a record; open-call.ts has its life.
 */

import type { Argv } from "../base/argv.ts";
import type { DataCommand } from "../commands/table/command.ts";
import { mayBlock } from "../commands/table/command.ts";
import { findKeyPrefixes } from "../commands/table/key-slots.ts";
import { findKeyPositions } from "../commands/table/keys.ts";
import type { NodeId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import type { Protocol, ReplyWriter } from "../resp/reply.ts";
import type { BatchStep } from "../shard/executor.ts";
import type { TableView } from "./tables.ts";
import type { Watch } from "./watch.ts";

/** In place of a slot: all that one node leads of a table. */
export const LED_SLOTS = -1;
/** A request or a reply of more bytes travels apart from the others, which overtake it. */
export const LARGE_BYTES = 256 * 1024;
/** An argument costs about as much work as so many of its bytes do. */
const ARGUMENT_BYTES = 64;

/** Where a call goes, and in which protocol it is answered. */
export interface CallTarget {
  readonly table: TableView;
  readonly slot: number;
  readonly protocol: Protocol;
}

interface CallBase extends CallTarget {
  /** A write is sent at most once, and neither overtakes nor is overtaken. */
  readonly isWrite: boolean;
  /** The bytes of the arguments, and something for each: a measure of both memory and work. */
  readonly weightBytes: number;
  /** For a call that may touch other slots than its own: the slots that it has changed here. */
  writtenSlots?: readonly number[];
}

export interface CommandCall extends CallBase {
  readonly kind: "command";
  readonly command: DataCommand;
  /** It calls other commands, or has keys of several slots. `slot` only says where it goes. */
  readonly isAcross: boolean;
  /** It may be a decoder's, which is filled anew for the next command: a call that waits puts a copy here. */
  argv: Argv;
}

/** Commands that run as one, if the watch is intact. The reply is their array, a nil array, or one error. */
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
  /** Resolves once all that the reply reports is in the log. */
  readonly reply: Promise<Buffer>;
  /** Makes it answer now, with what it knows. */
  readonly hurry?: () => void;
}

/** Work of one node that is no command on one executor: it calls several slots, or it waits for followers. */
export interface Task {
  readonly node: NodeId;
  /** What the node is sent if it is a peer. */
  readonly argv: Argv;
  readonly isWrite: boolean;
  /** The data command that it runs, if any. */
  readonly dataCommand?: DataCommand | undefined;
  /** It only runs the parts of a quick command. */
  readonly isQuick?: boolean;
  /** What the node does if it is this one: it writes the reply, or begins what will give it. */
  readonly run: (reply: ReplyWriter) => RunningTask | undefined;
}

/** A task is not routed again. Where its node refuses it, or the topology has changed, its reply is empty. */
export interface TaskCall extends CallBase, Task {
  readonly kind: "task";
  readonly isQuick: boolean;
}

export type SlotCall = CommandCall | BatchCall | WatchCall | TaskCall;

export function commandCall({ table, slot, protocol }: CallTarget, command: DataCommand, argv: Argv): CommandCall {
  const { isWrite, isProgram: isAcross } = command;
  return { kind: "command", table, slot, protocol, isWrite, weightBytes: weigh(argv), command, isAcross, argv };
}

/** A command over keys of several slots that lead together. */
export function acrossCall({ table, slot, protocol }: CallTarget, command: DataCommand, argv: Argv): CommandCall {
  const { isWrite } = command;
  return { kind: "command", table, slot, protocol, isWrite, weightBytes: weigh(argv), command, isAcross: true, argv };
}

/** Whether the call may read or write in other slots than its own. */
export function mayLeaveSlot(call: SlotCall): boolean {
  return call.table.isTogether && (call.kind === "command" ? call.isAcross : call.kind !== "task");
}

export function batchCall(target: CallTarget, steps: readonly BatchStep[], watch: Watch | undefined): BatchCall {
  const { table, slot, protocol } = target;
  const isWrite = steps.some(({ command }) => command.flags.includes("write"));
  const weightBytes = steps.reduce((sum, { argv }) => sum + weigh(argv), watch?.sizeBytes ?? 0);
  return { kind: "batch", table, slot, protocol, isWrite, weightBytes, steps, watch };
}

export function watchCall(
  { table, slot, protocol }: CallTarget,
  keys: readonly DatabaseKey[],
  watch: Watch,
): WatchCall {
  return { kind: "watch", table, slot, protocol, isWrite: false, weightBytes: 0, keys, watch };
}

export function taskCall({ table, slot, protocol }: CallTarget, task: Task): TaskCall {
  const { node, argv, isWrite, isQuick = false, run, dataCommand } = task;
  return {
    kind: "task",
    table,
    slot,
    protocol,
    isWrite,
    weightBytes: weigh(argv),
    node,
    argv,
    isQuick,
    run,
    dataCommand,
  };
}

/** Whether its work is in proportion to its weight. */
export function isQuick(call: SlotCall): boolean {
  if (call.kind === "command") return call.command.isQuick;
  return call.kind === "batch"
    ? call.steps.every(({ command }) => command.isQuick)
    : call.kind === "task" && call.isQuick;
}

/** Whether the call may wait for data as long as its client wants. */
export function isBlocking(call: SlotCall): boolean {
  return call.kind === "command" && mayBlock(call.command, call.argv);
}

/** Whether the call runs a data command that changes nothing, so that it can be dropped at any point. */
export function isDataRead(call: SlotCall): boolean {
  return !call.isWrite && (call.kind === "command" || (call.kind === "task" && call.dataCommand !== undefined));
}

/** Whether its reply waits for followers. A task leaves that to its parts. */
export function needsFollowers(call: SlotCall): boolean {
  return call.isWrite && call.table.minInSync > 0 && call.kind !== "task";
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

/** After a broken link each read of a pipeline is compared with each later write. */
const knownKeys = new WeakMap<SlotCall, ReadonlySet<string>>();

/** Empty where the call may concern any key. Databases do not matter: a SELECT waits for all calls before it. */
function keysOf(call: SlotCall): ReadonlySet<string> {
  let keys = knownKeys.get(call);
  if (keys === undefined) {
    const namesAll =
      call.kind === "command" && !call.command.isProgram && findKeyPrefixes(call.command.keys, call.argv).length === 0;
    keys = new Set(namesAll ? findKeyPositions(call.command.keys, call.argv)?.map((at) => call.argv.text(at)) : []);
    knownKeys.set(call, keys);
  }
  return keys;
}

/** A text that is equal for calls with the same table, database and arguments. */
export function nameOfArguments({ table, argv }: CommandCall | TaskCall): string {
  let name = `${table.id} ${argv.database}`;
  for (let i = 0; i < argv.count; i++)
    name += ` ${argv.lengthOf(i)} ${argv.buf.toString("latin1", argv.start(i), argv.end(i))}`;
  return name;
}

function weigh(argv: Argv): number {
  return argv.sizeBytes() + ARGUMENT_BYTES * argv.count;
}

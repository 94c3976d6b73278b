/**
 * Refuses commands that need more memory than the node has free.
 * Even a short command can do so, such as BITOP NOT on a sparse string of 512 MiB.
 *
 * A refusal aborts the whole transaction, as an oversized reply does.
 * If it failed just one command of a logged EXEC, a replica with more free memory would run that command and diverge.
 * A command that is replayed from the log is never refused.
 */

import { getHeapStatistics } from "node:v8";
import type { Argv } from "../../base/argv.ts";
import { OperatingError } from "../../base/errors.ts";
import { lackOfMemory } from "../../resp/memory-shortage.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { findKeyPositions, type KeySpec } from "../table/keys.ts";

/** Requests up to this size are not checked. Every node has that much room, and measuring memory costs more than a small command. */
export const UNMEASURED_BYTES = 4 * 1024 * 1024;
/** A command whose memory grows gradually checks for room each time it has grown by this much. */
export const GROWTH_BYTES = 2 * UNMEASURED_BYTES;

/**
 * The V8 heap that a command uses per key, measured with 150,000 keys or more.
 * - `written` is for commands such as MSET and DEL, which only write each key.
 * - `held` is for commands such as MSETNX and SUNIONSTORE, which hold all their keys at once.
 * - `visited` is for commands with the trait `visitsKeys`.
 */
const KEY_OBJECT_BYTES = { written: 480, held: 1100, visited: 240 };
/** The limit on the heap for the keys of one call. It leaves a margin, because V8 kills the process at its heap limit. */
export const MAX_KEY_OBJECT_BYTES = Math.floor(0.7 * getHeapStatistics().heap_size_limit);

/** Estimates the heap that a command holds for its keys until it ends, excluding the keys' own bytes. */
export function countKeyObjectBytes({ keys, fanOut, isWrite, program, traits }: DataCommand, argv: Argv): number {
  // Count a script as one key, because its KEYS are only passed to it. Each write that it makes is counted separately.
  const count = program === undefined ? countKeys(keys, argv) : 1;
  if (count > 1 && fanOut === undefined)
    return KEY_OBJECT_BYTES[traits.includes("visitsKeys") ? "visited" : "held"] * count;
  return isWrite ? KEY_OBJECT_BYTES.written * count : 0;
}

function countKeys(keys: KeySpec, argv: Argv): number {
  if (keys.kind !== "range") return findKeyPositions(keys, argv)?.length ?? 0;
  return keys.last < 0 ? Math.ceil((argv.count - keys.first) / keys.step) : 1;
}

/** @throws OperatingError `CommandRefused` with the error reply `text`, unless the command is being replayed. */
export function refuseWork(reply: ReplyWriter, text: string): void {
  if (reply.isLimited) throw new OperatingError("CommandRefused", text);
}

/**
 * Makes room for `sizeBytes` more. If there is not enough memory, it aborts the command by throwing `lackOfMemory`.
 * In a replay, it makes room but never throws.
 */
export function requireMemory(reply: ReplyWriter, name: string, sizeBytes: number): void {
  if (sizeBytes <= UNMEASURED_BYTES) return;
  if (!reply.isLimited) reply.memory.makeRoom(sizeBytes);
  else if (!reply.memory.tryMakeRoom(sizeBytes)) throw lackOfMemory(reply.memory, `'${name}'`, sizeBytes);
}

/**
 * Returns a callback that calls `requireMemory` for the running command.
 * It is for the code in datatypes/, which has no command context.
 */
export function roomCheckOf({ argv, reply }: Pick<DataContext, "argv" | "reply">): (sizeBytes: number) => void {
  return (sizeBytes) => requireMemory(reply, argv.text(0).toLowerCase(), sizeBytes);
}

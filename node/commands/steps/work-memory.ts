/**
 * Refuses a command that is a few bytes long and would take more memory than the node has, such as BITOP NOT of a hole
 * of 512 MiB. What a node has is no part of a slot's state, so this must not be an error reply among those of an EXEC
 * that is logged. It ends the whole transaction as a reply that is too long does, and never ends a replay.
 */

import { getHeapStatistics } from "node:v8";
import type { Argv } from "../../base/argv.ts";
import { OperatingError } from "../../base/errors.ts";
import { replyLimit } from "../../resp/limits.ts";
import { lackOfMemory, makeRoom } from "../../resp/memory-shortage.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { findKeyPositions, type KeySpec } from "../table/keys.ts";

/** Every node has room for so much, and measuring memory costs more than a small command. */
export const UNMEASURED_BYTES = 4 * 1024 * 1024;
/** A command whose memory grows bit by bit asks for room each time that it has grown by so much. */
export const GROWTH_BYTES = 2 * UNMEASURED_BYTES;

/**
 * What a command takes of V8's heap for each key, as measured with 300,000 keys. MSET and DEL only write each key.
 * Others, such as MSETNX and SUNIONSTORE, hold all their keys at once to work out their effect.
 */
const KEY_OBJECT_BYTES = { written: 480, held: 1100 };
/** V8 ends the process at the limit of its heap. */
export const MAX_KEY_OBJECT_BYTES = Math.floor(0.7 * getHeapStatistics().heap_size_limit);

/** The memory that a command takes for its keys until it ends, beside their bytes. */
export function countKeyObjectBytes({ keys, fanOut, isWrite, program }: DataCommand, argv: Argv): number {
  // A script's keys are only arguments. Its writes are counted as it makes them.
  const count = program === undefined ? countKeys(keys, argv) : 1;
  if (count > 1 && fanOut === undefined) return KEY_OBJECT_BYTES.held * count;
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

/** Makes room for `sizeBytes` more, also in a replay. Otherwise it ends the command as `refuseWork` does, with `lackOfMemory`. */
export function requireMemory(reply: ReplyWriter, name: string, sizeBytes: number): void {
  if (sizeBytes <= UNMEASURED_BYTES) return;
  if (!reply.isLimited) makeRoom(sizeBytes);
  else if (!replyLimit.hasRoom(sizeBytes)) throw lackOfMemory(`'${name}'`, sizeBytes);
}

/** `requireMemory` in the name of the running command, for a data type that knows only sizes. */
export function roomCheckOf({ argv, reply }: Pick<DataContext, "argv" | "reply">): (sizeBytes: number) => void {
  return (sizeBytes) => requireMemory(reply, argv.text(0).toLowerCase(), sizeBytes);
}

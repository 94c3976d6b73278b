/**
 * Forward: commands of a client, sent to the node that leads their slot (docs/formats/peer-wire.md).
 * Invariant: reading copies no argument; the commands point into the frame.
 *
 * Example: `GET k` for slot 3 of table 1 at epoch 9 in lane 2, RESP2:
 * `00 00 00 01  00 03  00 00 00 00 00 00 00 09  08  00 00 00 02  01  02  03 47 45 54  01 6b`.
 */

import { Argv } from "../../base/argv.ts";
import type { ByteReader } from "../../base/bytes/byte-reader.ts";
import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import type { Ticket } from "../../meta/ticket.ts";
import type { MessageCodec } from "../message-codec.ts";
import { protocolError } from "../protocol-error.ts";
import { commandHeadBytes, readArgumentCount, readCommandContext, writeCommandHead } from "./command-head.ts";
import { TICKET } from "./receipts.ts";
import { WATCH_SINCE, type WatchSince } from "./watch.ts";

const EVERY_LED_SLOT = 0xffff;
const FLAG_RESP3 = 1;
const FLAG_EXEC = 2;
const FLAG_WATCH = 4;
/** Always set. */
const FLAG_LANE = 8;
const FLAG_SINCE = 16;
const FLAG_TICKET = 32;
const KNOWN_FLAGS = FLAG_RESP3 | FLAG_EXEC | FLAG_WATCH | FLAG_LANE | FLAG_SINCE | FLAG_TICKET;
/** `forwardPieces` copies arguments up to this size. A longer argument becomes its own piece, without a copy. */
const COPIED_ARGUMENT_BYTES = 4096;

export interface Forward {
  readonly table: number;
  /** Where the commands run: in one slot or, with "leading", in every slot that the receiving node leads. */
  readonly scope: { readonly slot: number | "leading" };
  readonly epoch: number;
  readonly protocol: 2 | 3;
  /** A single command, or all commands of an EXEC, which may be empty. */
  readonly commands: readonly Argv[];
  readonly isExec: boolean;
  readonly watchId: number | undefined;
  /** The number of the client's lane, which keeps that client's calls in order. */
  readonly lane: number;
  /**
   * The log positions at the client's WATCH, from which the receiver checks the watched keys for changes.
   * It is sent instead of `watchId` if the receiver does not hold the watch, as after a change of leader.
   */
  readonly since?: WatchSince | undefined;
  /** Set for a write whose receipt the leader must log. */
  readonly ticket?: Ticket | undefined;
}

/** Returns an upper bound for the size of a Forward message with these commands, not counting its `since` field. */
export function forwardSizeBytes(commands: readonly Argv[]): number {
  let size = 64;
  for (const argv of commands) size += commandHeadBytes(argv) + 8 * argv.count + argv.sizeBytes();
  return size;
}

export const forwardCodec: MessageCodec<Forward> = {
  write(out, m) {
    writeHeader(out, m);
    for (const argv of m.commands) writeCommand(out, argv);
  },
  read(input) {
    const table = input.u32();
    const slot = input.u16();
    const epoch = input.u64();
    const flags = input.u8();
    if (flags > KNOWN_FLAGS) throw protocolError("a forward with unknown flags");
    if (!(flags & FLAG_LANE)) throw protocolError("a forward without a lane");
    const watchId = flags & FLAG_WATCH ? input.u32() : undefined;
    const lane = input.u32();
    const since = flags & FLAG_SINCE ? WATCH_SINCE.read(input) : undefined;
    const ticket = flags & FLAG_TICKET ? TICKET.read(input) : undefined;
    const commands = readCommands(input);
    const isExec = (flags & FLAG_EXEC) !== 0;
    if (!isExec && commands.length !== 1) throw protocolError(`${commands.length} commands that are no EXEC`);
    return {
      table,
      scope: { slot: slot === EVERY_LED_SLOT ? "leading" : slot },
      epoch,
      protocol: flags & FLAG_RESP3 ? 3 : 2,
      commands,
      isExec,
      watchId,
      lane,
      since,
      ticket,
    };
  },
};

/** Encodes a Forward like `forwardCodec`, but as a list of buffers, so that long arguments need not be copied. */
export function forwardPieces(m: Forward): Buffer[] {
  const pieces: Buffer[] = [];
  let out = new ByteWriter();
  writeHeader(out, m);
  for (const argv of m.commands) {
    writeCommandHead(out, argv);
    for (let i = 0; i < argv.count; i++) {
      if (argv.lengthOf(i) <= COPIED_ARGUMENT_BYTES) out.bytes(argv.buf, argv.start(i), argv.end(i));
      else {
        out.varint(argv.lengthOf(i));
        pieces.push(out.written(), argv.view(i));
        out = new ByteWriter(64);
      }
    }
  }
  return out.length === 0 ? pieces : [...pieces, out.written()];
}

function writeHeader(out: ByteWriter, m: Forward): void {
  out.u32(m.table);
  out.u16(m.scope.slot === "leading" ? EVERY_LED_SLOT : m.scope.slot);
  out.u64(m.epoch);
  const following =
    (m.watchId === undefined ? 0 : FLAG_WATCH) |
    (m.since === undefined ? 0 : FLAG_SINCE) |
    (m.ticket === undefined ? 0 : FLAG_TICKET) |
    FLAG_LANE;
  out.u8((m.protocol === 3 ? FLAG_RESP3 : 0) | (m.isExec ? FLAG_EXEC : 0) | following);
  if (m.watchId !== undefined) out.u32(m.watchId);
  out.u32(m.lane);
  if (m.since !== undefined) WATCH_SINCE.write(out, m.since);
  if (m.ticket !== undefined) TICKET.write(out, m.ticket);
  out.varint(m.commands.length);
}

function writeCommand(out: ByteWriter, argv: Argv): void {
  writeCommandHead(out, argv);
  for (let i = 0; i < argv.count; i++) out.bytes(argv.buf, argv.start(i), argv.end(i));
}

function readCommands(input: ByteReader): Argv[] {
  const count = input.count(2);
  const commands: Argv[] = [];
  for (let i = 0; i < count; i++) commands.push(readCommand(input));
  return commands;
}

function readCommand(input: ByteReader): Argv {
  const { database, caller } = readCommandContext(input);
  const count = readArgumentCount(input);
  const argv = new Argv(input.buf, count);
  argv.database = database;
  argv.caller = caller;
  for (let i = 0; i < count; i++) {
    const size = input.byteLength();
    argv.push(input.at, input.at + size);
    input.at += size;
  }
  return argv;
}

/**
 * ForwardRun batches single-slot commands of many clients into one frame, so a command needs no frame, CRC or id of its own.
 * ForwardRunReply carries the replies to consecutive commands of a run (docs/formats/peer-wire.md).
 * Invariant: decoding copies nothing and reuses its objects, so a result is valid only until the next run is decoded.
 *
 * Example: `GET k` for slot 3 in lane 2, as the only command for table 1 at epoch 9, RESP2:
 * `00 00 00 01  00 00 00 00 00 00 00 09  02  01  00 00 00 02 00 03 02 03 47 45 54 01 6b`; its reply `+OK` by a node of epoch 9:
 * `00  01  00 00 00 00 00 00 00 09  05  2b 4f 4b 0d 0a`.
 */

import { Argv } from "../../base/argv.ts";
import type { ByteReader } from "../../base/bytes/byte-reader.ts";
import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import type { Ticket } from "../../meta/ticket.ts";
import type { MessageCodec } from "../message-codec.ts";
import { headOf, piecesBehind, readerOf, readJoined, sizeOfPieces } from "../pieces.ts";
import { protocolError } from "../protocol-error.ts";
import { readArgumentCount, readCommandContext, writeCommandHead } from "./command-head.ts";

const FLAG_RESP3 = 1;
/** Always set. */
const FLAG_LANES = 2;
const FLAG_SENDER = 4;
/** The bit of a command's slot field which says that the number and term of a ticket follow. */
const HAS_TICKET = 0x8000;
/** The largest header of a ForwardRunReply that has a single reply. */
const MAX_HEADER_BYTES = 32;
/** The most commands in one ForwardRun. */
export const MAX_RUN_COMMANDS = 1024;

export interface ForwardRunHeader {
  readonly table: number;
  readonly epoch: number;
  readonly protocol: 2 | 3;
}

/**
 * A batch of forwarded commands. The sender writes them to `body` with `writeRunCommand`,
 * and the receiver gets them in `commands`.
 */
export interface ForwardRun extends ForwardRunHeader {
  readonly count: number;
  /** The lane number and slot of each command in `commands`. The arrays are filled only in a received message. */
  readonly lanes: readonly number[];
  readonly slots: readonly number[];
  readonly commands: readonly Argv[];
  /** The sender of all tickets in the run, if there are any. */
  readonly sender?: { readonly id: number; readonly lowest: number } | undefined;
  /** The ticket of each command that has one. Filled only in a received message with a sender. */
  readonly tickets?: readonly (Ticket | undefined)[] | undefined;
  /** The encoded commands. Set only for sending. */
  readonly body: ByteWriter | undefined;
}

/** Writes where the next command of a run belongs. Call `writeRunCommand` next. */
export function writeRunPlace(
  body: ByteWriter,
  slot: number,
  {
    laneNumber,
    ticket,
  }: { readonly laneNumber: number; readonly ticket?: Pick<Ticket, "number" | "term"> | undefined },
): void {
  body.u32(laneNumber);
  body.u16(ticket === undefined ? slot : slot | HAS_TICKET);
  if (ticket === undefined) return;
  body.u32(ticket.number);
  body.varint(ticket.term);
}

/** Writes the next command of a run into its body. */
export function writeRunCommand(body: ByteWriter, argv: Argv): void {
  writeCommandHead(body, argv);
  for (let i = 0; i < argv.count; i++) body.bytes(argv.buf, argv.start(i), argv.end(i));
}

const readLanes: number[] = [];
const readSlots: number[] = [];

export const forwardRunCodec: MessageCodec<ForwardRun> = {
  write(out, m) {
    out.u32(m.table);
    out.u64(m.epoch);
    out.u8((m.protocol === 3 ? FLAG_RESP3 : 0) | FLAG_LANES | (m.sender === undefined ? 0 : FLAG_SENDER));
    if (m.sender !== undefined) {
      out.u64(m.sender.id);
      out.u32(m.sender.lowest);
    }
    out.varint(m.count);
    if (m.body !== undefined) out.raw(m.body.buf, 0, m.body.length);
  },
  read(input) {
    const table = input.u32();
    const epoch = input.u64();
    const flags = input.u8();
    if (flags > (FLAG_RESP3 | FLAG_LANES | FLAG_SENDER)) throw protocolError("a run of forwards with unknown flags");
    if (!(flags & FLAG_LANES)) throw protocolError("a run of forwards without lanes");
    const sender = flags & FLAG_SENDER ? { id: input.u64(), lowest: input.u32() } : undefined;
    const count = input.count(4);
    if (count === 0 || count > MAX_RUN_COMMANDS) throw protocolError(`a run of ${count} forwards`);
    const commands: Argv[] = [];
    const tickets: (Ticket | undefined)[] | undefined = sender && [];
    for (let i = 0; i < count; i++) {
      readLanes[i] = input.u32();
      const slot = input.u16();
      readSlots[i] = slot & ~HAS_TICKET;
      if (slot < HAS_TICKET) tickets?.push(undefined);
      else if (sender === undefined) throw protocolError("a ticket in a run without a sender");
      else tickets?.push({ sender: sender.id, number: input.u32(), lowest: sender.lowest, term: input.varint() });
      commands.push(readCommand(input));
    }
    const protocol = flags & FLAG_RESP3 ? 3 : 2;
    return {
      table,
      epoch,
      protocol,
      count,
      lanes: readLanes,
      slots: readSlots,
      commands,
      sender,
      tickets,
      body: undefined,
    };
  },
};

function readCommand(input: ByteReader): Argv {
  const { database, caller } = readCommandContext(input);
  const count = readArgumentCount(input);
  const argv = Argv.unfilled(input.buf, count);
  argv.database = database;
  argv.caller = caller;
  for (let i = 0; i < count; i++) {
    const size = input.byteLength();
    argv.set(i, input.at, input.at + size);
    input.at += size;
  }
  return argv;
}

/** The replies to `count` consecutive commands of a run, from index `first` on. They are concatenated at `buf[start]`. */
export interface ForwardRunReply {
  readonly first: number;
  /** The epoch of the replying node's topology. It matters only if a command was refused. */
  readonly epoch: number;
  readonly count: number;
  /** The size of each reply in bytes. 0 means that the command was refused and not executed. */
  readonly lengths: readonly number[];
  readonly buf: Buffer;
  readonly start: number;
  /** Replaces `buf` if the message has a single reply that arrived in several frames. */
  readonly pieces?: readonly Buffer[];
}

const readLengths: number[] = [];

export const forwardRunReplyCodec: MessageCodec<ForwardRunReply> = {
  write(out, m) {
    out.varint(m.first);
    out.varint(m.count);
    out.u64(m.epoch);
    let sizeBytes = 0;
    for (let i = 0; i < m.count; i++) {
      const length = m.lengths[i] as number;
      out.varint(length);
      sizeBytes += length;
    }
    out.raw(m.buf, m.start, m.start + sizeBytes);
  },
  read(input) {
    const first = input.varint();
    const count = input.count(1);
    if (count === 0 || first + count > MAX_RUN_COMMANDS) throw protocolError("replies that no run has asked for");
    const epoch = input.u64();
    let sizeBytes = 0;
    for (let i = 0; i < count; i++) {
      const length = input.varint();
      readLengths[i] = length;
      sizeBytes += length;
    }
    const start = input.at;
    if (sizeBytes > input.remaining) throw protocolError("a payload that ends too early");
    input.at += sizeBytes;
    return { first, epoch, count, lengths: readLengths, buf: input.buf, start };
  },
  readPieces(all) {
    const input = readerOf(headOf(all, MAX_HEADER_BYTES));
    const first = input.varint();
    if (input.varint() !== 1) return readJoined(forwardRunReplyCodec, all);
    const epoch = input.u64();
    const length = input.varint();
    const pieces = piecesBehind(all, input.at);
    if (sizeOfPieces(pieces) !== length) throw protocolError("a reply that is not as long as it says");
    return { first, epoch, count: 1, lengths: [length], buf: input.buf, start: 0, pieces };
  },
};

/**
 * Encodes a ForwardRunReply with a single reply, for the command at index `first`.
 * Returns a list of buffers, so that `reply` need not be copied.
 */
export function runReplyPieces(first: number, epoch: number, reply: readonly Buffer[]): Buffer[] {
  const out = new ByteWriter(MAX_HEADER_BYTES);
  out.varint(first);
  out.varint(1);
  out.u64(epoch);
  out.varint(sizeOfPieces(reply));
  return [out.written(), ...reply];
}

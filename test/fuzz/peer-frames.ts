/** Generates random peer protocol frames for a node whose table 1 has `SLOTS` slots, and lists ways to corrupt a frame. */

import * as fc from "fast-check";
import { Argv } from "../../node/base/argv.ts";
import { ByteWriter } from "../../node/base/bytes/byte-writer.ts";
import { crc32 } from "../../node/base/bytes/crc32.ts";
import type { TableId } from "../../node/meta/ids.ts";
import { writeRunCommand, writeRunPlace } from "../../node/wire/forwarding/forward-run.ts";
import { encodeBy, RECEIPT_QUESTION } from "../../node/wire/forwarding/receipts.ts";
import { FRAME_HEADER_BYTES, FrameWriter, MAX_FRAME_PAYLOAD_BYTES } from "../../node/wire/frame.ts";
import type { MessageCodec } from "../../node/wire/message-codec.ts";
import { HANDSHAKE_MESSAGES, MESSAGES, type MessageName, type MessageOf } from "../../node/wire/messages.ts";
import { RandomSource } from "../support/random-commands/family.ts";
import { hostileCommand } from "../support/random-commands/hostile.ts";

export const SLOTS = 4;

export function frameOf(type: number, id: number, payload: Buffer): Buffer {
  const frame = Buffer.alloc(FRAME_HEADER_BYTES + payload.length);
  frame.writeUInt32BE(payload.length, 0);
  frame[8] = type;
  frame.writeUInt32BE(id, 12);
  payload.copy(frame, FRAME_HEADER_BYTES);
  frame.writeUInt32BE(crc32(frame, 8, frame.length), 4);
  return frame;
}

/** Builds a frame for a non-final part of a multi-part message. */
export function partOf(type: number, id: number, payload: Buffer): Buffer {
  const frame = frameOf(type, id, payload);
  frame[9] = 1;
  frame.writeUInt32BE(crc32(frame, 8, frame.length), 4);
  return frame;
}

export function messageFrame<N extends MessageName>(name: N, id: number, message: MessageOf<N>): Buffer {
  const { type, codec } = MESSAGES[name];
  const out = new FrameWriter();
  out.beginFrame(type, id);
  (codec as MessageCodec<MessageOf<N>>).write(out, message);
  out.endFrame();
  return Buffer.from(out.written());
}

const u8 = fc.nat(255);
const smallId = fc.oneof(fc.nat(3), fc.nat(0xffffffff));
const table = fc.oneof({ weight: 4, arbitrary: fc.constant(1) }, fc.nat(0xffffffff));
const slot = fc.oneof({ weight: 6, arbitrary: fc.nat(SLOTS - 1) }, fc.constantFrom(SLOTS, 16_383, 65_534));
const u64 = fc.oneof(fc.nat(5), fc.nat({ max: Number.MAX_SAFE_INTEGER }));
const u32 = fc.oneof(fc.nat(5), fc.nat(0xffffffff));
const position = fc.record({ term: u64, index: u64, crc: u32 });
const bytes = fc.uint8Array({ maxLength: 100 }).map((list) => Buffer.from(list));
const command = fc
  .oneof(
    { weight: 4, arbitrary: fc.integer().map((seed) => hostileCommand(new RandomSource(seed))) },
    fc.constantFrom(["WAIT", "x", "y"], ["WAIT", "-1", "-1"], ["WAIT", "1", "1e400"], ["SHUTDOWN"], ["EXEC"], [""]),
  )
  .map((words) => Argv.of(...words.map((word) => Buffer.from(word, "latin1"))));
const protocol = fc.constantFrom(2 as const, 3 as const);

const keys = fc.array(fc.record({ database: fc.constantFrom(0, 0, 0, 9, 16), key: bytes }), { maxLength: 3 });
const mark = fc.record({ position, lastExpiredMs: u64, nextExpiryMs: u64 });
const since = fc.record({ epoch: u64, watched: fc.array(fc.record({ keys, mark }), { maxLength: 3 }) });
const ticket = fc.record({ sender: u64, number: u32, lowest: u32, term: u32 });
const mayBeTicket = fc.option(ticket, { nil: undefined, freq: 2 });
const question = fc
  .record({ term: smallId, tickets: fc.array(ticket, { maxLength: 3 }) })
  .map((asked) => encodeBy(RECEIPT_QUESTION, asked));
const receiptsCommand = fc.oneof(question, bytes).map((asked) => Argv.of("RECEIPTS", asked));

const forward = fc
  .record({
    id: smallId,
    table,
    slot: fc.oneof({ weight: 6, arbitrary: slot }, fc.constant("leading" as const)),
    epoch: u64,
    protocol,
    commands: fc.array(fc.oneof({ weight: 8, arbitrary: command }, receiptsCommand), { maxLength: 3 }),
    isExec: fc.boolean(),
    watchId: fc.option(smallId, { nil: undefined, freq: 2 }),
    lane: u32,
    since: fc.option(since, { nil: undefined, freq: 2 }),
    ticket: mayBeTicket,
  })
  .map(({ id, slot: where, ...rest }) => messageFrame("forward", id, { ...rest, scope: { slot: where } }));
const forwardRun = fc
  .record({
    id: smallId,
    table,
    epoch: u64,
    protocol,
    members: fc.array(fc.tuple(slot, command, u32, mayBeTicket), { maxLength: 5 }),
    sender: fc.option(fc.record({ id: u64, lowest: u32 }), { nil: undefined }),
  })
  .map(({ id, members, ...rest }) => {
    const body = new ByteWriter(64);
    for (const [where, argv, laneNumber, ticket] of members) {
      writeRunPlace(body, where, { laneNumber, ticket });
      writeRunCommand(body, argv);
    }
    return messageFrame("forwardRun", id, { ...rest, count: members.length, lanes: [], slots: [], commands: [], body });
  });
const watching = fc.oneof(
  fc
    .tuple(smallId, fc.record({ table, slot, keys, epoch: u64, lane: u32 }))
    .map(([id, message]) => messageFrame("laneWatch", id, message)),
  u32.map((watchId) => messageFrame("unwatch", 0, { watchId })),
  smallId.map((id) => messageFrame("cancel", id, {})),
  smallId.map((id) => messageFrame("unexecutedAsk", id, {})),
);
const grants = fc.oneof(
  fc.record({ sequence: u32, epoch: u64, grantMs: u32 }).map((message) => messageFrame("heartbeat", 0, message)),
  fc
    .record({
      epoch: u64,
      wantsPromise: fc.boolean(),
      slots: fc.array(fc.record({ table, slot, replica: u64, term: u64, last: position }), { maxLength: 5 }),
    })
    .map((message) => messageFrame("positionsAsk", 1, message)),
);
const replication = fc.oneof(
  fc
    .tuple(
      smallId,
      fc.record({
        table,
        slot,
        replica: u64,
        term: u64,
        epoch: u64,
        wantsSnapshot: fc.boolean(),
        isFetch: fc.boolean(),
        canResume: fc.boolean(),
        windowBytes: u32,
        last: position,
      }),
    )
    .map(([id, message]) => messageFrame("binlogSyncOpen", id, message)),
  fc
    .array(fc.record({ stream: smallId, appendedIndex: u64, durableIndex: u64 }), { maxLength: 3 })
    .map((streams) => messageFrame("binlogSyncAck", 0, { streams })),
  smallId.map((id) => messageFrame("binlogSyncClose", id, {})),
  fc
    .tuple(smallId, u64, u64)
    .map(([id, firstIndex, lastIndex]) => messageFrame("binlogSyncProbeAsk", id, { firstIndex, lastIndex })),
  fc.tuple(smallId, u32).map(([id, chunkCount]) => messageFrame("snapshotAck", id, { chunkCount })),
  smallId.map((id) => messageFrame("snapshotWants", id, { hasMore: true, isWanted: [true] })),
  smallId.map((id) => messageFrame("snapshotAbort", id, { text: "enough" })),
);
const archivedTable = { table: table as fc.Arbitrary<TableId>, hashSeed: fc.constant(Buffer.alloc(8)) };
const archiving = fc.oneof(
  fc
    .record({
      ...archivedTable,
      acceptsFollower: fc.boolean(),
      slots: fc.array(fc.record({ slot, known: fc.array(position, { maxLength: 3 }) }), { maxLength: 3 }),
    })
    .map((message) => messageFrame("archiveFetch", 1, message)),
  fc
    .tuple(smallId, fc.record({ ...archivedTable, slot, leastIndex: u64 }))
    .map(([id, message]) => messageFrame("archiveCopy", id, message)),
);
const claimed = { table: archivedTable.table, slot, claim: u64 };
const cut = fc.record({ number: u64, timeMs: u64, digest: fc.constant(Buffer.alloc(16)) });
const callOf = <N extends MessageName>(name: N, message: fc.Arbitrary<MessageOf<N>>) =>
  fc.tuple(smallId, message).map(([id, one]) => messageFrame(name, id, one));
const copyState = fc.record({ position, nowMs: u64, keyCount: u64, expiringCount: u64, sizeBytes: u64 });
const stagedEnd = fc.option(fc.record({ cut, last: position }), { nil: undefined });
const copiedEntries = fc.array(fc.record({ key: bytes, value: bytes }), { maxLength: 3 });
const standby = fc.oneof(
  callOf("standbyStatusAsk", fc.record(claimed)),
  callOf("standbyClaim", fc.record(claimed)),
  callOf("standbyStage", fc.record({ ...claimed, after: position, number: u32, end: stagedEnd, bytes })),
  callOf("standbyApply", fc.record({ ...claimed, cutNumber: u64 })),
  callOf("standbyDiscard", fc.record(claimed)),
  callOf("standbySeal", fc.record({ ...claimed, cut })),
  callOf("standbyRetime", fc.record({ ...claimed, mode: fc.constantFrom("keep", "shift", "drop") })),
  callOf("standbyConfirm", fc.record({ ...claimed, timeoutMs: u32 })),
  callOf("standbyCopyBegin", fc.record({ ...claimed, state: copyState })),
  callOf("standbyCopyChunk", fc.record({ copy: smallId, number: u32, entries: copiedEntries })),
  callOf("standbyCopyEnd", fc.record({ copy: smallId, chunkCount: u32, cut })),
  callOf("standbyCopyAbort", fc.record({ copy: smallId })),
);
/** Generates frames with a valid header and checksum. Their type and payload may be invalid. */
export const frame = fc.oneof(
  { weight: 4, arbitrary: forward },
  { weight: 2, arbitrary: forwardRun },
  watching,
  grants,
  { weight: 2, arbitrary: replication },
  archiving,
  standby,
  fc.constant(messageFrame("ping", 0, {})),
  fc.tuple(u8, smallId, bytes).map(([type, id, payload]) => frameOf(type, id, payload)),
  fc
    .tuple(fc.constantFrom(...Object.values(MESSAGES).map(({ type }) => type)), smallId, bytes)
    .map(([type, id, payload]) => frameOf(type, id, payload)),
  fc.tuple(u8, smallId, bytes).map(([type, id, payload]) => partOf(type, id, payload)),
  fc.constantFrom(...Object.values(HANDSHAKE_MESSAGES).map(({ type }) => frameOf(type, 0, Buffer.alloc(40)))),
);

/** Ways to corrupt a frame or replace it with an illegal one. Each must make the node close the link. */
export const spoilers: Record<string, (whole: Buffer, where: number) => Buffer> = {
  "a flipped bit": (whole, where) => {
    const spoilt = Buffer.from(whole);
    // Never flip a bit of the 32-bit length field, because the node would just wait for the rest of a longer frame.
    const bit = 32 + (where % (8 * (whole.length - 4)));
    spoilt[bit >> 3] = (spoilt[bit >> 3] as number) ^ (1 << (bit & 7));
    return spoilt;
  },
  "a length too short": (whole) => {
    // A frame without a payload cannot be shortened, so it is lengthened instead.
    const spoilt = Buffer.concat([whole, Buffer.alloc(64)]);
    spoilt.writeUInt32BE(whole.length > FRAME_HEADER_BYTES ? whole.length - FRAME_HEADER_BYTES - 1 : 1, 0);
    return spoilt;
  },
  "a length too long": (whole) => {
    const spoilt = Buffer.concat([whole, Buffer.alloc(64)]);
    spoilt.writeUInt32BE(whole.length - FRAME_HEADER_BYTES + 1, 0);
    return spoilt;
  },
  "a huge length": (whole, where) => {
    const spoilt = Buffer.from(whole);
    spoilt.writeUInt32BE(Math.min(0xffffffff, MAX_FRAME_PAYLOAD_BYTES + 1 + where * 2), 0);
    return spoilt;
  },
  "unknown flags": (whole) => {
    const spoilt = Buffer.from(whole);
    spoilt[9] = 2;
    spoilt.writeUInt32BE(crc32(spoilt, 8, spoilt.length), 4);
    return spoilt;
  },
  "an answer": () => frameOf(MESSAGES.forwardReply.type, 1, Buffer.from("00", "hex")),
  "a byte too many": () => frameOf(MESSAGES.ping.type, 0, Buffer.alloc(1)),
};

/**
 * The requests that a replicator sends to the leaders of a standby's slots (docs/formats/peer-wire.md).
 * Each request gets one reply, which carries the same message id.
 *
 * Example: apply cut 9 in slot 3 of table 1, under claim 2 =
 * `00 00 00 01  00 03  00 00 00 00 00 00 00 02  00 00 00 00 00 00 00 09`.
 */

import { EXPIRY_MODES } from "../../meta/tables/expiry-modes.ts";
import type { StandbySlotStatus } from "../../meta/tables/standby.ts";
import { PART_BYTES } from "../frame.ts";
import {
  BOOLEAN,
  BYTES,
  fixedBytes,
  joined,
  type Layout,
  oneOf,
  optional,
  record,
  TABLE_ID,
  TEXT,
  U16,
  U32,
  U64,
  type ValueOf,
} from "../layout.ts";
import type { MessageCodec } from "../message-codec.ts";
import { POSITION } from "./binlog-sync.ts";
import { type SnapshotBegin, type SnapshotChunk, snapshotBeginCodec, snapshotChunkCodec } from "./snapshot.ts";

/** The most calls that a replicator has in flight on one link. It also stops sending data while MAX_STANDBY_BYTES are in flight. */
export const MAX_STANDBY_CALLS = 256;
export const MAX_STANDBY_BYTES = 16 * 1024 * 1024;

const CUT = record({ number: U64, timeMs: U64, digest: fixedBytes(16) });

export const standbySlotCodec = record({ table: TABLE_ID, slot: U16 });
export type StandbyAddress = ValueOf<typeof standbySlotCodec>;

/** The payload of the messages StandbyClaim and StandbyDiscard: a slot, and the replicator's claim number. */
export const standbyClaimCodec = joined(standbySlotCodec, record({ claim: U64 }));
export type StandbyClaim = ValueOf<typeof standbyClaimCodec>;

const STAGE = joined(
  standbyClaimCodec,
  record({ after: POSITION, number: U32, end: optional(record({ cut: CUT, last: POSITION })), bytes: BYTES }),
);
export type StandbyStage = ValueOf<typeof STAGE>;
export const standbyStageCodec: MessageCodec<StandbyStage> = {
  ...STAGE,
  isLarge: ({ bytes }) => bytes.length >= PART_BYTES,
};

export const standbyApplyCodec = joined(standbyClaimCodec, record({ cutNumber: U64 }));
export type StandbyApply = ValueOf<typeof standbyApplyCodec>;

export const standbySealCodec = joined(standbyClaimCodec, record({ cut: CUT }));
export type StandbySeal = ValueOf<typeof standbySealCodec>;

export const standbyRetimeCodec = joined(standbySlotCodec, record({ mode: oneOf("mode for expiries", EXPIRY_MODES) }));
export type StandbyRetime = ValueOf<typeof standbyRetimeCodec>;

export const standbyRetimedCodec = record({ wasDone: BOOLEAN, keyCount: U64, fieldCount: U64 });

export const standbyConfirmCodec = joined(standbySlotCodec, record({ timeoutMs: U32 }));
export type StandbyConfirm = ValueOf<typeof standbyConfirmCodec>;

/** Starts a slot copy. StandbyCopyChunk, StandbyCopyEnd and StandbyCopyAbort refer to the copy by this message's id. */
export interface StandbyCopyBegin extends StandbyClaim {
  readonly state: Omit<SnapshotBegin, "term" | "cause">;
}

/** Encodes `state` as a SnapshotBegin. The fields `term` and `cause` are not needed, so they get dummy values. */
export const standbyCopyBeginCodec: MessageCodec<StandbyCopyBegin> = {
  write(out, message) {
    standbyClaimCodec.write(out, message);
    snapshotBeginCodec.write(out, { ...message.state, term: 0, cause: "emptyFollower" });
  },
  read(input) {
    const head = standbyClaimCodec.read(input);
    const { term: _term, cause: _cause, ...state } = snapshotBeginCodec.read(input);
    return { ...head, state };
  },
};

export interface StandbyCopyChunk extends SnapshotChunk {
  readonly copy: number;
}

export const standbyCopyChunkCodec: MessageCodec<StandbyCopyChunk> = {
  isLarge: (message) => snapshotChunkCodec.isLarge?.(message) === true,
  write(out, message) {
    out.u32(message.copy);
    snapshotChunkCodec.write(out, message);
  },
  read: (input) => ({ copy: input.u32(), ...snapshotChunkCodec.read(input) }),
};

export const standbyCopyEndCodec = record({ copy: U32, chunkCount: U32, cut: CUT });
export type StandbyCopyEnd = ValueOf<typeof standbyCopyEndCodec>;

export const standbyCopyAbortCodec = record({ copy: U32 });
export type StandbyCopyAbort = ValueOf<typeof standbyCopyAbortCodec>;

export const standbyStatusCodec: Layout<StandbySlotStatus> = record({
  claim: U64,
  applied: optional(POSITION),
  cut: optional(CUT),
  staged: optional(record({ cut: CUT, last: POSITION, kind: oneOf("kind of a staged part", ["entries", "copy"]) })),
  sealed: optional(CUT),
});

export const standbyConfirmedCodec = record({ behindCount: U16 });
export type StandbyConfirmed = ValueOf<typeof standbyConfirmedCodec>;

/** The code and the message of an OperatingError. */
export const standbyRefusedCodec = record({ code: TEXT, text: TEXT });

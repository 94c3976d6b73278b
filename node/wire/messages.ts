/**
 * The protocol between nodes as one table: number, sender and codec of each message (docs/formats/peer-wire.md).
 * Handlers are records keyed by the table's names, so a message without a handler does not compile.
 * Numbers are never reused. Retired: 0x0c, 0x13, 0x14.
 * Reserved: 0x39–0x3f hand-overs, 0x49–0x4f consensus, 0x52–0x57 migration, 0x5f archive, 0x60–0x6f topology.
 */

import { busMessageCodec, rawCodec } from "./bus/bus.ts";
import { cancelReadsCodec, popAnswerCodec } from "./forwarding/closed-clients.ts";
import { forwardCodec } from "./forwarding/forward.ts";
import { forwardReplyCodec } from "./forwarding/forward-reply.ts";
import { forwardRunCodec, forwardRunReplyCodec } from "./forwarding/forward-run.ts";
import { outputLimitCodec } from "./forwarding/output-limit.ts";
import { laterTermCodec, unexecutedCodec } from "./forwarding/receipts.ts";
import { laneWatchCodec, unwatchCodec, watchMadeCodec } from "./forwarding/watch.ts";
import { challengeCodec, handshakeRefusedCodec, helloCodec, proofCodec } from "./handshake-messages.ts";
import { heartbeatCodec, heartbeatReplyCodec } from "./heartbeat.ts";
import { emptyCodec, type MessageCodec } from "./message-codec.ts";
import { applyAskCodec } from "./replication/apply.ts";
import {
  archiveCopyCodec,
  archiveEndingCodec,
  archiveEntriesCodec,
  archiveFetchCodec,
  archiveKeepCodec,
} from "./replication/archive.ts";
import {
  binlogSyncAckCodec,
  binlogSyncCodec,
  binlogSyncOpenCodec,
  binlogSyncProbeAskCodec,
  binlogSyncProbeCodec,
  binlogSyncRefusedCodec,
  fsyncAskCodec,
} from "./replication/binlog-sync.ts";
import {
  commitsCodec,
  leadingCodec,
  logMarkCodec,
  outrankedCodec,
  streamGrantCodec,
  voteAnswerCodec,
  voteAskCodec,
} from "./replication/consensus.ts";
import { historyAnswerCodec, historyAskCodec } from "./replication/history.ts";
import { positionsAnswerCodec, positionsAskCodec } from "./replication/positions.ts";
import {
  snapshotAbortCodec,
  snapshotAckCodec,
  snapshotBeginCodec,
  snapshotChunkCodec,
  snapshotEndCodec,
  snapshotOfferCodec,
  snapshotWantsCodec,
} from "./replication/snapshot.ts";
import {
  standbyApplyCodec,
  standbyClaimCodec,
  standbyConfirmCodec,
  standbyConfirmedCodec,
  standbyCopyAbortCodec,
  standbyCopyBeginCodec,
  standbyCopyChunkCodec,
  standbyCopyEndCodec,
  standbyRefusedCodec,
  standbyRetimeCodec,
  standbyRetimedCodec,
  standbySealCodec,
  standbySlotCodec,
  standbyStageCodec,
  standbyStatusCodec,
} from "./replication/standby.ts";
import { finalPositionsCodec, stoppingCodec } from "./replication/stop-notice.ts";
import { warmAnswerCodec, warmRecordsCodec } from "./replication/warming.ts";

/** The handshake messages. No other message is allowed during the handshake, and these are not allowed after it. */
export const HANDSHAKE_MESSAGES = {
  hello: { type: 0x01, sentBy: "dialer", codec: helloCodec },
  challenge: { type: 0x02, sentBy: "acceptor", codec: challengeCodec },
  proof: { type: 0x03, sentBy: "dialer", codec: proofCodec },
  welcome: { type: 0x04, sentBy: "acceptor", codec: proofCodec },
  refused: { type: 0x05, sentBy: "acceptor", codec: handshakeRefusedCodec },
} as const;

/** The messages that can be sent on a link after its handshake. */
export const MESSAGES = {
  ping: { type: 0x08, sentBy: "dialer", codec: emptyCodec },
  pong: { type: 0x09, sentBy: "acceptor", codec: emptyCodec },
  heartbeat: { type: 0x0a, sentBy: "dialer", codec: heartbeatCodec },
  heartbeatReply: { type: 0x0b, sentBy: "acceptor", codec: heartbeatReplyCodec },
  mark: { type: 0x0d, sentBy: "both", codec: emptyCodec },
  markRead: { type: 0x0e, sentBy: "both", codec: emptyCodec },
  forward: { type: 0x10, sentBy: "dialer", codec: forwardCodec },
  forwardReply: { type: 0x11, sentBy: "acceptor", codec: forwardReplyCodec },
  cancel: { type: 0x12, sentBy: "dialer", codec: emptyCodec },
  unwatch: { type: 0x15, sentBy: "dialer", codec: unwatchCodec },
  forwardRun: { type: 0x16, sentBy: "dialer", codec: forwardRunCodec },
  forwardRunReply: { type: 0x17, sentBy: "acceptor", codec: forwardRunReplyCodec },
  forwardRunLargeReply: { type: 0x18, sentBy: "acceptor", codec: forwardRunReplyCodec },
  laneWatch: { type: 0x19, sentBy: "dialer", codec: laneWatchCodec },
  watchMade: { type: 0x1a, sentBy: "acceptor", codec: watchMadeCodec },
  outputLimit: { type: 0x1b, sentBy: "dialer", codec: outputLimitCodec },
  popOffer: { type: 0x1c, sentBy: "acceptor", codec: emptyCodec },
  popAnswer: { type: 0x1d, sentBy: "dialer", codec: popAnswerCodec },
  cancelReads: { type: 0x1e, sentBy: "dialer", codec: cancelReadsCodec },
  fsyncAsk: { type: 0x1f, sentBy: "acceptor", codec: fsyncAskCodec },
  binlogSyncOpen: { type: 0x20, sentBy: "dialer", codec: binlogSyncOpenCodec },
  binlogSync: { type: 0x21, sentBy: "acceptor", codec: binlogSyncCodec },
  binlogSyncAck: { type: 0x22, sentBy: "dialer", codec: binlogSyncAckCodec },
  binlogSyncRefused: { type: 0x23, sentBy: "acceptor", codec: binlogSyncRefusedCodec },
  binlogSyncClose: { type: 0x24, sentBy: "dialer", codec: emptyCodec },
  binlogSyncProbe: { type: 0x25, sentBy: "acceptor", codec: binlogSyncProbeCodec },
  binlogSyncProbeAsk: { type: 0x26, sentBy: "dialer", codec: binlogSyncProbeAskCodec },
  historyAsk: { type: 0x27, sentBy: "dialer", codec: historyAskCodec },
  snapshotBegin: { type: 0x28, sentBy: "acceptor", codec: snapshotBeginCodec },
  snapshotChunk: { type: 0x29, sentBy: "acceptor", codec: snapshotChunkCodec },
  snapshotEnd: { type: 0x2a, sentBy: "acceptor", codec: snapshotEndCodec },
  snapshotAbort: { type: 0x2b, sentBy: "both", codec: snapshotAbortCodec },
  snapshotAck: { type: 0x2c, sentBy: "dialer", codec: snapshotAckCodec },
  positionsAsk: { type: 0x2d, sentBy: "dialer", codec: positionsAskCodec },
  positionsAnswer: { type: 0x2e, sentBy: "acceptor", codec: positionsAnswerCodec },
  historyAnswer: { type: 0x2f, sentBy: "acceptor", codec: historyAnswerCodec },
  applyAsk: { type: 0x30, sentBy: "dialer", codec: applyAskCodec },
  applied: { type: 0x31, sentBy: "acceptor", codec: emptyCodec },
  goodbye: { type: 0x32, sentBy: "acceptor", codec: emptyCodec },
  goodbyeReply: { type: 0x33, sentBy: "dialer", codec: emptyCodec },
  stopping: { type: 0x34, sentBy: "dialer", codec: stoppingCodec },
  finalPositions: { type: 0x35, sentBy: "dialer", codec: finalPositionsCodec },
  finalPositionsKept: { type: 0x36, sentBy: "acceptor", codec: emptyCodec },
  warmRecords: { type: 0x37, sentBy: "acceptor", codec: warmRecordsCodec },
  warmAnswer: { type: 0x38, sentBy: "dialer", codec: warmAnswerCodec },
  voteAsk: { type: 0x40, sentBy: "dialer", codec: voteAskCodec },
  voteAnswer: { type: 0x41, sentBy: "acceptor", codec: voteAnswerCodec },
  leading: { type: 0x42, sentBy: "acceptor", codec: leadingCodec },
  outranked: { type: 0x43, sentBy: "dialer", codec: outrankedCodec },
  streamGrantAsk: { type: 0x44, sentBy: "acceptor", codec: emptyCodec },
  streamGrant: { type: 0x45, sentBy: "dialer", codec: streamGrantCodec },
  commits: { type: 0x46, sentBy: "acceptor", codec: commitsCodec },
  logMark: { type: 0x47, sentBy: "both", codec: logMarkCodec },
  logLost: { type: 0x48, sentBy: "both", codec: emptyCodec },
  snapshotOffer: { type: 0x50, sentBy: "acceptor", codec: snapshotOfferCodec },
  snapshotWants: { type: 0x51, sentBy: "dialer", codec: snapshotWantsCodec },
  archiveFetch: { type: 0x58, sentBy: "dialer", codec: archiveFetchCodec },
  archiveEntries: { type: 0x59, sentBy: "acceptor", codec: archiveEntriesCodec },
  archiveCopy: { type: 0x5a, sentBy: "dialer", codec: archiveCopyCodec },
  archiveKeep: { type: 0x5b, sentBy: "dialer", codec: archiveKeepCodec },
  archiveHold: { type: 0x5c, sentBy: "dialer", codec: emptyCodec },
  archiveEnding: { type: 0x5d, sentBy: "acceptor", codec: archiveEndingCodec },
  archiveRelease: { type: 0x5e, sentBy: "dialer", codec: emptyCodec },
  busMessage: { type: 0x70, sentBy: "dialer", codec: busMessageCodec },
  busAnswer: { type: 0x71, sentBy: "acceptor", codec: rawCodec },
  busBack: { type: 0x78, sentBy: "acceptor", codec: busMessageCodec },
  standbyStatusAsk: { type: 0x80, sentBy: "dialer", codec: standbySlotCodec },
  standbyClaim: { type: 0x81, sentBy: "dialer", codec: standbyClaimCodec },
  standbyStage: { type: 0x82, sentBy: "dialer", codec: standbyStageCodec },
  standbyApply: { type: 0x83, sentBy: "dialer", codec: standbyApplyCodec },
  standbyDiscard: { type: 0x84, sentBy: "dialer", codec: standbyClaimCodec },
  standbySeal: { type: 0x85, sentBy: "dialer", codec: standbySealCodec },
  standbyConfirm: { type: 0x86, sentBy: "dialer", codec: standbyConfirmCodec },
  standbyCopyBegin: { type: 0x87, sentBy: "dialer", codec: standbyCopyBeginCodec },
  standbyCopyChunk: { type: 0x88, sentBy: "dialer", codec: standbyCopyChunkCodec },
  standbyCopyEnd: { type: 0x89, sentBy: "dialer", codec: standbyCopyEndCodec },
  standbyCopyAbort: { type: 0x8a, sentBy: "dialer", codec: standbyCopyAbortCodec },
  standbyDone: { type: 0x8b, sentBy: "acceptor", codec: emptyCodec },
  standbyStatus: { type: 0x8c, sentBy: "acceptor", codec: standbyStatusCodec },
  standbyConfirmed: { type: 0x8d, sentBy: "acceptor", codec: standbyConfirmedCodec },
  standbyRefused: { type: 0x8e, sentBy: "acceptor", codec: standbyRefusedCodec },
  standbyRetime: { type: 0x8f, sentBy: "dialer", codec: standbyRetimeCodec },
  standbyRetimed: { type: 0x90, sentBy: "acceptor", codec: standbyRetimedCodec },
  laterTerm: { type: 0xa0, sentBy: "acceptor", codec: laterTermCodec },
  unexecutedAsk: { type: 0xa1, sentBy: "dialer", codec: emptyCodec },
  unexecuted: { type: 0xa2, sentBy: "acceptor", codec: unexecutedCodec },
} as const;

type Table = typeof MESSAGES;
export type MessageName = keyof Table;
export type MessageOf<N extends MessageName> = Table[N]["codec"] extends MessageCodec<infer M> ? M : never;

const BULK_NAMES: readonly MessageName[] = [
  "binlogSync",
  "binlogSyncRefused",
  "binlogSyncProbe",
  "snapshotBegin",
  "snapshotChunk",
  "snapshotOffer",
  "snapshotEnd",
  "snapshotAbort",
  "warmRecords",
  "archiveEntries",
  "standbyStage",
  "standbyCopyChunk",
  "standbyCopyEnd",
  "standbyCopyAbort",
];
const IS_BULK = Array.from({ length: 256 }, (_, type) => BULK_NAMES.some((name) => MESSAGES[name].type === type));

/**
 * Whether the type is bulk data: a leader's log, snapshots and cached records, or a replicator's data.
 * Bulk messages stay in order among themselves, but other messages may overtake them.
 */
export function isBulk(type: number): boolean {
  return IS_BULK[type] === true;
}

/** The side of a link. The dialer opened the connection, and the acceptor was listening. */
export type LinkRole = "dialer" | "acceptor";

type SentBy<R extends LinkRole> = {
  [N in MessageName]: Table[N]["sentBy"] extends R | "both" ? N : never;
}[MessageName];

/** A handler for each message type that the role `R` (dialer or acceptor) can send. `source` is the link that received it. */
export type HandlersOf<R extends LinkRole, Source> = {
  readonly [N in SentBy<R>]: (source: Source, id: number, message: MessageOf<N>) => void;
};

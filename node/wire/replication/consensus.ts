/**
 * The messages with which consistent tables elect leaders,
 * renew leases and announce commits (docs/formats/peer-wire.md, Consensus).
 * A consensus group is identified by its table and its first slot.
 *
 * Example: the message Outranked, for slot 3 of table 1 and term 4 = `00 00 00 01  00 03  00 00 00 00 00 00 00 04`.
 */

import { BOOLEAN, joined, list, record, TABLE_ID, U16, U32, U64, VARINT, type ValueOf } from "../layout.ts";
import { POSITION } from "./binlog-sync.ts";

const GROUP_TERM = record({ table: TABLE_ID, slot: U16, term: U64 });
export type GroupTerm = ValueOf<typeof GROUP_TERM>;

export const voteAskCodec = joined(
  GROUP_TERM,
  record({
    /** The id of the candidate's replica of the group's first slot. */
    replica: U64,
    /** False for a pre-vote, which only asks whether the voter would give its vote. */
    isBinding: BOOLEAN,
    /** The epoch of the topology on the candidate's disk. `fingerprint` identifies the group's voters in that topology. */
    epoch: U64,
    fingerprint: U32,
    /** The last term whose leader has said that it stopped leading. */
    endedTerm: U64,
  }),
);
export type VoteAsk = ValueOf<typeof voteAskCodec>;

const VOTER_LOG = record({ replica: VARINT, firstIndex: VARINT, commitIndex: VARINT, last: POSITION });
export type VoterLog = ValueOf<typeof VOTER_LOG>;

/**
 * A voter's reply to a VoteAsk. `term` is the highest term that the voter has seen.
 * `logs` describes the voter's log for each slot of the consensus group. An empty list means that the vote is refused.
 */
export const voteAnswerCodec = joined(GROUP_TERM, record({ logs: list(VOTER_LOG, 16_384) }));
export type VoteAnswer = ValueOf<typeof voteAnswerCodec>;

/**
 * Announces that the sender leads a consensus group in a term or, with `hasEnded`, has stopped leading it.
 * `successor` is the voter that should campaign first, or 0. A voter is identified by its replica id in the group's first slot.
 */
const LEADER_ANNOUNCEMENT = joined(GROUP_TERM, record({ hasEnded: BOOLEAN, successor: U64 }));
export type LeaderAnnouncement = ValueOf<typeof LEADER_ANNOUNCEMENT>;

export const leadingCodec = record({ announcements: list(LEADER_ANNOUNCEMENT) });
export type Leading = ValueOf<typeof leadingCodec>;

/** The message Outranked: a replica rejects a leader, because it has already seen the higher term given here. */
export const outrankedCodec = GROUP_TERM;

/**
 * A follower's lease vote for the leader, in reply to StreamGrantAsk. It covers the replication streams that are open on this
 * link, up to the number `lastStream`. `keptEpoch` is the epoch of the topology that the follower has saved on disk.
 */
export const streamGrantCodec = record({ lastStream: U32, keptEpoch: U64 });
export type StreamGrant = ValueOf<typeof streamGrantCodec>;

export const commitsCodec = record({ streams: list(record({ stream: U32, index: U64 })) });
export type Commits = ValueOf<typeof commitsCodec>;

const LOG_PLACE = record({ segment: U64, offset: U64 });

/**
 * Reports up to where the sender's binlog is synced. After a restart, a peer can then detect that synced entries have been lost.
 * - `start` identifies the sender's process, and changes at each restart.
 * - `recovered` is where the binlog ended when that process started.
 * - `isAware` is true if a peer has already reported such a loss to the sender, with the message LogLost.
 */
export const logMarkCodec = record({ start: U64, recovered: LOG_PLACE, durable: LOG_PLACE, isAware: BOOLEAN });
export type LogMark = ValueOf<typeof logMarkCodec>;

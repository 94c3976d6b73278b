/**
 * The messages of consistent tables: votes, elected leaders, their grants and commits (docs/formats/peer-wire.md, Consensus).
 * A group is named by its table and its first slot.
 *
 * Example: Outranked for slot 3 of table 1 by term 4 = `00 00 00 01  00 03  00 00 00 00 00 00 00 04`.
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
 * `term` is the highest that the voter has seen. `logs` describes the voter's log of each slot in the group, and is empty in a
 * refusal.
 */
export const voteAnswerCodec = joined(GROUP_TERM, record({ logs: list(VOTER_LOG, 16_384) }));
export type VoteAnswer = ValueOf<typeof voteAnswerCodec>;

/** `successor` names the voter that should campaign first, by its replica of the group's first slot. It is 0 if there is none. */
const LEADER_ANNOUNCEMENT = joined(GROUP_TERM, record({ hasEnded: BOOLEAN, successor: U64 }));
export type LeaderAnnouncement = ValueOf<typeof LEADER_ANNOUNCEMENT>;

export const leadingCodec = record({ announcements: list(LEADER_ANNOUNCEMENT) });
export type Leading = ValueOf<typeof leadingCodec>;

/** The sender cannot follow, because it has seen this higher term. */
export const outrankedCodec = GROUP_TERM;

/**
 * A follower's grant to the leader, for all open streams of the link up to `lastStream`.
 * `keptEpoch` is the epoch of the topology on the follower's disk.
 */
export const streamGrantCodec = record({ lastStream: U32, keptEpoch: U64 });
export type StreamGrant = ValueOf<typeof streamGrantCodec>;

export const commitsCodec = record({ streams: list(record({ stream: U32, index: U64 })) });
export type Commits = ValueOf<typeof commitsCodec>;

const LOG_PLACE = record({ segment: U64, offset: U64 });

/**
 * Reports how far the sender's binlog is durable.
 * - `start` identifies the sender's process, and changes at each restart.
 * - `recovered` is where the binlog ended when that process started.
 * - `isAware` says that the sender has received LogLost.
 */
export const logMarkCodec = record({ start: U64, recovered: LOG_PLACE, durable: LOG_PLACE, isAware: BOOLEAN });
export type LogMark = ValueOf<typeof logMarkCodec>;

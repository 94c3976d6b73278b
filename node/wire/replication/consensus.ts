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
    /** The candidate's replica of the first slot. */
    replica: U64,
    /** False: it only asks whether the promise would be made. */
    isBinding: BOOLEAN,
    /** The epoch of the topology on its disk, and of the group's voters in that. */
    epoch: U64,
    fingerprint: U32,
    /** The last term whose leader has said that it stopped leading. */
    endedTerm: U64,
  }),
);
export type VoteAsk = ValueOf<typeof voteAskCodec>;

const VOTER_LOG = record({ replica: VARINT, firstIndex: VARINT, commitIndex: VARINT, last: POSITION });
export type VoterLog = ValueOf<typeof VOTER_LOG>;

/** `term` is the highest that the voter has seen. `logs` has one for each slot of the group, and none in a refusal. */
export const voteAnswerCodec = joined(GROUP_TERM, record({ logs: list(VOTER_LOG, 16_384) }));
export type VoteAnswer = ValueOf<typeof voteAnswerCodec>;

/** `successor`: the replica of the first slot that is to campaign first, or 0. */
const LEADER_ANNOUNCEMENT = joined(GROUP_TERM, record({ hasEnded: BOOLEAN, successor: U64 }));
export type LeaderAnnouncement = ValueOf<typeof LEADER_ANNOUNCEMENT>;

export const leadingCodec = record({ announcements: list(LEADER_ANNOUNCEMENT) });
export type Leading = ValueOf<typeof leadingCodec>;

/** The sender cannot follow, because it has seen this higher term. */
export const outrankedCodec = GROUP_TERM;

/** It covers the open streams of the link up to `lastStream`. `keptEpoch`: of the topology on the sender's disk. */
export const streamGrantCodec = record({ lastStream: U32, keptEpoch: U64 });
export type StreamGrant = ValueOf<typeof streamGrantCodec>;

export const commitsCodec = record({ streams: list(record({ stream: U32, index: U64 })) });
export type Commits = ValueOf<typeof commitsCodec>;

const LOG_PLACE = record({ segment: U64, offset: U64 });

/** `start` differs between the sender's processes. `recovered`: where its log ended when this one began. `isAware`: it was sent LogLost. */
export const logMarkCodec = record({ start: U64, recovered: LOG_PLACE, durable: LOG_PLACE, isAware: BOOLEAN });
export type LogMark = ValueOf<typeof logMarkCodec>;

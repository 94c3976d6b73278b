/**
 * The numbered history of the protocol between nodes (docs/formats/peer-wire.md). Append only.
 */

/** What each version brought. */
const HISTORY = [
  { version: 1, change: "the first; never released" },
  {
    version: 2,
    change:
      "PositionsAsk, PositionsAnswer, and BinlogSyncOpen to fetch from a replica that does not lead; never released",
  },
  { version: 3, change: "ForwardRun, ForwardRunReply; SnapshotBegin has the number of keys with an expiry" },
  {
    version: 4,
    change:
      "Forward and ForwardRun name the lane of each command; ForwardRunLargeReply; Mark, MarkRead; a grant is for a node; ApplyAsk, Applied; SnapshotOffer, SnapshotWants",
  },
  { version: 5, change: "LaneWatch, WatchMade; a Forward may carry the marks of a watch" },
  { version: 6, change: "the commands of feature level 2: databases, transactions over slots, scripts, pub/sub" },
  {
    version: 7,
    change:
      "PositionsAnswer may call a replica suspect; OutputLimit; the messages of consistent tables and of archivers; a forwarded script may name its user",
  },
  {
    version: 8,
    change:
      "HeartbeatReply has the sender's clock; Stopping, FinalPositions, FinalPositionsKept; HistoryAsk, HistoryAnswer; ArchiveHold, ArchiveEnding, ArchiveRelease; the messages of replicators",
  },
  { version: 9, change: "StandbyRetime, StandbyRetimed" },
  { version: 10, change: "PopOffer, PopAnswer; CancelReads" },
  { version: 11, change: "a heartbeat's reply names the streams that are behind; WarmRecords, WarmAnswer" },
  { version: 12, change: "no change to the messages" },
] as const;

/** From this version on, each forwarded command carries the number of its client's lane. */
export const LANES_VERSION: number = HISTORY[3].version;
/** From this version on, a WATCH records its log position (a mark), so that it survives a hand-over. */
export const WATCH_MARKS_VERSION: number = HISTORY[4].version;

/** From this version on a peer knows all commands of feature level 2. */
export const APPLICATIONS_VERSION: number = HISTORY[5].version;

/** From this version on, a PositionsAnswer may report a replica as `suspect`. */
export const SUSPECT_VERSION: number = HISTORY[6].version;

/** From this version on, a node that forwards commands sends its clients' output buffer limit to the leader. */
export const OUTPUT_LIMIT_VERSION: number = HISTORY[6].version;

/** From this version on a peer knows the messages of consistent tables. */
export const CONSENSUS_VERSION: number = HISTORY[6].version;

/** From this version on a node serves archivers. */
export const ARCHIVE_VERSION: number = HISTORY[6].version;

/** From this version on a node reports its clock in the reply to each heartbeat. */
export const CLOCK_VERSION: number = HISTORY[7].version;

/** From this version on a node notifies its peers that it stops, and where its logs end. */
export const STOP_NOTICE_VERSION: number = HISTORY[7].version;

/** From this version on, a leader answers HistoryAsk with the log index at which each of the slot's terms ended. */
export const HISTORY_VERSION: number = HISTORY[7].version;

/** From this version on a node lets an archiver read its last entries before it stops or drops a table. */
export const ARCHIVE_END_VERSION: number = HISTORY[7].version;

/** From this version on, the nodes of a large cluster send fewer heartbeats on an idle link, and no separate pings. */
export const IDLE_LINKS_VERSION: number = HISTORY[7].version;

/** From this version on a node serves the replicators of standby tables. */
export const STANDBY_VERSION: number = HISTORY[7].version;

/**
 * From this version on, the leader of a standby's slot accepts StandbyRetime.
 * A promotion uses that message to count expired keys, or to shift or remove their expiries.
 */
export const RETIMING_VERSION: number = HISTORY[8].version;

/**
 * From this version on, a leader handles the disconnection of a peer's client:
 * - Before it serves a forwarded blocking pop, it asks the peer whether the client is still connected.
 * - It cancels the client's reads if the peer asks it to.
 */
export const CLOSED_CLIENTS_VERSION: number = HISTORY[9].version;

/** From this version on, an archiver supports feature level 6 (long records). At that level, older archivers get no base copies. */
export const LONG_RECORDS_VERSION: number = HISTORY[9].version;

/** From this version on, a peer knows the messages and fields for narrow and distant links, and for warming. */
export const CLOUD_LINKS_VERSION: number = HISTORY[10].version;

/** The oldest version that this program still speaks. */
export const OLDEST_PROTOCOL_VERSION: number = HISTORY[2].version;
/** The newest version that this program speaks. */
export const NEWEST_PROTOCOL_VERSION: number = HISTORY[HISTORY.length - 1]?.version ?? OLDEST_PROTOCOL_VERSION;

export interface VersionRange {
  readonly oldest: number;
  readonly newest: number;
}

/** The version that two sides speak, or undefined where they have none in common. */
export function chooseVersion(ours: VersionRange, theirs: VersionRange): number | undefined {
  const version = Math.min(ours.newest, theirs.newest);
  return version >= ours.oldest && version >= theirs.oldest ? version : undefined;
}

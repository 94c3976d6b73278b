/**
 * The rules by which old log entries differ from new ones (docs/formats/binlog.md, "Replay rules"). Pure.
 *
 * An entry carries the feature level at which it was first executed, and a replay must store the same bytes as that execution.
 * Archives and killed nodes hold entries of every level, so these rules are data formats. Never change or remove a row.
 * A refusal is a rule too, because the entry of an EXEC can hold a command that failed, and the replay must fail as well.
 */

/** The lowest level of an entry that has each rule. */
export const REPLAY_RULES = {
  /** The slot record keeps the last entry of each earlier term. */
  termEnds: 2,
  /** SET accepts VX. Without the rule, it is a syntax error. */
  setVx: 2,
  /** COPY accepts a DB other than 0. */
  copyToDatabase: 2,
  /** RESTORE accepts Redis's format. Without the rule, it accepts only the first format. */
  restoreRedisFormat: 2,
  /** SET accepts IFEQ, IFNE, IFDEQ and IFDNE. */
  setConditions: 3,
  /** XADD and XTRIM accept KEEPREF, DELREF and ACKED. */
  trimPolicies: 3,
  /** XREADGROUP updates a group's `entries-read` as Redis 8 does. Without the rule, it follows Redis 7.0. */
  streamLag: 3,
  /** A consumer has three timestamps, which RESTORE keeps, and a read or claim that returns nothing also updates it. */
  consumerVisits: 3,
  /** RESTORE accepts a hash with field expiries. */
  restoreFieldExpiries: 3,
  /** RESTORE accepts JSON documents and Bloom filters. */
  restoreModuleTypes: 4,
  /** RESTORE accepts the RDB versions after Redis 8.8 and Valkey 9.1. */
  restoreLaterVersions: 5,
  /** JSON commands use the corrected filters, path syntax, arithmetic and partial writes. docs/formats/json.md lists each change. */
  jsonCorrections: 5,
  /**
   * A large RESTORE and the removal of a large range of a sorted set build their trees from sorted elements, and a write with many
   * elements applies them in hash order. Clients see the same elements, but the stored pages and the slot's size differ.
   */
  fullPages: 5,
  /** A large tree may get write buffers. */
  writeBuffers: 5,
  /** An HDEL with which a leader removes expired fields has FIELD_EXPIRY_SEED. Without the rule, it looks like a client's HDEL. */
  markedFieldExpiries: 5,
  /** A collection of several kB may stay inline, and a tree that has shrunk becomes inline again. */
  longInlineCollections: 6,
  /** A DEL of the key that stores function libraries is a flush. Without the rule, a FUNCTION LOAD after a flush also logs one. */
  exactFunctionFlush: 6,
  /** RESTORE accepts a payload whose footer names an older RDB version than its type needs. */
  restoreOlderFooters: 8,
  /** The removal of a range of a sorted set deletes its members in hash order. Only the stored pages and the slot's size differ. */
  sortedRemovals: 8,
} as const;

export type ReplayRule = keyof typeof REPLAY_RULES;

/** Whether a log entry of this feature level has the rule. A live command has every rule. */
export function hasReplayRule(level: number, rule: ReplayRule): boolean {
  return level >= REPLAY_RULES[rule];
}

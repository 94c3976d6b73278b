/** The opcodes of an RDB file. Each record other than a key begins with one. docs/formats/rdb-file.md has the records' layouts. */

export const OPCODE = {
  /** Redis Enterprise writes `ramLru` and `slotNumber`. */
  ramLru: 107,
  slotNumber: 121,
  /** Only Dragonfly writes `keyFlags`. */
  keyFlags: 220,
  noEviction: 241,
  hashTemplate: 242,
  /** Valkey uses the same opcode for a different record, which describes an unfinished slot migration. */
  keyMetadata: 243,
  slotInfo: 244,
  library: 245,
  prereleaseLibrary: 246,
  moduleData: 247,
  idleTime: 248,
  frequency: 249,
  aux: 250,
  databaseSize: 251,
  expiryMs: 252,
  expirySeconds: 253,
  database: 254,
  end: 255,
} as const;

/** The opcodes that Dragonfly writes only into a .dfs snapshot: compressed blocks, search indexes and chunks of large values. */
export const DRAGONFLY_SNAPSHOT_OPCODES: readonly number[] = [201, 202, 222, 223, 224];

/** The first bytes of the records of an RDB file that are not keys. docs/formats/rdb-file.md has their layouts. */

export const OPCODE = {
  /** Redis Enterprise writes `ramLru` and `slotNumber`. */
  ramLru: 107,
  slotNumber: 121,
  noEviction: 241,
  hashTemplate: 242,
  /** In a file of Valkey, this number stands for slots that were being imported. */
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

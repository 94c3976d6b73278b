/** The storage engines, by the names that resources, reports and the status use. */

import type { IndexReport } from "./reports/index-report.ts";

/** Nodes use RocksDB. LevelDB is the engine of a directory that awaits its conversion. */
export const STORAGE_ENGINES = ["RocksDB", "LevelDB"] as const;
export type StorageEngine = (typeof STORAGE_ENGINES)[number];

/** How RocksDB compresses the SST and blob files that it writes. It reads files of either kind. */
export const COMPRESSIONS = ["lz4", "zstd"] as const;
export type Compression = (typeof COMPRESSIONS)[number];

/** Linux's usual read-ahead. With a larger one, a scan of blob files can read over 1.5 times their size. */
export const USUAL_READ_AHEAD_KIB = 128;

/** What a node says about its database. */
export interface StorageReport {
  /** The first damage that the node has found since its start. */
  readonly damage?: string | undefined;
  /** The memory that RocksDB's indexes and filters need. Undefined until the database is open. */
  readonly indexes?: IndexReport | undefined;
  /** The device's read-ahead, if it is too large for the node's blob files. */
  readonly largeReadAheadKib?: number | undefined;
}

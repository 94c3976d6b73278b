/** The storage engines, by the names that resources, reports and the status use. */

import type { IndexReport } from "./reports/index-report.ts";

export const STORAGE_ENGINES = ["RocksDB", "LevelDB"] as const;
export type StorageEngine = (typeof STORAGE_ENGINES)[number];

/** How RocksDB compresses the SST and blob files that it writes. It reads files of either kind. */
export const COMPRESSIONS = ["lz4", "zstd"] as const;
export type Compression = (typeof COMPRESSIONS)[number];

/** What a node says about its database. */
export interface StorageReport {
  readonly engine: StorageEngine;
  /**
   * Why the node does not use the desired engine, and the remedy.
   * The desired engine is the one that was requested. Without a request, it is RocksDB for a new database.
   */
  readonly blocker?: string | undefined;
  /** The first damage that the node has found since its start. */
  readonly damage?: string | undefined;
  /** The memory that RocksDB's indexes and filters need. Undefined with LevelDB. */
  readonly indexes?: IndexReport | undefined;
}

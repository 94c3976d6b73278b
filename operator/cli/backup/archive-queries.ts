/**
 * The archive queries that `pika apply --recreate` needs. bin/pika.ts injects their implementation, because this layer may not
 * import from the top-level backup/ folder.
 */

import type { SlotPosition } from "../../../node/meta/api/backup-moment.ts";
import type { TopologyTable } from "../../../node/meta/topology/topology.ts";
import type { ArchiveLocation } from "./archive-flags.ts";
import type { RestoreChoice, RestoreRequest } from "./restore-verb.ts";

export interface PreviewQuery extends RestoreChoice, Pick<RestoreRequest, "expiries" | "scratchDir"> {
  /**
   * Whether to estimate the size of the restored table.
   * This is expensive, because it reads all the data that the restore would read.
   */
  readonly measuresSize: boolean;
}

/**
 * The accuracy of the estimate `RestorePreview.neededBytes`.
 * It lies between the restored table's real size and this multiple of it.
 */
export const MAX_SIZE_OVERESTIMATE = 1.15;

export interface RestorePreview {
  /** The cluster whose archived table would be restored. */
  readonly clusterId: string;
  readonly timeMs: number;
  /** A `quota.maxBytes` that is enough for the restored table. Undefined unless the query set `measuresSize`. */
  readonly neededBytes: number | undefined;
}

export interface ArchivedEndQuery extends ArchiveLocation {
  readonly clusterId: string;
  readonly table: Pick<TopologyTable, "id" | "hashSeed">;
}

export interface ArchivedEnd {
  /** The table's newest restorable moment. */
  readonly untilMs: number;
  /**
   * The last archived log position of each slot. An entry is undefined if the archive lacks an unbroken log from one of that
   * slot's base copies.
   */
  readonly positions: readonly (SlotPosition | undefined)[];
}

export interface ArchiveQueries {
  /**
   * Prints the source table and the moment that would be restored.
   * @throws the OperatingError with which the real restore would fail.
   */
  readonly previewRestore: (query: PreviewQuery) => Promise<RestorePreview>;
  /**
   * Reads where the table's archive ends. Returns undefined if the archive has no restorable moment of the table.
   * @throws OperatingError if the archive's store fails.
   */
  readonly readArchivedEnd: (query: ArchivedEndQuery) => Promise<ArchivedEnd | undefined>;
}

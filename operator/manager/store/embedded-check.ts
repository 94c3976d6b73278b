/** Verifies the checksums of the embedded metadata store's files. LevelDB does not verify them itself. */

import { type Clock, every, type RepeatingTimer } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { DamagedFile } from "../../../node/base/level-files/checksum.ts";
import { listLevelTables } from "../../../node/base/level-files/level-tables.ts";
import { findDamagedLog } from "../../../node/base/level-files/record-log.ts";
import { verifyTable } from "../../../node/base/level-files/table-blocks.ts";
import type { Logger } from "../../../node/base/log.ts";

/** How often the store's files are checked for damage. A check is cheap, because the metadata is only a few megabytes. */
const CHECK_EVERY_MS = 3600 * 1000;

/**
 * Checks the store's files for damage. Call this before the store is opened.
 * @throws OperatingError `StoreCorrupt`.
 */
export async function refuseDamagedMetadata(directory: string): Promise<void> {
  const damaged = (await findDamagedLog(directory)) ?? (await findDamagedTable(directory));
  if (damaged !== undefined) throw damageError(directory, damaged);
}

/**
 * Checks the store's files periodically, and logs an error if one is damaged.
 * The manager keeps running, because it has all metadata in memory. It could not start again, though.
 */
export function watchMetadataFiles(directory: string, clock: Clock, logger: Pick<Logger, "error">): RepeatingTimer {
  return every(clock, CHECK_EVERY_MS, async () => {
    const damaged = await findDamagedTable(directory);
    if (damaged === undefined) return;
    logger.error(
      { error: damageError(directory, damaged) },
      "this manager will not start again on its damaged metadata",
    );
  });
}

async function findDamagedTable(directory: string): Promise<DamagedFile | undefined> {
  for (const table of listLevelTables(directory)) {
    const damaged = await verifyTable(table);
    if (damaged !== undefined) return damaged;
  }
  return undefined;
}

function damageError(directory: string, { path, reason }: DamagedFile): OperatingError {
  return new OperatingError(
    "StoreCorrupt",
    `the metadata in ${directory} are damaged (${path}: ${reason}): restore them from a backup, as docs/operations/metadata.md describes`,
    { data: { directory, path } },
  );
}

/** Finds the archived objects that restore one table to the log positions that the manager recorded for a named backup. */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { decodePositions, type RecordedTable } from "../../node/meta/api/backup-moment.ts";
import { nameSome, readNewestLog } from "../archive/catalog.ts";
import { confirmMoment } from "../archive/confirm-moment.ts";
import { orDamage } from "../archive/documents.ts";
import { findPositions } from "../archive/find-positions.ts";
import { tableFolder } from "../archive/names.ts";
import type { SavedTable } from "../archive/objects.ts";
import type { TableArchiver } from "./table-archiver.ts";
import type { ArchiverContext } from "./table-context.ts";

export interface RecordedJob {
  readonly recorded: RecordedTable;
  readonly timeMs: number;
  /** Undefined for a table that was deleted, or is no longer archived. */
  readonly archiver: TableArchiver | undefined;
  readonly signal: AbortSignal;
}

export interface SizedTable {
  readonly saved: SavedTable;
  readonly sizeBytes: number;
}

/**
 * Waits until the table is archived up to the backup's log positions, and checks that it can be restored there.
 * Returns the table's entry for the backup's document.
 * @throws OperatingError `MomentLost` if the archive will never have those positions, or an error of the store.
 */
export async function saveRecordedTable(context: ArchiverContext, job: RecordedJob): Promise<SizedTable> {
  const { store, topology } = context;
  const { recorded, timeMs, archiver, signal } = job;
  const { name } = recorded;
  const folder = tableFolder(topology().clusterId, recorded);
  const positions = decodePositions(recorded.positions);
  const lost = (cause: string) => new OperatingError("MomentLost", `table ${name}: ${cause}`);
  const log = await (archiver?.archiveUpTo(positions, signal) ??
    readNewestLog(store, folder, { signal }).then((newest) => newest.log));
  const gone = "the table was deleted, or removed from spec.backup.tables, before the archiver had read them";
  if (log === undefined) throw lost(`the archive lacks its writes: ${gone}`);
  const place = { folder, timeMs, logKey: log.key };
  try {
    const found = await findPositions(store, { ...place, positions }, { signal });
    const missing = found.flatMap((position, slot) => (position === undefined ? `slot ${slot}` : []));
    if (missing.length > 0) {
      const cause = archiver ? "a failover lost them, or the archive has a gap there or begins later" : gone;
      throw lost(`the archive lacks the last writes before the request (${nameSome(missing)}): ${cause}`);
    }
    const ends = found.flatMap((position) => (position ? { position } : []));
    const chains = await confirmMoment(store, { ...place, ends }, { signal });
    const damagedKey = await archiver?.guard.findDamagedKey(chains, signal);
    if (damagedKey !== undefined) throw lost(`it needs ${damagedKey}, which is damaged`);
    const { bases, ends: last, logBytes } = chains;
    const sizes = [...logBytes, ...bases.map(({ copy }) => copy.storedBytes)];
    const saved: SavedTable = {
      name,
      folder,
      log: log.key,
      ends: last.map(({ term, index, crc }, slot) => [term, index, crc, bases[slot]?.copy.timeMs ?? 0]),
    };
    return { saved, sizeBytes: sizes.reduce((sum, sizeBytes) => sum + sizeBytes, 0) };
  } catch (error) {
    if (codeOf(error) !== "ArchiveDamaged") throw error;
    const damage = archiver && (await findDamage(archiver, signal));
    throw lost(damage ?? `its base copies were made after the request, or its log has a gap (${messageOf(error)})`);
  }
}

/**
 * Returns an error message if objects for restoring the table's newest moment are missing.
 * In that case it also starts the repair.
 */
async function findDamage(archiver: TableArchiver, signal: AbortSignal): Promise<string | undefined> {
  const { key, window } = archiver.stored ?? {};
  if (key === undefined || window === undefined) return undefined;
  const damage = await orDamage(archiver.confirm({ timeMs: window.untilMs, logKey: key }, signal));
  return damage instanceof OperatingError ? damage.message : undefined;
}

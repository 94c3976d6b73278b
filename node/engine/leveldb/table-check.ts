/** LevelStore's check, one SST file a step. The position is the number of the last file that was read. */

import { type LevelTable, listLevelTables } from "../../base/level-files/level-tables.ts";
import { readTable } from "../../base/level-files/table-blocks.ts";
import { type CheckStep, damagedFileError } from "../store/disk-store.ts";

/** Its checksum takes this thread about a third of a millisecond. */
const PART_BYTES = 256 * 1024;

export class TableCheck {
  readonly #location: string;
  /** As of the first step. Otherwise a pass would never catch up with the files that writes add. */
  #tables: readonly LevelTable[] | undefined;

  constructor(location: string) {
    this.#location = location;
  }

  async step(from: string | undefined): Promise<CheckStep> {
    if (from === undefined || this.#tables === undefined) this.#tables = listLevelTables(this.#location);
    const tables = this.#tables;
    const table = tables.find(({ number }) => number > Number(from ?? 0));
    if (table === undefined) return { next: undefined, sizeBytes: 0, share: 0 };
    const damaged = await readTable(table, Buffer.allocUnsafeSlow(PART_BYTES), async () => {});
    if (damaged !== undefined) throw damagedFileError(damaged, "checking it", this.#location);
    const next = table === tables.at(-1) ? undefined : `${table.number}`;
    return { next, sizeBytes: table.sizeBytes, share: 1 / tables.length };
  }
}

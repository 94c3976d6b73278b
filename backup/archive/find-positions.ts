/**
 * Looks up entries in a table's archived log by term and index, and returns their CRCs.
 * A named backup needs the CRCs to identify its last entries.
 * Archived entries are found even if a failover has since undone them.
 */

import { crc32 } from "node:zlib";
import { comparePositions, type SlotPosition } from "../../node/meta/api/backup-moment.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { readBackwards, storedLogs } from "./backward-log.ts";
import type { LogPosition } from "./core/chain.ts";
import type { MomentPlace } from "./core/named-place.ts";
import { readObject } from "./documents.ts";
import { LOG_MARGIN_MS } from "./log-reader.ts";
import { entriesOfRun, type LogHeader, unpackLog } from "./objects.ts";

class PositionSearch {
  /** The positions found so far, indexed by slot. */
  readonly found: (LogPosition | undefined)[];
  readonly #wanted: readonly SlotPosition[];

  constructor(wanted: readonly SlotPosition[]) {
    this.#wanted = wanted;
    this.found = wanted.map(() => undefined);
  }

  /**
   * Records the wanted positions that appear in the header.
   * Returns true if the caller must also call `takeBody`, because another wanted entry is in the object's body.
   */
  takeHeader({ slots, runs }: LogHeader): boolean {
    for (const [slot, { position, sinceMs }] of slots.entries()) if (sinceMs > 0) this.#offer(slot, position);
    for (const { slot, previous, last } of runs) for (const position of [previous, last]) this.#offer(slot, position);
    return runs.some((run) => this.#offsetIn(run) !== undefined);
  }

  takeBody(key: string, { header, runs }: { readonly header: LogHeader; readonly runs: readonly Buffer[] }): void {
    for (const [at, run] of header.runs.entries()) {
      const offset = this.#offsetIn(run);
      if (offset === undefined) continue;
      const [entry] = entriesOfRun({ key, bytes: runs[at] as Buffer }).drop(offset);
      const position = { term: run.last.term, index: run.previous.index + 1 + offset };
      if (entry !== undefined) this.#offer(run.slot, { ...position, crc: crc32(entry) });
    }
  }

  #offer(slot: number, position: LogPosition): void {
    const wanted = this.#wanted[slot];
    if (wanted !== undefined && comparePositions(wanted, position) === 0) this.found[slot] ??= position;
  }

  #offsetIn({ slot, previous, last }: LogHeader["runs"][number]): number | undefined {
    const wanted = this.#wanted[slot];
    if (this.found[slot] !== undefined || wanted?.term !== last.term) return undefined;
    return previous.index < wanted.index && wanted.index < last.index ? wanted.index - previous.index - 1 : undefined;
  }
}

/**
 * Searches the log backwards for `positions`, starting at the object `logKey`.
 * `timeMs` is when the positions were recorded. The search gives up LOG_MARGIN_MS before that time.
 * @returns each slot's position with its CRC, or undefined for an entry that the archive does not have.
 * @throws OperatingError ArchiveDamaged, ArchiveTooNew, or an error of the store.
 */
export async function findPositions(
  store: ObjectStore,
  { folder, logKey, timeMs, positions }: MomentPlace & { readonly positions: readonly SlotPosition[] },
  call: StoreCall = {},
): Promise<(LogPosition | undefined)[]> {
  const search = new PositionSearch(positions);
  const onDamage = (error: Error) => {
    throw error;
  };
  for await (const log of readBackwards(storedLogs(store, folder), { from: logKey, onDamage }, call)) {
    if (search.takeHeader(log.header))
      search.takeBody(log.key, await unpackLog(await readObject(store, log.key, call)));
    if (!search.found.includes(undefined) || log.timeMs < timeMs - LOG_MARGIN_MS) break;
  }
  return search.found;
}

/** Chooses the connections that are closed to free client memory. */

import type { MemoryHolder } from "./memory-share.ts";

/** A connection counts as stalled after this many checks (one per second) in which it neither sent nor read. */
const STALLED_TICKS = 2;
/** A stalled connection is closed only if it holds more memory than this. */
const MIN_STALLED_BYTES = 16 * 1024;

/**
 * Returns the connections to close in order to free `excessBytes`. It repeatedly picks the largest candidate of the table that
 * holds the most. A table that holds at most `shareBytes` loses no connection, even if some excess remains.
 */
export function chooseVictims(
  candidates: Iterable<MemoryHolder>,
  { excessBytes, shareBytes }: { readonly excessBytes: number; readonly shareBytes: number },
): MemoryHolder[] {
  const ranked: { readonly holder: MemoryHolder; readonly tableBytes: number }[] = [];
  for (const [share, holders] of Map.groupBy(candidates, (holder) => holder.share)) {
    let tableBytes = share.usedBytes;
    for (const holder of holders.sort((a, b) => b.heldBytes - a.heldBytes)) {
      if (tableBytes <= shareBytes) break;
      ranked.push({ holder, tableBytes });
      tableBytes -= holder.heldBytes;
    }
  }
  const victims: MemoryHolder[] = [];
  let freedBytes = 0;
  for (const { holder } of ranked.sort((a, b) => b.tableBytes - a.tableBytes)) {
    if (freedBytes >= excessBytes) break;
    victims.push(holder);
    freedBytes += holder.heldBytes;
  }
  return victims;
}

/** Finds the connections that hold memory and neither send nor read. */
export class StallWatch {
  #seen = new Map<MemoryHolder, { readonly mark: number; readonly ticks: number }>();

  /**
   * Returns the connections that hold much memory and have neither sent nor read for STALLED_TICKS calls.
   * Connections that are waiting for the node are exempt. Call it once a second.
   */
  findStalled(holders: Iterable<MemoryHolder>): MemoryHolder[] {
    const before = this.#seen;
    const stalled: MemoryHolder[] = [];
    this.#seen = new Map();
    for (const holder of holders) {
      if (holder.heldBytes <= MIN_STALLED_BYTES || holder.awaits === "node") continue;
      const mark = holder.progressMark;
      const last = before.get(holder);
      const ticks = last?.mark === mark ? last.ticks + 1 : 0;
      this.#seen.set(holder, { mark, ticks });
      if (ticks >= STALLED_TICKS) stalled.push(holder);
    }
    return stalled;
  }
}

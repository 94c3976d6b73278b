/**
 * Prevents identical scans of a slot from reading the disk concurrently. A scan's disk read may cover the whole slot, and cannot
 * be cancelled. So a client that keeps timing out and repeating a KEYS would otherwise pile up reads in the thread pool.
 */

import type { Miss } from "../../shard/slot-data.ts";
import { nameOfArguments, type SlotCall } from "../slot-call.ts";

export class ScanLoads {
  readonly #inFlight = new Map<string, Miss>();

  /** Returns the in-flight disk read of an identical scan, if any. The call must wait for that read. */
  find(call: SlotCall): Miss | undefined {
    const name = this.#inFlight.size === 0 ? undefined : nameOfScan(call);
    return name === undefined ? undefined : this.#inFlight.get(name);
  }

  /** Registers the disk read that the call has started after a cache miss. */
  add(call: SlotCall, miss: Miss): void {
    const name = nameOfScan(call);
    if (name === undefined) return;
    this.#inFlight.set(name, miss);
    void miss.loaded.then(() => this.#inFlight.delete(name));
  }
}

function nameOfScan(call: SlotCall): string | undefined {
  if (call.kind !== "command" || call.isWrite) return undefined;
  const { fanOut, isQuick, isRandom } = call.command;
  if (fanOut === undefined || fanOut.over === "keys" || isQuick || isRandom) return undefined;
  return `${call.slot} ${nameOfArguments(call)}`;
}

/**
 * Prevents identical scans of a slot from reading the disk concurrently. A scan's disk read may cover the whole slot, and cannot
 * be cancelled. So a client that keeps timing out and repeating a KEYS would otherwise pile up reads in the thread pool.
 */

import { nameOfArguments, type SlotCall } from "../slot-call.ts";

export class ScanLoads {
  readonly #inFlight = new Map<string, Promise<void>>();

  /** Returns the in-flight disk read of an identical scan, if any. The call must wait for that read. */
  find(call: SlotCall): Promise<void> | undefined {
    const name = this.#inFlight.size === 0 ? undefined : nameOfScan(call);
    return name === undefined ? undefined : this.#inFlight.get(name);
  }

  /** Registers the disk read that the call has started after a cache miss. Returns `loaded`. */
  add(call: SlotCall, loaded: Promise<void>): Promise<void> {
    const name = nameOfScan(call);
    if (name === undefined) return loaded;
    this.#inFlight.set(name, loaded);
    void loaded.then(() => this.#inFlight.delete(name));
    return loaded;
  }
}

function nameOfScan(call: SlotCall): string | undefined {
  if (call.kind !== "command" || call.isWrite) return undefined;
  const { fanOut, isQuick, isRandom } = call.command;
  if (fanOut === undefined || fanOut.over === "keys" || isQuick || isRandom) return undefined;
  return `${call.slot} ${nameOfArguments(call)}`;
}
